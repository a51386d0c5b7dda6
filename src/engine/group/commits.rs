//! Sends the commits of several messages in one transaction.
//!
//! If DynamoDB cancels the transaction because of some commits, those get their answers, and the
//! others are sent again without them. If the commits at fault can't be identified, each commit is
//! sent alone.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::SystemTime;

use futures_util::FutureExt as _;

use super::locks::SharedItems;
use super::{Engine, Waiting, count_request, store_panicked};
use crate::engine::deadlines::{Deadlines, left};
use crate::engine::requests::{NO_ANSWER, RequestOutcome, RetryBudget};
use crate::error::Chain;
use crate::protocol::record::FencingToken;
use crate::store::{CommitAnswer, CommitRequest, Failure, GroupAnswer, GroupRequest, StoreError};

/// The number of times that a canceled or failed group is sent again, before each commit goes
/// alone.
const MAX_ROUNDS: u32 = 3;

pub(super) type WaitingCommit = Waiting<Arc<CommitRequest>, GroupReply>;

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
    fn of(answer: CommitAnswer, may_land: bool) -> Self {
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
        mut group: Vec<WaitingCommit>,
        shared: &SharedItems,
        deadlines: Deadlines,
    ) {
        let needed = shared.among(group.iter().map(|one| &one.request), &self.key_attributes);
        let _locks = match needed {
            Some(needed) if group.len() > 1 => {
                needed
                    .acquire(self.group_until(deadlines), self.clock.as_ref())
                    .await
            }
            _ => Vec::new(),
        };
        let mut may_land = false;
        let until = self.group_until(deadlines);
        for _ in 0..MAX_ROUNDS {
            // Leave out the commits whose attempts have run out of time.
            group.retain(|waiting| !waiting.is_gone());
            if group.len() < 2 || left(until, self.clock.now()).is_zero() {
                break;
            }
            let commits = group.iter().map(|waiting| Arc::clone(&waiting.request));
            let request = GroupRequest {
                client_token: FencingToken::random().as_str().to_owned(),
                commits: commits.collect(),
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
                GroupAnswer::Undecided(_) => break,
                GroupAnswer::Canceled(answers) => {
                    let mut rest = Vec::new();
                    let mut answers = answers.into_iter();
                    for waiting in group {
                        match answers.next().flatten() {
                            Some(answer) => waiting.answer(GroupReply::of(answer, may_land)),
                            None => rest.push(waiting),
                        }
                    }
                    group = rest;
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
        request: &GroupRequest,
        group: &[WaitingCommit],
        until: SystemTime,
        may_land: &mut bool,
    ) -> GroupAnswer {
        let mut budget = RetryBudget::until(until, self.clock.as_ref());
        let together = budget.at_most(left(until, self.clock.now()) / 4);
        let mut failures = 0;
        loop {
            count_request(group);
            let answer = AssertUnwindSafe(self.store.commit_group(request)).catch_unwind();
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
            let may_be_of_one = matches!(
                error.failure(),
                Failure::Conflict | Failure::Throttled | Failure::Unknown
            );
            if may_be_of_one && (failures > MAX_ROUNDS || together.is_over()) {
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

fn answer_all(group: Vec<WaitingCommit>, may_land: bool, answer: impl Fn() -> CommitAnswer) {
    for waiting in group {
        waiting.answer(GroupReply::of(answer(), may_land));
    }
}
