//! A cache of the keys that this process has recently seen completed, so that their duplicates cost
//! no request. It only saves requests: for any key that is not in the cache, the store decides.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::protocol::fingerprint::Fingerprint;
use crate::protocol::owner::Owners;
use crate::runtime::mutex::locked;

/// Applies even if the record expires later, because someone may have deleted it in the meantime.
const MAX_ENTRY_AGE: Duration = Duration::from_mins(5);

/// A larger result is not kept: its duplicates ask the store.
const MAX_CACHED_RESULT_BYTES: usize = 16 * 1024;

/// The completed keys of one table. When the cache is full, the oldest entry is evicted. Keys that
/// are in progress or have failed are never cached.
pub(crate) struct CompletedKeys {
    capacity: usize,
    kept: Mutex<Kept>,
}

#[derive(Default)]
struct Kept {
    completed: HashMap<Arc<str>, Completed>,
    /// The keys in the order of insertion, for evicting the oldest. A key whose entry has expired
    /// or was replaced stays here until it reaches the front. Each key has its entry's serial
    /// number, so that such a leftover does not evict a newer entry for the same key.
    order: VecDeque<(Arc<str>, u64)>,
    remembered: u64,
}

/// The result of a completed key, and when the cache entry expires.
struct Completed {
    /// The owners of the attempt that has found the key completed. Any other attempt asks DynamoDB.
    owners: Owners,
    /// The fingerprint that the completed record has. If a message's fingerprint may contradict it,
    /// the cache gives no answer, and leaves the comparison to DynamoDB.
    stored_fingerprint: Option<Fingerprint>,
    data: Option<String>,
    until: SystemTime,
    number: u64,
}

impl CompletedKeys {
    pub(crate) fn new(capacity: usize) -> Self {
        Self {
            capacity,
            kept: Mutex::default(),
        }
    }

    /// Returns `Some` with the stored result if the message is a known duplicate. Returns `None` if
    /// the store has to decide, as it does when the owners or the fingerprint differ.
    pub(super) fn recall(
        &self,
        record_id: &str,
        owners: &Owners,
        fingerprint: Option<&Fingerprint>,
        now: SystemTime,
    ) -> Option<Option<String>> {
        let mut kept = locked(&self.kept);
        let completed = kept.completed.get(record_id)?;
        if completed.until <= now {
            kept.completed.remove(record_id);
            return None;
        }
        let stored = completed.stored_fingerprint.as_ref();
        let is_uncompared = fingerprint.is_none() && stored.is_some_and(Fingerprint::is_for_steps);
        let is_same = completed.owners == *owners && (stored == fingerprint || is_uncompared);
        is_same.then(|| completed.data.clone())
    }

    /// Keeps a completed key; `expiration` is when its record ends, in seconds since the epoch.
    pub(super) fn remember(
        &self,
        record_id: Arc<str>,
        owners: Owners,
        fingerprint: Option<Fingerprint>,
        data: Option<String>,
        expiration: Option<u64>,
        now: SystemTime,
    ) {
        if data
            .as_ref()
            .is_some_and(|data| data.len() > MAX_CACHED_RESULT_BYTES)
        {
            return;
        }
        let record_end =
            expiration.and_then(|end| UNIX_EPOCH.checked_add(Duration::from_secs(end)));
        let max_end = now + MAX_ENTRY_AGE;
        let mut kept = locked(&self.kept);
        kept.remembered += 1;
        let number = kept.remembered;
        let completed = Completed {
            owners,
            stored_fingerprint: fingerprint,
            data,
            until: record_end.map_or(max_end, |end| end.min(max_end)),
            number,
        };
        kept.completed.insert(Arc::clone(&record_id), completed);
        kept.order.push_back((record_id, number));
        while kept.order.len() > self.capacity {
            let Some((oldest, number)) = kept.order.pop_front() else {
                break;
            };
            if kept
                .completed
                .get(&oldest)
                .is_some_and(|entry| entry.number == number)
            {
                kept.completed.remove(&oldest);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: SystemTime = UNIX_EPOCH;

    fn no_one() -> Owners {
        Owners::default()
    }

    fn later(seconds: u64) -> SystemTime {
        NOW + Duration::from_secs(seconds)
    }

    fn remember(memory: &CompletedKeys, id: &str, expiration: Option<u64>) {
        memory.remember(
            id.into(),
            no_one(),
            None,
            Some(id.to_owned()),
            expiration,
            NOW,
        );
    }

    fn knows(memory: &CompletedKeys, id: &str, at: SystemTime) -> bool {
        match memory.recall(id, &no_one(), None, at) {
            Some(data) => data.as_deref() == Some(id),
            None => false,
        }
    }

    #[test]
    fn an_entry_ends_with_its_record_or_after_five_minutes() {
        let memory = CompletedKeys::new(10);
        remember(&memory, "short", Some(60));
        remember(&memory, "long", Some(6_000));
        remember(&memory, "unknown", None);
        remember(&memory, "absurd", Some(u64::MAX));
        for id in ["short", "long", "unknown", "absurd"] {
            assert!(knows(&memory, id, later(59)), "{id}");
        }
        assert!(!knows(&memory, "short", later(60)));
        for id in ["long", "unknown", "absurd"] {
            assert!(knows(&memory, id, later(299)), "{id}");
            assert!(!knows(&memory, id, later(300)), "{id}");
        }
    }

    #[test]
    fn it_keeps_no_more_than_it_may_and_forgets_the_oldest() {
        let memory = CompletedKeys::new(2);
        for id in ["a", "b", "c", "b", "d"] {
            remember(&memory, id, None);
        }
        assert!(!knows(&memory, "a", NOW) && !knows(&memory, "c", NOW));
        assert!(knows(&memory, "b", NOW) && knows(&memory, "d", NOW));
        // Entries that ended do not make it grow.
        for n in 3..100 {
            let id = n.to_string();
            memory.remember(id.as_str().into(), no_one(), None, None, Some(0), NOW);
            assert_eq!(memory.recall(&id, &no_one(), None, NOW), None);
            memory.remember(id.as_str().into(), no_one(), None, None, Some(0), NOW);
        }
        let kept = memory.kept.lock().unwrap();
        assert!(kept.order.len() <= 2 && kept.completed.len() <= 2);
    }

    #[test]
    fn another_payload_and_a_large_result_ask_the_store() {
        let memory = CompletedKeys::new(10);
        let fingerprint = || Some(Fingerprint::new("f"));
        memory.remember("a".into(), no_one(), fingerprint(), None, None, NOW);
        assert_eq!(
            memory.recall("a", &no_one(), fingerprint().as_ref(), NOW),
            Some(None)
        );
        assert_eq!(
            memory.recall("a", &no_one(), Some(&Fingerprint::new("g")), NOW),
            None
        );
        assert_eq!(memory.recall("a", &no_one(), None, NOW), None);
        for (id, bytes, is_kept) in [("b", 16 * 1024, true), ("c", 16 * 1024 + 1, false)] {
            let result = Some("x".repeat(bytes));
            memory.remember(id.into(), no_one(), None, result.clone(), None, NOW);
            assert_eq!(
                memory.recall(id, &no_one(), None, NOW),
                is_kept.then_some(result)
            );
        }
    }
}
