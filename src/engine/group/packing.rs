//! Distributes commits over transactions, each with at most 100 actions and 4 MB, and no item
//! twice.
//!
//! A commit joins the first transaction that can take it. The search skips transactions that are
//! known to contain one of the commit's items or to be full, so the work grows linearly with the
//! batch.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::hash::Hash;

use super::Engine;
use super::commits::WaitingCommit;
use super::locks::SharedItems;
use crate::store::CommitRequest;
use crate::transaction::{item_id, limits};

/// After this many commits have not fit into a transaction, it counts as full and is no longer
/// tried. This keeps the search short.
const MAX_MISSES: u32 = 8;

/// Packs commits into few transactions. A commit gets its own transaction if the key of an item
/// that it writes is unknown.
pub(super) fn pack(
    mut waiting: Vec<WaitingCommit>,
    engine: &Engine,
    shared: &SharedItems,
) -> Vec<Vec<WaitingCommit>> {
    // I6. Commits that need locks are packed separately, so that the others never wait for a lock.
    let needs_lock = |one: &mut WaitingCommit| {
        shared
            .among([&one.request], &engine.key_attributes)
            .is_some()
    };
    let locking: Vec<_> = waiting.extract_if(.., needs_lock).collect();
    let mut groups = pack_alike(waiting, engine, shared);
    if !locking.is_empty() {
        groups.extend(pack_alike(locking, engine, shared));
    }
    groups
}

/// Packs commits that either all need locks or all need none, and returns one list for each
/// transaction. Items that several of the commits turn out to write get a lock in `shared`.
fn pack_alike(
    waiting: Vec<WaitingCommit>,
    engine: &Engine,
    shared: &SharedItems,
) -> Vec<Vec<WaitingCommit>> {
    let mut packing = Packing::new();
    let mut alone = HashSet::new();
    let mut places = Vec::with_capacity(waiting.len());
    for commit in waiting.iter().map(|waiting| &waiting.request) {
        let touched = item_id::touched(&commit.writes, &engine.key_attributes);
        // A commit with an unknown item goes alone, so the packing never sees its other items. If
        // such commits share an item, it gets its lock here.
        if touched.contains(&None) {
            let repeated = touched
                .iter()
                .flatten()
                .filter(|item| !alone.insert((*item).clone()));
            repeated.for_each(|item| shared.add(item));
        }
        places.push(packing.place(Size::of(commit), touched.into_iter().collect()));
    }
    packing.shared().for_each(|item| shared.add(item));
    let mut groups = Vec::new();
    groups.resize_with(packing.transactions(), Vec::new);
    for (waiting, at) in waiting.into_iter().zip(places) {
        if let Some(group) = groups.get_mut(at) {
            group.push(waiting);
        }
    }
    groups
}

/// How much a commit uses of DynamoDB's limits for one transaction.
#[derive(Clone, Copy, Default)]
struct Size {
    actions: usize,
    bytes: usize,
}

impl Size {
    fn of(commit: &CommitRequest) -> Self {
        let result = commit.completion.as_ref().and_then(|c| c.data.as_ref());
        Self {
            actions: 1 + commit.writes.len(),
            bytes: limits::RECORD_OVERHEAD_BYTES
                + result.map_or(0, String::len)
                + limits::bytes_of(&commit.writes),
        }
    }
}

/// The transactions that are being filled with commits. `I` identifies a DynamoDB item.
struct Packing<I> {
    plans: Vec<Plan<I>>,
    /// The indexes in `plans` of the transactions to which more commits may still be added.
    open: BTreeSet<usize>,
    /// For each item that two commits write, the index in `plans` after the transaction that was
    /// last found to contain the item. The next commit with this item starts its search there.
    resume_at: HashMap<I, usize>,
    #[cfg(test)]
    looks: usize,
}

/// One transaction that is being filled. `misses` counts the commits that were too large for it.
struct Plan<I> {
    size: Size,
    /// The items that the transaction writes. A linear search is enough, because there are at most
    /// 100.
    items: Vec<I>,
    misses: u32,
}

impl<I: Clone + Eq + Hash> Packing<I> {
    fn new() -> Self {
        Self {
            plans: Vec::new(),
            open: BTreeSet::new(),
            resume_at: HashMap::new(),
            #[cfg(test)]
            looks: 0,
        }
    }

    /// Adds a commit, and returns the position of its transaction. If `items` is `None` because an
    /// item is unknown, the commit gets its own transaction.
    fn place(&mut self, size: Size, mut items: Option<Vec<I>>) -> usize {
        let new = self.plans.len();
        if let Some(items) = &mut items {
            if let Some(at) = self.join(size, items) {
                return at;
            }
            self.open.insert(new);
        }
        self.plans.push(Plan {
            size,
            items: items.unwrap_or_default(),
            misses: 0,
        });
        new
    }

    /// Adds a commit to the first transaction that has room and writes none of the commit's
    /// `items`. Returns that transaction's index, or `None` if the commit needs a new transaction.
    fn join(&mut self, size: Size, items: &mut Vec<I>) -> Option<usize> {
        let resumed = items.iter().filter_map(|item| self.resume_at.get(item));
        let mut from = resumed.max().copied().unwrap_or(0);
        loop {
            let at = *self.open.range(from..).next()?;
            let plan = self.plans.get_mut(at)?;
            from = at + 1;
            #[cfg(test)]
            {
                self.looks += 1;
            }
            let actions = plan.size.actions + size.actions;
            let bytes = plan.size.bytes + size.bytes;
            if actions > limits::MAX_ACTIONS || bytes > limits::MAX_TRANSACTION_BYTES {
                plan.misses += 1;
                if plan.misses == MAX_MISSES {
                    self.open.remove(&at);
                }
            } else if let Some(item) = items.iter().find(|item| plan.items.contains(item)) {
                self.resume_at.insert(item.clone(), from);
            } else {
                plan.size = Size { actions, bytes };
                plan.items.append(items);
                return Some(at);
            }
        }
    }

    /// Returns the items that more than one commit writes.
    fn shared(&self) -> impl Iterator<Item = &I> {
        self.resume_at.keys()
    }

    /// Counts the transactions.
    fn transactions(self) -> usize {
        self.plans.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const COMMITS: usize = 4_000;

    /// Packs commits with these items, checks the work and each transaction, and counts them.
    #[track_caller]
    fn transactions(items_of: impl Fn(usize) -> Vec<usize>) -> usize {
        let mut packing = Packing::new();
        let mut written = BTreeSet::new();
        for items in (0..COMMITS).map(items_of) {
            let size = Size {
                actions: 1 + items.len(),
                bytes: 0,
            };
            let at = packing.place(size, Some(items.clone()));
            assert!(items.into_iter().all(|item| written.insert((at, item))));
        }
        assert!(packing.looks <= 10 * COMMITS, "{}", packing.looks);
        packing.transactions()
    }

    #[test]
    fn the_work_grows_linearly_whatever_items_the_commits_share() {
        // One item for all; an item for each; 40 in a row for each item; a chain of transfers;
        // large commits.
        assert_eq!(transactions(|_| vec![0]), COMMITS);
        assert_eq!(transactions(|n| vec![n]), COMMITS / 50);
        assert_eq!(transactions(|n| vec![n / 40]), COMMITS / 50);
        assert_eq!(transactions(|n| vec![n, n + 1]), COMMITS.div_ceil(33));
        assert_eq!(transactions(|n| (n * 50..).take(50).collect()), COMMITS);
    }
}
