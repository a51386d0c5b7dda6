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

/// The least time to release a claim, or to read whether a commit was applied. It is short, because
/// the next delivery can also find that out.
const MIN_SETTLE_TIME: Duration = Duration::from_secs(1);

/// The longest time to retry a commit that has no record. Only its client token keeps such a commit
/// from being applied twice, and DynamoDB [forgets the token][token] after 10 minutes. The other
/// two minutes are a margin for a request that is still in flight.
///
/// [token]: https://docs.aws.amazon.com/amazondynamodb/latest/APIReference/API_TransactWriteItems.html
const MAX_UNPROTECTED_COMMIT_TIME: Duration = Duration::from_mins(8);

impl Driver<'_> {
    /// Sets the time budget and resets the state for the next action. A retry keeps both.
    pub(super) fn enter(&mut self, next: Next, now: SystemTime) {
        match next {
            Next::Claim | Next::ClaimAnew | Next::Read(ReadFor::Look) => {
                let until = within(self.engine.max_retry_time, now, self.time.work_until);
                self.set_budget(until);
            }
            Next::Commit(WriteSet::First) => {
                let until = self.time.deadlines.commit_until(now);
                let until = match self.machine.mode() {
                    // In these modes the handler only computes writes, so giving up early loses
                    // nothing.
                    Mode::ClaimAtCommit | Mode::ByVersion => {
                        within(self.engine.max_retry_time, now, until)
                    }
                    // The handler may have called other services, and a redelivery would call them
                    // again. So the commit gets all the time that is left.
                    Mode::ClaimFirst => until,
                    Mode::Unprotected => within(MAX_UNPROTECTED_COMMIT_TIME, now, until),
                };
                self.set_budget(until);
            }
            Next::Commit(WriteSet::Alternative | WriteSet::Nothing) => {
                self.time.budget.forget_backoff()
            }
            Next::Release | Next::Read(ReadFor::Outcome) => {
                // This attempt will not commit, so combined commits need not wait for it.
                self.commit.permit = None;
                self.claim.was_given_up = self.stats.handler_duration.is_none();
                let until = within(self.settle_timeout(now), now, self.time.deadlines.stop_at);
                self.set_budget(until);
            }
            Next::Read(ReadFor::RefusedCommit) => self.findings.cause.clear(),
            // The current request is retried within the budget that it already has.
            Next::Wait | Next::Commit(WriteSet::Same) => return,
            Next::Handle | Next::Read(_) | Next::End(_) => {}
        }
        self.findings.read_has_failed = false;
    }

    /// Returns how long a failed attempt may take to release its claim or to read its record.
    fn settle_timeout(&self, now: SystemTime) -> Duration {
        if self.stats.handler_duration.is_none() {
            // The handler has not run, so little is at stake. If the claim stays, the next delivery
            // takes it over.
            return MIN_SETTLE_TIME;
        }
        let has_commit_request = self.commit.write_sets.request().is_some();
        match self.machine.mode() {
            // The commit and the read that checks it share their time, so an outage does not double
            // the wait.
            Mode::ClaimAtCommit if has_commit_request => {
                left(self.time.budget.end(), now).max(MIN_SETTLE_TIME)
            }
            Mode::ClaimFirst | Mode::ClaimAtCommit | Mode::ByVersion | Mode::Unprotected => {
                self.engine.max_retry_time
            }
        }
    }

    /// Tells the machine that no time is left for the current request, and returns the next action.
    /// The request's last error, or else a timeout, is kept for the attempt's result.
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

    /// Sends a request within the current budget, and counts the request.
    pub(super) async fn send<T>(&mut self, request: BoxFuture<'_, T>) -> RequestOutcome<T> {
        let outcome = self.time.budget.call(request).await;
        self.stats.totals.requests += u32::from(!matches!(outcome, RequestOutcome::NoTime));
        outcome
    }

    pub(super) fn set_budget(&mut self, until: SystemTime) {
        self.time.budget = RetryBudget::until(until, self.engine.clock.as_ref());
    }

    pub(super) fn now(&self) -> SystemTime {
        self.engine.clock.now()
    }
}
