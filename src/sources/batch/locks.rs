//! Locks on keys, so that only one message with a given key runs at a time within a batch.
//!
//! Messages get a lock in the order in which they asked for it. Each holder tells the next one
//! whether the key is completed or has run out of time.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};

use tokio::sync::oneshot;

use super::slots::Slots;
use crate::runtime::fairness::unconstrained;
use crate::runtime::mutex::locked;

/// The record ids that are locked, each with the queue of messages that wait for its lock.
type Running = BTreeMap<Arc<str>, VecDeque<oneshot::Sender<KeyState>>>;

/// How the earlier messages of this batch with the same key have ended. The next message with that
/// key uses this to decide whether to start.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum KeyState {
    #[default]
    Open,
    Done,
    /// An attempt has run out of time. The next message with this key does not start, because it
    /// would have even less time and would only repeat the calls to other services.
    OutOfTime,
}

/// Lets only one message with a given key run at a time within a batch, so that a second copy finds
/// the record completed. This only saves requests, because the claim in DynamoDB is what keeps two
/// attempts apart (I1).
#[derive(Default)]
pub(super) struct KeyLocks(Mutex<Running>);

/// The lock on one key, which a message holds while it runs.
pub(super) struct KeyGuard<'t> {
    locks: &'t KeyLocks,
    record_id: Arc<str>,
    pub(super) state: KeyState,
}

impl KeyLocks {
    /// Waits for the lock on a key. Meanwhile the message does not count toward the concurrency
    /// limit in `slots`, so that many copies of one message cannot hold up other messages (I6).
    ///
    /// Drop this future only together with the whole batch. A dropped waiter would never pass the
    /// lock on to the waiters behind it.
    pub(super) async fn acquire(&self, record_id: &Arc<str>, slots: &Slots) -> KeyGuard<'_> {
        let state = match self.enqueue(record_id) {
            Some(receiver) => slots
                .free_during(unconstrained(receiver))
                .await
                .unwrap_or_default(),
            None => KeyState::Open,
        };
        KeyGuard {
            locks: self,
            record_id: Arc::clone(record_id),
            state,
        }
    }

    /// Takes the lock and returns `None` if it is free. Otherwise joins its queue, and returns the
    /// channel on which the lock will be passed on.
    fn enqueue(&self, record_id: &Arc<str>) -> Option<oneshot::Receiver<KeyState>> {
        match self.running().entry(Arc::clone(record_id)) {
            Entry::Vacant(key) => {
                key.insert(VecDeque::new());
                None
            }
            Entry::Occupied(key) => {
                let (sender, receiver) = oneshot::channel();
                key.into_mut().push_back(sender);
                Some(receiver)
            }
        }
    }

    fn running(&self) -> MutexGuard<'_, Running> {
        locked(&self.0)
    }
}

impl Drop for KeyGuard<'_> {
    /// Passes the lock to the next waiting message, or removes the key if none waits.
    fn drop(&mut self) {
        let mut running = self.locks.running();
        if let Some((key, mut waiting)) = running.remove_entry(&self.record_id)
            && let Some(next) = waiting.pop_front()
        {
            running.insert(key, waiting);
            let _ = next.send(self.state);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn a_key_is_kept_while_a_message_holds_or_awaits_its_lock() {
        let locks = KeyLocks::default();
        let known = || locks.running().len();
        let id = Arc::from("k");
        let slots = Slots::new(1);
        let first = locks.acquire(&id, &slots).now_or_never().unwrap();
        let mut second = Box::pin(locks.acquire(&id, &slots));
        assert!((&mut second).now_or_never().is_none());
        drop(first);
        assert_eq!(known(), 1);
        drop(second.now_or_never().unwrap());
        assert_eq!(known(), 0);
    }
}
