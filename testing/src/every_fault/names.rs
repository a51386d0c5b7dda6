//! The texts that describe a case and its faults in a failure report.

use std::fmt;

use super::cases::{Case, FollowUp, Injection, Order, Sequence, Spread, denied};
use crate::Fault;
use crate::wire::outage::Reach;
use crate::wire::{CallFault, Side};

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let injections = self
            .injections
            .iter()
            .map(|(delivery, injection)| match delivery {
                0 => injection.to_string(),
                _ => format!("in delivery {}, {injection}", delivery + 1),
            });
        let injections = injections.reduce(|first, next| format!("{first}; {next}"));
        write!(
            f,
            "({}{}): {}",
            self.mode,
            self.order,
            injections.as_deref().unwrap_or("no fault")
        )
    }
}

impl fmt::Display for Order {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let spread = match self.spread {
            Spread::Usual => "",
            Spread::Alone => ", each message alone",
            Spread::Together => ", all at the same time",
            Spread::Apart if self.sequence == Sequence::Reversed => {
                return f.write_str(", in separate environments, the last one first");
            }
            Spread::Apart => ", in separate environments at the same time",
            Spread::Warm(1) => ", each message alone, in one warm environment",
            Spread::Warm(_) => ", in two warm environments in turn",
        };
        match self.sequence {
            Sequence::AsGiven => f.write_str(spread),
            Sequence::Reversed => write!(f, "{spread}, in reverse order"),
            Sequence::Twice => write!(f, ", sent twice{spread}"),
            Sequence::ReceivedBefore => write!(f, "{spread}, from the second receive on"),
        }
    }
}

impl fmt::Display for Injection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::At {
                number,
                request,
                fault,
                outage,
                follow_up,
                ..
            } => {
                let request = &format!("request {} ({request})", number + 1);
                let outage = outage.map_or("", |reach| match reach {
                    Reach::Operation => " (its retries fail, too)",
                    Reach::Tables => " (its retries fail, too), and another environment continues",
                    Reach::Service => ", and its whole service is down from then on",
                });
                write!(f, "{}{outage}{follow_up}", FaultSentence { request, fault })
            }
            Self::AtCall(site, follow_up) => {
                write!(f, "the function crashes {}{follow_up}", site.point)
            }
            Self::CallFails(site, fault) => {
                write!(f, "a call of {:?} ", site.point.call)?;
                f.write_str(match site.point.side {
                    Side::Before => "fails before it takes effect",
                    Side::After => "takes effect, but its answer times out",
                })?;
                if *fault == CallFault::Outage {
                    f.write_str(", and the later ones in this delivery fail in the same way")?;
                }
                Ok(())
            }
            Self::OwnError(follow_up) => write!(f, "the handler fails{follow_up}"),
            Self::NoResponse(follow_up) => {
                write!(f, "the function crashes before its response{follow_up}")
            }
            Self::TwoAtOnce => f.write_str("two functions get the messages at once"),
            Self::Impatient {
                in_one_process,
                is_denied,
            } => {
                if *is_denied {
                    f.write_str("a commit is denied while ")?;
                }
                let process = if *in_one_process {
                    "the same"
                } else {
                    "another"
                };
                write!(
                    f,
                    "the sender stops waiting, and its retry runs in {process} process"
                )
            }
        }
    }
}

/// Displays a request and its fault as a sentence, such as "the commit is throttled".
pub(super) struct FaultSentence<'a> {
    pub(super) request: &'a str,
    pub(super) fault: &'a Fault,
}

impl fmt::Display for FaultSentence<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { request, fault } = *self;
        match fault {
            Fault::Reset => write!(f, "{request} is lost"),
            Fault::LostReply => write!(f, "{request} is applied, and its reply is lost"),
            Fault::AnswerInstead(..) => write!(
                f,
                "{request} is applied, and the function never learns that"
            ),
            Fault::LateAnswer(_) => write!(f, "{request} is answered late"),
            Fault::Hang(_) => write!(f, "{request} hangs until the handler's deadline"),
            Fault::AppliedThenHang(_) => write!(
                f,
                "{request} is applied, and its reply hangs until the handler's deadline"
            ),
            Fault::Late => write!(f, "{request} arrives after everything else"),
            Fault::Reordered => write!(f, "{request} returns its items in another order"),
            Fault::Throttled => write!(f, "{request} is throttled"),
            Fault::Conflict => write!(f, "{request} is refused because of a conflict"),
            Fault::ServerError => write!(f, "{request} gets a server error"),
            Fault::Unprocessed => write!(f, "{request} leaves its entries unprocessed"),
            Fault::PartlyProcessed => write!(f, "{request} processes only its first entry"),
            Fault::UnprocessedEntry(at) => {
                write!(f, "{request} leaves its entry {} unprocessed", at + 1)
            }
            Fault::CrashWhileOvertaken => write!(
                f,
                "{request} is slow, later ones overtake it, and the function crashes"
            ),
            Fault::CrashBefore => write!(f, "the function crashes before {request}"),
            Fault::CrashAfter => write!(f, "the function crashes after {request}"),
            Fault::Stall => write!(f, "the function stalls before {request}"),
            _ if *fault == denied() => write!(f, "{request} is denied"),
            Fault::OverCapacity => write!(f, "{request} exceeds the capacity"),
            Fault::CanceledAt(at, code) => {
                write!(f, "{request} gets {code} at its action {}", at + 1)
            }
            _ => write!(f, "{request} meets {fault:?}"),
        }
    }
}

impl fmt::Display for FollowUp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Redelivery => "",
            Self::RedeliveryLater => ", and a real second passes",
            Self::RedeliveryAtOnce => ", and the retry comes at once",
            Self::RedeliverySoon => ", and the retry comes after one timeout",
            Self::TakeOver => ", and another one takes over",
            Self::NextGoesFirst => ", and continues after the next delivery",
            Self::Resume => ", and continues after your action",
            Self::Copy => ", and the producer sends the message again before the retry",
            Self::CopyAtOnce => ", and the producer sends the message again at once",
            Self::Redrive => ", and a redrive by SQS gives the messages new ids",
        })
    }
}
