//! Sends permanent failures to the dead-letter queue, without waiting for `maxReceiveCount`.
//!
//! The dead-letter queue is found in the source queue's `RedrivePolicy`. The copy of a message gets
//! a new id from SQS, so its original id and the reason for the failure are added as message
//! attributes.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, SystemTime};

use aws_sdk_sqs::Client;
use aws_sdk_sqs::types::{
    MessageAttributeValue, QueueAttributeName, SendMessageBatchRequestEntry as Entry,
};

use super::queue;
use super::undone::Undone;
use crate::engine::{RequestOutcome, RetryBudget};
use crate::key::Key;
use crate::message::{Attribute, Delivery};
use crate::runtime::mutex::locked;
use crate::runtime::panic::text_contained;
use crate::sending::entries::{binary_attribute, trace_header};
use crate::sending::regions::Clients;
use crate::sources::sqs::requests::{self, text_attribute};
use crate::transaction::sqs_limits::{MAX_ATTRIBUTES, is_sqs_character};

const MAX_REASON_CHARS: usize = 1_000;

const REDRIVE_POLICY_CACHE_TIME: Duration = Duration::from_mins(5);

const REASON: &str = "FailureReason";
const ORIGINAL_ID: &str = "OriginalMessageId";
const ORIGINAL_DEDUPLICATION_ID: &str = "OriginalMessageDeduplicationId";

/// The attributes that are added to a moved message, in this order, as long as it has room for
/// them. They replace the attributes of an earlier move.
const ADDED: [&str; 4] = [
    Delivery::IDENTITY_ATTRIBUTE,
    REASON,
    ORIGINAL_ID,
    ORIGINAL_DEDUPLICATION_ID,
];

const NO_ROOM: &str = "a message with ten attributes has no room for its original message id, so \
     it could repeat its calls under new keys after a redrive. SQS sends it to the dead-letter \
     queue at `maxReceiveCount` instead. Have the producer send at most nine attributes. More: \
     docs/errors.md#if-a-permanent-failure-comes-back";

const LOSES_KEY: &str = "the key uses a message attribute that the crate would add or replace in \
     the dead-lettered message, so SQS sends the message to the dead-letter queue at \
     `maxReceiveCount` instead. Select the key's attributes by name, and avoid the names that the \
     crate adds, but change the key only once no earlier message can arrive again \
     (docs/changing.md#change-the-key-or-the-consumer). \
     More: docs/errors.md#if-a-permanent-failure-comes-back";

/// How a move to the dead-letter queue could change the keys of a service's messages.
#[derive(Clone, Copy)]
pub(crate) struct IdentityUse {
    /// Whether the key or downstream keys may be derived from the original message id. This is
    /// judged by the settings, because the crate does not see every use of such a key, for example
    /// in a `run`.
    pub(crate) may_affect_keys: bool,
    /// Whether the key uses a message attribute that a move adds or replaces.
    pub(crate) move_changes_key: bool,
}

impl IdentityUse {
    /// Returns whether this key uses a message attribute that a move adds or replaces.
    pub(crate) fn replaces(key: &Key) -> bool {
        ADDED.iter().any(|name| key.uses_attribute(name))
    }
}

/// A cache from the ARN of a source queue to the URL of its dead-letter queue and the time at which
/// that entry expires.
#[derive(Default)]
pub(super) struct DeadLetterQueues(Mutex<HashMap<String, (String, SystemTime)>>);

