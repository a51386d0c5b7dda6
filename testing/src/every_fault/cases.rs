//! The cases of a test, and what the kit observes when one runs.
//!
//! A `Case` names a mode, an order of the messages, and the faults to inject. Running it gives a
//! `Trace` of the requests and calls that the function made. From that trace, `rules` derives the
//! cases to try next.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::Mode;
use crate::wire::outage::Reach;
use crate::wire::{self, CallFault, CallPoint, Fault, Request, Sent};

/// The delay of a late answer. It is longer than a request waits for its answer, and shorter than
/// an invocation.
pub(super) const LATE: Duration = Duration::from_secs(5);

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
pub(super) struct Order {
    pub(super) sequence: Sequence,
    pub(super) spread: Spread,
}

impl Order {
    pub(super) const AS_GIVEN: Self = Self::new(Sequence::AsGiven);

    /// Returns this sequence with the usual spread.
    pub(super) const fn new(sequence: Sequence) -> Self {
        let spread = Spread::Usual;
        Self { sequence, spread }
    }
}

/// Which messages the source holds at the start, and which of them comes first.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Sequence {
    AsGiven,
    Reversed,
    /// The producer's copies follow the messages.
    Twice,
    /// As given, but each message has been received once before.
    ReceivedBefore,
}

/// How the messages are spread over invocations and environments.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Spread {
    /// A queue or a stream delivers batches. Events and HTTP requests come one after another.
    Usual,
    Alone,
    /// Events or HTTP requests come at the same time.
    Together,
    /// Each message, FIFO group or shard has its own environment, and all run at the same time.
    Apart,
    /// Each message comes alone, and the messages alternate between this many warm environments.
    Warm(usize),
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
        /// Which further requests fail, too. After an outage of `Reach::Tables`, the retry goes to
        /// a new environment.
        outage: Option<Reach>,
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

/// How the source delivers next after a fault.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum FollowUp {
    Redelivery,
    /// The source delivers again after a real second, so that the machine's clock shows another
    /// time.
    RedeliveryLater,
    /// The source delivers again while the lease still holds. A stream retries with the growing
    /// pauses of `Stream::drain`.
    RedeliveryAtOnce,
    /// The source delivers again as soon as the function's timeout has passed.
    RedeliverySoon,
    /// The source delivers the same messages again after the lease has ended. Only then does the
    /// stalled function continue.
    TakeOver,
    /// The stalled function continues after the next delivery, which may be the retry of another
    /// message.
    NextGoesFirst,
    /// The stalled function continues within its lease, after the action of `EveryFault::meanwhile`.
    Resume,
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
            _ => Self::Redelivery,
        }
    }

    pub(super) fn follows_a_stall(self) -> bool {
        matches!(self, Self::TakeOver | Self::NextGoesFirst)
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
    /// Whether the real time of an overload ended while the function was still retrying.
    pub(super) has_outlasted_an_overload: bool,
    /// The deliveries and their requests, if `FAULT_HISTORY` asks for them.
    pub(super) history: Option<String>,
}

impl Trace {
    pub(super) fn select(&self, keep: impl Fn(&ObservedRequest) -> bool) -> Vec<&ObservedRequest> {
        self.requests
            .iter()
            .filter(|request| keep(request))
            .collect()
    }
}

/// A request that the function sent in a run, with its delivery and its position in that delivery.
pub(super) struct ObservedRequest {
    pub(super) delivery: usize,
    pub(super) number: usize,
    pub(super) sent: Sent,
    /// Whether the request belongs to a call of `Idempotency::run`, whose errors reach the user's
    /// code.
    pub(super) belongs_to_run: bool,
}

impl ObservedRequest {
    /// Returns a string that identifies this kind of request across runs. It has the operation, the
    /// tables and the update expression, but no values, because keys and tokens change.
    pub(super) fn kind(&self) -> String {
        let Sent {
            operation,
            request,
            body,
            ..
        } = &self.sent;
        let update = &body["UpdateExpression"];
        let names = &body["ExpressionAttributeNames"];
        let mut names: Vec<_> = names
            .as_object()
            .into_iter()
            .flatten()
            .map(|(_, name)| name.as_str().map(without_what_varies))
            .collect();
        names.sort_unstable();
        let statements = self.sent.partiql().map(|(verb, table, _)| (verb, table));
        format!(
            "{operation} {request} {} {:?} {:?} {} {update} {names:?}",
            self.belongs_to_run,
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

    pub(super) fn is(&self, request: Request) -> bool {
        self.sent.request == request
    }

    pub(super) fn injection(
        &self,
        fault: Fault,
        outage: Option<Reach>,
        follow_up: FollowUp,
    ) -> Injection {
        Injection::At {
            number: self.number,
            request: self.sent.request,
            target: self.sent.target(),
            fault,
            outage,
            follow_up,
        }
    }

    pub(super) fn can_meet(&self, fault: &Fault) -> bool {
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

/// Removes the time from the name of the label that announces a step, and the hash of the record's
/// id from the label that notes a `run`. Both differ between runs.
fn without_what_varies(name: &str) -> &str {
    let varies = name.starts_with("%label#ended#begun#") || name.starts_with(wire::RUN_NOTE_PREFIX);
    if varies && let Some((start, _)) = name.rsplit_once('#') {
        start
    } else {
        name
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
        matches!(
            follow_up,
            FollowUp::RedeliveryAtOnce | FollowUp::RedeliverySoon
        )
    }

    pub(super) fn is_plain(&self) -> bool {
        self.order == Order::AS_GIVEN && self.injections.is_empty()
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
        use Fault::{CrashAfter, CrashBefore, CrashWhileOvertaken, Stall};
        match (&self.injections[..], self.order.spread) {
            ([(_, Injection::At { fault, outage, .. })], _)
                if matches!(
                    fault,
                    CrashBefore | CrashAfter | CrashWhileOvertaken | Stall
                ) || *outage == Some(Reach::Tables) =>
            {
                None
            }
            (_, Spread::Apart) => None,
            // Lambda keeps an environment after an error.
            (
                [(_, Injection::At { .. } | Injection::OwnError(_) | Injection::CallFails(..))],
                _,
            ) => Some(1),
            (_, Spread::Warm(environments)) => Some(environments),
            _ => None,
        }
    }
}
