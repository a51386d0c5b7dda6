//! The loop of one poller: receive a batch, have it processed, and back off while SQS or DynamoDB
//! fails.

use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use aws_sdk_sqs::types::Message;

use super::batch::Batches;
use super::errors::{QueueError, no_good_poll};
use crate::engine::elapsed;
use crate::error::Error;
use crate::protocol::record::FencingToken;
use crate::runtime::mutex::locked;
use crate::sources::sqs::requests::MAX_ENTRIES;

/// The limits of the pause after a failure. The limit doubles with each failure in a row.
const FIRST_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(30);

/// Once no poll has succeeded for this long, a failed poll needs a person, and is logged as an
/// error.
const ERROR_AFTER: Duration = Duration::from_mins(1);

/// For how long SQS accepts a `ReceiveRequestAttemptId`.
const ATTEMPT_ID_LIFETIME: Duration = Duration::from_mins(5);

/// What all pollers of a worker share.
pub(super) struct Poller<B> {
    batches: Batches<B>,
    give_up_after: Option<Duration>,
    /// When the first poll began that has failed since the last good poll of any poller.
    failing_since: Mutex<Option<SystemTime>>,
}

impl<B: Send + 'static> Poller<B> {
    pub(super) fn new(batches: Batches<B>, give_up_after: Option<Duration>) -> Self {
        Self {
            batches,
            give_up_after,
            failing_since: Mutex::default(),
        }
    }

    /// Polls until the worker stops, or until an error shows that polling again can't help.
    pub(super) async fn run(self: Arc<Self>) -> Result<(), Error> {
        // A poll asks for no more messages than the service starts at once.
        let full_batch = self.batches.service.concurrency.min(MAX_ENTRIES);
        let mut max_messages = full_batch;
        let mut backoff = FIRST_BACKOFF;
        while let Some(messages) = self.receive(max_messages).await? {
            if messages.is_empty() {
                continue;
            }
            let ended = self.batches.process(messages).await?;
            if ended.has_done_message {
                max_messages = full_batch;
                backoff = FIRST_BACKOFF;
            } else if ended.has_store_failure {
                // At full speed, each message of the backlog would soon reach `maxReceiveCount`.
                tracing::warn!(
                    "DynamoDB has failed and no message of the batch is done, so the worker pauses, \
                     and receives one message at a time until one succeeds"
                );
                max_messages = 1;
                self.back_off(&mut backoff, Duration::MAX).await;
            }
        }
        Ok(())
    }

    /// Receives messages, and retries with backoff. Returns `None` if the worker has to stop.
    async fn receive(&self, max_messages: usize) -> Result<Option<Vec<Message>>, Error> {
        let Batches { queue, stop, .. } = &self.batches;
        let mut backoff = FIRST_BACKOFF;
        // If an answer is lost, a FIFO queue gives the same messages to a retry with the same id.
        // Their message groups would otherwise be blocked until the visibility timeout ends.
        let mut attempt: Option<(FencingToken, SystemTime)> = None;
        while !stop.is_requested() {
            let started = queue.clock.now();
            attempt.take_if(|(_, since)| elapsed(*since, started) >= ATTEMPT_ID_LIFETIME);
            let (id, _) = attempt.get_or_insert_with(|| (FencingToken::random(), started));
            match queue.receive(max_messages, id.as_str(), stop).await {
                Ok(messages) => {
                    *locked(&self.failing_since) = None;
                    return Ok(Some(messages));
                }
                Err(QueueError::Fatal(error)) => return Err(error),
                Err(QueueError::Temporary { .. }) if stop.is_requested() => break,
                Err(QueueError::Temporary {
                    reason,
                    is_rejection,
                }) => {
                    attempt.take_if(|_| is_rejection);
                    let time_left = self.note_failed_poll(started, &reason)?;
                    self.back_off(&mut backoff, time_left).await;
                }
            }
        }
        Ok(None)
    }

    /// Logs a failed poll. Returns the time until the worker gives up, or the error if it does so
    /// now.
    fn note_failed_poll(&self, started: SystemTime, reason: &str) -> Result<Duration, Error> {
        let queue = &self.batches.queue;
        let since = *locked(&self.failing_since).get_or_insert(started);
        let failing = elapsed(since, queue.clock.now());
        let limit = self.give_up_after.unwrap_or(Duration::MAX);
        if failing >= limit {
            return Err(no_good_poll(&queue.url, failing, reason));
        }
        if failing >= ERROR_AFTER {
            tracing::error!("{}", no_good_poll(&queue.url, failing, reason));
        } else {
            tracing::warn!(
                reason,
                "the worker could not receive messages, and tries again"
            );
        }
        Ok(limit - failing)
    }

    /// Pauses for a random time up to `limit` and up to `at_most`, and doubles the limit.
    async fn back_off(&self, limit: &mut Duration, at_most: Duration) {
        let pause = self.batches.queue.clock.jitter(*limit);
        *limit = MAX_BACKOFF.min(2 * *limit);
        self.batches.stop.sleep(pause.min(at_most)).await;
    }
}
