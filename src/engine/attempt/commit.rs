//! Sends the commit of one attempt, and translates the store's answer for the machine.
//!
//! If requests are combined, the first commit is submitted to the batch's group driver. Retries,
//! alternatives and commits that the group driver hands back are sent alone.

use std::sync::Arc;
use std::time::SystemTime;

use super::pending_failure::PendingFailure;
use super::{Driver, errors};
use crate::engine::group::CommitPermit;
use crate::engine::requests::RequestOutcome;
use crate::engine::{HeldLocks, LostRace, StoreHealth};
use crate::error::Remedies;
use crate::message::steps::RecordedSteps;
use crate::protocol::cancellation::{Decision, decide};
use crate::protocol::machine::{CommitReply, FailedCondition, Mode, Next, WriteSet};
use crate::store::{Cancellation, CommitAnswer, CommitRequest, Completion, Failure};

impl Driver<'_> {
    /// Sends the writes and the completion of the record as one transaction, alone or in a combined
    /// request. Returns the machine's next action.
    pub(super) async fn commit(&mut self, write_set: WriteSet, now: SystemTime) -> Next {
        let mut locks = std::mem::take(&mut self.commit.handed_on);
        let sent = self.commit.write_sets.request();
        debug_assert_eq!(sent.is_none(), write_set == WriteSet::First);
        let request = match sent {
            Some(request) if write_set == WriteSet::Same => request,
            _ => self.next_request(write_set, now),
        };
        if request.completion.is_none() && request.writes.is_empty() {
            return self.machine.on_commit(CommitReply::Committed, false);
        }
        let (answered, may_land) = match self.commit.permit.take() {
            Some(permit) => self.submit(permit, &request).await,
            None => (None, false),
        };
        let is_alone = answered.is_none();
        self.stats.is_grouped |= matches!(answered, Some(RequestOutcome::Answered(_)));
        let outcome = match answered {
            Some(outcome) => outcome,
            None => {
                locks = self.lock_items(&request, locks).await;
                self.send(self.engine.store.commit(&request)).await
            }
        };
        self.commit.write_sets.note_may_land(may_land);
        match outcome {
            RequestOutcome::NoTime if !may_land => self.no_time(),
            // The outcome is unknown with `NoTime` too, because an earlier combined request that
            // contained this commit may still be applied.
            RequestOutcome::NoTime | RequestOutcome::NoAnswer => {
                let was_sent_alone = is_alone && matches!(outcome, RequestOutcome::NoAnswer);
                self.commit.write_sets.note_may_land(true);
                // A commit that was submitted for a combined request may never have been sent, so
                // its timeout says nothing about the store's health.
                let health = was_sent_alone
                    .then(|| StoreHealth::after_failed_commit(&request, Failure::Unknown));
                self.findings.cause.keep_commit_timeout(health);
                let next = self.machine.no_answer();
                self.commit_given_up();
                next
            }
            RequestOutcome::Answered(answer) => {
                let next = self.commit_answered(&request, answer, may_land);
                // Otherwise the batch's other messages would make each alternative restart (G6). A retry
                // pauses first, so it keeps no lock (I6).
                if next == Next::Commit(WriteSet::Alternative) {
                    self.commit.handed_on = locks;
                }
                next
            }
        }
    }

    /// Waits until no other commit of the batch is under way on one of the request's items.
    async fn lock_items(&mut self, request: &CommitRequest, previous: HeldLocks) -> HeldLocks {
        let Some(locks) = &self.commit.locks else {
            return HeldLocks::default();
        };
        let items = locks.needed(&request.writes, &self.engine.key_attributes);
        let until = self.time.budget.end();
        let clock = self.engine.clock.as_ref();
        locks
            .for_commit(items, &mut self.commit.turn, previous, until, clock)
            .await
    }

    /// Builds the request for the next write set: the handler's transaction, an alternative, or no
    /// writes for a stale message. Each write set gets its own client token, because DynamoDB
    /// rejects a token that is reused with other writes.
    fn next_request(&mut self, write_set: WriteSet, now: SystemTime) -> Arc<CommitRequest> {
        self.findings.cause.clear();
        let keys = &self.engine.key_attributes;
        let (prepared, number) = self.commit.write_sets.take(write_set, keys);
        if !prepared.leaves_work_undone {
            self.log_unaccounted_calls();
        }
        let mode = self.machine.mode();
        let completion = match mode {
            Mode::ByVersion | Mode::Unprotected => {
                self.commit.write_sets.keep_result(prepared.data);
                None
            }
            Mode::ClaimFirst | Mode::ClaimAtCommit => Some(Completion {
                keeps_steps: self.keeps_steps(&prepared),
                known_steps: self
                    .steps
                    .context
                    .steps()
                    .and_then(RecordedSteps::known_if_continued),
                ..self.completion(prepared.data, now)
            }),
        };
        let token = self.record.token.random_part();
        let request = CommitRequest {
            completion,
            client_token: match mode {
                // There is only one write set, so the token needs no number. The test kit relies on
                // this to recognize the request.
                Mode::ByVersion => token.to_owned(),
                // DynamoDB allows 36 characters, which leaves three for the number. With restarts, it
                // can exceed 999.
                _ => format!("{token}-{number:x}"),
            },
            is_plain_write: mode == Mode::ByVersion && prepared.writes.len() == 1,
            writes: prepared.writes,
        };
        self.commit.write_sets.set_request(request)
    }

    /// Submits the commit for a combined request. Returns the outcome, or `None` if the commit has
    /// to be sent alone. The flag says whether a combined request that contained it may still be
    /// applied.
    async fn submit(
        &mut self,
        permit: CommitPermit<'_>,
        request: &Arc<CommitRequest>,
    ) -> (Option<RequestOutcome<CommitAnswer>>, bool) {
        if self.time.budget.is_over() {
            return (Some(RequestOutcome::NoTime), false);
        }
        let mut reply = permit.submit(Arc::clone(request));
        let outcome = self.time.budget.call(reply.answer()).await;
        self.stats.totals.requests += reply.requests();
        match outcome {
            RequestOutcome::Answered(Some(reply)) => {
                (reply.answer.map(RequestOutcome::Answered), reply.may_land)
            }
            RequestOutcome::Answered(None) | RequestOutcome::NoAnswer => {
                (Some(RequestOutcome::NoAnswer), false)
            }
            RequestOutcome::NoTime => (Some(RequestOutcome::NoTime), false),
        }
    }

    /// Passes the store's answer to a commit to the machine, keeps any error, and returns the next
    /// action. `may_land` says that an earlier combined request with this commit may still be
    /// applied.
    fn commit_answered(
        &mut self,
        request: &CommitRequest,
        answer: CommitAnswer,
        may_land: bool,
    ) -> Next {
        if matches!(
            answer,
            CommitAnswer::Committed | CommitAnswer::RecordRefused(_)
        ) {
            self.note_answer_about_record(request);
        }
        let reply = match answer {
            CommitAnswer::Committed => CommitReply::Committed,
            CommitAnswer::RecordRefused(view) => match &request.completion {
                Some(completion) => {
                    let classify = |record: &_| completion.classify_refusal(record);
                    CommitReply::RecordRefused(self.observe(view, classify))
                }
                None => {
                    self.findings.cause.keep(errors::unexpected_record());
                    CommitReply::Impossible
                }
            },
            CommitAnswer::Canceled(cancellation) => {
                return self.canceled(request, cancellation, may_land);
            }
            CommitAnswer::Impossible { write, error } => {
                let error = errors::impossible(write, &request.writes, error);
                self.findings.cause.keep(error);
                CommitReply::Impossible
            }
            CommitAnswer::TokenReused(error) => {
                self.findings.cause.keep(errors::token_reused(error));
                CommitReply::Impossible
            }
            CommitAnswer::Failed(error) => {
                let failure = error.failure();
                self.findings.unlogged_failure = Some(failure);
                self.commit
                    .write_sets
                    .note_may_land(failure.may_have_landed());
                let health = StoreHealth::after_failed_commit(request, failure);
                self.findings.cause.keep_commit_error(error, health);
                CommitReply::Failed(failure)
            }
        };
        let next = self.machine.on_commit(reply, may_land);
        if matches!(reply, CommitReply::Failed(_)) && next != Next::Wait {
            self.commit_given_up();
        }
        next
    }

    /// Carries out the decision about a canceled commit, and returns the next action.
    fn canceled(
        &mut self,
        request: &CommitRequest,
        cancellation: Cancellation,
        may_land: bool,
    ) -> Next {
        let (writes, failed) = (&request.writes, cancellation.false_conditions());
        let write_sets = &mut self.commit.write_sets;
        let mut error = None;
        let condition = match decide(writes, cancellation, write_sets.chain_state()) {
            Decision::Impossible(write, error) => {
                let answer = CommitAnswer::Impossible { write, error };
                return self.commit_answered(request, answer, may_land);
            }
            Decision::Undecided(error) => {
                return self.commit_answered(request, CommitAnswer::Failed(error), may_land);
            }
            Decision::Stale => {
                write_sets.skip_to_if_stale();
                FailedCondition::VersionGuard
            }
            Decision::IfStale => {
                write_sets.skip_to_if_stale();
                FailedCondition::VersionGuardWithAlternative
            }
            Decision::Suspect(at, suspect) => {
                error = Some(errors::suspect(suspect, at, writes, self.remedies(request)));
                FailedCondition::Suspect
            }
            Decision::LostRace(lost) => {
                let lost = LostRace::new(writes, &lost, &self.engine.key_attributes);
                error = Some(lost.error());
                self.findings.lost_race = Some(Box::new(lost));
                FailedCondition::WithoutAlternative
            }
            Decision::Restart => {
                write_sets.restart();
                FailedCondition::WithAlternative
            }
            Decision::OutOfRestarts(changed) => {
                error = Some(errors::item_keeps_changing(&changed, writes));
                FailedCondition::WithoutAlternative
            }
            Decision::OrElse => {
                write_sets.remember_failed(request, &failed);
                FailedCondition::WithAlternative
            }
            Decision::Fail => FailedCondition::WithoutAlternative,
        };
        self.note_answer_about_record(request);
        let reply = CommitReply::ConditionFailed(condition);
        let next = self.machine.on_commit(reply, may_land);
        if !matches!(next, Next::Commit(_)) {
            let write_set = self.commit.write_sets.current();
            let error = error.unwrap_or_else(|| {
                errors::condition_failed(&failed, writes, write_set, self.remedies(request))
            });
            self.findings.cause.keep(error);
        }
        next
    }

    fn note_answer_about_record(&mut self, request: &CommitRequest) {
        if request.completion.is_some() {
            self.findings.health.note(StoreHealth::Works);
        }
    }

    fn remedies(&self, request: &CommitRequest) -> Remedies {
        let is_only_one = self.commit.write_sets.is_only_one();
        errors::remedies(&request.writes, self.machine.mode(), is_only_one)
    }

    /// Turns the last failure of a commit that is not retried into an error, which says whether the
    /// commit may have been applied. That error stays even if the release later rules the commit
    /// out, which is safe: "not known" only tells the caller to try again with the same key.
    pub(super) fn commit_given_up(&mut self) {
        let error = match std::mem::take(&mut self.findings.cause) {
            PendingFailure::Commit { error, health } => {
                self.findings.health.note(health);
                if self.commit.write_sets.may_land() {
                    errors::not_known(self.machine.mode(), error)
                } else {
                    errors::store_failed("the commit failed, and nothing was written", error)
                }
            }
            PendingFailure::Known(error) => error,
            _ => errors::no_time_to_commit(),
        };
        self.findings.cause.keep(error);
    }
}
