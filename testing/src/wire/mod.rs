//! The layer between the AWS SDK and DynamoDB, which records every request and injects faults.
//!
//! A [`Wire`] is the HTTP client of the SDK. It classifies each request as a kind of [`Request`],
//! and checks whether a [`Fault`] is planned for it. A fault can lose the request or its response,
//! replace the response, or stop the function that sent it.

mod answers;
mod call_points;
mod conflicts;
mod connector;
mod fault;
mod history;
mod invocations;
mod journal;
mod keys;
mod observed;
pub(crate) mod outage;
mod overtaking;
mod process;
mod process_clock;
mod recorder;
mod request;
mod supervisor;

use std::collections::VecDeque;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use aws_sdk_dynamodb::config::SharedHttpClient;
use aws_smithy_runtime_api::client::http::{HttpConnector as _, SharedHttpConnector};
use aws_smithy_runtime_api::client::orchestrator::HttpRequest;
use tokio::sync::{Notify, oneshot};

pub(crate) use self::call_points::{CallFault, CallPoint, Side};
use self::conflicts::Conflicts;
pub(crate) use self::connector::{response, whole};
pub use self::fault::Fault;
pub(crate) use self::fault::error;
use self::history::History;
pub(crate) use self::history::Tables;
pub use self::history::{Arrival, Exchange, Reply};
use self::invocations::Invocations;
pub(crate) use self::journal::Event;
use self::keys::Keys;
use self::outage::Outage;
pub(crate) use self::process::Halted;
pub use self::process::Stop;
use self::process::{Process, Supervision};
pub use self::request::{Request, Sent};
use crate::ManualClock;
use crate::delivery_tag::DeliveryTag;

/// The start of the name of the label with which a `run` notes its record in that of a handler.
pub(crate) const RUN_NOTE_PREFIX: &str = "%label#run#";

/// An HTTP client for the AWS SDK that records each request and can inject faults.
///
/// Every sandbox has one, which [`Sandbox::wire`](crate::Sandbox::wire) returns. Clones share their
/// requests and faults.
///
/// ```
/// # use lambda_idempotency_testing::{Fault, Sandbox};
/// # fn example(sandbox: Sandbox) {
/// sandbox.wire().always("TransactWriteItems", Fault::Throttled);
/// // Deliver a message here, and then end the throttling.
/// sandbox.wire().heal();
/// # }
/// ```
#[derive(Clone)]
pub struct Wire {
    inner: SharedHttpClient,
    clock: ManualClock,
    conflicts: Conflicts,
    /// The process whose requests this clone carries.
    process: Process,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    stopped: Notify,
    /// Signals a crash in a spawned task, which belongs to no known invocation.
    task_crashed: Notify,
}

#[derive(Default)]
struct State {
    records: Option<String>,
    keys: Keys,
    outage: Outage,
    sent: Vec<(DeliveryTag, Sent)>,
    /// The number of requests so far.
    count: usize,
    faults: VecDeque<(Which, Fault)>,
    always: Vec<Lasting>,
    /// The items, by table and partition key, whose writes are all throttled.
    throttled: Vec<(String, String)>,
    late: Vec<(HttpRequest, SharedHttpConnector)>,
    /// Wakes the fakes that are waiting in `slow_reply`.
    slow_replies: Vec<oneshot::Sender<()>>,
    in_flight: usize,
    most_in_flight: usize,
    answers_to_come: usize,
    supervision: Supervision,
    invocations: Invocations,
    history: Option<History>,
    journal: Option<Vec<Event>>,
}

/// Selects the request for a fault: by its operation, such as `"PutItem"`, by its kind, such as
/// [`Request::Commit`], or by its number.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub enum Which {
    /// The next request of this operation.
    Operation(&'static str),
    /// The next request of this kind. For [`Request::Step`], only the write of a result counts.
    Request(Request),
    /// The request with this number, counted from 0 since the wire was created.
    Number(usize),
}

impl From<&'static str> for Which {
    fn from(operation: &'static str) -> Self {
        Self::Operation(operation)
    }
}

impl From<Request> for Which {
    fn from(request: Request) -> Self {
        Self::Request(request)
    }
}

