//! Messages on their way, and their identities.

use std::sync::Arc;

use aws_sdk_sqs::types::SendMessageBatchRequestEntry as Entry;

use crate::message::Delivery;
use crate::sending::entries::text_attribute;
use crate::transaction::messages::Outgoing;

/// An upper bound of the bytes next to a body, in a request and in memory.
const OVERHEAD_BYTES: usize = 1024;

/// A message on its way.
pub(super) struct PendingMessage {
    pub(super) row: Arc<str>,
    pub(super) position: String,
    pub(super) outgoing: Outgoing,
}

impl PendingMessage {
    pub(super) fn bytes(&self) -> usize {
        self.outgoing.body.len() + OVERHEAD_BYTES
    }

    pub(super) fn entry(&self, number: usize) -> Option<Entry> {
        let Outgoing { to, body, group } = &self.outgoing;
        // O3. It has this id, whoever sends it and however often.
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
