//! Implements `SqsRetries`, which decides what happens to the failed messages of a batch.
//!
//! It runs after the last message and before the response. First it sends permanent failures to the
//! dead-letter queue (`dead_letter.rs`), and removes them from the response so that Lambda deletes
//! them. Then it computes a delay for each remaining failure (`delays.rs`), and sets that as the
//! message's visibility timeout (`visibility.rs`).

mod dead_letter;
mod delays;
mod queue;
mod undone;
mod visibility;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use aws_sdk_sqs::Client;

use self::dead_letter::DeadLetterQueues;
pub(super) use self::dead_letter::IdentityUse;
use self::delays::{Backoff, MAX_PHASE_TIME};
use self::undone::Undone;
use super::event::SqsBatch;
use crate::engine::{Deadlines, RetryBudget, left};
use crate::runtime::clock::Clock;
use crate::runtime::panic;
use crate::sending::regions::Clients;
use crate::sources::batch::MessageResult;

/// The most time that is reserved for requests to SQS after the batch. The reserve is also limited
/// to a tenth of the remaining time.
const RESERVE: Duration = Duration::from_secs(1);

/// Lets your function decide when SQS redelivers an unfinished message, and sends permanent
/// failures straight to the dead-letter queue (DLQ).
///
/// Pass it to [`SqsService::retries`](crate::SqsService::retries). For details, see
/// `docs/errors.md`.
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
///     .backoff(Duration::from_mins(5), Duration::from_hours(1));
/// lambda_runtime::run(idempotency.sqs(handle).retries(retries)).await
/// # }
/// ```
///
/// A failed message is redelivered after the delay of
/// [`HandlerError::retry_after`](crate::HandlerError::retry_after), after the
/// [`backoff`](Self::backoff), or by default after the visibility timeout.
/// `docs/errors.md#when-each-failure-is-retried` lists all cases, including which failures are
/// moved to the DLQ like a [`HandlerError::permanent`](crate::HandlerError::permanent).
///
/// The function's role needs the permissions in `docs/permissions.md#sqsretries`.
///
/// After the batch, the crate sends one request to SQS per ten unfinished messages. It reserves a
/// tenth of the invocation's time for these requests, but at most one second. It also keeps a
/// second copy of the event in memory, which takes up to 6 MB.
///
/// # Edge cases
///
/// - The message is retried as usual if a permanent error comes from your decoder, or if your
///   handler propagates a mismatch from `Idempotency::run`.
/// - If the function crashes while it moves a message, the DLQ can contain that message twice.
/// - Moving a message adds up to four message attributes, which your key must not depend on. A
///   message without room for them may be redelivered instead. See
///   `docs/redrive.md#the-attributes-of-a-dlq-message`.
#[derive(Clone)]
pub struct SqsRetries {
    clients: Clients,
    backoff: Option<Backoff>,
    dead_letter_queues: Arc<DeadLetterQueues>,
}

impl SqsRetries {
    /// Creates the settings with this SQS client. Its requests go to the Region of the message's
    /// queue.
    pub fn new(client: Client) -> Self {
        Self {
            clients: Clients::new(client),
            backoff: None,
            dead_letter_queues: Arc::default(),
        }
    }

    /// Delays failed messages with exponential backoff and jitter, instead of the queue's
    /// visibility timeout.
    ///
    /// After the first delivery, the delay is between zero and `first`. This upper limit doubles
    /// with each delivery, up to `longest` and to the 12 hours that SQS allows. Each message gets a
    /// different delay below the limit, so that messages that failed together aren't retried
    /// together.
    ///
    /// Each delivery counts toward `maxReceiveCount`, so the delays must add up to more than the
    /// length of an outage. On a FIFO queue, keep them short, because a whole message group waits
    /// for them.
    #[must_use]
    pub fn backoff(mut self, first: Duration, longest: Duration) -> Self {
        self.backoff = Some(Backoff { first, longest });
        self
    }

    /// Keeps a copy of the batch and the start time, for the requests that follow the batch.
    pub(super) fn begin<'r>(
        &'r self,
        batch: &SqsBatch,
        deadlines: Deadlines,
        clock: &'r dyn Clock,
    ) -> RetryControl<'r> {
        RetryControl {
            retries: self,
            batch: batch.clone(),
            deadlines,
            clock,
            started: clock.now(),
        }
    }
}

/// The state that `SqsRetries` keeps for one batch.
pub(super) struct RetryControl<'r> {
    retries: &'r SqsRetries,
    /// The original messages. The handler's copies lose their envelopes and are decoded.
    batch: SqsBatch,
    deadlines: Deadlines,
    clock: &'r dyn Clock,
    started: SystemTime,
}

impl RetryControl<'_> {
    /// Returns the deadlines for processing the batch's messages. They are earlier than those of
    /// the invocation, to leave time for the requests to SQS after the batch.
    pub(super) fn batch_deadlines(&self) -> Deadlines {
        let reserve = RESERVE.min(left(self.deadlines.stop_at, self.started) / 10);
        Deadlines {
            stop_at: self.deadlines.stop_at - reserve,
            ..self.deadlines
        }
    }

    /// Returns the time budget for one phase after the batch: moving messages to the dead-letter
    /// queue, or setting their delays. `share` gets the remaining time, and returns the part that
    /// this phase may use.
    fn budget(&self, share: fn(Duration) -> Duration) -> RetryBudget<'_> {
        let now = self.clock.now();
        let time = share(left(self.deadlines.stop_at, now)).min(MAX_PHASE_TIME);
        RetryBudget::until(now + time, self.clock)
    }

    /// Moves permanent failures to the dead-letter queue, and sets when the other failures come
    /// back. Returns the positions of the moved messages.
    ///
    /// If keys depend on the original message id, a message is moved only if it has room for the
    /// attribute that carries that id.
    pub(super) async fn finish(
        self,
        results: Vec<MessageResult>,
        failures: &BTreeMap<usize, Option<String>>,
        identity: IdentityUse,
    ) -> BTreeSet<usize> {
        let mut moved = BTreeSet::new();
        let mut undone = Undone::all(&self.batch, results, failures);
        // If a failed message has no id, the invocation fails and the whole batch is redelivered. A
        // moved message would then be in both queues, so nothing is done.
        let is_reported_by_id = failures.values().all(Option::is_some);
        if !undone.is_empty() && is_reported_by_id {
            // A third of the time is kept for the delays, in case the dead-letter queue does not
            // answer.
            let budget = self.budget(|rest| rest - rest / 3);
            let clients = &self.retries.clients;
            let queues = &self.retries.dead_letter_queues;
            for position in queues
                .move_permanent_failures(clients, &budget, &undone, identity)
                .await
            {
                moved.insert(position);
                if let Some(undone) = undone.get_mut(&position) {
                    undone.is_moved = true;
                }
            }
            let backoff = self.retries.backoff.as_ref();
            let delays = delays::delays(undone.values(), backoff, self.started, self.clock.now());
            visibility::change(clients, &self.budget(|rest| rest), delays).await;
        }
        panic::drop_contained(undone, "an error");
        moved
    }
}

impl fmt::Debug for SqsRetries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SqsRetries")
            .field("backoff", &self.backoff)
            .finish_non_exhaustive()
    }
}
