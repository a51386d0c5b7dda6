//! Keeps the original message id of a dead letter, here called its identity, across a move.
//!
//! A moved message gets a new id from SQS. So the command stores the original id in the attribute
//! `LambdaIdempotencyIdentity`, together with a hash of the body, and the function finds the same
//! record again. This module also recognizes who has sent a message to the dead-letter queue.

use aws_sdk_sqs::types::{Message, MessageAttributeValue, MessageSystemAttributeName};
use lambda_idempotency::Delivery;
use lambda_idempotency::internal::HANDLER_FAILED;

use super::{entries, event};

/// The attribute with the former id of a message that a function has sent to its dead-letter queue.
/// See `lambda_idempotency::SqsRetries`.
pub(super) const ORIGINAL_ID: &str = "OriginalMessageId";
/// Attributes that Lambda, SNS, EventBridge and its Scheduler add to their dead letters. A message
/// has to have all attributes of one row to match.
const SERVICE_ATTRIBUTES: [&[&str]; 5] = [
    &["RequestID", "ErrorCode"],
    &["ERROR_CODE", "ERROR_MESSAGE"],
    &["RULE_ARN"],
    &["TARGET_ARN"],
    &["SCHEDULE_ARN"],
];
const MAX_ATTRIBUTES: usize = 10;
/// The attributes of a message count, too.
const MAX_MESSAGE_BYTES: usize = 1024 * 1024;

/// Returns the message with its identity in an attribute, even if it then no longer [`fits`] the
/// limits of SQS. If `former_id` is given, that id is used instead of the message's own.
pub(super) fn marked(message: &Message, former_id: Option<&str>) -> Message {
    let mut marked = message.clone();
    let Some(mark) = mark(message, former_id) else {
        return marked;
    };
    let attributes = marked.message_attributes.get_or_insert_default();
    attributes.insert(Delivery::IDENTITY_ATTRIBUTE.to_owned(), mark);
    if attributes.len() > MAX_ATTRIBUTES && (former_id.is_some() || has_our_attributes(message)) {
        attributes.remove(ORIGINAL_ID);
    }
    marked
}

/// Returns whether the message is within the limits of SQS.
pub(super) fn fits(message: &Message) -> bool {
    count_attributes(message) <= MAX_ATTRIBUTES && entries::size(message) <= MAX_MESSAGE_BYTES
}

/// Returns whether the message has no room for another attribute.
pub(super) fn is_full(message: &Message) -> bool {
    count_attributes(message) >= MAX_ATTRIBUTES
}

/// Returns the text of a message attribute.
pub(super) fn attribute<'m>(message: &'m Message, name: &str) -> Option<&'m str> {
    message.message_attributes()?.get(name)?.string_value()
}

/// Returns whether the function has sent the message to the dead-letter queue itself, with
/// `SqsRetries`.
pub(super) fn is_from_sqs_retries(message: &Message) -> bool {
    has_our_attributes(message) || former_id(message).is_some()
}

fn has_our_attributes(message: &Message) -> bool {
    has_our_reason(message) && !may_be_forwarded(message)
}

/// Returns whether the message has been a dead letter of another service.
pub(super) fn has_service_attributes(message: &Message) -> bool {
    let has_all = |names: &[&str]| names.iter().all(|name| attribute(message, name).is_some());
    SERVICE_ATTRIBUTES.into_iter().any(has_all)
}

/// Returns whether the attributes that `SqsRetries` sets may belong to another message, whose
/// handler has copied them to this one.
fn may_be_forwarded(message: &Message) -> bool {
    has_service_attributes(message) && !identity_matches_body(message)
}

fn identity_matches_body(message: &Message) -> bool {
    let suffix = Delivery::identity_value("", message.body().unwrap_or_default());
    let identity = attribute(message, Delivery::IDENTITY_ATTRIBUTE);
    identity.is_some_and(|identity| identity.ends_with(&suffix))
}

fn count_attributes(message: &Message) -> usize {
    message.message_attributes.iter().flatten().count()
}

fn mark(message: &Message, former_id: Option<&str>) -> Option<MessageAttributeValue> {
    let delivery = Delivery::from_json(&event::record(message, "").to_string()).ok()?;
    let identity = former_id.or(delivery.identity())?;
    let value = Delivery::identity_value(identity, delivery.body());
    let mark = MessageAttributeValue::builder().data_type("String");
    mark.string_value(value).build().ok()
}

/// Returns the `OriginalMessageId` of a message that has no identity attribute. That id may lead to
/// the message's record, or belong to another message, because no hash ties it to the body.
pub(super) fn unverified_id(message: &Message) -> Option<&str> {
    if attribute(message, Delivery::IDENTITY_ATTRIBUTE).is_some() {
        return None;
    }
    former_id(message)
}

/// Returns the id under which a message failed, if a function seems to have sent it here.
fn former_id(message: &Message) -> Option<&str> {
    // SQS keeps the id of a message that it moves itself. `OriginalMessageId` then comes from the
    // producer or from an earlier move, and is not the id under which the message failed.
    let source = MessageSystemAttributeName::DeadLetterQueueSourceArn;
    let is_moved_by_sqs = message
        .attributes()
        .is_some_and(|all| all.contains_key(&source));
    let is_ours = !is_moved_by_sqs
        && !may_be_forwarded(message)
        && (has_our_reason(message) || is_full(message));
    if is_ours {
        attribute(message, ORIGINAL_ID)
    } else {
        None
    }
}

/// Returns whether `SqsRetries` has set the message's `FailureReason`. A dead letter of stored
/// format 1 has no identity, so only the text of its reason can tell.
fn has_our_reason(message: &Message) -> bool {
    attribute(message, "FailureReason")
        .is_some_and(|why| identity_matches_body(message) || why.starts_with(HANDLER_FAILED))
}
