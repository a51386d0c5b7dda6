//! The cases of a test, and the ways to derive new cases from a run.
//!
//! A `Case` names a mode, an order of the messages, and the faults to inject. Running it gives a
//! `Trace` of the requests and calls that the function made. The methods of `Case` add one fault to
//! each of those requests or calls, and so return the cases to try next.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::Mode;
use crate::wire::outage::Reach;
use crate::wire::{self, CallFault, CallPoint, Fault, Request, Sent, Side};

/// The delay of a late answer. It is longer than a request waits for its answer, and shorter than
/// an invocation.
const LATE: Duration = Duration::from_secs(5);

/// The plan for one run of the function: its mode, the order of the messages, and the faults.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Case {
    pub(super) mode: Mode,
    pub(super) order: Order,
    /// The faults to inject, each with the number of its delivery, counted from 0.
    pub(super) injections: Vec<(usize, Injection)>,
    /// How many deliveries at the start get a new environment, even if the case otherwise reuses a
    /// warm environment.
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
    /// Each message comes alone, and the messages alternate between two warm environments.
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
    /// One request gets a fault: the request fails, or the function crashes or stalls at it.
    At {
        /// The position of the request in its delivery, counted from 0.
        number: usize,
        request: Request,
        /// The `Sent::target` of the request when the case was planned. If the request at this
        /// position has another target in the run, the fault has missed.
        target: String,
        fault: Fault,
        follow_up: FollowUp,
    },
    /// The function crashes just before or just after a call to a fake.
    AtCall(CallSite, FollowUp),
    /// A call to the provider returns an error.
    CallFails(CallSite, CallFault),
    /// No fault is injected. The handler fails by itself, and the source continues with this
    /// follow-up instead of its usual retry.
    OwnError(FollowUp),
    /// The function crashes after all its work is done, but before it sends its response.
    NoResponse(FollowUp),
    /// Two functions get the messages at once.
    TwoAtOnce,
    /// A client or a poller stops waiting and sends the message again. It gets only the answer to
    /// that retry.
    Impatient {
        in_one_process: bool,
        /// Whether the first commit is also denied.
        is_denied: bool,
    },
}

/// The kind of caller that sends a message again. It decides which `Injection::Impatient` cases are
/// tried.
#[derive(Clone, Copy, Default)]
pub(super) enum Sender {
    /// A poller or a client that waits for the answer. It stops retrying as soon as one answer says
    /// that the message is done.
    #[default]
    Waiting,
    /// A waiting client whose request and retry may be handled by the same process.
    ClientOfAServer,
    /// Lambda's asynchronous invocation, which retries each copy of an event separately.
    Asynchronous,
}

/// A point just before or just after a call to a fake, and where in a run it was reached.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct CallSite {
    pub(super) delivery: usize,
    /// The position among the call points of the delivery, counted from 0.
    pub(super) number: usize,
    pub(super) point: CallPoint,
}

/// What happens after a fault: whether the fault grows into an outage, and how the source delivers
/// next.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum FollowUp {
    Retry,
    /// The fault also hits the retries of its request. Then the source delivers again.
    RetryAfterOutage,
    /// The outage also fails the handler's own retries. Then the source delivers again, to a new
    /// environment.
    RetryElsewhereAfterOutage,
    /// All of the handler's further requests to the same service fail. Then the source delivers
    /// again.
    RetryAfterBlackout,
    /// The source delivers again after a real second, so that the machine's clock shows another
    /// time.
    RetryLater,
    /// The source delivers again while the lease still holds. A stream retries with the growing
    /// pauses of `Stream::drain`.
    RetryAtOnce,
    /// Like `RetryAtOnce`, but the fault also hits the retries of its request.
    RetryAtOnceAfterOutage,
    /// The source delivers again as soon as the function's timeout has passed.
    RetrySoon,
    /// The source delivers the same messages again after the lease has ended. Only then does the
    /// stalled function continue.
    TakeOver,
    /// The stalled function continues after the next delivery, which may be the retry of another
    /// message.
    NextGoesFirst,
    /// The producer sends the message again. That copy arrives after the function's timeout, and
    /// before the retry of the original.
    Copy,
    /// Like `Copy`, but the copy arrives before the function's timeout has passed.
    CopyAtOnce,
    /// The messages of FIFO groups go to the dead-letter queue, and SQS moves them back under new
    /// ids.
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

    /// Returns which requests the outage fails, or `None` if the fault hits only one request.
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

