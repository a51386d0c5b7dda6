//! The state that the messages of one invocation share.
//!
//! While the batch runs, `Invocation` holds its deadlines, the locks on keys and items, and the
//! queue for combined requests. It also collects the failed messages, from which the source builds
//! its response.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::mem::take;
use std::pin::pin;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;

use futures_util::FutureExt as _;
use futures_util::future::select;
use lambda_runtime::Context;
use tokio::task::coop::has_budget_remaining;

use super::admission::Admission;
use super::locks::KeyLocks;
use crate::engine::{Deadlines, GroupDriver, Groups, ItemLocks, RerunQueues};
use crate::error::Error;
use crate::idempotency::Enclosing;
use crate::report::{NotStarted, Outcome, Reason, Report};
use crate::runtime::fairness::Shares;
use crate::runtime::mutex::locked;
use crate::sending::outbox::Rows;

/// The state that the messages of one invocation share.
pub(crate) struct Invocation {
    pub(super) deadlines: Deadlines,
    /// The worker, or the handler that has called this service.
    pub(super) enclosing: Enclosing,
    /// The X-Ray header that Lambda has given the invocation.
    pub(super) trace_header: Option<String>,
    pub(super) admission: Admission,
    pub(super) key_locks: KeyLocks,
    pub(super) item_locks: ItemLocks,
    /// Where the losers of races on an item wait for their turns, without a slot.
    pub(super) rerun_queues: RerunQueues,
    /// Where claims and commits wait to be sent in combined requests, if the service uses those.
    pub(super) groups: Option<Groups>,
    /// Divides Tokio's cooperative budget among the handlers. They all run in one task, so one busy
    /// handler could otherwise use up the budget of the others.
    pub(super) shares: Shares,
    /// The ids of the messages that have to be delivered again, by their position in the batch.
    failures: Mutex<BTreeMap<usize, Option<String>>>,
    /// The positions of the messages that are done.
    acknowledged: Mutex<Vec<usize>>,
    has_store_failure: AtomicBool,
    not_started: Mutex<NotStarted>,
    pub(super) rows: Rows,
    /// The result of each message by its position in the batch. `None` unless `with_results` was
    /// called.
    results: Option<Mutex<BTreeMap<usize, MessageResult>>>,
    /// Whether `results` includes the values that the handlers have returned. Thousands of them
    /// would fill the memory, so they are kept only for a response that contains them.
    keeps_return_values: bool,
}

/// How one message ended. `SqsRetries` and the response to an event need this after the batch.
#[cfg_attr(not(feature = "event"), allow(dead_code))]
pub(crate) struct MessageResult {
    #[cfg_attr(not(feature = "sqs-visibility"), allow(dead_code))]
    pub(crate) position: usize,
    pub(crate) outcome: Outcome,
    pub(crate) reason: Option<Reason>,
    pub(crate) result: Option<String>,
    pub(crate) error: Option<Error>,
}

impl Invocation {
    pub(crate) fn new(context: &Context, deadlines: Deadlines, groups: Option<Groups>) -> Self {
        Self {
            deadlines,
            enclosing: Enclosing::current(),
            trace_header: context.xray_trace_id.clone(),
            admission: Admission::new(deadlines),
            key_locks: KeyLocks::default(),
            item_locks: ItemLocks::default(),
            rerun_queues: RerunQueues::default(),
            groups,
            shares: Shares::default(),
            failures: Mutex::default(),
            acknowledged: Mutex::default(),
            has_store_failure: AtomicBool::new(false),
            not_started: Mutex::default(),
            rows: Rows::default(),
            results: None,
            keeps_return_values: false,
        }
    }

    /// Makes the invocation keep the result of each message, for `take_results`.
    #[cfg_attr(
        not(any(feature = "event", feature = "sqs-visibility")),
        allow(dead_code)
    )]
    pub(crate) fn with_results(mut self) -> Self {
        self.results = Some(Mutex::default());
        self
    }

    /// Sets whether the results include the values that the handlers have returned.
    #[cfg(feature = "event")]
    pub(crate) fn with_return_values(mut self, are_needed: bool) -> Self {
        self.keeps_return_values = are_needed;
        self
    }

    /// Moves the handler's result and the error out of a report and keeps them, if `with_results`
    /// was called.
    pub(super) fn keep_result(&self, position: usize, report: &mut Report) {
        if let Some(results) = &self.results {
            let result = MessageResult {
                position,
                outcome: report.outcome,
                reason: report.reason,
                result: report.result.take_if(|_| self.keeps_return_values),
                error: report.error.take(),
            };
            let mut results = locked(results);
            results.insert(position, result);
        }
    }

    /// Removes and returns how each message ended, in the order of the batch. The list is empty
    /// unless `with_results` was called.
    #[cfg_attr(
        not(any(feature = "event", feature = "sqs-visibility")),
        allow(dead_code)
    )]
    pub(crate) fn take_results(&mut self) -> Vec<MessageResult> {
        let results = self.results.take().unwrap_or_default();
        take(&mut *locked(&results)).into_values().collect()
    }

    /// Notes that a message is done, so that a worker may delete it.
    pub(super) fn acknowledge(&self, position: usize) {
        locked(&self.acknowledged).push(position);
    }

    /// Removes and returns the positions of the messages that are done.
    #[cfg(feature = "sqs")]
    pub(crate) fn take_acknowledged(&mut self) -> Vec<usize> {
        take(&mut *locked(&self.acknowledged))
    }

    /// Notes that a message has to be delivered again, so that the response to Lambda lists it.
    pub(super) fn add_failure(&self, position: usize, report: &mut Report) {
        if report.reason == Some(Reason::Store) {
            self.has_store_failure.store(true, Ordering::Relaxed);
        }
        locked(&self.failures).insert(position, report.message_id.take());
    }

    /// Returns whether a message has to be delivered again because of DynamoDB.
    #[cfg(feature = "sqs")]
    pub(crate) fn has_store_failure(&self) -> bool {
        self.has_store_failure.load(Ordering::Relaxed)
    }

    /// Counts a message that was not started. One log line at the end reports all such messages.
    pub(super) fn count_not_started(&self, reason: Reason) {
        locked(&self.not_started).count(reason);
    }

    /// Logs how many messages were not started. Returns the ids of the messages that have to be
    /// delivered again, by their position in the batch (I5).
    pub(super) fn end(self) -> BTreeMap<usize, Option<String>> {
        take(&mut *locked(&self.not_started)).log();
        take(&mut *locked(&self.failures))
    }
}

/// Runs a batch until it has finished. Meanwhile, polls the driver that sends its combined
/// requests, if there is one.
pub(crate) async fn run_batch(
    batch: impl Future<Output = ()>,
    driver: Option<GroupDriver<'_>>,
    invocation: &Invocation,
) {
    let Some(driver) = driver else {
        return batch.await;
    };
    let batch = pin!(batch);
    let driver = pin!(driver.send_requests(&invocation.item_locks));
    // The batch is polled first, so that all commits that are ready are queued before the driver
    // sends a request.
    let mut both = select(batch, driver);
    poll_fn(|cx| match both.poll_unpin(cx) {
        // The driver may just have received an answer. Polling again gives it to the messages at
        // once, and saves the system calls of a round through the runtime.
        Poll::Pending if has_budget_remaining() => both.poll_unpin(cx),
        polled => polled,
    })
    .await;
}