impl DeadLetterQueues {
    /// Sends the permanent failures to their dead-letter queues. Returns the batch positions of the
    /// messages that SQS accepted, and logs one warning if there are others.
    pub(super) async fn move_permanent_failures(
        &self,
        clients: &Clients,
        budget: &RetryBudget<'_>,
        undone: &BTreeMap<usize, Undone>,
        identity: IdentityUse,
    ) -> Vec<usize> {
        let mut reasons = Vec::new();
        let mut queues: BTreeMap<&str, Vec<&Undone>> = BTreeMap::new();
        for undone in undone.values().filter(|undone| undone.is_permanent()) {
            if identity.move_changes_key {
                reasons.push(LOSES_KEY.to_owned());
                continue;
            }
            if identity.may_affect_keys
                && producer_attributes(&undone.delivery).count() >= MAX_ATTRIBUTES
            {
                reasons.push(NO_ROOM.to_owned());
                continue;
            }
            let arn = undone.delivery.source_arn().unwrap_or_default();
            queues.entry(arn).or_default().push(undone);
        }
        let mut taken = Vec::new();
        for (source, messages) in queues {
            match self.url(clients, budget, source).await {
                Ok(url) => {
                    let failed = send(&clients.for_url(&url), budget, &url, &messages).await;
                    if !failed.is_empty() {
                        // The dead-letter queue may have been replaced, so look it up again next
                        // time.
                        self.known().remove(source);
                    }
                    let arrived = messages.iter().enumerate();
                    let arrived = arrived.filter(|(number, _)| !failed.contains_key(number));
                    taken.extend(arrived.map(|(_, message)| message.position));
                    reasons.extend(failed.into_values());
                }
                Err(reason) => reasons.extend(messages.iter().map(|_| reason.clone())),
            }
        }
        log(&taken, &reasons);
        taken
    }

    /// Returns the URL of the dead-letter queue of the queue whose ARN is `source`, from the cache
    /// or from that queue's `RedrivePolicy`. The error is a reason for the log.
    async fn url(
        &self,
        clients: &Clients,
        budget: &RetryBudget<'_>,
        source: &str,
    ) -> Result<String, String> {
        let known = self.known().get(source).cloned();
        if let Some((url, _)) = known.filter(|(_, until)| budget.now() < *until) {
            return Ok(url);
        }
        let not_an_arn = |arn: &str| format!("{arn:?} is not the ARN of a queue");
        let source_url = queue::url(source).await.ok_or_else(|| not_an_arn(source))?;
        let request = clients
            .for_url(&source_url)
            .get_queue_attributes()
            .queue_url(source_url)
            .attribute_names(QueueAttributeName::RedrivePolicy);
        let answer = match budget.call(Box::pin(request.send())).await {
            RequestOutcome::Answered(answer) => answer.map_err(|error| requests::reason(&error))?,
            RequestOutcome::NoAnswer | RequestOutcome::NoTime => {
                return Err(requests::NO_TIME.to_owned());
            }
        };
        let attributes = answer.attributes.unwrap_or_default();
        let arn = attributes
            .get(&QueueAttributeName::RedrivePolicy)
            .and_then(|policy| serde_json::from_str::<serde_json::Value>(policy).ok())
            .and_then(|policy| Some(policy.get("deadLetterTargetArn")?.as_str()?.to_owned()))
            .ok_or_else(|| {
                format!("the queue {source} has no dead-letter queue; add a RedrivePolicy")
            })?;
        let url = queue::url(&arn).await.ok_or_else(|| not_an_arn(&arn))?;
        self.known().insert(
            source.to_owned(),
            (url.clone(), budget.now() + REDRIVE_POLICY_CACHE_TIME),
        );
        Ok(url)
    }

    fn known(&self) -> MutexGuard<'_, HashMap<String, (String, SystemTime)>> {
        locked(&self.0)
    }
}

fn log(taken: &[usize], reasons: &[String]) {
    if !taken.is_empty() {
        let messages = taken.len();
        tracing::info!(
            messages,
            "{messages} poison messages were sent to the dead-letter queue"
        );
    }
    if let Some(reason) = reasons.first() {
        let messages = reasons.len();
        tracing::warn!(
            messages,
            reason,
            "{messages} poison messages could not be sent to the dead-letter queue; they will be \
             redelivered"
        );
    }
}

