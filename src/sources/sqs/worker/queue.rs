//! The requests of a worker to its queue.

use std::error::Error as StdError;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use aws_sdk_sqs::Client;
use aws_sdk_sqs::config::timeout::TimeoutConfig;
use aws_sdk_sqs::error::{ProvideErrorMetadata, SdkError};
use aws_sdk_sqs::types::{
    ChangeMessageVisibilityBatchRequestEntry, DeleteMessageBatchRequestEntry, Message,
    MessageSystemAttributeName, QueueAttributeName,
};
use futures_util::future::{Either, select};
use serde_json::Value;

use super::errors::{QueueError, not_reached};
use super::stop::Stop;
use crate::engine::{RequestOutcome, RetryBudget};
use crate::error::Error;
use crate::runtime::clock::Clock;
use crate::sending::entries::Failures;
use crate::sending::regions::Clients;
use crate::sources::sqs::requests::{self, Answer, Entries, reason};

/// How long a receive waits for messages. A shutdown has to wait for an open poll, so this is
/// shorter than the 20 seconds that SQS allows.
const POLL_TIME: Duration = Duration::from_secs(5);

/// How long the worker waits for the answer to a poll, or to its first request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// The time for deleting the messages of a batch. They stay hidden for this long after its
/// deadline.
pub(super) const TIME_TO_DELETE: Duration = Duration::from_secs(5);

/// For how long after its receive the worker can keep a message hidden. SQS allows 12 hours, but
/// its count may have begun with a poll that the worker has repeated for five minutes.
pub(super) const MAX_HOLD: Duration = Duration::from_mins(12 * 60 - 6);

/// After this time, a message that was handed back is visible again. Without it, an open poll of
/// the worker that is stopping would receive the message.
const HAND_BACK_DELAY: Duration = Duration::from_secs(1);

pub(super) struct Queue {
    client: Client,
    /// A copy of `client` without the user's timeouts, which may be shorter than a long poll.
    polling_client: Client,
    pub(super) url: String,
    pub(super) arn: String,
    /// For how long a received message is hidden.
    pub(super) visibility_timeout: Duration,
    /// `None` if the queue has no dead-letter queue.
    max_receive_count: Option<u32>,
    pub(super) clock: Arc<dyn Clock>,
}

impl Queue {
    /// Reads the queue's settings. `timeout` is the time that a batch may take.
    pub(super) async fn open(
        client: Client,
        url: String,
        timeout: Duration,
        clock: Arc<dyn Clock>,
        stop: &Stop,
    ) -> Result<Self, Error> {
        let client = Clients::new(client).for_url(&url);
        let request = client
            .get_queue_attributes()
            .queue_url(&url)
            .attribute_names(QueueAttributeName::QueueArn)
            .attribute_names(QueueAttributeName::RedrivePolicy)
            .attribute_names(QueueAttributeName::VisibilityTimeout);
        let url_and_action = (url.as_str(), "sqs:GetQueueAttributes");
        let answer = match within_time(request.send(), url_and_action, clock.as_ref(), stop).await {
            Ok(answer) => answer,
            Err(QueueError::Fatal(error)) => return Err(error),
            Err(QueueError::Temporary { reason, .. }) => return Err(not_reached(&url, &reason)),
        };
        let mut attributes = answer.attributes.unwrap_or_default();
        let queue_timeout = attributes
            .get(&QueueAttributeName::VisibilityTimeout)
            .and_then(|seconds| seconds.parse().ok());
        let queue_timeout = Duration::from_secs(queue_timeout.unwrap_or(0));
        Ok(Self {
            arn: attributes
                .remove(&QueueAttributeName::QueueArn)
                .unwrap_or_default(),
            visibility_timeout: queue_timeout.max(timeout + TIME_TO_DELETE),
            max_receive_count: attributes
                .get(&QueueAttributeName::RedrivePolicy)
                .and_then(|policy| max_receive_count(policy)),
            polling_client: without_timeouts(&client),
            client,
            url,
            clock,
        })
    }

    fn is_fifo(&self) -> bool {
        self.arn.ends_with(".fifo")
    }

