//! Sends the commits of several messages in one transaction.
//!
//! If DynamoDB cancels the transaction because of some commits, those get their answers, and the
//! others are sent again without them. If the commits at fault can't be identified, each commit is
//! sent alone. The commits of a sum stay together while other transactions hold its item (C3).

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::SystemTime;

use futures_util::FutureExt as _;

use super::sums::SummedGroup;
use super::{Engine, Waiting, count_request, store_panicked};
use crate::engine::deadlines::{Deadlines, left};
use crate::engine::requests::{NO_ANSWER, RequestOutcome, RetryBudget};
use crate::engine::{HeldLocks, ItemLocks};
use crate::error::Chain;
use crate::store::{CommitAnswer, CommitRequest, Failure, GroupAnswer, StoreError};
use crate::transaction::item_id::ItemHash;

/// How often a group may be canceled, and how often a failed group is sent again, before each
/// commit goes alone. So a canceled group is sent again twice, and a failed one three times.
const MAX_ROUNDS: u32 = 3;

pub(super) type WaitingCommit = Waiting<Arc<CommitRequest>, GroupReply>;

/// The commits of one transaction, and the items that they write.
#[derive(Default)]
pub(super) struct Packed {
    pub(super) commits: Vec<WaitingCommit>,
    pub(super) items: Vec<ItemHash>,
}

/// The group driver's reply to a submitted commit.
pub(in crate::engine) struct GroupReply {
    /// The answer that the commit would have gotten alone. Absent if the commit has to be sent
    /// alone.
    pub(in crate::engine) answer: Option<CommitAnswer>,
    /// Whether a combined request that contained the commit has an unknown outcome, as after a
    /// timeout. DynamoDB may then still apply that request, whatever `answer` says.
    pub(in crate::engine) may_land: bool,
}

impl GroupReply {
    fn from_answer(answer: CommitAnswer, may_land: bool) -> Self {
        Self {
            answer: Some(answer),
            may_land,
        }
    }

    /// Tells the attempt to send its commit alone.
    pub(super) fn alone(may_land: bool) -> Self {
        Self {
            answer: None,
            may_land,
        }
    }
}

impl Engine {
    /// Sends these commits as one transaction, and replies to each waiting attempt. If DynamoDB
    /// cancels the transaction because of some commits, the others are sent again. Attempts that
    /// are left without an answer are told to commit alone.
    pub(super) async fn commit_together(
        &self,
        packed: Packed,
        locks: &ItemLocks,
        deadlines: Deadlines,
    ) {
        let Packed {
            commits: mut group,
            items,
        } = packed;
        // A single commit goes back to its attempt, which takes the locks itself.
        let _locks = if group.len() > 1 {
            let until = self.group_until(deadlines);
            let clock = self.clock.as_ref();
            let no_turn = &mut HeldLocks::default();
            let no_previous = HeldLocks::default();
            locks
                .for_commit(items, no_turn, no_previous, until, clock)
                .await
        } else {
            HeldLocks::default()
        };
        let mut may_land = false;
        let until = self.group_until(deadlines);
        let mut rounds = 0;
        while rounds < MAX_ROUNDS {
            // Leave out the commits whose attempts have run out of time.
            group.retain(|waiting| !waiting.is_gone());
            if group.len() < 2 || left(until, self.clock.now()).is_zero() {
                break;
            }
            // C2. Each round has its own sums, of the commits that are still in the group.
            let commits = group.iter().map(|waiting| Arc::clone(&waiting.request));
            let Some(request) = SummedGroup::combine(commits.collect(), &self.key_attributes)
            else {
                break;
            };
            let answer = self.send_group(&request, &group, until, &mut may_land);
            match answer.await {
                GroupAnswer::Committed => {
                    return answer_all(group, may_land, || CommitAnswer::Committed);
                }
                GroupAnswer::Failed(error) => {
                    let failure = error.failure();
                    let text = Chain(&error).to_string();
                    return answer_all(group, may_land, || {
                        CommitAnswer::Failed(StoreError::new(failure, text.clone()))
                    });
                }
                GroupAnswer::Undecided(error) if is_conflict_on_sum(&request, &error) => {
                    // I6. The commits without a share in a sum need not wait for its item.
                    for (member, waiting) in std::mem::take(&mut group).into_iter().enumerate() {
                        if request.is_summed(member) {
                            group.push(waiting);
                        } else {
                            waiting.answer(GroupReply::alone(may_land));
                        }
                    }
                }
                GroupAnswer::Undecided(_) => break,
                GroupAnswer::Canceled(answers) => {
                    let mut rest = Vec::new();
                    let mut answers = answers.into_iter();
                    for waiting in group {
                        match answers.next().flatten() {
                            Some(answer) => {
                                waiting.answer(GroupReply::from_answer(answer, may_land))
                            }
                            None => rest.push(waiting),
                        }
                    }
                    group = rest;
                    rounds += 1;
                }
            }
        }
        // One bad commit must not fail the others: each is decided by its own transaction.
        for waiting in group {
            waiting.answer(GroupReply::alone(may_land));
        }
    }

