//! The prefetch for pipes. If records have no ids, as with Kafka, one failure makes the pipe send
//! the whole batch again. Reading their idempotency records together finds the duplicates quickly.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Once;

use super::adapter::{EventAdapter, RawEvent};
use crate::engine::{self, Deadlines};
use crate::sources::batch::{AROUND_THE_HANDLER, Processor, RecordMetadata as _};

impl<B: Send + 'static> Processor<EventAdapter<B>> {
    /// Finds the events' keys, and reads their idempotency records together. Does nothing if every
    /// event has an id, because the pipe then retries only the failures.
    pub(super) async fn prefetch_events(
        &self,
        records: &mut [RawEvent<B>],
        deadlines: Deadlines,
        once: &Once,
    ) {
        let has_no_id = |record: &RawEvent<B>| record.report_fields().message_id.is_none();
        if !self.idempotency.shared().keeps_records() || !records.iter().any(has_no_id) {
            return;
        }
        let until = self.find_keys_until(deadlines);
        let mut messages = Vec::new();
        for record in records
            .iter_mut()
            .take_while(|_| self.clock().now() < until)
        {
            let Ok(event) = &record.event else { continue };
            // I6. A panic of your decoder or key function fails its own record.
            let read = catch_unwind(AssertUnwindSafe(|| self.adapter.read(event)))
                .unwrap_or_else(|panic| Err(engine::panicked(AROUND_THE_HANDLER, panic)));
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
