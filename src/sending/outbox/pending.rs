//! A message of the outbox that is about to be sent, and its entry in a request to SQS.
//!
//! The entry carries an original message id, which is made of the row's id and the message's
//! position in the row. A receiver uses that id to recognize a message that was sent twice.

use std::sync::Arc;

use aws_sdk_sqs::types::SendMessageBatchRequestEntry as Entry;

use crate::message::Delivery;
use crate::sending::entries::text_attribute;
use crate::transaction::messages::Outgoing;

/// An upper bound of the bytes that a message takes in addition to its body, both in a request and
/// in memory.
const OVERHEAD_BYTES: usize = 1024;

/// An outgoing message that is in memory and that SQS has not accepted yet. In the table, it is
/// part of a row, the item that holds the outgoing messages of one transaction.
pub(super) struct PendingMessage {
    /// The id of the row that holds the message.
    pub(super) row: Arc<str>,
    /// The message's key in its row, from `00` to `99`.
    pub(super) position: String,
    pub(super) outgoing: Outgoing,
}

impl PendingMessage {
    pub(super) fn bytes(&self) -> usize {
        self.outgoing.body.len() + OVERHEAD_BYTES
    }

    /// Builds the message's entry for `SendMessageBatch`, with `number` as the id of the entry.
    pub(super) fn entry(&self, number: usize) -> Option<Entry> {
        let Outgoing { to, body, group } = &self.outgoing;
        // O3. The id depends only on the stored row, so every copy of the message has the same id,
        // whether the function or the relay sends it.
        let id = format!("{}-{}", self.row, self.position);
        let identity = text_attribute("String", &Delivery::identity_value(&id, body))?;
        let id_in_fifo = to.ends_with(".fifo").then_some(id);
        Entry::builder()
            .id(number.to_string())
            .message_body(body)
            .message_attributes(Delivery::IDENTITY_ATTRIBUTE, identity)
            .set_message_group_id(group.clone().or_else(|| id_in_fifo.clone()))
            .set_message_deduplication_id(id_in_fifo)
            .build()
            .ok()
    }
}