    /// Returns the message's group, if this is a FIFO queue.
    pub(super) fn fifo_group<'m>(&self, message: &'m Message) -> Option<&'m str> {
        if !self.is_fifo() {
            return None;
        }
        attribute(message, &MessageSystemAttributeName::MessageGroupId)
    }

    /// Returns how many more times SQS would deliver the message, or `None` if there is no limit.
    pub(super) fn receives_left(&self, message: &Message) -> Option<u32> {
        let receives = attribute(
            message,
            &MessageSystemAttributeName::ApproximateReceiveCount,
        );
        Some(
            self.max_receive_count?
                .saturating_sub(receives?.parse().ok()?),
        )
    }

    /// Waits for up to `max_messages` messages. It asks for all attributes, because keys, FIFO order and
    /// traces depend on them.
    pub(super) async fn receive(
        &self,
        max_messages: usize,
        attempt_id: &str,
        stop: &Stop,
    ) -> Result<Vec<Message>, QueueError> {
        let request = self
            .polling_client
            .receive_message()
            .queue_url(&self.url)
            .set_max_number_of_messages(max_messages.try_into().ok())
            .wait_time_seconds(seconds(POLL_TIME))
            .visibility_timeout(seconds(self.visibility_timeout))
            .message_system_attribute_names(MessageSystemAttributeName::All)
            .message_attribute_names("All")
            .set_receive_request_attempt_id(self.is_fifo().then(|| attempt_id.to_owned()));
        let url_and_action = (self.url.as_str(), "sqs:ReceiveMessage");
        let answer = within_time(request.send(), url_and_action, self.clock.as_ref(), stop).await?;
        Ok(answer.messages.unwrap_or_default())
    }

    /// Deletes messages that are done. A message that stays is redelivered as a duplicate, so only
    /// a fatal error is returned.
    pub(super) async fn delete(
        &self,
        messages: &[Message],
        until: SystemTime,
    ) -> Result<(), Error> {
        let entry = |id, handle| {
            let entry = DeleteMessageBatchRequestEntry::builder().id(id);
            entry.receipt_handle(handle).build().ok()
        };
        let fatal = OnceLock::new();
        let send = async |entries| {
            let request = self.client.delete_message_batch().queue_url(&self.url);
            match request.set_entries(Some(entries)).send().await {
                Ok(answer) => Ok(Entries {
                    taken: answer
                        .successful
                        .into_iter()
                        .map(|entry| entry.id)
                        .collect(),
                    failed: answer.failed,
                }),
                Err(error) => {
                    let reason = reason(&error);
                    let url_and_action = (self.url.as_str(), "sqs:DeleteMessage");
                    if let QueueError::Fatal(error) = QueueError::classify(error, url_and_action) {
                        fatal.get_or_init(|| error);
                    }
                    Err(reason)
                }
            }
        };
        let failures = self.for_each(messages, until, entry, &send).await;
        if let Some(error) = fatal.into_inner() {
            return Err(error);
        }
        if let Some(reason) = failures.values().next() {
            let messages = failures.len();
            tracing::warn!(
                messages,
                reason,
                "{messages} messages are done but could not be deleted, so they will be \
                 redelivered as duplicates"
            );
        }
        Ok(())
    }

    /// Hides these messages for `time` from now on. Returns whether that has succeeded for all of
    /// them.
    pub(super) async fn keep_hidden(
        &self,
        messages: &[Message],
        time: Duration,
        until: SystemTime,
    ) -> bool {
        let failures = self.change_visibility(messages, time, until).await;
        if let Some(reason) = failures.values().next() {
            let messages = messages.len();
            tracing::warn!(
                messages,
                reason,
                "{messages} messages could not be hidden for longer, so they were not started and \
                 will be redelivered"
            );
        }
        failures.is_empty()
    }

    /// Makes messages that have not started visible again, so that their FIFO message groups do not
    /// wait for the end of the visibility timeout.
    pub(super) async fn hand_back(&self, messages: &[Message], until: SystemTime) {
        let failures = self
            .change_visibility(messages, HAND_BACK_DELAY, until)
            .await;
        if let Some(reason) = failures.values().next() {
            let messages = failures.len();
            tracing::warn!(
                messages,
                reason,
                "{messages} messages were not started and could not be made visible, so they will \
                 be redelivered after their visibility timeout"
            );
        } else if let messages @ 1.. = messages.len() {
            tracing::info!(
                messages,
                "the worker has no time to start {messages} messages, and has handed them back to \
                 the queue. Their receive counts toward `maxReceiveCount`"
            );
        }
    }

    /// Makes these messages visible after `time` from now on.
    async fn change_visibility(
        &self,
        messages: &[Message],
        time: Duration,
        until: SystemTime,
    ) -> Failures {
        let entry = |id, handle| {
            let entry = ChangeMessageVisibilityBatchRequestEntry::builder().id(id);
            let entry = entry.visibility_timeout(seconds(time));
            entry.receipt_handle(handle).build().ok()
        };
        let send = |entries| requests::change_visibility(&self.client, &self.url, entries);
        self.for_each(messages, until, entry, send).await
    }

    /// Sends one batch request with an entry for each message, and retries the entries that have
    /// failed temporarily. `entry` builds an entry from its id and the message's receipt handle.
    async fn for_each<E, F: Future<Output = Answer>>(
        &self,
        messages: &[Message],
        until: SystemTime,
        entry: impl Fn(String, String) -> Option<E>,
        send: impl Fn(Vec<E>) -> F,
    ) -> Failures {
        if messages.is_empty() {
            return Failures::new();
        }
        let budget = RetryBudget::until(until, self.clock.as_ref());
        let entry_at = |at: usize| entry(at.to_string(), messages.get(at)?.receipt_handle.clone()?);
        let all = (0..messages.len()).collect();
        requests::send(&budget, vec![all], |numbers| {
            send(numbers.into_iter().filter_map(entry_at).collect())
        })
        .await
    }
}

