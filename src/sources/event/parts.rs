//! Rejects the parts of a split message if the user's key does not tell them apart.
//!
//! Suppose that an enrichment splits an order into its lines, and the key is the order's id. All
//! lines have one id in their source and often one `body`, so they would pass the comparison as
//! copies of each other, and only the first would take effect.

use std::collections::HashMap;

use super::Event;
use super::adapter::{EventAdapter, PendingEvent};
use super::sender::PipeSource;
use crate::error::{Error, ErrorKind};
use crate::json;
use crate::protocol::fingerprint::Comparison;
use crate::runtime::panic;
use crate::sources::batch::Processor;

impl<B: Send + 'static> Processor<EventAdapter<B>> {
    /// Fails the parts of one delivery that have the same key, unless the user has chosen what to
    /// compare. Two deliveries of one SQS message have different receipt handles, and stay copies.
    pub(super) fn reject_parts_with_one_key(&self, records: &mut [PendingEvent<B>]) {
        let is_default = matches!(self.adapter.comparison, Comparison::Read { .. });
        if !is_default || !self.idempotency.shared().keeps_records() {
            return;
        }
        let mut by_delivery: HashMap<_, Vec<_>> = HashMap::new();
        for PendingEvent { event, read, .. } in records {
            if let Ok(part) = &*event
                && let Some(delivery) = part.enclosing_delivery_id()
            {
                by_delivery.entry(delivery).or_default().push((part, read));
            }
        }
        let mut by_key: HashMap<_, Vec<_>> = HashMap::new();
        let split = by_delivery.into_values().filter(|parts| parts.len() > 1);
        for (delivery, parts) in split.enumerate() {
            for (part, read) in parts {
                let read = read.get_or_insert_with(|| Box::new(self.adapter.read_contained(part)));
                if let Some(id) = (**read)
                    .as_ref()
                    .ok()
                    .and_then(|message| self.id_to_read(message))
                {
                    by_key.entry((delivery, id)).or_default().push(read);
                }
            }
        }
        let ambiguous = by_key.into_values().filter(|parts| parts.len() > 1);
        for read in ambiguous.flatten() {
            let error = Error::new(
                ErrorKind::InvalidKey,
                "several parts of one message have the same key, so only one of them could take \
                 effect, and none was run. Put an id of the part into the key, but only once no \
                 processed message can arrive again \
                 (docs/changing.md#change-the-key-or-the-consumer). If one of the parts is \
                 enough, call `without_fingerprint()`. \
                 More: docs/events.md#if-the-pipe-has-an-input-transformer-or-an-enrichment",
            );
            panic::drop_contained(std::mem::replace(&mut **read, Err(error)), "the body");
        }
    }
}

impl Event {
    /// Returns what identifies the delivery of which this record may be a part. A broker's record has
    /// no default key, so its place in the broker counts, such as its offset in Kafka.
    fn enclosing_delivery_id(&self) -> Option<String> {
        if self.named_source.is_some_and(PipeSource::is_broker)
            && let Some(id) = self.id_in_source(json::from_str(self.body()).ok()?)
        {
            return Some(id);
        }
        if !self.shares_id {
            return None;
        }
        let id = (self.delivery.receipt_handle()).or(self.delivery.message_id());
        id.map(str::to_owned)
    }
}
