//! Reads the idempotency records of a batch before its messages start, 100 per request.
//!
//! After one failure, a stream or a broker's pipe delivers completed messages again, too. If each
//! of these duplicates needed its own request, they could use up the invocation's time before the
//! first unfinished message is reached.

use std::sync::{Arc, Once};
use std::time::SystemTime;

use super::adapter::{Adapter, ReadyMessage};
use super::processor::{MESSAGES, Processor};
use crate::engine::{self, Deadlines, Prefetched, Success};
use crate::error::Chain;
use crate::idempotency::ParkedMark;
use crate::protocol::record_id::RecordKey;

impl<D: Adapter> Processor<D> {
    /// Returns when to stop decoding messages to find the keys whose records are read in advance.
    /// That is after a quarter of the remaining time, which leaves the rest for processing.
    pub(crate) fn find_keys_until(&self, deadlines: Deadlines) -> SystemTime {
        let now = self.clock().now();
        now + engine::left(deadlines.stop_at, now) / 4
    }

    /// Returns the id of the idempotency record to read before the message starts. Returns `None`
    /// if the message has no key, or if different keys may share the id. That can happen with ids
    /// that are compatible with AWS Lambda Powertools, which rounds some numbers.
    pub(crate) fn id_to_read<B, S>(&self, message: &ReadyMessage<B, S>) -> Option<Arc<str>> {
        let consumer = &self.idempotency.shared().consumer;
        match message.key.as_ref()? {
            RecordKey::Shared(_, Some(_)) => None,
            key => Some(key.record_id(MESSAGES, consumer).into()),
        }
    }

    /// Reads the idempotency records with these ids, 100 per request, so that duplicates need no
    /// request of their own. If DynamoDB rejects such a request, a warning is logged through
    /// `once`.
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
        if let Some(error) = &prefetched.rejection {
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

    /// Marks the message as a duplicate (`done`) if the cache of completed keys or the records that
    /// were read in advance show that it is one. `id` is the id of its idempotency record.
    pub(crate) fn apply_prefetched<B, S>(
        &self,
        message: &mut ReadyMessage<B, S>,
        id: &str,
        prefetched: &Prefetched,
    ) {
        if message.fingerprint.is_none() {
            // A message that is known to be completed is not decoded again. Otherwise a slow
            // decoder could spend every invocation on duplicates.
            let engine = &self.idempotency.shared().engine;
            message.known_duplicate = engine.cached_without_fingerprint(id).map(Box::new);
        }
        if let Some(stored) = prefetched.seen.get(id) {
            // If the fingerprints differ, the message is not a duplicate. Its attempt reports the
            // mismatch.
            let done = stored
                .clone()
                .filter(|record| !record.contradicts(message.fingerprint.as_ref()));
            message.known_duplicate = done.map(|record| Box::new(Success::from_completed(record)));
            message.may_be_done = stored.is_some();
        }
    }
}