impl Which {
    fn covers(self, sent: &Sent, number: usize) -> bool {
        match self {
            Self::Operation(operation) => sent.operation == operation,
            Self::Request(request) => sent.request == request && !sent.is_label(),
            Self::Number(other) => number == other,
        }
    }
}

struct Lasting {
    operation: &'static str,
    fault: Fault,
    /// The time on the wire's clock at which the fault ends, or `None` if it lasts until `heal`.
    until: Option<SystemTime>,
}

impl Wire {
    /// Creates a wire that sends its requests through this HTTP client. Faults that take time use
    /// this clock.
    pub fn new(http: SharedHttpClient, clock: ManualClock) -> Self {
        Self {
            inner: http,
            clock,
            conflicts: Conflicts::default(),
            process: Process::default(),
            shared: Arc::default(),
        }
    }

    /// Returns the same wire over another HTTP client, for another service.
    #[must_use]
    pub fn over(&self, http: SharedHttpClient) -> Self {
        Self {
            inner: http,
            ..self.clone()
        }
    }

    /// Sets the name of the idempotency table, so that the wire can tell which kind of [`Request`]
    /// each request is.
    pub fn records_in(&self, table: impl Into<String>) {
        self.state().records = Some(table.into());
    }

    /// Declares the key attributes of a table, the partition key first, for conflicts and throttled
    /// items. A sandbox does so for its tables. Default: `id`.
    pub fn key_attributes<N: Into<String>>(
        &self,
        table: impl Into<String>,
        names: impl IntoIterator<Item = N>,
    ) {
        let names = names.into_iter().map(Into::into).collect();
        self.state().keys.0.insert(table.into(), names);
    }

    /// Injects this fault into the next request that `which` selects. Several faults for the same
    /// kind of request are used in the order in which you added them.
    pub fn next(&self, which: impl Into<Which>, fault: Fault) {
        self.state().faults.push_back((which.into(), fault));
    }

    /// Makes every request of this operation fail in this way, until [`heal`](Self::heal).
    pub fn always(&self, operation: &'static str, fault: Fault) {
        self.last(operation, fault, None);
    }

    /// Makes every request of this operation fail in this way until this time.
    pub fn until(&self, until: SystemTime, operation: &'static str, fault: Fault) {
        self.last(operation, fault, Some(until));
    }

    fn last(&self, operation: &'static str, fault: Fault, until: Option<SystemTime>) {
        self.state().always.push(Lasting {
            operation,
            fault,
            until,
        });
    }

    /// Cancels every transaction that writes to an item with this partition key, because that write
    /// is throttled.
    pub fn throttle_item(&self, table: &str, id: &str) {
        let item = (table.to_owned(), id.to_owned());
        self.state().throttled.push(item);
    }

    /// From now on, rejects requests that conflict because they use the same item at the same time,
    /// as DynamoDB does.
    pub fn show_conflicts(&self) {
        self.conflicts.show();
    }

    /// Returns how many requests were rejected because another request was using the same item.
    pub fn conflicts(&self) -> u32 {
        self.conflicts.rejected()
    }

    /// Removes all faults, both those that wait for a request and those that apply to every
    /// request.
    pub fn heal(&self) {
        let mut state = self.state();
        state.always.clear();
        state.faults.clear();
        state.throttled.clear();
        state.supervision.is_down = false;
    }

    pub(crate) fn has_faults(&self) -> bool {
        let state = self.state();
        state.faults.len() + state.always.len() + state.throttled.len() > 0
    }

    /// Removes the faults that are planned for these requests, and returns whether there was one.
    pub(crate) fn withdraw(&self, which: Which) -> bool {
        let faults = &mut self.state().faults;
        let before = faults.len();
        faults.retain(|(other, _)| *other != which);
        faults.len() < before
    }

    /// Sends the requests that [`Fault::Late`] has held back, and returns the HTTP statuses of
    /// their responses.
    pub async fn deliver_late(&self) -> Vec<u16> {
        let late = std::mem::take(&mut self.state().late);
        let mut statuses = Vec::new();
        for (request, connector) in late {
            let answer = connector.call(request).await;
            statuses.push(answer.map_or(0, |answer| answer.status().as_u16()));
        }
        statuses
    }

