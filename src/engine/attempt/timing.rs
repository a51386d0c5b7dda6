//! The time that each action of an attempt gets.
//!
//! When the machine asks for a new action, the action gets a [`RetryBudget`]. All retries of its
//! request share that budget. If the budget runs out, the driver tells the machine to give up.

use std::time::{Duration, SystemTime};

use futures_util::future::BoxFuture;

use super::Driver;
use crate::engine::deadlines::{left, within};
use crate::engine::requests::{RequestOutcome, RetryBudget};
use crate::protocol::machine::{Mode, Next, Phase, ReadFor, WriteSet};

/// The least time to release a claim or read an outcome. It is short, because the next delivery can recover, too.
const MIN_SETTLE_TIME: Duration = Duration::from_secs(1);

/// The longest time to repeat a commit without a record. Only its client token keeps it from being applied
/// twice, and DynamoDB [forgets that][token] after 10 minutes. The rest is for a copy on its way.
///
/// [token]: https://docs.aws.amazon.com/amazondynamodb/latest/APIReference/API_TransactWriteItems.html
const MAX_UNPROTECTED_COMMIT_TIME: Duration = Duration::from_secs(8 * 60);

impl Driver<'_> {
    /// Prepares for an action that is not the repetition of a request.
    pub(super) fn enter(&mut self, next: Next, now: SystemTime) {
        match next {
            Next::Claim | Next::ClaimAnew | Next::Read(ReadFor::Look) => {
                let until = within(self.engine.max_retry_time, now, self.time.work_until);
                self.set_budget(until);
            }
            Next::Commit(WriteSet::First) => {
                let until = self.time.deadlines.commit_until(now);
                let until = match self.machine.mode() {
                    // The handler has no effect but its writes, so a redelivery loses nothing.
                    Mode::ClaimAtCommit => within(self.engine.max_retry_time, now, until),
                    // The handler may have called others, and would call them again.
                    Mode::ClaimFirst => until,
                    Mode::Unprotected => within(MAX_UNPROTECTED_COMMIT_TIME, now, until),
                };
                self.set_budget(until);
            }
            Next::Commit(WriteSet::Alternative | WriteSet::Nothing) => {
                self.time.budget.forget_backoff()
            }
            Next::Release | Next::Read(ReadFor::Outcome) => {
                // The commits of others need not wait while this attempt settles.
                self.commit.permit = None;
                self.claim.was_given_up = self.stats.handler_duration.is_none();
                let until = within(self.settle_timeout(now), now, self.time.deadlines.stop_at);
                self.set_budget(until);
            }
            Next::Read(ReadFor::RefusedCommit) => self.findings.cause = None,
            // The request that is under way may be sent again.
            Next::Wait | Next::Commit(WriteSet::Same) => return,
            Next::Handle | Next::Read(_) | Next::End(_) => {}
        }
        self.findings.read_has_failed = false;
    }

    /// Returns how long to settle, from `now`.
    fn settle_timeout(&self, now: SystemTime) -> Duration {
        if self.stats.handler_duration.is_none() {
            // The next delivery settles an abandoned claim, too.
            return MIN_SETTLE_TIME;
        }
        let has_commit_request = self.commit.write_sets.request().is_some();
        match self.machine.mode() {
            // The commit and the read that checks it share their time, so an outage does not double the wait.
            Mode::ClaimAtCommit if has_commit_request => {
                left(self.time.budget.end(), now).max(MIN_SETTLE_TIME)
            }
            Mode::ClaimFirst | Mode::ClaimAtCommit | Mode::Unprotected => {
                self.engine.max_retry_time
            }
        }
    }

    /// Gives up without sending anything more.
    pub(super) fn no_time(&mut self) -> Next {
        self.note_failed_read();
        let phase = self.machine.phase();
        let next = self.machine.give_up();
        match phase {
            Phase::Committing => self.commit_given_up(),
            Phase::Reading(read_for) => self.keep_read_error(read_for, None),
            Phase::Claiming => self.keep_claim_error(None),
            Phase::Handling | Phase::Releasing | Phase::Ended => {}
        }
        next
    }

    /// Sends a request within the window, and counts it.
    pub(super) async fn send<T>(&mut self, request: BoxFuture<'_, T>) -> RequestOutcome<T> {
        let outcome = self
            .time
            .budget
            .call_on(&mut self.time.timer, request)
            .await;
        self.stats.requests += u32::from(!matches!(outcome, RequestOutcome::NoTime));
        outcome
    }

    pub(super) fn set_budget(&mut self, until: SystemTime) {
        self.time.budget = RetryBudget::until(until, self.engine.clock.as_ref());
    }

    pub(super) fn now(&self) -> SystemTime {
        self.engine.clock.now()
    }
}
