//! Turns received messages into the entries of `SendMessageBatch` requests.

use std::collections::HashSet;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::LazyLock;

use aws_sdk_sqs::types::{
    Message, MessageSystemAttributeName, MessageSystemAttributeNameForSends,
    MessageSystemAttributeValue, SendMessageBatchRequestEntry,
};

/// SQS takes 1 MiB. This leaves room for what surrounds the bodies.
const MAX_REQUEST_BYTES: usize = 900_000;

/// A random number that distinguishes this redrive's deduplication ids from those of other
/// redrives.
static RUN: LazyLock<u64> = LazyLock::new(|| RandomState::new().hash_one(()));

/// Removes and returns the messages for the next request. For a FIFO queue it takes one message per
/// group, because SQS may reject one entry and accept the next, which would break the order.
pub(super) fn next_batch(messages: &mut Vec<Message>, is_fifo: bool) -> Vec<Message> {
    let mut groups = HashSet::new();
    let mut bytes = 0;
    let is_taken = |message: &mut Message| {
        if ordered_group(message, is_fifo).is_some_and(|group| !groups.insert(group)) {
            return false;
        }
        let is_first = bytes == 0;
        bytes += size(message);
        is_first || bytes <= MAX_REQUEST_BYTES
    };
    messages.extract_if(.., is_taken).collect()
}

/// Returns the message group if the queue is a FIFO queue. In a standard queue, groups have no
/// order.
pub(super) fn ordered_group(message: &Message, is_fifo: bool) -> Option<String> {
    if !is_fifo {
        return None;
    }
    message
        .attributes()?
        .get(&MessageSystemAttributeName::MessageGroupId)
        .cloned()
}

pub(super) fn size(message: &Message) -> usize {
    let attributes = message.message_attributes.iter().flatten();
    let attributes = attributes.map(|(name, value)| {
        let text = value.string_value.as_ref().map_or(0, String::len);
        let binary = value.binary_value.as_ref();
        name.len() + value.data_type.len() + text + binary.map_or(0, |bytes| bytes.as_ref().len())
    });
    message.body.as_ref().map_or(0, String::len) + attributes.sum::<usize>()
}

pub(super) fn entry(
    at: usize,
    message: &Message,
    is_fifo: bool,
) -> Option<SendMessageBatchRequestEntry> {
    let attribute = |name| message.attributes.as_ref()?.get(&name).cloned();
    let mut entry = SendMessageBatchRequestEntry::builder()
        .id(at.to_string())
        .set_message_body(message.body.clone())
        .set_message_attributes(message.message_attributes.clone());
    if let Some(group) = attribute(MessageSystemAttributeName::MessageGroupId) {
        entry = entry.message_group_id(group);
    }
    if is_fifo {
        // SQS silently drops a message whose deduplication id it has seen recently, even if the
        // earlier message is gone. So the id must differ from that of an earlier redrive, and from
        // the plain message id, which SQS uses for its own move to a dead-letter queue.
        let id = message
            .message_id()
            .map(|id| format!("redrive-{id}-{:x}", *RUN));
        entry = entry.set_message_deduplication_id(id);
    }
    if let Some(header) = attribute(MessageSystemAttributeName::AwsTraceHeader) {
        let value = MessageSystemAttributeValue::builder().data_type("String");
        let value = value.string_value(header).build().ok()?;
        let name = MessageSystemAttributeNameForSends::AwsTraceHeader;
        entry = entry.message_system_attributes(name, value);
    }
    entry.build().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_request_is_larger_than_sqs_takes() {
        let message = |bytes: usize| Message::builder().body("x".repeat(bytes)).build();
        let sizes = [400_000, 400_000, 400_000, 1_000_000, 10, 10];
        let mut messages = sizes.map(message).into();
        for count in [2, 1, 1, 2, 0] {
            assert_eq!(next_batch(&mut messages, false).len(), count);
        }
    }

    #[test]
    fn a_moved_message_keeps_its_group_and_has_a_deduplication_id_only_for_fifo() {
        let group = MessageSystemAttributeName::MessageGroupId;
        let message = Message::builder().message_id("m-1").body("b");
        let message = message.attributes(group, "g").build();
        let fifo = entry(0, &message, true).unwrap();
        assert_eq!(fifo.message_group_id(), Some("g"));
        let id = format!("redrive-m-1-{:x}", *RUN);
        assert_eq!(fifo.message_deduplication_id(), Some(&*id));
        let standard = entry(0, &message, false).unwrap();
        assert_eq!(standard.message_deduplication_id(), None);
    }
}
