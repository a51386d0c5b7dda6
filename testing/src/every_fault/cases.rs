//! The cases to try: an order of the messages, and the faults that their requests meet.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::Mode;
use crate::wire::outage::Reach;
use crate::wire::{self, CallFault, CallPoint, Fault, Request, Sent};

/// Longer than a request waits for its answer, and shorter than an invocation.
const LATE: Duration = Duration::from_secs(5);

/// A mode, an order, and what goes wrong.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Case {
    pub(super) mode: Mode,
    pub(super) order: Order,
    /// By the number of the delivery, from 0.
    pub(super) troubles: Vec<(usize, Trouble)>,
    /// The number of first deliveries that get a new environment in any case.
    pub(super) cold_starts: usize,
}

/// The way in which the messages arrive.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Order {
    AsGiven,
    Alone,
    Together,
    /// Each message, FIFO group or shard has its own environment, and all run at the same time.
    Apart,
    ReversedApart,
    /// Each message comes alone, to one warm environment.
    Warm,
    /// Each message comes alone, to two warm environments in turn.
    InTurns,
    Reversed,
    ReversedAlone,
    Twice,
    TwiceAlone,
    TwiceApart,
    ReceivedBefore,
}

impl Order {
    pub(super) fn is_apart(self) -> bool {
        matches!(self, Self::Apart | Self::ReversedApart | Self::TwiceApart)
    }
}

/// One thing that goes wrong in a delivery.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Trouble {
    /// A request fails, or the function ends or halts at it.
    At {
        /// Its number in the delivery, from 0.
        number: usize,
        request: Request,
        /// See `Sent::target`.
        target: String,
        fault: Fault,
        then: Then,
    },
    /// The function ends next to a call to a fake.
    AtCall(Place, Then),
    /// A call to the provider returns an error.
    CallFails(Place, CallFault),
    /// The handler fails by itself, and the source does not wait long.
    OwnError(Then),
    /// The function ends when everything is done, before its response is out.
    NoResponse(Then),
    /// Two functions get the messages at once.
    TwoAtOnce,
    /// A client or a poller stops waiting and sends again. It hears only the later answer.
    Impatient {
        in_one_process: bool,
        /// The first commit is denied.
        is_denied: bool,
    },
}

/// The one who sends a message again.
#[derive(Clone, Copy, Default)]
pub(super) enum Sender {
    /// A poller or a client, for whom one answer that says done is enough.
    #[default]
    Waiting,
    /// Such a client, whose requests may share a process.
    ClientOfAServer,
    /// Lambda, which retries each copy of an event by itself.
    Asynchronous,
}

/// A place before or after a call to a fake.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Place {
    pub(super) delivery: usize,
    /// Its number in the delivery, from 0.
    pub(super) number: usize,
    pub(super) point: CallPoint,
}

/// The source's next move after a delivery.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Then {
    Retry,
    /// It delivers again after a fault that has lasted for all copies of its request.
    RetryAfterOutage,
    /// It does so to another environment, and the handler's own retries have failed in any case.
    RetryElsewhereAfterOutage,
    /// It delivers again after all of the handler's requests to a service have failed.
    RetryAfterBlackout,
    /// It delivers again when the machine's clock shows another second.
    RetryLater,
    /// It delivers again while the lease lasts. A stream goes on with the pauses of its `drain`.
    RetryAtOnce,
    /// It does so after a fault that has lasted for all copies of its request.
    RetryAtOnceAfterOutage,
    /// It delivers again as soon as the invocation's time is over.
    RetrySoon,
    /// It delivers the same messages again when the lease has ended, before the stalled function goes on.
    TakeOver,
    /// The stalled function goes on after the next delivery, which may be the retry of another message.
    NextGoesFirst,
    /// The producer's second sending arrives before the retry.
    Copy,
    /// It does so while the invocation's time lasts.
    CopyAtOnce,
    /// The messages of FIFO groups go to the dead-letter queue, and SQS moves them back under new ids.
    Redrive,
}

impl Then {
    pub(super) fn after(trouble: Option<&Trouble>) -> Self {
        match trouble {
            Some(
                Trouble::At { then, .. }
                | Trouble::AtCall(_, then)
                | Trouble::OwnError(then)
                | Trouble::NoResponse(then),
            ) => *then,
            _ => Self::Retry,
        }
    }

