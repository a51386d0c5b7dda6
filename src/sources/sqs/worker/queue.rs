//! The requests of a worker to its queue, and which of their errors are fatal.

use std::error::Error as StdError;
use std::sync::Arc;
use std::time::Duration;

use aws_sdk_sqs::Client;
use aws_sdk_sqs::error::{ProvideErrorMetadata, SdkError};
use aws_sdk_sqs::types::{
    ChangeMessageVisibilityBatchRequestEntry, DeleteMessageBatchRequestEntry, Message,
    MessageSystemAttributeName, QueueAttributeName,
};

use crate::engine::{RequestOutcome, RetryBudget};
use crate::error::{Error, ErrorKind};
use crate::runtime::clock::Clock;
use crate::sending::entries::Failures;
use crate::sources::sqs::requests::{self, Answer, Entries, reason};

/// How long a receive waits for messages. A shutdown has to wait for an open poll, so this is
/// shorter than the 20 seconds that SQS allows.
const POLL_SECONDS: i32 = 5;

/// How long the worker waits for the answer to a poll, or to its first request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// The time for deleting the messages of a batch. They stay hidden for this long after its
/// deadline.
const TIME_TO_DELETE: Duration = Duration::from_secs(5);

pub(super) struct Queue {
    client: Client,
    url: String,
    pub(super) arn: String,
    /// For how many seconds a received message is hidden.
    visibility_timeout: i32,
    pub(super) clock: Arc<dyn Clock>,
}

/// Why a receive has failed.
pub(super) enum QueueError {
    /// Polling again can't help.
    Fatal(Error),
    Temporary(String),
}

