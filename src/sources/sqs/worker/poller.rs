//! The loop of one poller: receive a batch, process it, and delete the messages that are done.

use std::sync::Arc;
use std::time::Duration;

use aws_sdk_sqs::types::Message;
use lambda_runtime::Context;

use super::queue::{Queue, QueueError};
use super::stop::Stop;
use crate::error::{Error, ErrorKind};
use crate::protocol::record::FencingToken;
use crate::runtime::clock::epoch_millis;
use crate::sources::sqs::received::record_of;
use crate::sources::sqs::requests::MOST_ENTRIES;
use crate::sources::sqs::{SqsBatch, SqsService};

/// The limits of the pause after a failed receive. The limit doubles with each failure in a row.
const FIRST_BACKOFF: Duration = Duration::from_secs(1);
const LONGEST_BACKOFF: Duration = Duration::from_secs(30);

/// What all pollers of a worker share.
pub(super) struct Poller<B> {
    pub(super) service: SqsService<B>,
    pub(super) queue: Queue,
    pub(super) timeout: Duration,
}

impl<B: Send + 'static> Poller<B> {
    /// Polls until the worker stops, or until an error shows that polling again can't help.
    pub(super) async fn run(self: Arc<Self>, mut stop: Stop) -> Result<(), Error> {
        while let Some(messages) = self.receive(&mut stop).await? {
            if stop.is_requested() {
                self.queue.give_back(&messages).await;
            } else if !messages.is_empty() {
                self.process(messages).await?;
            }
        }
        Ok(())
    }

    /// Receives as many messages as the service starts at once, and retries with backoff. Returns
    /// `None` if the worker has to stop.
    ///
    /// An open poll is never aborted. SQS could still give it messages, which would then stay
    /// hidden for their whole visibility timeout.
    async fn receive(&self, stop: &mut Stop) -> Result<Option<Vec<Message>>, Error> {
        let most = self.service.concurrency.min(MOST_ENTRIES);
        // If an answer is lost, a FIFO queue gives the same messages to a retry with the same id.
        // Their message groups would otherwise be blocked until the visibility timeout ends.
        let attempt_id = FencingToken::random();
        let mut backoff = FIRST_BACKOFF;
        while !stop.is_requested() {
            match self.queue.receive(most, attempt_id.as_str()).await {
                Ok(messages) => return Ok(Some(messages)),
                Err(QueueError::Fatal(error)) => return Err(error),
                Err(QueueError::Temporary(reason)) => {
                    tracing::warn!(
                        reason,
                        "the worker could not receive messages, and tries again"
                    );
                }
            }
            let clock = self.queue.clock.as_ref();
            stop.sleep(clock, clock.jitter(backoff)).await;
            backoff = LONGEST_BACKOFF.min(2 * backoff);
        }
        Ok(None)
    }

    async fn process(&self, mut messages: Vec<Message>) -> Result<(), Error> {
        let mut context = Context::default();
        context.deadline = epoch_millis(self.queue.clock.now() + self.timeout);
        let batch = SqsBatch::of_records(
            messages
                .iter()
                .map(|message| record_of(message, &self.queue.arn)),
        );
        let failures = match self.service.process(batch, &context).await {
            Ok(response) => response.batch_item_failures,
            Err(error) if error.kind() == ErrorKind::Configuration => return Err(error),
            Err(error) => {
                tracing::error!("{error}");
                return Ok(());
            }
        };
        messages.retain(|message| {
            !failures
                .iter()
                .any(|failure| message.message_id() == Some(&failure.item_identifier))
        });
        self.queue.delete(&messages).await
    }
}
