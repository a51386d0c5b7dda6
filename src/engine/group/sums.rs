//! Sums the increments that the commits of one group make on one item.
//!
//! DynamoDB takes one action for each item in a transaction. So these increments are taken out of
//! their commits, and their sums become the writes of one more commit, which has no record. The
//! store sees an ordinary group in which no item occurs twice (C1).

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use crate::protocol::record::FencingToken;
use crate::store::{
    CommitAnswer, CommitRequest, Failure, GroupAnswer, GroupRequest, StoreError, WriteResult,
};
use crate::transaction::Write;
use crate::transaction::item_id::{self, KeyAttributes};

/// The request for a group of commits, which are its *members*.
pub(super) struct SummedGroup {
    pub(super) request: GroupRequest,
    /// For each member, the positions that its writes in `request` had in its own commit. It is
    /// empty if nothing was summed.
    positions: Vec<Vec<usize>>,
    /// The positions of the members that have a share in a sum.
    summed_members: BTreeSet<usize>,
}

/// Where a write is: the position of its commit in the group, and its position in that commit.
type Place = (usize, usize);

impl SummedGroup {
    /// Builds the request for these commits. Returns `None` if a sum does not fit into a number.
    pub(super) fn combine(
        mut commits: Vec<Arc<CommitRequest>>,
        keys: &KeyAttributes,
    ) -> Option<Self> {
        let client_token = FencingToken::random().as_str().to_owned();
        let mut summed = BTreeSet::new();
        let mut sums = Vec::new();
        for increments in increments_by_item(&commits, keys) {
            if increments.len() > 1 {
                summed.extend(increments.iter().map(|(place, _)| *place));
                sums.push(Write::sum(increments.into_iter().map(|(_, write)| write))?);
            }
        }
        let mut positions = Vec::new();
        if !sums.is_empty() {
            for (member, commit) in commits.iter_mut().enumerate() {
                positions.push(retain_writes(commit, |at| !summed.contains(&(member, at))));
            }
            commits.push(Arc::new(CommitRequest {
                completion: None,
                client_token: client_token.clone(),
                writes: sums,
                is_plain_write: false,
            }));
        }
        let request = GroupRequest {
            client_token,
            commits,
        };
        Some(Self {
            request,
            positions,
            summed_members: summed.into_iter().map(|(member, _)| member).collect(),
        })
    }

    pub(super) fn has_sums(&self) -> bool {
        !self.positions.is_empty()
    }

    /// Returns whether the member at this position has a share in a sum.
    pub(super) fn is_summed(&self, member: usize) -> bool {
        self.summed_members.contains(&member)
    }

    /// Translates the store's answer into one that is about the members' own commits.
    pub(super) fn for_members(&self, answer: GroupAnswer) -> GroupAnswer {
        let answers = match answer {
            GroupAnswer::Canceled(answers) if self.has_sums() => answers,
            answer => return answer,
        };
        let mut answers = answers.into_iter();
        let member_answers: Vec<_> = (self.positions.iter())
            .map(|positions| Some(with_positions(answers.next()??, positions)))
            .collect();
        if member_answers.iter().any(Option::is_some) {
            return GroupAnswer::Canceled(member_answers);
        }
        if let Some(CommitAnswer::Canceled(sums)) = answers.next().flatten()
            && let Some((_, error)) = sums.into_error()
            && error.failure().is_contention()
        {
            return GroupAnswer::Failed(error);
        }
        GroupAnswer::Undecided(StoreError::new(Failure::Rejected, "a sum was refused"))
    }
}

/// Returns the writes that can be summed, in one list for each item.
fn increments_by_item<'c>(
    commits: &'c [Arc<CommitRequest>],
    keys: &'c KeyAttributes,
) -> Vec<Vec<(Place, &'c Write)>> {
    // The lists keep the order of the commits, so that a seed of the simulation repeats.
    let mut lists: Vec<Vec<_>> = Vec::new();
    let mut list_by_item = HashMap::new();
    for (member, commit) in commits.iter().enumerate() {
        if !commit.writes.iter().any(Write::can_be_summed) {
            continue;
        }
        let items = item_id::touched(&commit.writes, keys);
        for (at, (write, item)) in commit.writes.iter().zip(items).enumerate() {
            let Some(item) = item else {
                continue;
            };
            if !write.can_be_summed() {
                continue;
            }
            let increment = ((member, at), write);
            let list = *list_by_item.entry(item).or_insert(lists.len());
            match lists.get_mut(list) {
                Some(list) => list.push(increment),
                None => lists.push(vec![increment]),
            }
        }
    }
    lists
}

/// Replaces a commit with a copy that has only the writes whose positions `keeps` accepts. Returns
/// those positions.
fn retain_writes(commit: &mut Arc<CommitRequest>, keeps: impl Fn(usize) -> bool) -> Vec<usize> {
    let kept: Vec<usize> = (0..commit.writes.len()).filter(|at| keeps(*at)).collect();
    if kept.len() < commit.writes.len() {
        let writes = kept.iter().filter_map(|at| commit.writes.get(*at));
        *commit = Arc::new(CommitRequest {
            completion: commit.completion.clone(),
            client_token: commit.client_token.clone(),
            writes: writes.cloned().collect(),
            is_plain_write: false,
        });
    }
    kept
}

/// Moves each result to the position that its write has in the member's own commit.
fn with_positions(mut answer: CommitAnswer, positions: &[usize]) -> CommitAnswer {
    if let CommitAnswer::Canceled(cancellation) = &mut answer {
        let results = std::mem::take(&mut cancellation.writes);
        for (at, result) in positions.iter().zip(results) {
            cancellation.writes.resize_with(*at, || WriteResult::Passed);
            cancellation.writes.push(result);
        }
    }
    answer
}