    /// Returns the reach of the outage that it follows.
    pub(super) fn outage(self) -> Option<Reach> {
        match self {
            Self::RetryAfterOutage | Self::RetryAtOnceAfterOutage => Some(Reach::Operation),
            Self::RetryElsewhereAfterOutage => Some(Reach::Tables),
            Self::RetryAfterBlackout => Some(Reach::Service),
            _ => None,
        }
    }

    pub(super) fn follows_a_stall(self) -> bool {
        matches!(self, Self::TakeOver | Self::NextGoesFirst)
    }

    pub(super) fn is_at_once(self) -> bool {
        matches!(self, Self::RetryAtOnce | Self::RetryAtOnceAfterOutage)
    }
}

/// The facts about a run, until its source had nothing more to deliver.
#[derive(Default)]
pub(super) struct Learned {
    pub(super) requests: Vec<Seen>,
    pub(super) places: Vec<Place>,
    pub(super) deliveries: usize,
    /// The numbers of the deliveries in which a message has failed.
    pub(super) failures: Vec<usize>,
    /// The numbers of those in which one was completed.
    pub(super) completions: Vec<usize>,
    /// A key was claimed before its handler ran.
    pub(super) has_claim: bool,
    /// Every message was done.
    pub(super) are_done: bool,
    /// Each fault has found its request.
    pub(super) met_its_faults: bool,
    /// The deliveries and their requests, if `FAULT_HISTORY` asks for them.
    pub(super) history: Option<String>,
}

/// A request of a run.
pub(super) struct Seen {
    pub(super) delivery: usize,
    pub(super) number: usize,
    pub(super) sent: Sent,
    /// It belongs to a call of `run`, whose errors reach the user's code.
    pub(super) is_of_run: bool,
}

impl Seen {
    /// Returns what the same request has in another run, too.
    pub(super) fn kind(&self) -> String {
        let Sent {
            operation,
            request,
            body,
            ..
        } = &self.sent;
        let (update, names) = (&body["UpdateExpression"], &body["ExpressionAttributeNames"]);
        let mut names: Vec<_> = names
            .as_object()
            .into_iter()
            .flatten()
            .map(|(_, name)| name.as_str())
            .collect();
        names.sort_unstable();
        let statements = self.sent.partiql().map(|(verb, table, _)| (verb, table));
        format!(
            "{operation} {request} {} {:?} {:?} {} {update} {names:?}",
            self.is_of_run,
            statements.collect::<BTreeSet<_>>(),
            self.sent.tables(),
            body["QueueUrl"]
        )
    }

    /// Returns whether it may record that a call was made. A crash before it repeats that call.
    pub(super) fn records_work(&self) -> bool {
        matches!(
            self.sent.request,
            Request::Step | Request::Commit | Request::Other
        ) && !self.sent.is_read()
    }

    fn can_meet(&self, fault: &Fault) -> bool {
        let has_parts =
            self.sent.is_own() || !matches!(self.sent.request, Request::Read | Request::Claim);
        let is_to_sqs = self.sent.body["QueueUrl"].is_string();
        match fault {
            // No transaction holds a queue, or a row that is committed.
            Fault::Conflict if is_to_sqs || self.sent.request == Request::Outbox => false,
            // The handler does not go on after a step that has failed.
            Fault::AnswerInstead(..) => self.records_work() && self.sent.request != Request::Step,
            // A read meets no transaction, and it changes nothing by arriving.
            Fault::Conflict
            | Fault::Late
            | Fault::LostReply
            | Fault::AppliedThenHang(_)
            | Fault::CrashAfter
            | Fault::CrashWhileOvertaken => !self.sent.is_read(),
            Fault::Reordered => self.sent.operation == "BatchGetItem" && self.sent.entries() > 1,
            Fault::Unprocessed => has_parts && self.sent.entries() > 0,
            Fault::PartlyProcessed | Fault::UnprocessedEntry(_) => {
                has_parts && self.sent.entries() > 1
            }
            _ => true,
        }
    }
}

/// Returns the fault that no retry of the SDK hides.
pub(super) fn denied() -> Fault {
    Fault::code("AccessDeniedException")
}

