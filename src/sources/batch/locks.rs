//! Turns: one message of a key runs at a time.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::oneshot;

use super::slots::Slots;
use crate::runtime::fairness::unconstrained;

/// The keys of the running messages, each with the messages that wait to hear how far it has come.
type Running = BTreeMap<Arc<str>, VecDeque<oneshot::Sender<KeyState>>>;

/// The result of the messages that have had a key's turn.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum KeyState {
    #[default]
    Open,
    Done,
    /// An attempt has run out of time. The next message of its key would have less, and repeat its calls in vain.
    OutOfTime,
}

/// Lets one message of a key run at a time within a batch, so that the second finds the first's
/// record completed. This only saves requests: between invocations the record itself decides (I1).
#[derive(Default)]
pub(super) struct KeyLocks(Mutex<Running>);

/// The turn of one message, held while it runs.
pub(super) struct KeyGuard<'t> {
    locks: &'t KeyLocks,
    record_id: Arc<str>,
    pub(super) state: KeyState,
}

impl KeyLocks {
    /// Waits for the key's turn without a slot, so that copies of one message hold up no other (I6).
    ///
    /// Drop a waiting message only with its batch, because it would not pass its turn on.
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

    /// Returns the signal to wait for, if another message has the key.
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
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for KeyGuard<'_> {
    /// Passes the turn on, or forgets the key.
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
        let (id, slots) = (Arc::from("k"), Slots::new(1));
        let first = locks.acquire(&id, &slots).now_or_never().unwrap();
        let mut second = Box::pin(locks.acquire(&id, &slots));
        assert!((&mut second).now_or_never().is_none());
        drop(first);
        assert_eq!(known(), 1);
        drop(second.now_or_never().unwrap());
        assert_eq!(known(), 0);
    }
}
