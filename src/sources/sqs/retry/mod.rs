//! Retry control: when a message that is not done comes back, and which one goes to the dead-letter queue at once.
//!
//! It begins when every message of the batch is decided, and ends before the response. It changes one thing about
//! the response: a message that the dead-letter queue has taken is acknowledged.

mod dead_letter;
mod delays;
mod queue;
mod requests;
mod undone;
mod visibility;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use aws_sdk_sqs::Client;

use self::dead_letter::DeadLetterQueues;
pub(super) use self::dead_letter::IdentityUse;
use self::delays::{Backoff, LONGEST_WAIT};
use self::undone::Undone;
use super::event::SqsBatch;
use crate::engine::{Times, Window, left};
use crate::runtime::clock::Clock;
use crate::runtime::panic;
use crate::sources::batch::End;

/// Kept free after the batch: at most this, and a tenth of the time.
const RESERVE: Duration = Duration::from_secs(1);

/// Controls when SQS delivers a message again that is not done.
///
/// Pass it to [`SqsService::retries`](crate::SqsService::retries). Then
///
/// - a message whose handler returned [`HandlerError::retry_after`](crate::HandlerError::retry_after) comes back after
///   that time,
/// - a message that is in progress elsewhere comes back when the other attempt's claim ends,
/// - a message whose handler returned [`HandlerError::permanent`](crate::HandlerError::permanent) is sent to the
///   dead-letter queue of its queue, and acknowledged once that has it,
/// - any other failure comes back after the queue's visibility timeout, or after the pauses of
///   [`backoff`](Self::backoff).
///
/// It sends one request for ten messages, and none if all are done. If a request fails, one warning is logged,
/// and the messages come back after the queue's visibility timeout. The function needs
/// `sqs:ChangeMessageVisibility` and `sqs:GetQueueAttributes` on the queue, and `sqs:SendMessage` on its
/// dead-letter queue.
///
/// A message whose `run` is in progress elsewhere comes back when that claim ends. One that was not started
/// keeps the visibility timeout.
///
/// The requests follow the batch, which leaves them a tenth of the time, at most one second. Each has two attempts.
/// The event is held in memory a second time, up to 6 MB.
///
/// ```no_run
/// use std::time::Duration;
///
/// use lambda_idempotency::{HandlerError, Idempotency, Message, SqsRetries};
///
/// async fn handle(message: Message<serde_json::Value>) -> Result<(), HandlerError> {
///     if message.body["amount"] == 0 {
///         return Err(HandlerError::permanent("the amount is zero"));
///     }
///     Ok(())
/// }
///
/// # async fn start(idempotency: Idempotency, config: aws_sdk_sqs::Config) -> Result<(), lambda_runtime::Error> {
/// let retries = SqsRetries::new(aws_sdk_sqs::Client::from_conf(config))
///     .backoff(Duration::from_secs(10), Duration::from_secs(15 * 60));
/// lambda_runtime::run(idempotency.sqs(handle).retries(retries)).await
/// # }
/// ```
#[derive(Clone)]
pub struct SqsRetries {
    client: Client,
    backoff: Option<Backoff>,
    dead_letter_queues: Arc<DeadLetterQueues>,
}

impl SqsRetries {
    /// Creates the control over this client, which has to be of the queue's Region.
    pub fn new(client: Client) -> Self {
        Self {
            client,
            backoff: None,
            dead_letter_queues: Arc::default(),
        }
    }

    /// Sets the pauses after failures. Default: the queue's visibility timeout.
    ///
    /// The pause after the first receive is between zero and `first`. The limit doubles with each receive, up
    /// to `longest`, and to the 12 hours that SQS allows from the receive. Where a pause lies below its limit
    /// depends on the message, so that those of one outage don't come back together.
    #[must_use]
    pub fn backoff(mut self, first: Duration, longest: Duration) -> Self {
        self.backoff = Some(Backoff { first, longest });
        self
    }

    /// Begins to watch over a batch.
    pub(super) fn begin<'r>(
        &'r self,
        batch: &SqsBatch,
        times: Times,
        clock: &'r dyn Clock,
    ) -> RetryControl<'r> {
        RetryControl {
            retries: self,
            batch: batch.clone(),
            times,
            clock,
            started: clock.now(),
        }
    }
}

/// The retry control of one batch.
pub(super) struct RetryControl<'r> {
    retries: &'r SqsRetries,
    /// The messages as they arrived: what the handler had was unwrapped and decoded.
    batch: SqsBatch,
    times: Times,
    clock: &'r dyn Clock,
    started: SystemTime,
}

impl RetryControl<'_> {
    /// Returns the times of the batch, which leave some for the requests after it.
    pub(super) fn batch_times(&self) -> Times {
        let reserve = RESERVE.min(left(self.times.stop_at, self.started) / 10);
        Times {
            stop_at: self.times.stop_at - reserve,
            ..self.times
        }
    }

    /// Returns the window for one kind of request, with its share of the time left.
    fn window(&self, share: fn(Duration) -> Duration) -> Window<'_> {
        let now = self.clock.now();
        let time = share(left(self.times.stop_at, now)).min(LONGEST_WAIT);
        Window::until(now + time, self.clock)
    }

    /// Moves permanent failures to the dead-letter queue, and sets when the others come back. Returns the
    /// messages to report: those that are not done and were not moved.
    ///
    /// A message whose calls depend on its identity is moved only if it can take that along.
    pub(super) async fn settle(
        self,
        ends: Vec<End>,
        mut failures: BTreeMap<usize, Option<String>>,
        identity: IdentityUse,
    ) -> BTreeMap<usize, Option<String>> {
        let mut undone = Undone::all(&self.batch, ends, &failures);
        // Without every id the whole batch comes back, also what would have been moved.
        let is_reported_by_id = failures.values().all(Option::is_some);
        if !undone.is_empty() && is_reported_by_id {
            // A dead-letter queue that does not answer leaves time for the delays.
            let window = self.window(|rest| rest - rest / 3);
            let client = &self.retries.client;
            let queues = &self.retries.dead_letter_queues;
            for position in queues.take(client, &window, &undone, identity).await {
                failures.remove(&position);
                if let Some(undone) = undone.get_mut(&position) {
                    undone.is_moved = true;
                }
            }
            let backoff = self.retries.backoff.as_ref();
            let delays = delays::delays(undone.values(), backoff, self.started, self.clock.now());
            visibility::change(client, &self.window(|rest| rest), delays).await;
        }
        panic::drop_contained(undone, "an error");
        failures
    }
}

impl fmt::Debug for SqsRetries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SqsRetries")
            .field("backoff", &self.backoff)
            .finish_non_exhaustive()
    }
}