impl Queue {
    /// Reads the queue's ARN and visibility timeout. `timeout` is the time that a batch may take.
    pub(super) async fn open(
        client: Client,
        url: String,
        timeout: Duration,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, Error> {
        let request = client
            .get_queue_attributes()
            .queue_url(&url)
            .attribute_names(QueueAttributeName::QueueArn)
            .attribute_names(QueueAttributeName::VisibilityTimeout);
        let answer = within_time(request.send(), clock.as_ref())
            .await
            .map_err(|reason| {
                fatal(&url, "sqs:GetQueueAttributes", &reason)
                    .unwrap_or_else(|| not_reached(&url, &reason))
            })?;
        let mut attributes = answer.attributes.unwrap_or_default();
        let of_queue = attributes
            .get(&QueueAttributeName::VisibilityTimeout)
            .and_then(|seconds| seconds.parse().ok());
        let needed = (timeout + TIME_TO_DELETE).as_millis().div_ceil(1000);
        let needed = i32::try_from(needed).unwrap_or(i32::MAX);
        Ok(Self {
            arn: attributes
                .remove(&QueueAttributeName::QueueArn)
                .unwrap_or_default(),
            visibility_timeout: needed.max(of_queue.unwrap_or(0)),
            client,
            url,
            clock,
        })
    }

    /// Waits for up to `most` messages. It asks for all attributes, because keys, FIFO order and
    /// traces depend on them.
    pub(super) async fn receive(
        &self,
        most: usize,
        attempt_id: &str,
    ) -> Result<Vec<Message>, QueueError> {
        let request = self
            .client
            .receive_message()
            .queue_url(&self.url)
            .set_max_number_of_messages(most.try_into().ok())
            .wait_time_seconds(POLL_SECONDS)
            .visibility_timeout(self.visibility_timeout)
            .message_system_attribute_names(MessageSystemAttributeName::All)
            .message_attribute_names("All")
            .set_receive_request_attempt_id(
                self.arn.ends_with(".fifo").then(|| attempt_id.to_owned()),
            );
        match within_time(request.send(), self.clock.as_ref()).await {
            Ok(answer) => Ok(answer.messages.unwrap_or_default()),
            Err(reason) => Err(match fatal(&self.url, "sqs:ReceiveMessage", &reason) {
                Some(error) => QueueError::Fatal(error),
                None => QueueError::Temporary(reason),
            }),
        }
    }

    /// Deletes messages that are done. A message that stays comes back as a duplicate, so only a
    /// fatal error is returned.
    pub(super) async fn delete(&self, messages: &[Message]) -> Result<(), Error> {
        let entry = |id, handle| {
            DeleteMessageBatchRequestEntry::builder()
                .id(id)
                .receipt_handle(handle)
                .build()
                .ok()
        };
        let failures = self
            .for_each(messages, entry, |entries| async {
                let request = self.client.delete_message_batch().queue_url(&self.url);
                let answer = request
                    .set_entries(Some(entries))
                    .send()
                    .await
                    .map_err(|error| reason(&error))?;
                Ok(Entries {
                    taken: answer.successful.into_iter().map(|one| one.id).collect(),
                    failed: answer.failed,
                })
            })
            .await;
        let Some(reason) = failures.values().next() else {
            return Ok(());
        };
        if let Some(error) = fatal(&self.url, "sqs:DeleteMessage", reason) {
            return Err(error);
        }
        let messages = failures.len();
        tracing::warn!(
            messages,
            reason,
            "{messages} messages are done but could not be deleted, so they come back as duplicates"
        );
        Ok(())
    }

    /// Makes messages that were not started visible again, so that another worker gets them at
    /// once.
    pub(super) async fn give_back(&self, messages: &[Message]) {
        let entry = |id, handle| {
            let entry = ChangeMessageVisibilityBatchRequestEntry::builder().id(id);
            entry
                .receipt_handle(handle)
                .visibility_timeout(0)
                .build()
                .ok()
        };
        let send = |entries| requests::change_visibility(&self.client, &self.url, entries);
        let failures = self.for_each(messages, entry, send).await;
        if let Some(reason) = failures.values().next() {
            let messages = failures.len();
            tracing::warn!(
                messages,
                reason,
                "{messages} messages could not be given back, so they come back after their visibility timeout"
            );
        }
    }

    /// Sends one batch request with an entry for each message, and retries the entries that have
    /// failed temporarily. `entry` builds an entry from its id and the message's receipt handle.
    async fn for_each<E, F: Future<Output = Answer>>(
        &self,
        messages: &[Message],
        entry: fn(String, String) -> Option<E>,
        send: impl Fn(Vec<E>) -> F,
    ) -> Failures {
        if messages.is_empty() {
            return Failures::new();
        }
        let budget = RetryBudget::until(self.clock.now() + TIME_TO_DELETE, self.clock.as_ref());
        let entry_at = |at: usize| entry(at.to_string(), messages.get(at)?.receipt_handle.clone()?);
        let all = (0..messages.len()).collect();
        requests::send(&budget, vec![all], |numbers| {
            send(numbers.into_iter().filter_map(entry_at).collect())
        })
        .await
    }
}

/// Waits for the answer to a request. The error is the reason why it has failed.
async fn within_time<T, E>(
    request: impl Future<Output = Result<T, SdkError<E>>>,
    clock: &dyn Clock,
) -> Result<T, String>
where
    E: ProvideErrorMetadata + StdError + Send + Sync + 'static,
{
    let budget = RetryBudget::until(clock.now() + REQUEST_TIMEOUT, clock);
    match budget.call(Box::pin(request)).await {
        RequestOutcome::Answered(answer) => answer.map_err(|error| reason(&error)),
        RequestOutcome::NoAnswer | RequestOutcome::NoTime => {
            Err("no answer came in time".to_owned())
        }
    }
}

/// Returns the error for a first request that has failed for any other reason than a fatal one.
fn not_reached(url: &str, reason: &str) -> Error {
    let what = format!(
        "the worker can't reach the queue {url:?}: {reason}. Check the URL, and the endpoint, Region \
         and credentials of the SQS client"
    );
    Error::new(ErrorKind::Configuration, what)
}

/// Returns the error that ends the worker, if the queue does not exist or the process may not use
/// it. `reason` begins with the code of SQS, and `action` is what IAM calls the request.
fn fatal(url: &str, action: &str, reason: &str) -> Option<Error> {
    let (code, _) = reason.split_once(':')?;
    let advice = if code.ends_with("NonExistentQueue") || code.ends_with("QueueDoesNotExist") {
        "Create the queue, or check its URL and the client's Region".to_owned()
    } else if code.contains("AccessDenied") {
        format!("Allow {action} on the queue, and kms:Decrypt if it has a customer managed key")
    } else {
        return None;
    };
    let what = format!(
        "the worker can't use the queue {url:?}: {}. {advice}",
        reason.trim_end_matches('.')
    );
    Some(Error::new(ErrorKind::Configuration, what))
}
