//! Reads the records of a batch before any of its messages starts, to find the messages that are
//! already done with few requests.

use std::collections::{HashMap, HashSet};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use futures_util::{FutureExt as _, StreamExt as _};

use super::deadlines::{Deadlines, left};
use super::group::store_panicked;
use super::requests::{RequestOutcome, RetryBudget};
use super::{Engine, Success};
use crate::protocol::owner::Owners;
use crate::protocol::record::{Moment, Record};
use crate::store::{Failure, RecordView, StoreError};

/// The most records of one `BatchGetItem`.
const MAX_READS: usize = 100;

/// The number of reads under way at once.
const READS_AT_ONCE: usize = 10;

/// What the prefetch has found out about the records of a batch.
#[derive(Default)]
pub(crate) struct Prefetched {
    /// The records by id: `Some` for a completed record, and `None` for a key that can be claimed.
    /// A key that is in progress or could not be read has no entry.
    pub(crate) seen: HashMap<Arc<str>, Option<Record>>,
    pub(crate) requests: u32,
    /// The store's error if it rejects batch reads, for example because a permission is missing.
    pub(crate) rejection: Option<StoreError>,
}

impl Engine {
    /// Reads the records of a batch, 100 with each request.
    ///
    /// This only saves requests and runs of the handler. If a record was not read or has changed
    /// since, the message's claim or commit still decides correctly. A stored result is kept only
    /// if `is_needed` returns `true` for it.
    pub(crate) async fn prefetch(
        &self,
        ids: Vec<Arc<str>>,
        deadlines: Deadlines,
        is_needed: impl Fn(&String) -> bool,
    ) -> Prefetched {
        // DynamoDB rejects a read that names a record twice.
        let mut known = HashSet::new();
        let ids: Vec<Arc<str>> = ids
            .into_iter()
            .filter(|id| {
                self.cached_without_fingerprint(id).is_none() && known.insert(Arc::clone(id))
            })
            .collect();
        if ids.len() < 2 {
            return Prefetched::default();
        }
        // The rest of the time is for the messages.
        let time = left(deadlines.stop_at, self.clock.now()) / 3;
        let budget =
            RetryBudget::until(self.group_until(deadlines), self.clock.as_ref()).at_most(time);
        let reads = ids
            .chunks(MAX_READS)
            .map(|ids| self.prefetch_chunk(ids, &budget));
        let reads: Vec<_> = reads.collect();
        let mut reads = futures_util::stream::iter(reads).buffer_unordered(READS_AT_ONCE);
        let mut prefetched = Prefetched::default();
        while let Some(mut read) = reads.next().await {
            // A batch could hold hundreds of megabytes of results.
            for record in read.seen.values_mut().flatten() {
                record.steps.clear();
                record.data.take_if(|result| !is_needed(result));
            }
            prefetched.seen.extend(read.seen);
            prefetched.requests += read.requests;
            prefetched.rejection = prefetched.rejection.or(read.rejection);
        }
        prefetched
    }

    /// Reads one record that the prefetch has missed. Returns the result for a duplicate if the
    /// record is completed and the fingerprint does not contradict it.
    #[cfg(feature = "streams")]
    pub(crate) async fn look_alone(
        &self,
        id: &str,
        fingerprint: Option<&crate::protocol::fingerprint::Fingerprint>,
        deadlines: Deadlines,
    ) -> Result<Option<Success>, crate::error::Error> {
        let record = self.read_with_retries(id, deadlines).await?;
        Ok(record.and_then(|record| self.duplicate(record, fingerprint)))
    }

    /// Returns the result for a duplicate if the cache knows this record as completed, for a
    /// message that has no fingerprint.
    pub(crate) fn cached_without_fingerprint(&self, id: &str) -> Option<Success> {
        let cache = self.cache.as_ref()?;
        let data = cache.recall(id, &Owners::default(), None, self.clock.now())?;
        Some(Success::Duplicate {
            data,
            expiration: None,
        })
    }

    /// Reads up to 100 records with one request, without retries. If the request fails, the result
    /// has no entries, and each message finds out later whether it is a duplicate.
    async fn prefetch_chunk(&self, ids: &[Arc<str>], budget: &RetryBudget<'_>) -> Prefetched {
        let mut prefetched = Prefetched::default();
        let names: Vec<&str> = ids.iter().map(AsRef::as_ref).collect();
        let answer = AssertUnwindSafe(self.store.read_group(&names)).catch_unwind();
        let answer = budget.call(answer).await;
        prefetched.requests = u32::from(!matches!(answer, RequestOutcome::NoTime));
        let views = match answer {
            RequestOutcome::Answered(Ok(Ok(views))) if views.len() == ids.len() => views,
            RequestOutcome::Answered(Ok(Err(error))) => {
                // After another failure, each message asks for itself.
                prefetched.rejection =
                    Some(error).filter(|error| error.failure() == Failure::Rejected);
                return prefetched;
            }
            RequestOutcome::Answered(Err(panic)) => {
                drop(store_panicked(panic));
                return prefetched;
            }
            RequestOutcome::Answered(Ok(Ok(_)))
            | RequestOutcome::NoAnswer
            | RequestOutcome::NoTime => return prefetched,
        };
        let now = Moment::at(self.clock.now());
        for (id, view) in ids.iter().zip(views) {
            let Some(view) = view else { continue };
            let end = match view {
                RecordView::Nothing => None,
                RecordView::Record(record) if record.is_free(now) => None,
                RecordView::Record(record) if record.is_completed() => Some(record),
                RecordView::Record(_) | RecordView::Unreadable(_) => continue,
            };
            prefetched.seen.insert(Arc::clone(id), end);
        }
        prefetched
    }
}
