//! Locks on items that several transactions of one batch write.
//!
//! DynamoDB cancels transactions that write the same item at the same time, so they wait for each
//! other here. The locks only save retries. Correctness does not depend on them, and a transaction
//! that has waited too long goes ahead without its locks.

use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use tokio::sync::OwnedMutexGuard;

use super::Count;
use crate::engine::deadlines::left;
use crate::engine::requests::{RequestOutcome, RetryBudget};
use crate::runtime::clock::Clock;
use crate::store::CommitRequest;
use crate::transaction::item_id::{self, ItemId, KeyAttributes};

const LONGEST_WAIT: Duration = Duration::from_secs(2);

#[derive(Clone, Default)]
struct ItemLock {
    lock: Arc<tokio::sync::Mutex<()>>,
    times_locked: Count,
}

/// The locks of the items that several commits write, by the item's hash. A hash collision only
/// causes a needless wait.
#[derive(Default)]
pub(in crate::engine) struct SharedItems(Mutex<HashMap<u64, ItemLock>>);

/// The locks that one transaction needs. They are acquired in sorted order, which prevents
/// deadlocks.
pub(in crate::engine) struct ItemLocks(BTreeMap<u64, ItemLock>);

impl SharedItems {
    pub(super) fn add(&self, item: &ItemId<'_>) {
        self.locks().entry(hash_of(item)).or_default();
    }

    /// Returns the locks for the shared items that these commits write, if there are any.
    pub(in crate::engine) fn among<'c>(
        &self,
        commits: impl IntoIterator<Item = &'c Arc<CommitRequest>>,
        keys: &'c KeyAttributes,
    ) -> Option<ItemLocks> {
        let locks = self.locks();
        if locks.is_empty() {
            return None;
        }
        let items = commits
            .into_iter()
            .flat_map(|commit| item_id::touched(&commit.writes, keys));
        let hashes = items.flatten().map(|item| hash_of(&item));
        let needed: BTreeMap<_, _> = hashes
            .filter_map(|hash| Some((hash, locks.get(&hash)?.clone())))
            .collect();
        (!needed.is_empty()).then_some(ItemLocks(needed))
    }

    fn locks(&self) -> MutexGuard<'_, HashMap<u64, ItemLock>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ItemLocks {
    /// Acquires the locks, and returns their guards.
    ///
    /// A request that never gets an answer may be holding a lock. So this returns no guards if no
    /// one has acquired any of these locks for a while, or once half of the time to `until` has
    /// passed (I6).
    pub(in crate::engine) async fn acquire(
        self,
        until: SystemTime,
        clock: &dyn Clock,
    ) -> Vec<OwnedMutexGuard<()>> {
        let now = clock.now();
        let time = left(until, now);
        let budget = RetryBudget::until(now + time / 2, clock);
        let mut lock = Box::pin(self.lock());
        loop {
            let before = self.times_locked();
            match budget
                .at_most(LONGEST_WAIT.min(time / 4))
                .call(&mut lock)
                .await
            {
                RequestOutcome::Answered(guards) => return guards,
                RequestOutcome::NoAnswer if self.times_locked() > before => {}
                RequestOutcome::NoAnswer | RequestOutcome::NoTime => return Vec::new(),
            }
        }
    }

    fn times_locked(&self) -> u32 {
        self.0
            .values()
            .map(|item| item.times_locked.load(Ordering::Relaxed))
            .sum()
    }

    async fn lock(&self) -> Vec<OwnedMutexGuard<()>> {
        let mut held = Vec::new();
        for item in self.0.values() {
            held.push(Arc::clone(&item.lock).lock_owned().await);
            item.times_locked.fetch_add(1, Ordering::Relaxed);
        }
        held
    }
}

fn hash_of(item: &ItemId<'_>) -> u64 {
    let mut hasher = DefaultHasher::new();
    item.hash(&mut hasher);
    hasher.finish()
}
