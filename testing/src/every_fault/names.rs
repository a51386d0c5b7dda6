//! The texts that describe a case and its faults in a failure report.

use std::fmt;

use super::cases::{Case, FollowUp, Injection, Order, denied};
use crate::Fault;
use crate::wire::{CallFault, Side};

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let order = match self.order {
            Order::AsGiven => "",
            Order::Alone => ", each message alone",
            Order::Together => ", all at the same time",
            Order::Apart => ", in separate environments at the same time",
            Order::ReversedApart => ", in separate environments, the last one first",
            Order::Warm => ", each message alone, in one warm environment",
            Order::InTurns => ", in two warm environments in turn",
            Order::Reversed => ", in reverse order",
            Order::ReversedAlone => ", each message alone, in reverse order",
            Order::Twice => ", sent twice",
            Order::TwiceAlone => ", sent twice, each message alone",
            Order::TwiceApart => ", sent twice, in separate environments at the same time",
            Order::ReceivedBefore => ", from the second receive on",
        };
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
            "({}{order}): {}",
            self.mode,
            injections.as_deref().unwrap_or("no fault")
        )
    }
}

impl fmt::Display for Injection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (request, fault, follow_up) = match self {
            Self::AtCall(site, follow_up) => {
                return write!(f, "the function crashes {}{follow_up}", site.point);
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
                return Ok(());
            }
            Self::OwnError(follow_up) => return write!(f, "the handler fails{follow_up}"),
            Self::NoResponse(follow_up) => {
                return write!(f, "the function crashes before its response{follow_up}");
            }
            Self::TwoAtOnce => return f.write_str("two functions get the messages at once"),
            Self::Impatient {
                in_one_process,
                is_denied,
            } => {
                let cause = if *is_denied {
                    "a commit is denied while "
                } else {
                    ""
                };
                let process = if *in_one_process {
                    "the same"
                } else {
                    "another"
                };
                return write!(
                    f,
                    "{cause}the sender stops waiting, and its retry runs in {process} process"
                );
            }
            Self::At {
                number,
                request,
                fault,
                follow_up,
                ..
            } => (
                format!("request {} ({request})", number + 1),
                fault,
                follow_up,
            ),
        };
        write!(
            f,
            "{}{follow_up}",
            FaultSentence {
                request: &request,
                fault
            }
        )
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
            Self::Retry => "",
            Self::RetryAfterOutage => " (its retries fail, too)",
            Self::RetryElsewhereAfterOutage => {
                " (its retries fail, too), and another environment goes on"
            }
            Self::RetryAfterBlackout => ", and its whole service is down from then on",
            Self::RetryLater => ", and a real second passes",
            Self::RetryAtOnce => ", and the retry comes at once",
            Self::RetryAtOnceAfterOutage => " (its retries fail, too), and the retry comes at once",
            Self::RetrySoon => ", and the retry comes after one timeout",
            Self::TakeOver => ", and another one takes over",
            Self::NextGoesFirst => ", and goes on after the next delivery",
            Self::Copy => ", and the producer sends the message again before the retry",
            Self::CopyAtOnce => ", and the producer sends the message again at once",
            Self::Redrive => ", and a redrive by SQS gives the messages new ids",
        })
    }
}
