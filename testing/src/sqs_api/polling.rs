//! The operations with which a worker polls a queue: receiving, hiding and deleting messages.

use std::collections::HashSet;
use std::time::{Duration, SystemTime};

use serde_json::{Map, Value, json};
use tokio::sync::watch;

use super::{MAX_VISIBILITY_TIMEOUT, SqsApi, queue_arn};
use crate::clock::millis;
use crate::sqs::{self, SqsMessage};

/// The messages of a queue that have not been deleted.
#[derive(Debug, Default)]
pub(super) struct Waiting {
    messages: Vec<Queued>,
    is_polled: bool,
    redrive_policy: Option<RedrivePolicy>,
    /// Announces each receive that has found no message.
    empty_receives: watch::Sender<()>,
}

/// Where a message goes once it has been received too often.
#[derive(Clone, Debug)]
pub(crate) struct RedrivePolicy {
    pub(crate) dead_letter_url: String,
    pub(crate) max_receive_count: u32,
}

#[derive(Debug)]
struct Queued {
    message: SqsMessage,
    receives: u32,
    /// The time of the last receive.
    received_at: SystemTime,
    visible_at: SystemTime,
}

impl Queued {
    fn has_handle(&self, handle: &str) -> bool {
        self.receives > 0 && self.message.receipt() == sqs::receipt_in(handle)
    }
}

impl Waiting {
    pub(super) fn push(&mut self, message: &SqsMessage, now: SystemTime) {
        self.messages.push(Queued {
            message: match message.age {
                Some(_) => message.clone().system_attribute(sqs::SENT, millis(now)),
                None => message.clone(),
            },
            receives: 0,
            received_at: now,
            visible_at: now + message.delay.unwrap_or_default(),
        });
    }

    /// Takes the visible messages that have had their last receive, as the next receive does in SQS.
    fn take_dead_letters(&mut self, max_receive_count: u32, now: SystemTime) -> Vec<SqsMessage> {
        let is_dead =
            |queued: &mut Queued| queued.visible_at <= now && queued.receives >= max_receive_count;
        let dead = self.messages.extract_if(.., is_dead);
        dead.map(|queued| queued.message).collect()
    }

    /// Hides up to `limit` visible messages until `until`, and returns them as the API does. A FIFO
    /// message group waits while one of its messages is hidden.
    fn receive(&mut self, limit: usize, now: SystemTime, until: SystemTime) -> Vec<Value> {
        self.is_polled = true;
        let group_id = |queued: &Queued| {
            queued
                .message
                .fifo_group()
                .map(|(_, group)| group.to_owned())
        };
        let hidden = self
            .messages
            .iter()
            .filter(|queued| queued.visible_at > now);
        let blocked: HashSet<_> = hidden.filter_map(group_id).collect();
        let visible = self.messages.iter_mut().filter(|queued| {
            queued.visible_at <= now
                && !group_id(queued).is_some_and(|group| blocked.contains(&group))
        });
        let received = visible.take(limit).map(|queued| {
            queued.receives += 1;
            queued.received_at = now;
            queued.visible_at = until;
            as_in_api(&queued.message.record(queued.receives))
        });
        let received: Vec<_> = received.collect();
        if received.is_empty() {
            self.empty_receives.send_replace(());
        }
        received
    }
}

impl SqsApi {
    /// Adds a test's message to a queue.
    pub(crate) fn enqueue(&self, url: &str, message: &SqsMessage) {
        let message = message.clone().field("eventSourceARN", queue_arn(url));
        self.with_queue(url, |queue| queue.push(&message, self.clock.time()));
    }

    pub(crate) fn set_redrive_policy(&self, url: &str, policy: RedrivePolicy) {
        self.with_queue(url, |queue| queue.redrive_policy = Some(policy));
    }

    pub(super) fn redrive_policy(&self, request: &Value) -> Option<RedrivePolicy> {
        self.with_queue(queue_url(request), |queue| queue.redrive_policy.clone())
    }

    pub(crate) fn undeleted(&self, url: &str) -> Vec<SqsMessage> {
        self.with_queue(url, |queue| {
            queue
                .messages
                .iter()
                .map(|queued| queued.message.clone())
                .collect()
        })
    }

    pub(crate) fn empty_receives(&self, url: &str) -> watch::Receiver<()> {
        self.with_queue(url, |queue| queue.empty_receives.subscribe())
    }

    pub(super) fn is_polled(&self, request: &Value) -> bool {
        self.with_queue(queue_url(request), |queue| queue.is_polled)
    }

    pub(super) fn receive(&self, request: &Value) -> (u16, Value) {
        let limit = request["MaxNumberOfMessages"].as_u64().unwrap_or(1);
        let hidden = Duration::from_secs(request["VisibilityTimeout"].as_u64().unwrap_or(30));
        let limit = usize::try_from(limit).unwrap_or(1);
        let now = self.clock.time();
        if let Some(policy) = self.redrive_policy(request) {
            let take = |queue: &mut Waiting| queue.take_dead_letters(policy.max_receive_count, now);
            for message in self.with_queue(queue_url(request), take) {
                self.enqueue(&policy.dead_letter_url, &message);
            }
        }
        let messages = self.with_queue(queue_url(request), |queue| {
            queue.receive(limit, now, now + hidden)
        });
        (200, json!({ "Messages": messages }))
    }

    pub(super) fn delete(&self, request: &Value) -> (u16, Value) {
        let mut deleted = Vec::new();
        for entry in request["Entries"].as_array().into_iter().flatten() {
            let handle = entry["ReceiptHandle"].as_str().unwrap_or_default();
            self.with_queue(queue_url(request), |queue| {
                queue.messages.retain(|queued| !queued.has_handle(handle))
            });
            deleted.push(json!({ "Id": entry["Id"] }));
        }
        (200, json!({ "Successful": deleted, "Failed": [] }))
    }

    /// Changes the visibility timeout of a received message. It searches all queues, because
    /// `SqsRetries` derives its URL from the queue's ARN, and a test can use any URL.
    ///
    /// Returns `false` if the timeout would end more than 12 hours after the receive.
    pub(super) fn hide(&self, handle: &str, timeout: Duration) -> bool {
        let until = self.clock.time() + timeout;
        let mut state = self.state();
        let all = state
            .by_url
            .values_mut()
            .flat_map(|queue| &mut queue.waiting.messages);
        for queued in all.filter(|queued| queued.has_handle(handle)) {
            if until > queued.received_at + MAX_VISIBILITY_TIMEOUT {
                return false;
            }
            queued.visible_at = until;
        }
        true
    }

    fn with_queue<T>(&self, url: &str, work: impl FnOnce(&mut Waiting) -> T) -> T {
        work(
            &mut self
                .state()
                .by_url
                .entry(url.to_owned())
                .or_default()
                .waiting,
        )
    }
}

fn queue_url(request: &Value) -> &str {
    request["QueueUrl"].as_str().unwrap_or_default()
}

/// Converts the record of a Lambda event into a message of the SQS API.
fn as_in_api(record: &Value) -> Value {
    let attributes = record["messageAttributes"]
        .as_object()
        .into_iter()
        .flatten();
    let attributes = attributes.map(|(name, value)| {
        let value = json!({
            "DataType": value["dataType"],
            "StringValue": value["stringValue"],
            "BinaryValue": value["binaryValue"],
        });
        (name.clone(), value)
    });
    json!({
        "MessageId": record["messageId"],
        "ReceiptHandle": record["receiptHandle"],
        "Body": record["body"],
        "Attributes": record["attributes"],
        "MessageAttributes": attributes.collect::<Map<_, _>>(),
    })
}