/// Sends copies of these messages to the dead-letter queue at `url`. Returns the reason for each
/// message that SQS has not confirmed, by its index in `messages`.
async fn send(
    client: &Client,
    budget: &RetryBudget<'_>,
    url: &str,
    messages: &[&Undone],
) -> BTreeMap<usize, String> {
    let mut failed = BTreeMap::new();
    let mut entries = BTreeMap::new();
    for (number, message) in messages.iter().enumerate() {
        match entry(number, message) {
            Some(entry) => entries.insert(number, entry),
            None => {
                let reason = "a message attribute can't be read, and would be lost".to_owned();
                failed.insert(number, reason);
                None
            }
        };
    }
    let sizes = entries.keys().filter_map(|number| {
        let message = messages.get(*number)?;
        Some((*number..number + 1, size(&message.delivery)))
    });
    let groups = requests::pack(sizes);
    let failures = requests::send(budget, groups, |numbers| {
        let entries = numbers.iter().filter_map(|number| entries.get(number));
        requests::send_messages(client, url, entries.cloned().collect())
    });
    failed.extend(failures.await);
    failed
}

fn size(delivery: &Delivery) -> usize {
    let attributes = delivery.fields.message_attributes.iter();
    let attributes = attributes.map(|(name, attribute)| {
        let text = attribute.as_str().map(str::len);
        let bytes = attribute.as_bytes().map(<[u8]>::len);
        name.len() + attribute.data_type().len() + text.or(bytes).unwrap_or_default()
    });
    // Leave room for the added reason and ids. A character takes up to 4 bytes.
    delivery.body().len() + attributes.sum::<usize>() + 4 * MAX_REASON_CHARS + 500
}

fn producer_attributes(delivery: &Delivery) -> impl Iterator<Item = (&String, &Attribute)> {
    let attributes = delivery.fields.message_attributes.iter();
    attributes.filter(|(name, _)| !ADDED.contains(&name.as_str()))
}

/// Builds the entry that sends a copy of the message, with the failure's reason and the original
/// ids as attributes. Returns `None` if one of its attributes can't be read.
fn entry(number: usize, message: &Undone) -> Option<Entry> {
    let Undone {
        delivery, result, ..
    } = message;
    let mut attributes = HashMap::new();
    for (name, attribute) in producer_attributes(delivery) {
        attributes.insert(name.clone(), copy(attribute)?);
    }
    let reason = result.error.as_ref().map(text_contained);
    let identity = Delivery::identity_value(delivery.identity()?, delivery.body());
    let values = [
        Some(identity.as_str()),
        reason.as_deref(),
        // `lambda-idempotency redrive` uses this id to recognize a message that has failed again.
        delivery.message_id(),
        delivery.system_attribute("MessageDeduplicationId"),
    ];
    for (name, value) in ADDED.into_iter().zip(values) {
        // The producer's own attributes come first: the handler may need them again.
        let has_room = attributes.len() < MAX_ATTRIBUTES;
        if let Some(value) = value.filter(|value| !value.is_empty() && has_room) {
            attributes.insert(name.to_owned(), text_attribute("String", &sendable(value))?);
        }
    }
    let entry = Entry::builder()
        .id(number.to_string())
        .message_body(delivery.body())
        .set_message_attributes(Some(attributes))
        .set_message_system_attributes(delivery.trace_header().and_then(trace_header))
        // On a standard queue, the group id names the tenant of a fair queue.
        .set_message_group_id(delivery.group_id().map(str::to_owned));
    let entry = if delivery.is_fifo() {
        // With the producer's own deduplication id, a message that fails again after a redrive
        // could be dropped. SQS uses the message id, too, when it moves a message itself.
        entry.message_deduplication_id(delivery.message_id()?)
    } else {
        entry
    };
    entry.build().ok()
}

fn copy(attribute: &Attribute) -> Option<MessageAttributeValue> {
    match (attribute.as_str(), attribute.as_bytes()) {
        (Some(value), _) => text_attribute(attribute.data_type(), value),
        (None, Some(bytes)) => binary_attribute(attribute.data_type(), bytes),
        (None, None) => None,
    }
}

/// Makes a string fit for a message attribute: removes the characters that SQS rejects, and cuts
/// the text to `MAX_REASON_CHARS` characters.
fn sendable(text: &str) -> String {
    text.chars()
        .filter(|character| is_sqs_character(*character))
        .take(MAX_REASON_CHARS)
        .collect()
}