/// Returns the fault with which an outage begins: the write is applied, and no retry finds that out.
pub(super) fn unknown() -> Fault {
    Fault::AnswerInstead(500, wire::error("InternalServerError"))
}

impl Case {
    pub(super) fn new(mode: Mode, order: Order) -> Self {
        Self {
            mode,
            order,
            troubles: Vec::new(),
            cold_starts: 0,
        }
    }

    pub(super) fn with(&self, delivery: usize, trouble: Trouble) -> Self {
        let mut case = self.clone();
        case.troubles.push((delivery, trouble));
        case
    }

    /// Returns a case for each of these requests, in which it meets this fault.
    pub(super) fn at_each<'a>(
        &self,
        requests: impl IntoIterator<Item = &'a Seen>,
        fault: &Fault,
        then: Then,
    ) -> Vec<Self> {
        let requests = requests.into_iter().filter(|seen| seen.can_meet(fault));
        let cases = requests.map(|seen| {
            let trouble = Trouble::At {
                number: seen.number,
                request: seen.sent.request,
                target: seen.sent.target(),
                fault: fault.clone(),
                then,
            };
            self.with(seen.delivery, trouble)
        });
        cases.collect()
    }

    /// Returns a case for each fault of each request. Those that find most mistakes come first.
    pub(super) fn with_each_fault(&self, requests: &[Seen]) -> Vec<Self> {
        let faults = [
            Fault::CrashBefore,
            denied(),
            Fault::PartlyProcessed,
            Fault::Unprocessed,
            Fault::CrashAfter,
            Fault::LostReply,
            Fault::Late,
            Fault::Reset,
            Fault::LateAnswer(LATE),
            Fault::Throttled,
            Fault::Conflict,
            Fault::ServerError,
        ];
        let mut cases: Vec<_> = faults
            .iter()
            .flat_map(|fault| self.at_each(requests, fault, Then::Retry))
            .collect();
        cases.extend(self.at_each(requests, &Fault::Stall, Then::TakeOver));
        cases.extend(self.at_each(requests, &unknown(), Then::RetryAfterOutage));
        for fault in [
            Fault::Reset,
            Fault::LostReply,
            Fault::ServerError,
            Fault::Late,
        ] {
            let retried = requests
                .iter()
                .filter(|seen| seen.sent.may_retry || seen.sent.is_own());
            cases.extend(self.at_each(retried, &fault, Then::RetryAfterOutage));
        }
        let own = requests.iter().filter(|seen| seen.sent.is_own());
        for fault in [
            Fault::Throttled,
            Fault::Unprocessed,
            Fault::Conflict,
            Fault::OverCapacity,
        ] {
            cases.extend(self.at_each(own.clone(), &fault, Then::RetryAfterOutage));
        }
        for fault in [Fault::CrashWhileOvertaken, Fault::Reordered] {
            cases.extend(self.at_each(own.clone(), &fault, Then::Retry));
        }
        for seen in own {
            let entries = (0..seen.sent.entries()).map(Fault::UnprocessedEntry);
            cases.extend(entries.flat_map(|fault| self.at_each([seen], &fault, Then::Retry)));
            for then in [Then::Retry, Then::RetryAfterOutage] {
                cases.extend(
                    Fault::cancellations(&seen.sent)
                        .flat_map(|fault| self.at_each([seen], &fault, then)),
                );
            }
        }
        let commits = requests
            .iter()
            .filter(|seen| seen.sent.request == Request::Commit && seen.is_of_run);
        for then in [Then::RetryAfterOutage, Then::RetryAtOnceAfterOutage] {
            cases.extend(self.at_each(commits.clone(), &Fault::Reset, then));
        }
        cases
    }

    /// Returns the cases in which one of these deliveries goes wrong as a whole.
    pub(super) fn at_each_delivery(&self, learned: &Learned, sender: Sender) -> Vec<Self> {
        let processes: &[bool] = match sender {
            Sender::Asynchronous => &[],
            Sender::Waiting => &[false],
            Sender::ClientOfAServer => &[false, true],
        };
        let mut cases = Vec::new();
        for delivery in 0..learned.deliveries {
            let mut troubles = vec![Trouble::NoResponse(Then::Retry), Trouble::TwoAtOnce];
            let commits =
                |seen: &Seen| seen.delivery == delivery && seen.sent.request == Request::Commit;
            let may_be_denied = learned.requests.iter().any(commits);
            for is_denied in [false].into_iter().chain(may_be_denied.then_some(true)) {
                troubles.extend(processes.iter().map(|&in_one_process| Trouble::Impatient {
                    in_one_process,
                    is_denied,
                }));
            }
            cases.extend(
                troubles
                    .into_iter()
                    .map(|trouble| self.with(delivery, trouble)),
            );
        }
        cases
    }

    /// Returns whether a retry meets its original in one process.
    pub(super) fn shares_a_process(&self) -> bool {
        self.troubles.iter().any(|(_, trouble)| {
            matches!(
                trouble,
                Trouble::Impatient {
                    in_one_process: true,
                    ..
                }
            )
        })
    }

    /// Returns the faults at each of these places whose call is new, and adds the calls to the known ones.
    pub(super) fn at_new_calls(&self, places: &[Place], known: &mut Vec<CallPoint>) -> Vec<Self> {
        let new = places.iter().filter(|place| {
            !known.contains(&place.point) && self.trouble_in(place.delivery).is_none()
        });
        let crash =
            |place: &Place| self.with(place.delivery, Trouble::AtCall(place.clone(), Then::Retry));
        let mut cases: Vec<_> = new.clone().map(crash).collect();
        for fault in [CallFault::Error, CallFault::Outage] {
            let fail =
                |place: &Place| self.with(place.delivery, Trouble::CallFails(place.clone(), fault));
            cases.extend(new.clone().filter(|place| place.point.can_fail).map(fail));
        }
        known.extend(places.iter().map(|place| place.point.clone()));
        cases
    }

    /// Returns the point next to a call at which the function crashes in the end.
    pub(super) fn crash_at_a_call(&self) -> Option<&CallPoint> {
        match self.troubles.last() {
            Some((_, Trouble::AtCall(place, _))) => Some(&place.point),
            _ => None,
        }
    }

    pub(super) fn retries_early(&self) -> bool {
        let then = Then::after(self.troubles.last().map(|(_, trouble)| trouble));
        then.is_at_once() || then == Then::RetrySoon
    }

    pub(super) fn is_plain(&self) -> bool {
        self.order == Order::AsGiven && self.troubles.is_empty()
    }

    pub(super) fn trouble_in(&self, delivery: usize) -> Option<&Trouble> {
        let found = self.troubles.iter().find(|(at, _)| *at == delivery);
        found.map(|(_, trouble)| trouble)
    }

    /// Returns whether the library gets over the fault within its attempt, which leaves the tables as no fault does.
    pub(super) fn is_transient(&self) -> bool {
        let [(_, Trouble::At { request, fault, .. })] = &self.troubles[..] else {
            return false;
        };
        let transient = [
            Fault::Reset,
            Fault::LostReply,
            Fault::LateAnswer(LATE),
            Fault::Throttled,
            Fault::Conflict,
            Fault::ServerError,
        ];
        *request != Request::Other && transient.contains(fault)
    }

    /// Returns the case with new environments up to its fault, unless it has them. So it was planned, and a warm
    /// environment may send other requests, as with a cache.
    pub(super) fn as_planned(&self) -> Option<Self> {
        let (delivery, _) = self.troubles.last().filter(|(at, _)| *at > 0)?;
        self.warm_environments().map(|_| Self {
            cold_starts: delivery + 1,
            ..self.clone()
        })
    }

    /// Returns the number of environments that take turns. Without one, each delivery has a new environment.
    pub(super) fn warm_environments(&self) -> Option<usize> {
        match &self.troubles[..] {
            [
                (
                    _,
                    Trouble::At {
                        fault:
                            Fault::CrashBefore
                            | Fault::CrashAfter
                            | Fault::CrashWhileOvertaken
                            | Fault::Stall,
                        ..
                    },
                ),
            ] => None,
            [(_, trouble)] if Then::after(Some(trouble)) == Then::RetryElsewhereAfterOutage => None,
            // Lambda keeps an environment after an error.
            [(_, Trouble::At { .. } | Trouble::OwnError(_) | Trouble::CallFails(..))]
                if !self.order.is_apart() =>
            {
                Some(1)
            }
            _ if self.order == Order::Warm => Some(1),
            _ => (self.order == Order::InTurns).then_some(2),
        }
    }
}