/// What the kit observed while a case ran until its source was empty. Further cases are planned
/// from it.
#[derive(Default)]
pub(super) struct Trace {
    pub(super) requests: Vec<ObservedRequest>,
    pub(super) sites: Vec<CallSite>,
    pub(super) deliveries: usize,
    /// The numbers of the deliveries in which a message has failed.
    pub(super) failures: Vec<usize>,
    /// The numbers of the deliveries in which a message was completed.
    pub(super) completions: Vec<usize>,
    /// Whether a key was claimed before its handler ran.
    pub(super) has_claim: bool,
    /// Whether every message was done in the end, so that the source gave up on none.
    pub(super) are_done: bool,
    /// Whether each fault was injected into the request or call that it was planned for.
    pub(super) met_its_faults: bool,
    /// The deliveries and their requests, if `FAULT_HISTORY` asks for them.
    pub(super) history: Option<String>,
}

/// A request that the function sent in a run, with its delivery and its position in that delivery.
pub(super) struct ObservedRequest {
    pub(super) delivery: usize,
    pub(super) number: usize,
    pub(super) sent: Sent,
    /// Whether the request belongs to a call of `Idempotency::run`, whose errors reach the user's
    /// code.
    pub(super) is_of_run: bool,
}

impl ObservedRequest {
    /// Returns a text that identifies this kind of request across runs. It has the operation, the
    /// tables and the update expression, but no values, because keys and tokens change.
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

    /// Returns whether the request is a write that may record a call to another service. If the
    /// function crashes before such a write, the next attempt repeats the call.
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
            // A transaction conflict needs another transaction on the same item. That happens
            // neither in SQS nor to an outbox row that is already committed.
            Fault::Conflict if is_to_sqs || self.sent.request == Request::Outbox => false,
            // The handler does not continue after a failed step, so steps are skipped.
            Fault::AnswerInstead(..) => self.records_work() && self.sent.request != Request::Step,
            // These faults matter only for writes. A read does not conflict with a transaction, and
            // it changes nothing when it is applied.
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

/// Returns an access error. The SDK does not retry it, so the sender of the request sees it.
pub(super) fn denied() -> Fault {
    Fault::code("AccessDeniedException")
}

/// Returns a fault that applies a write, but answers with a server error. If an outage follows, the
/// sender never learns that the write was applied.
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

    /// Returns one case for each request that this fault applies to, with the fault injected into
    /// that request.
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

    /// Returns a case for each fault of each request. The faults that find the most mistakes come
    /// first, because `max_cases` cuts off the end.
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

    /// Returns the cases whose fault affects a whole delivery: a lost response, two functions at
    /// once, or a sender that stops waiting.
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

    /// Returns whether a request and its retry run in the same process at the same time.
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

    /// Returns the cases that crash or fail at each call site whose point is not in `known` yet.
    /// Then adds the points of all these sites to `known`.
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

    /// Returns the call point at which the function crashes, if that crash is the case's last
    /// fault.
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

    /// Returns whether the case's only fault is one that the library recovers from within the same
    /// attempt. The tables then end as they do without a fault.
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

    /// Returns this case with a new environment for each delivery up to its last fault, or `None`
    /// if it already runs that way.
    ///
    /// Cases are planned from runs in new environments. A warm environment may send other requests,
    /// for example because of a cache, and the fault then misses its request.
    pub(super) fn as_planned(&self) -> Option<Self> {
        let (delivery, _) = self.injections.last().filter(|(at, _)| *at > 0)?;
        self.warm_environments().map(|_| Self {
            cold_starts: delivery + 1,
            ..self.clone()
        })
    }

    /// Returns the number of warm environments that the deliveries alternate between, or `None` if
    /// each delivery gets a new environment.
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
