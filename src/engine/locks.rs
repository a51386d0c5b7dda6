//! Locks on the items that the messages of one invocation write.
//!
//! DynamoDB cancels a transaction that meets a running one on an item, so commits wait for each
//! other here. A message that has lost a race holds the same locks during its whole rerun, which is
//! called its *turn*. The locks only save retries. Correctness does not depend on them.
//!
//! Every commit takes its locks, and most never wait. So a lock is only an entry in a map, which
//! exists while someone holds the lock.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, SystemTime};

use tokio::sync::oneshot;

use super::deadlines::left;
use super::requests::{RequestOutcome, RetryBudget};
use crate::runtime::clock::Clock;
use crate::runtime::mutex::locked;
use crate::transaction::Write;
use crate::transaction::item_id::{ItemHash, KeyAttributes};

/// How long a commit waits for locks that no one passes on.
const MAX_WAIT: Duration = Duration::from_secs(2);

/// The locks of one invocation. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct ItemLocks(Arc<Mutex<BTreeMap<ItemHash, Lock>>>);

/// A lock that someone holds.
#[derive(Default)]
struct Lock {
    /// Those who get the lock next, in the order in which they have asked for it.
    waiting: VecDeque<oneshot::Sender<HeldLocks>>,
    times_passed_on: u32,
}

/// The locks that a commit or a turn holds. To drop this value releases them.
#[derive(Default)]
pub(crate) struct HeldLocks {
    of: Option<ItemLocks>,
    items: Vec<ItemHash>,
}

impl ItemLocks {
    /// Returns the items that a commit of these writes has to lock.
    pub(super) fn needed(&self, writes: &[Write], keys: &KeyAttributes) -> Vec<ItemHash> {
        items(writes, keys, |table| self.is_locked(table))
    }

    pub(super) fn is_locked(&self, item: ItemHash) -> bool {
        self.all().contains_key(&item)
    }

    /// Waits for a turn on these items. Returns `None` if it has not come by `until`.
    pub(crate) async fn turn(
        &self,
        items: &[ItemHash],
        until: SystemTime,
        clock: &dyn Clock,
    ) -> Option<HeldLocks> {
        let budget = RetryBudget::until(until, clock);
        match budget.call(pin!(self.lock(items.to_vec()))).await {
            RequestOutcome::Answered(held) => Some(held),
            RequestOutcome::NoAnswer | RequestOutcome::NoTime => None,
        }
    }

    /// Acquires the locks for a commit, apart from those that its attempt holds as its `turn`. Of the
    /// locks that its `previous` request has handed on, it keeps those that it needs.
    ///
    /// A rerun or an alternative may write other items than the request before it. If it has to wait
    /// for one of them, it gives up all its locks first, because two commits could otherwise wait for
    /// each other.
    pub(super) async fn for_commit(
        &self,
        mut items: Vec<ItemHash>,
        turn: &mut HeldLocks,
        previous: HeldLocks,
        until: SystemTime,
        clock: &dyn Clock,
    ) -> HeldLocks {
        let mut kept = previous.keep_only(&items);
        let is_missing = |item: &ItemHash| !turn.items.contains(item) && !kept.items.contains(item);
        {
            let mut all = self.all();
            if !(items.iter()).any(|item| all.contains_key(item) && is_missing(item)) {
                // The items of a sum are in the list once for each increment.
                items.retain(|item| {
                    is_missing(item) && all.insert(*item, Lock::default()).is_none()
                });
                items.append(&mut kept.items);
                return self.held(items);
            }
        }
        drop(kept);
        *turn = HeldLocks::default();
        // Boxed, so that commits which never wait are no larger.
        Box::pin(self.lock_unless_stuck(items, until, clock)).await
    }

    /// Waits for the locks of a commit.
    ///
    /// A request that never gets an answer may be holding a lock. So this returns no locks if none
    /// of them was passed on for a while, or once half of the time to `until` has passed (I6).
    async fn lock_unless_stuck(
        &self,
        items: Vec<ItemHash>,
        until: SystemTime,
        clock: &dyn Clock,
    ) -> HeldLocks {
        let progress = || -> Vec<_> {
            let all = self.all();
            let times_passed_on = |item| all.get(item).map(|lock| lock.times_passed_on);
            items.iter().map(times_passed_on).collect()
        };
        let now = clock.now();
        let time = left(until, now);
        let budget = RetryBudget::until(now + time / 2, clock);
        let mut locking = pin!(self.lock(items.clone()));
        loop {
            let before = progress();
            let wait = budget.at_most(MAX_WAIT.min(time / 4));
            match wait.call(&mut locking).await {
                RequestOutcome::Answered(held) => return held,
                RequestOutcome::NoAnswer if progress() != before => {}
                RequestOutcome::NoAnswer | RequestOutcome::NoTime => return HeldLocks::default(),
            }
        }
    }

