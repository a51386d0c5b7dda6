//! Distributes commits over transactions, each with at most 100 actions and 4 MB, and no item
//! twice. Increments of one item count as one action, because `sums.rs` adds them up.
//!
//! A commit joins the first transaction that can take it. The search skips transactions that are
//! known to contain one of the commit's items or to be full, so the work grows linearly with the
//! batch.

use std::collections::{BTreeSet, HashMap};
use std::hash::Hash;

use super::Engine;
use super::commits::{Packed, WaitingCommit};
use crate::engine::ItemLocks;
use crate::store::CommitRequest;
use crate::transaction::dynamodb_limits::{
    MAX_ACTIONS, MAX_TRANSACTION_BYTES, RECORD_OVERHEAD_BYTES,
};
use crate::transaction::item_id::ItemHash;
use crate::transaction::limits;

/// After this many commits have not fit into a transaction, it counts as full and is no longer
/// tried. This keeps the search short.
const MAX_MISSES: u32 = 8;

/// Packs commits into few transactions. A commit gets its own transaction if the key of an item
/// that it writes is unknown.
pub(super) fn pack(waiting: Vec<WaitingCommit>, engine: &Engine, locks: &ItemLocks) -> Vec<Packed> {
    // I6. Commits whose items are locked are packed separately, so that the others do not wait.
    let mut free = Packing::new();
    let mut locked = Packing::new();
    let mut free_groups = Vec::new();
    let mut locked_groups = Vec::new();
    for commit in waiting {
        let writes = &commit.request.writes;
        let actions = writes.iter().map(|write| {
            Some(Action {
                item: ItemHash::for_write(write, writes, &engine.key_attributes)?,
                can_be_summed: write.can_be_summed(),
            })
        });
        let actions: Option<Vec<_>> = actions.collect();
        let items = || actions.iter().flatten().map(|action| action.item);
        let (packing, groups) = match items().any(|item| locks.is_locked(item)) {
            false => (&mut free, &mut free_groups),
            true => (&mut locked, &mut locked_groups),
        };
        let at = packing.place(Size::measure(&commit.request), actions.as_deref());
        groups.resize_with(packing.transactions(), Packed::default);
        if let Some(group) = groups.get_mut(at) {
            group.items.extend(items());
            group.commits.push(commit);
        }
    }
    free_groups.append(&mut locked_groups);
    free_groups
}

/// How much a commit uses of DynamoDB's limits for one transaction.
#[derive(Clone, Copy, Default)]
struct Size {
    actions: usize,
    bytes: usize,
}

impl Size {
    fn measure(commit: &CommitRequest) -> Self {
        let result = commit.completion.as_ref().and_then(|c| c.data.as_ref());
        Self {
            actions: 1 + commit.writes.len(),
            bytes: RECORD_OVERHEAD_BYTES
                + result.map_or(0, String::len)
                + limits::max_writes_size(&commit.writes),
        }
    }
}

/// One write of a commit, to the DynamoDB item that `I` identifies.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Action<I> {
    item: I,
    can_be_summed: bool,
}

/// The transactions that are being filled with commits. `I` identifies a DynamoDB item.
struct Packing<I> {
    plans: Vec<Plan<I>>,
    /// The indexes in `plans` of the transactions to which more commits may still be added.
    open: BTreeSet<usize>,
    /// For each action that has met a conflict, the index in `plans` after the transaction of its
    /// last conflict. The next commit with such an action starts its search there.
    resume_at: HashMap<Action<I>, usize>,
    #[cfg(test)]
    looks: usize,
}

/// One transaction that is being filled. `misses` counts the commits that were too large for it.
struct Plan<I> {
    size: Size,
    /// The writes of the transaction. A linear search is enough, because there are at most 100.
    actions: Vec<Action<I>>,
    misses: u32,
}

impl<I: Eq> Plan<I> {
    /// Returns whether this action would join a sum, and so needs no place of its own.
    fn sums(&self, action: &Action<I>) -> bool {
        action.can_be_summed && self.actions.contains(action)
    }

    fn conflicts_with(&self, action: &Action<I>) -> bool {
        !self.sums(action) && self.actions.iter().any(|other| other.item == action.item)
    }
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

    /// Adds a commit, and returns the position of its transaction. If `actions` is `None` because
    /// an item is unknown, the commit gets its own transaction.
    fn place(&mut self, size: Size, actions: Option<&[Action<I>]>) -> usize {
        let new = self.plans.len();
        if let Some(actions) = actions {
            if let Some(at) = self.join(size, actions) {
                return at;
            }
            self.open.insert(new);
        }
        self.plans.push(Plan {
            size,
            actions: actions.unwrap_or_default().to_vec(),
            misses: 0,
        });
        new
    }

    /// Adds a commit to the first transaction that has room, and with which none of its `actions`
    /// conflicts. Returns that transaction's index, or `None` if the commit needs a new one.
    fn join(&mut self, size: Size, actions: &[Action<I>]) -> Option<usize> {
        let resume_at = |action: &Action<I>| self.resume_at.get(action).copied();
        let mut from = actions.iter().filter_map(resume_at).max().unwrap_or(0);
        loop {
            let at = *self.open.range(from..).next()?;
            let plan = self.plans.get_mut(at)?;
            from = at + 1;
            #[cfg(test)]
            {
                self.looks += 1;
            }
            let summed = actions.iter().filter(|action| plan.sums(action)).count();
            let joined = Size {
                actions: plan.size.actions + size.actions - summed,
                bytes: plan.size.bytes + size.bytes,
            };
            if joined.actions > MAX_ACTIONS || joined.bytes > MAX_TRANSACTION_BYTES {
                plan.misses += 1;
                if plan.misses == MAX_MISSES {
                    self.open.remove(&at);
                }
            } else if let Some(action) = actions.iter().find(|action| plan.conflicts_with(action)) {
                self.resume_at.insert(action.clone(), from);
            } else {
                plan.size = joined;
                for action in actions {
                    if !plan.sums(action) {
                        plan.actions.push(action.clone());
                    }
                }
                return Some(at);
            }
        }
    }

    /// Counts the transactions.
    fn transactions(&self) -> usize {
        self.plans.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const COMMITS: usize = 4_000;

    /// Packs commits with these items, checks the work and each transaction, and counts them.
    #[track_caller]
    fn transactions(commit_items: impl Fn(usize) -> Vec<usize>) -> usize {
        let mut packing = Packing::new();
        let mut written = BTreeSet::new();
        for items in (0..COMMITS).map(commit_items) {
            let size = Size {
                actions: 1 + items.len(),
                bytes: 0,
            };
            let action = |&item| Action {
                item,
                can_be_summed: false,
            };
            let actions: Vec<_> = items.iter().map(action).collect();
            let at = packing.place(size, Some(&actions));
            assert!(items.into_iter().all(|item| written.insert((at, item))));
        }
        assert!(packing.looks <= 10 * COMMITS, "{}", packing.looks);
        packing.transactions()
    }

    #[test]
    fn a_small_commit_fills_a_transaction_for_which_another_was_too_large() {
        let mut packing = Packing::<usize>::new();
        let places = [60, 60, 40, 40].map(|actions| {
            let size = Size { actions, bytes: 0 };
            packing.place(size, Some(&[]))
        });
        assert_eq!(places, [0, 1, 0, 1]);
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