/// Reads the limit of a `RedrivePolicy`, which can be a number or a string.
fn max_receive_count(policy: &str) -> Option<u32> {
    let policy: Value = serde_json::from_str(policy).ok()?;
    match policy.get("maxReceiveCount")? {
        Value::String(count) => count.parse().ok(),
        count => count.as_u64()?.try_into().ok(),
    }
}

fn attribute<'m>(message: &'m Message, name: &MessageSystemAttributeName) -> Option<&'m str> {
    message.attributes()?.get(name).map(String::as_str)
}

/// Returns a copy of the client that keeps only its timeout for connecting. `within_time` limits
/// its requests instead.
fn without_timeouts(client: &Client) -> Client {
    let timeouts = TimeoutConfig::builder()
        .disable_operation_timeout()
        .disable_operation_attempt_timeout()
        .disable_read_timeout();
    let config = client.config().to_builder();
    Client::from_conf(config.timeout_config(timeouts.build()).build())
}

/// Rounds up to the whole seconds that SQS takes.
fn seconds(time: Duration) -> i32 {
    i32::try_from(time.as_millis().div_ceil(1000)).unwrap_or(i32::MAX)
}

/// Waits for the answer to a request. The action is the request's name in IAM.
///
/// A request to stop does not abort a poll at once. SQS could still give messages to an aborted
/// poll, and each would lose a receive. So the wait ends only when the poll is overdue.
async fn within_time<T, E>(
    request: impl Future<Output = Result<T, SdkError<E>>>,
    url_and_action: (&str, &str),
    clock: &dyn Clock,
    stop: &Stop,
) -> Result<T, QueueError>
where
    E: ProvideErrorMetadata + StdError + Send + Sync + 'static,
    aws_sdk_sqs::Error: From<SdkError<E>>,
{
    let budget = RetryBudget::until(clock.now() + REQUEST_TIMEOUT, clock);
    let answer = pin!(budget.call(Box::pin(request)));
    match select(answer, pin!(stop.after(POLL_TIME))).await {
        Either::Left((RequestOutcome::Answered(answer), _)) => {
            answer.map_err(|error| QueueError::classify(error, url_and_action))
        }
        _ => Err(QueueError::no_answer()),
    }
}