    /// Waits for these locks. It acquires them in sorted order, which prevents deadlocks.
    async fn lock(&self, mut items: Vec<ItemHash>) -> HeldLocks {
        items.sort_unstable();
        items.dedup();
        let mut held = self.held(Vec::new());
        for item in items {
            match self.enqueue(item) {
                None => held.items.push(item),
                Some(lock) => held.items.append(&mut lock.await.unwrap_or_default().items),
            }
        }
        held
    }

    /// Takes a lock and returns `None` if it is free. Otherwise joins its queue, and returns the
    /// channel on which the lock will be passed on.
    fn enqueue(&self, item: ItemHash) -> Option<oneshot::Receiver<HeldLocks>> {
        match self.all().entry(item) {
            Entry::Vacant(free) => {
                free.insert(Lock::default());
                None
            }
            Entry::Occupied(lock) => {
                let (sender, receiver) = oneshot::channel();
                lock.into_mut().waiting.push_back(sender);
                Some(receiver)
            }
        }
    }

    /// Returns the first one who still waits for this lock. If no one does, frees the lock.
    fn next_holder(&self, item: ItemHash) -> Option<oneshot::Sender<HeldLocks>> {
        let mut all = self.all();
        let Entry::Occupied(mut entry) = all.entry(item) else {
            return None;
        };
        let lock = entry.get_mut();
        while let Some(next) = lock.waiting.pop_front() {
            if !next.is_closed() {
                lock.times_passed_on += 1;
                return Some(next);
            }
        }
        entry.remove();
        None
    }

    fn held(&self, items: Vec<ItemHash>) -> HeldLocks {
        HeldLocks {
            of: Some(self.clone()),
            items,
        }
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<ItemHash, Lock>> {
        locked(&self.0)
    }
}

impl HeldLocks {
    pub(super) fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Releases the locks of all other items.
    fn keep_only(mut self, items: &[ItemHash]) -> Self {
        let kept = self.items.extract_if(.., |item| items.contains(item));
        Self {
            items: kept.collect(),
            of: self.of.clone(),
        }
    }
}

impl Drop for HeldLocks {
    fn drop(&mut self) {
        let Some(locks) = &self.of else { return };
        for &item in &self.items {
            if let Some(next) = locks.next_holder(item) {
                // If the receiver is dropped before it has looked, that passes the lock on again.
                let _ = next.send(locks.held(vec![item]));
            }
        }
    }
}

/// Returns the items for the turn of a message whose commit of these writes has lost a race.
pub(super) fn items_for_turn(writes: &[Write], keys: &KeyAttributes) -> Vec<ItemHash> {
    items(writes, keys, |_| true)
}

/// Returns each written item whose key is known.
///
/// A put of the SDK may lose a race although its key is unknown. Its table then stands in for the
/// item, if `locks_table` agrees. A commit asks for that lock only while it is held, so that puts of
/// different items do not wait for each other as long as none of them loses.
fn items(
    writes: &[Write],
    keys: &KeyAttributes,
    locks_table: impl Fn(ItemHash) -> bool,
) -> Vec<ItemHash> {
    let item_to_lock = |write: &Write| match ItemHash::for_write(write, writes, keys) {
        None if write.reruns() => {
            Some(ItemHash::for_table(write.table())).filter(|table| locks_table(*table))
        }
        item => item,
    };
    writes.iter().filter_map(item_to_lock).collect()
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn a_lock_passes_over_waiters_that_are_dropped_and_is_free_in_the_end() {
        let locks = ItemLocks::default();
        let item = ItemHash::for_table("t");
        let first = locks.lock(vec![item, item]).now_or_never().unwrap();
        let [early, late, mut last] = [(); 3].map(|()| {
            let mut waiter = Box::pin(locks.lock(vec![item]));
            assert!((&mut waiter).now_or_never().is_none());
            waiter
        });
        drop(early);
        drop(first);
        assert!((&mut last).now_or_never().is_none());
        drop(late);
        let held = last.now_or_never().unwrap();
        assert!(locks.is_locked(item));
        drop(held);
        assert!(!locks.is_locked(item));
    }
}