    /// Sends a combined request, and retries it unchanged until its outcome is known or the time is
    /// up. Returns `Undecided` after repeated failures that a single commit may be causing. Sets
    /// `may_land` if a request has an unknown outcome, and so may still be applied.
    async fn send_group(
        &self,
        summed: &SummedGroup,
        group: &[WaitingCommit],
        until: SystemTime,
        may_land: &mut bool,
    ) -> GroupAnswer {
        let mut budget = RetryBudget::until(until, self.clock.as_ref());
        let together = budget.at_most(left(until, self.clock.now()) / 4);
        let mut failures = 0;
        loop {
            count_request(group);
            let answer = self.store.commit_group(&summed.request);
            let answer = answer.map(|answer| summed.for_members(answer));
            let answer = AssertUnwindSafe(answer).catch_unwind();
            let error = match budget.call(answer).await {
                RequestOutcome::Answered(Ok(GroupAnswer::Failed(error))) => error,
                RequestOutcome::Answered(Ok(answer)) => return answer,
                RequestOutcome::Answered(Err(panic)) => store_panicked(panic),
                RequestOutcome::NoAnswer | RequestOutcome::NoTime => {
                    *may_land = true;
                    return GroupAnswer::Failed(StoreError::unknown(NO_ANSWER));
                }
            };
            *may_land |= error.failure().may_have_landed();
            failures += 1;
            // I6. The cause may be an item or a table that only one of the commits writes. After a
            // few tries the group is split, so that the other commits can succeed.
            let may_be_one_members_fault = if is_conflict_on_sum(summed, &error) {
                // C3. Separate commits would meet each other on the item, and split the sums of
                // other invocations in turn.
                !(0..group.len()).all(|member| summed.is_summed(member))
            } else {
                matches!(
                    error.failure(),
                    Failure::Conflict | Failure::Throttled | Failure::Unknown
                )
            };
            // A sum gets more attempts, because to split it multiplies the writes to a busy item.
            let keeps_sums = summed.has_sums() && error.failure().is_contention();
            let has_failed_enough = failures > MAX_ROUNDS && !keeps_sums;
            if may_be_one_members_fault && (has_failed_enough || together.is_over()) {
                return GroupAnswer::Undecided(error);
            }
            if !error.failure().is_worth_retrying()
                || !budget.back_off().await
                || group.iter().all(Waiting::is_gone)
            {
                return GroupAnswer::Failed(error);
            }
        }
    }
}

/// Returns whether the group's transaction was canceled because another transaction holds an item
/// whose increments the group has summed. A conflict on any other item never gets here as an error,
/// because it becomes the answer of the one commit that writes that item.
fn is_conflict_on_sum(summed: &SummedGroup, error: &StoreError) -> bool {
    summed.has_sums() && error.failure() == Failure::Conflict
}

fn answer_all(group: Vec<WaitingCommit>, may_land: bool, answer: impl Fn() -> CommitAnswer) {
    for waiting in group {
        waiting.answer(GroupReply::from_answer(answer(), may_land));
    }
}