    /// Waits until DynamoDB has answered every request, including the requests whose senders no
    /// longer wait.
    pub async fn settled(&self) {
        while self.answers_to_come() > 0 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    /// Takes the requests since the last call, in order.
    pub fn take_sent(&self) -> Vec<Sent> {
        self.state().sent.drain(..).map(|(_, sent)| sent).collect()
    }

    pub(crate) fn take_own(&self) -> Vec<Sent> {
        DeliveryTag::take(&mut self.state().sent)
    }

    /// Takes the operations since the last call to this method or to
    /// [`take_sent`](Self::take_sent), in order.
    pub fn take_operations(&self) -> Vec<String> {
        let sent = self.take_sent();
        sent.into_iter().map(|sent| sent.operation).collect()
    }

    /// Counts the faults from [`next`](Self::next) that have not been injected yet. To check a
    /// fault that applies to every request, look at [`Sent::fault`].
    pub fn unused_faults(&self) -> usize {
        self.state().faults.len()
    }

    /// Returns the number of requests so far, which is the [number](Which::Number) of the next one.
    pub fn count(&self) -> usize {
        self.state().count
    }

    /// Returns how many requests DynamoDB has received but not yet answered.
    pub fn answers_to_come(&self) -> usize {
        self.state().answers_to_come
    }

    /// Returns the largest number of concurrent requests.
    pub fn most_in_flight(&self) -> usize {
        self.state().most_in_flight
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.shared.state()
    }

    /// Records a request, and returns it with the fault to inject, if there is one.
    fn note(&self, request: &HttpRequest) -> (Sent, Option<Fault>) {
        let state = &mut *self.state();
        let mut sent = Sent::read(request, state.records.as_deref());
        let number = state.count;
        state.count += 1;
        if sent.request != Request::Other && state.supervision.request_lock.is_some() {
            state.supervision.attempts.insert(tokio::task::try_id());
        }
        // The handler's request was sent while no invocation was running, so it comes from a
        // spawned task. No fault is planned for it, and the test reports a gap.
        if sent.is_own() && state.supervision.request_lock.is_some() && state.supervision.runs == 0
        {
            state.supervision.callers.insert(tokio::task::try_id());
        }
        if sent.request != Request::Other {
            state.supervision.note_task();
        }
        let fault = state.outage.fault(request, &sent, number, &state.keys);
        let fault = fault.or_else(|| state.fault(&sent, number, self.clock.time()));
        sent.fault.clone_from(&fault);
        state.sent.push((DeliveryTag::current(), sent.clone()));
        let fault = fault.map(|fault| fault.answer_to(&sent));
        (sent, fault)
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn fault(&mut self, sent: &Sent, number: usize, now: SystemTime) -> Option<Fault> {
        let planned = self.faults.iter();
        let planned = planned
            .enumerate()
            .find(|(_, (which, _))| which.covers(sent, number));
        if let Some(at) = planned.map(|(at, _)| at) {
            return self.faults.remove(at).map(|(_, fault)| fault);
        }
        if let Some(fault) = answers::throttled(sent, &self.keys, &self.throttled) {
            return Some(fault);
        }
        let lasts = |lasting: &&Lasting| {
            lasting.operation == sent.operation && lasting.until.is_none_or(|until| now < until)
        };
        let lasting = self.always.iter().find(lasts);
        lasting.map(|lasting| lasting.fault.clone())
    }
}

/// Counts a running request until it is dropped.
struct Counted {
    shared: Arc<Shared>,
    count: fn(&mut State) -> &mut usize,
}

impl Counted {
    fn new(shared: &Arc<Shared>, count: fn(&mut State) -> &mut usize) -> Self {
        *count(&mut shared.state()) += 1;
        Self {
            shared: Arc::clone(shared),
            count,
        }
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        let mut state = self.shared.state();
        let count = (self.count)(&mut state);
        // A crash resets `in_flight` to 0 while its requests still exist, so the count may already
        // be 0.
        *count = count.saturating_sub(1);
    }
}

impl fmt::Debug for Wire {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Wire").finish_non_exhaustive()
    }
}
