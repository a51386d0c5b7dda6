//! Shared reads before a batch that comes back whole. Without them, its duplicates alone could take all the time.

use std::sync::{Arc, Once};
use std::time::SystemTime;

use super::adapter::{Adapter, ReadyMessage};
use super::processor::{MESSAGES, Processor};
use crate::engine::{self, Deadlines, Prefetched, Success};
use crate::error::Chain;
use crate::idempotency::ParkedMark;
use crate::protocol::record_id::RecordKey;

impl<D: Adapter> Processor<D> {
    /// Returns the end of the time for finding keys ahead: a quarter of what is left.
    pub(crate) fn find_keys_until(&self, deadlines: Deadlines) -> SystemTime {
        let now = self.clock().now();
        now + engine::left(deadlines.stop_at, now) / 4
    }

    /// Returns the id of a message's record, unless two keys may share it, as where Powertools rounds a number.
    pub(crate) fn id_to_read<B, S>(&self, message: &ReadyMessage<B, S>) -> Option<Arc<str>> {
        let consumer = &self.idempotency.shared().consumer;
        match message.key.as_ref()? {
            RecordKey::Shared(_, Some(_)) => None,
            key => Some(key.record_id(MESSAGES, consumer).into()),
        }
    }

    /// Reads records with one request per 100. Warns once if the store refuses that.
    pub(crate) async fn prefetch(
        &self,
        ids: Vec<Arc<str>>,
        deadlines: Deadlines,
        once: &Once,
    ) -> Prefetched {
        let shared = self.idempotency.shared();
        let is_needed = |result: &String| {
            !shared.observers.is_empty() || ParkedMark::read(Some(result)).is_some()
        };
        let prefetched = shared.engine.prefetch(ids, deadlines, is_needed).await;
        if let Some(error) = &prefetched.refused {
            once.call_once(|| {
                tracing::warn!(
                    "records are looked up one by one, which takes more requests, because DynamoDB \
                     rejected a request that reads several records: {}",
                    Chain(error)
                );
            });
        }
        prefetched
    }

    /// Notes in a message what the cache and the reads know of its record.
    pub(crate) fn apply_prefetched<B, S>(
        &self,
        message: &mut ReadyMessage<B, S>,
        id: &str,
        prefetched: &Prefetched,
    ) {
        if message.fingerprint.is_none() {
            // A record that is done must not be decoded again, or a slow decoder never reaches the others.
            let engine = &self.idempotency.shared().engine;
            message.done = engine.cached_without_fingerprint(id).map(Box::new);
        }
        if let Some(stored) = prefetched.seen.get(id) {
            // With another fingerprint it is no duplicate. Its attempt reports the mismatch.
            let done = stored
                .clone()
                .filter(|record| !record.contradicts(message.fingerprint.as_ref()));
            message.done = done.map(|record| Box::new(Success::duplicate_of(record)));
            message.may_be_done = stored.is_some();
        }
    }
}
