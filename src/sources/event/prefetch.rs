//! The prefetch for batches that come again as a whole if one event fails, as those of a pipe from
//! Kafka do. Reading their idempotency records together finds the duplicates quickly.

use std::sync::Once;

use super::Event;
use super::adapter::{EventAdapter, PendingEvent};
use crate::engine::Deadlines;
use crate::sources::batch::Processor;

impl<B: Send + 'static> Processor<EventAdapter<B>> {
    /// Finds the events' keys, and reads their idempotency records together. Does nothing unless a
    /// failure would repeat the whole batch.
    pub(super) async fn prefetch_events(
        &self,
        records: &mut [PendingEvent<B>],
        deadlines: Deadlines,
        once: &Once,
    ) {
        let repeats_batch = |record: &PendingEvent<B>| {
            record
                .event
                .as_ref()
                .is_ok_and(Event::failure_repeats_batch)
        };
        if !self.idempotency.shared().keeps_records() || !records.iter().any(repeats_batch) {
            return;
        }
        let until = self.find_keys_until(deadlines);
        let mut messages = Vec::new();
        for record in records
            .iter_mut()
            .take_while(|_| self.clock().now() < until)
        {
            let Ok(event) = &record.event else { continue };
            let read = self.adapter.read_contained(event);
            if let Ok(message) = record.read.insert(Box::new(read)).as_mut() {
                messages.extend(self.id_to_read(message).map(|id| (id, message)));
            }
        }
        let ids = messages.iter().map(|(id, _)| id).cloned().collect();
        let prefetched = self.prefetch(ids, deadlines, once).await;
        for (id, message) in messages {
            self.apply_prefetched(message, &id, &prefetched);
        }
        if let Some(first) = records.first_mut() {
            first.requests = prefetched.requests;
        }
    }
}
