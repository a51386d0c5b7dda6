//! A message of the outbox that is about to be sent, and its entry in a request to SQS.
//!
//! The entry carries an original message id, which is made of the row's id and the message's
//! position in the row. A receiver uses that id to recognize a message that was sent twice.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::SystemTime;

use aws_sdk_sqs::types::{MessageAttributeValue, SendMessageBatchRequestEntry as Entry};

use crate::json::decode_base64;
use crate::message::Delivery;
use crate::runtime::clock::epoch_millis;
use crate::sending::entries::{binary_attribute, text_attribute, trace_header};
use crate::trace::{TRACEPARENT, TraceContext};
use crate::transaction::outgoing::{AttributeValue, MAX_DELAY};
use crate::transaction::row::Outgoing;
use crate::transaction::sqs_limits::MAX_ATTRIBUTES;

/// An upper bound of the bytes that a message takes in addition to its body and the user's
/// attributes, both in a request and in memory.
const OVERHEAD_BYTES: usize = 1024;

/// An outgoing message that is in memory and that SQS has not accepted yet. In the table, it is
/// part of a row, the item that holds the outgoing messages of one transaction.
pub(super) struct PendingMessage {
    /// The id of the row that holds the message.
    pub(super) row: Arc<str>,
    /// The message's key in its row, from `00` to `99`.
    pub(super) position: String,
    pub(super) outgoing: Outgoing,
    pub(super) trace: Arc<TraceContext>,
}

impl PendingMessage {
    pub(super) fn bytes(&self) -> usize {
        self.outgoing.content_bytes() + OVERHEAD_BYTES
    }

    /// Builds the message's entry for `SendMessageBatch`, with `number` as the id of the entry.
    pub(super) fn entry(&self, number: usize, now: SystemTime) -> Option<Entry> {
        let Outgoing { body, group, .. } = &self.outgoing;
        // O3. The id depends only on the stored row, so every copy of the message has the same id,
        // whether the function or the relay sends it.
        let id = format!("{}-{}", self.row, self.position);
        let identity = text_attribute("String", &Delivery::identity_value(&id, body))?;
        let id_in_fifo = self.outgoing.is_for_fifo().then_some(id);
        Entry::builder()
            .id(number.to_string())
            .message_body(body)
            .set_message_attributes(Some(self.attributes(identity)?))
            .set_message_system_attributes(self.trace.x_ray.as_deref().and_then(trace_header))
            .set_delay_seconds(self.delay_seconds(now))
            .set_message_group_id(group.clone().or_else(|| id_in_fifo.clone()))
            .set_message_deduplication_id(id_in_fifo)
            .build()
            .ok()
    }

    /// Returns the original message id and the user's attributes. The trace context is added if
    /// there is room for it, unless the user has set a `traceparent` of their own.
    fn attributes(
        &self,
        identity: MessageAttributeValue,
    ) -> Option<HashMap<String, MessageAttributeValue>> {
        let mut all = HashMap::from([(Delivery::IDENTITY_ATTRIBUTE.to_owned(), identity)]);
        for (name, value) in &self.outgoing.attributes {
            let value = match value {
                AttributeValue::String(text) => text_attribute("String", text),
                AttributeValue::Number(text) => text_attribute("Number", text),
                AttributeValue::Binary(base64) => {
                    binary_attribute("Binary", &decode_base64(base64)?)
                }
            };
            all.insert(name.clone(), value?);
        }
        if !all.contains_key(TRACEPARENT) {
            let room = MAX_ATTRIBUTES.saturating_sub(all.len());
            for (name, value) in self.trace.attributes().take(room) {
                all.entry(name.to_owned())
                    .or_insert(text_attribute("String", value)?);
            }
        }
        Some(all)
    }

    /// Returns what is left of the message's delay. If the sender's clock is behind that of the
    /// handler, this could exceed what SQS takes, so it is limited.
    fn delay_seconds(&self, now: SystemTime) -> Option<i32> {
        let not_before = self.outgoing.not_before?;
        if self.outgoing.is_for_fifo() {
            return None;
        }
        let seconds = not_before.saturating_sub(epoch_millis(now)).div_ceil(1000);
        seconds.min(MAX_DELAY.as_secs()).try_into().ok()
    }
}
