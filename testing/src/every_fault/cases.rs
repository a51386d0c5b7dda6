//! The cases to try: an order of the messages, and the faults that their requests meet.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::Mode;
use crate::wire::outage::Reach;
use crate::wire::{self, CallFault, CallPoint, Fault, Request, Sent, Side};

/// Longer than a request waits for its answer, and shorter than an invocation.
const LATE: Duration = Duration::from_secs(5);

/// A mode, an order, and what goes wrong.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Case {
    pub(super) mode: Mode,
    pub(super) order: Order,
    /// By the number of the delivery, from 0.
    pub(super) injections: Vec<(usize, Injection)>,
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
pub(super) enum Injection {
    /// A request fails, or the function ends or halts at it.
    At {
        /// Its number in the delivery, from 0.
        number: usize,
        request: Request,
        /// See `Sent::target`.
        target: String,
        fault: Fault,
        follow_up: FollowUp,
    },
    /// The function ends next to a call to a fake.
    AtCall(CallSite, FollowUp),
    /// A call to the provider returns an error.
    CallFails(CallSite, CallFault),
    /// The handler fails by itself, and the source does not wait long.
    OwnError(FollowUp),
    /// The function ends when everything is done, before its response is out.
    NoResponse(FollowUp),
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
pub(super) struct CallSite {
    pub(super) delivery: usize,
    /// Its number in the delivery, from 0.
    pub(super) number: usize,
    pub(super) point: CallPoint,
}

/// The source's next move after a delivery.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum FollowUp {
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

impl FollowUp {
    pub(super) fn after(injection: Option<&Injection>) -> Self {
        match injection {
            Some(
                Injection::At { follow_up, .. }
                | Injection::AtCall(_, follow_up)
                | Injection::OwnError(follow_up)
                | Injection::NoResponse(follow_up),
            ) => *follow_up,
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
pub(super) struct Trace {
    pub(super) requests: Vec<ObservedRequest>,
    pub(super) sites: Vec<CallSite>,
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
pub(super) struct ObservedRequest {
    pub(super) delivery: usize,
    pub(super) number: usize,
    pub(super) sent: Sent,
    /// It belongs to a call of `run`, whose errors reach the user's code.
    pub(super) is_of_run: bool,
}

impl ObservedRequest {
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
            injections: Vec::new(),
            cold_starts: 0,
        }
    }

    pub(super) fn with(&self, delivery: usize, injection: Injection) -> Self {
        let mut case = self.clone();
        case.injections.push((delivery, injection));
        case
    }

    /// Returns a case for each of these requests, in which it meets this fault.
    pub(super) fn at_each<'a>(
        &self,
        requests: impl IntoIterator<Item = &'a ObservedRequest>,
        fault: &Fault,
        follow_up: FollowUp,
    ) -> Vec<Self> {
        let requests = requests
            .into_iter()
            .filter(|observed| observed.can_meet(fault));
        let cases = requests.map(|observed| {
            let injection = Injection::At {
                number: observed.number,
                request: observed.sent.request,
                target: observed.sent.target(),
                fault: fault.clone(),
                follow_up,
            };
            self.with(observed.delivery, injection)
        });
        cases.collect()
    }

    /// Returns a case for each fault of each request. Those that find most mistakes come first.
    pub(super) fn with_each_fault(&self, requests: &[ObservedRequest]) -> Vec<Self> {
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
            .flat_map(|fault| self.at_each(requests, fault, FollowUp::Retry))
            .collect();
        cases.extend(self.at_each(requests, &Fault::Stall, FollowUp::TakeOver));
        cases.extend(self.at_each(requests, &unknown(), FollowUp::RetryAfterOutage));
        for fault in [
            Fault::Reset,
            Fault::LostReply,
            Fault::ServerError,
            Fault::Late,
        ] {
            let retried = requests
                .iter()
                .filter(|observed| observed.sent.may_retry || observed.sent.is_own());
            cases.extend(self.at_each(retried, &fault, FollowUp::RetryAfterOutage));
        }
        let own = requests.iter().filter(|observed| observed.sent.is_own());
        for fault in [
            Fault::Throttled,
            Fault::Unprocessed,
            Fault::Conflict,
            Fault::OverCapacity,
        ] {
            cases.extend(self.at_each(own.clone(), &fault, FollowUp::RetryAfterOutage));
        }
        for fault in [Fault::CrashWhileOvertaken, Fault::Reordered] {
            cases.extend(self.at_each(own.clone(), &fault, FollowUp::Retry));
        }
        for observed in own {
            let entries = (0..observed.sent.entries()).map(Fault::UnprocessedEntry);
            cases.extend(
                entries.flat_map(|fault| self.at_each([observed], &fault, FollowUp::Retry)),
            );
            for follow_up in [FollowUp::Retry, FollowUp::RetryAfterOutage] {
                cases.extend(
                    Fault::cancellations(&observed.sent)
                        .flat_map(|fault| self.at_each([observed], &fault, follow_up)),
                );
            }
        }
        let commits = requests
            .iter()
            .filter(|observed| observed.sent.request == Request::Commit && observed.is_of_run);
        for follow_up in [FollowUp::RetryAfterOutage, FollowUp::RetryAtOnceAfterOutage] {
            cases.extend(self.at_each(commits.clone(), &Fault::Reset, follow_up));
        }
        cases
    }

    /// Returns the cases in which one of these deliveries goes wrong as a whole.
    pub(super) fn at_each_delivery(&self, trace: &Trace, sender: Sender) -> Vec<Self> {
        let processes: &[bool] = match sender {
            Sender::Asynchronous => &[],
            Sender::Waiting => &[false],
            Sender::ClientOfAServer => &[false, true],
        };
        let mut cases = Vec::new();
        for delivery in 0..trace.deliveries {
            let mut injections = vec![Injection::NoResponse(FollowUp::Retry), Injection::TwoAtOnce];
            let commits = |observed: &ObservedRequest| {
                observed.delivery == delivery && observed.sent.request == Request::Commit
            };
            let may_be_denied = trace.requests.iter().any(commits);
            for is_denied in [false].into_iter().chain(may_be_denied.then_some(true)) {
                injections.extend(
                    processes
                        .iter()
                        .map(|&in_one_process| Injection::Impatient {
                            in_one_process,
                            is_denied,
                        }),
                );
            }
            cases.extend(
                injections
                    .into_iter()
                    .map(|injection| self.with(delivery, injection)),
            );
        }
        cases
    }

    /// Returns whether a retry meets its original in one process.
    pub(super) fn shares_a_process(&self) -> bool {
        self.injections.iter().any(|(_, injection)| {
            matches!(
                injection,
                Injection::Impatient {
                    in_one_process: true,
                    ..
                }
            )
        })
    }

    /// Returns the faults at each of these places whose call is new, and adds the calls to the known ones.
    pub(super) fn at_new_calls(&self, sites: &[CallSite], known: &mut Vec<CallPoint>) -> Vec<Self> {
        let new = sites.iter().filter(|site| {
            !known.contains(&site.point) && self.injection_in(site.delivery).is_none()
        });
        let crash = |site: &CallSite| {
            self.with(
                site.delivery,
                Injection::AtCall(site.clone(), FollowUp::Retry),
            )
        };
        let mut cases: Vec<_> = new.clone().map(crash).collect();
        // A timeout after the effect comes first, because its report shows the worse harm.
        for side in [Side::After, Side::Before] {
            let can_fail = |site: &&CallSite| site.point.can_fail && site.point.side == side;
            for fault in [CallFault::Error, CallFault::Outage] {
                let fail = |site: &CallSite| {
                    self.with(site.delivery, Injection::CallFails(site.clone(), fault))
                };
                cases.extend(new.clone().filter(can_fail).map(fail));
            }
        }
        known.extend(sites.iter().map(|site| site.point.clone()));
        cases
    }

    /// Returns the point next to a call at which the function crashes in the end.
    pub(super) fn crash_at_a_call(&self) -> Option<&CallPoint> {
        match self.injections.last() {
            Some((_, Injection::AtCall(site, _))) => Some(&site.point),
            _ => None,
        }
    }

    pub(super) fn retries_early(&self) -> bool {
        let follow_up = FollowUp::after(self.injections.last().map(|(_, injection)| injection));
        follow_up.is_at_once() || follow_up == FollowUp::RetrySoon
    }

    pub(super) fn is_plain(&self) -> bool {
        self.order == Order::AsGiven && self.injections.is_empty()
    }

    pub(super) fn injection_in(&self, delivery: usize) -> Option<&Injection> {
        let found = self.injections.iter().find(|(at, _)| *at == delivery);
        found.map(|(_, injection)| injection)
    }

    /// Returns whether the library gets over the fault within its attempt, which leaves the tables as no fault does.
    pub(super) fn is_transient(&self) -> bool {
        let [(_, Injection::At { request, fault, .. })] = &self.injections[..] else {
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
        let (delivery, _) = self.injections.last().filter(|(at, _)| *at > 0)?;
        self.warm_environments().map(|_| Self {
            cold_starts: delivery + 1,
            ..self.clone()
        })
    }

    /// Returns the number of environments that take turns. Without one, each delivery has a new environment.
    pub(super) fn warm_environments(&self) -> Option<usize> {
        match &self.injections[..] {
            [
                (
                    _,
                    Injection::At {
                        fault:
                            Fault::CrashBefore
                            | Fault::CrashAfter
                            | Fault::CrashWhileOvertaken
                            | Fault::Stall,
                        ..
                    },
                ),
            ] => None,
            [(_, injection)]
                if FollowUp::after(Some(injection)) == FollowUp::RetryElsewhereAfterOutage =>
            {
                None
            }
            // Lambda keeps an environment after an error.
            [(_, Injection::At { .. } | Injection::OwnError(_) | Injection::CallFails(..))]
                if !self.order.is_apart() =>
            {
                Some(1)
            }
            _ if self.order == Order::Warm => Some(1),
            _ => (self.order == Order::InTurns).then_some(2),
        }
    }
}
