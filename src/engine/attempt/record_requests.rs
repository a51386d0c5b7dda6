//! The requests of one attempt that touch only its record: claim, read and release.
//!
//! Each function sends its request once, keeps what the attempt's result may need from the answer,
//! and returns the machine's next action. The machine asks for any retry.

use std::sync::Arc;
use std::time::SystemTime;

use super::Driver;
use super::pending_failure::{LastRecord, Request};
use crate::engine::StoreHealth;
use crate::engine::requests::RequestOutcome;
use crate::error::RecordError;
use crate::protocol::machine::{
    ClaimReply, Mode, Next, ObservedRecord, Phase, ReadFor, ReleaseReply,
};
use crate::protocol::record::{Lease, Moment, Record};
use crate::store::{
    ClaimAnswer, ClaimRequest, ClaimedSteps, Completion, CompletionCondition, Failure, RecordView,
    Refusal, ReleaseAnswer, ReleaseRequest, StoreError,
};

impl Driver<'_> {
    /// Sends a second claim, which replaces the existing record. With steps, the first claim can
    /// only create a record or continue one, so that saved results are kept. That claim fails if
    /// the record has expired, or if an attempt with another payload has abandoned it without
    /// results.
    pub(super) async fn claim_anew(&mut self, now: SystemTime) -> Next {
        self.claim.sent = Some(self.new_claim(ClaimedSteps::BeginAnew, now));
        self.claim(now).await
    }

    /// Sends the claim, passes DynamoDB's answer to the machine, and returns the next action.
    pub(super) async fn claim(&mut self, now: SystemTime) -> Next {
        let is_first = self.claim.sent.is_none();
        let request = self.claim_request(now);
        let grouped = if is_first && self.commit.permit.is_some() {
            // Boxed, so that attempts without groups are no larger.
            Box::pin(self.claim_in_group(&request)).await
        } else {
            None
        };
        let outcome = match grouped {
            Some(outcome) => outcome,
            None => {
                let outcome = self.send(self.engine.store.claim(&request)).await;
                self.claim.is_unanswered = match &outcome {
                    RequestOutcome::NoTime => self.claim.is_unanswered,
                    RequestOutcome::NoAnswer | RequestOutcome::Answered(ClaimAnswer::Failed(_)) => {
                        true
                    }
                    RequestOutcome::Answered(_) => false,
                };
                outcome
            }
        };
        let reply = match outcome {
            RequestOutcome::NoTime => return self.no_time(),
            RequestOutcome::NoAnswer => {
                self.keep_claim_error(None);
                return self.machine.no_answer();
            }
            RequestOutcome::Answered(answer @ (ClaimAnswer::Claimed | ClaimAnswer::TookOver)) => {
                self.findings.health.note(StoreHealth::Works);
                let has_replaced = matches!(answer, ClaimAnswer::TookOver);
                match &mut self.steps.recorder {
                    // With steps, a released record stays in the table. Replacing a record
                    // therefore does not show that an attempt has crashed, and is not counted as a
                    // takeover.
                    Some(recorder) => {
                        recorder.begin(request.origin());
                        if has_replaced {
                            recorder.steps.take_over();
                        }
                    }
                    None => self.stats.totals.took_over |= has_replaced,
                }
                ClaimReply::Claimed
            }
            RequestOutcome::Answered(ClaimAnswer::Continued(record)) => {
                self.findings.health.note(StoreHealth::Works);
                self.resume_steps(&record);
                ClaimReply::Claimed
            }
            RequestOutcome::Answered(ClaimAnswer::Refused(view)) => {
                self.findings.health.note(StoreHealth::Works);
                ClaimReply::Refused(self.observe(view, |record| request.classify_refusal(record)))
            }
            RequestOutcome::Answered(ClaimAnswer::Failed(error)) => {
                let failure = error.failure();
                self.findings.unlogged_failure = Some(failure);
                self.keep_claim_error(Some(error));
                ClaimReply::Failed(failure)
            }
        };
        self.claim.sent = Some(request);
        self.machine.on_claim(reply)
    }

    /// Submits the claim for a combined request, if claims are combined. Returns `None` if the
    /// claim has to be sent alone.
    async fn claim_in_group(
        &mut self,
        request: &ClaimRequest,
    ) -> Option<RequestOutcome<ClaimAnswer>> {
        let permit = self.commit.permit.as_ref()?;
        let mut reply = permit.submit_claim(request.clone());
        let outcome = self.time.budget.call(reply.answer()).await;
        self.stats.totals.requests += reply.requests();
        match outcome {
            RequestOutcome::Answered(answer) => answer.map(RequestOutcome::Answered),
            RequestOutcome::NoAnswer => Some(RequestOutcome::NoAnswer),
            RequestOutcome::NoTime => None,
        }
    }

    /// Takes the claim to send: the one that was sent before, or a new one.
    fn claim_request(&mut self, now: SystemTime) -> ClaimRequest {
        let steps = match self.steps.recorder {
            Some(_) => ClaimedSteps::Continue,
            None => ClaimedSteps::None,
        };
        let sent = self.claim.sent.take();
        sent.unwrap_or_else(|| self.new_claim(steps, now))
    }

    /// Builds a claim whose lease ends with the invocation, but lasts at least `min_lease`. `steps`
    /// says what the claim does with step results that the record already holds.
    fn new_claim(&self, steps: ClaimedSteps, now: SystemTime) -> ClaimRequest {
        let lease_end = Moment::at(
            self.time
                .deadlines
                .deadline
                .max(now + self.engine.min_lease),
        );
        let now = Moment::at(now);
        // A record never ends before its claim does, however short its retention is.
        let ends_with_the_lease = lease_end.seconds + 1;
        let expiration = self.record.retention.expiration(match steps {
            ClaimedSteps::None => now.seconds,
            // S1. After a crash, no attempt can use the saved results until the lease ends, so the
            // retention counts from then.
            ClaimedSteps::Continue | ClaimedSteps::BeginAnew => lease_end.seconds,
        });
        ClaimRequest {
            record_id: String::from(&*self.record.id),
            token: self.record.token.clone(),
            lease: Lease::until_millis(lease_end.millis),
            expiration: expiration.max(ends_with_the_lease),
            fingerprint: self.record.fingerprints.to_store.clone(),
            whole_payload_fingerprint: self.record.fingerprints.whole_payload_fingerprint.clone(),
            now,
            steps,
        }
    }

    /// Reads the record, passes what it shows to the machine, and returns the next action.
    /// `read_for` says why the machine has asked for the read.
    pub(super) async fn read(&mut self, read_for: ReadFor) -> Next {
        let record_id = Arc::clone(&self.record.id);
        let outcome = self.send(self.engine.store.read(&record_id)).await;
        let answer = match outcome {
            RequestOutcome::NoTime => return self.no_time(),
            RequestOutcome::NoAnswer => {
                self.findings.read_has_failed = true;
                self.note_failed_read();
                self.keep_read_error(read_for, None);
                return self.machine.no_answer();
            }
            RequestOutcome::Answered(Ok(view)) => {
                self.findings.health.note(StoreHealth::Works);
                Ok(self.observe_for(read_for, view))
            }
            RequestOutcome::Answered(Err(error)) => {
                let failure = error.failure();
                self.findings.unlogged_failure = Some(failure);
                self.findings.read_has_failed = !failure.is_contention();
                if failure == Failure::Rejected {
                    self.note_failed_read();
                }
                self.keep_read_error(read_for, Some(error));
                Err(failure)
            }
        };
        self.machine.on_read(answer)
    }

    /// Keeps the error of a failed read, to be reported if the attempt ends as failed. `None`
    /// stands for a timeout. A read that only follows up on an earlier failure does not discard
    /// that failure.
    pub(super) fn keep_read_error(&mut self, read_for: ReadFor, error: Option<StoreError>) {
        let cause = &mut self.findings.cause;
        match read_for {
            ReadFor::RefusedClaim => cause.keep_request_error(Request::Claim, error),
            ReadFor::Look => cause.keep_request_error(Request::Look, error),
            ReadFor::RefusedCommit => cause.keep_request_error(Request::ReadAfterRefusal, error),
            ReadFor::Outcome if !self.machine.commit_was_sent() => cause.keep_unread_outcome(error),
            // These reads follow an earlier failure, which stays the one to report.
            ReadFor::Outcome | ReadFor::RefusedRelease => {}
        }
    }

    pub(super) fn keep_claim_error(&mut self, error: Option<StoreError>) {
        self.findings
            .cause
            .keep_request_error(Request::Claim, error);
    }

    pub(super) fn note_failed_read(&mut self) {
        if self.findings.read_has_failed {
            self.findings.health.note(StoreHealth::Fails);
        }
    }

    /// Releases the claim after a failure, so that the next delivery need not wait for the lease to
    /// end. Passes the answer to the machine, and returns the next action.
    pub(super) async fn release(&mut self) -> Next {
        let request = self.release_request();
        let outcome = self.send(self.engine.store.release(&request)).await;
        let reply = match outcome {
            RequestOutcome::NoTime => return self.no_time(),
            RequestOutcome::NoAnswer => {
                let health = StoreHealth::after_failed_request(Failure::Unknown);
                self.findings.health.note(health);
                return self.machine.no_answer();
            }
            RequestOutcome::Answered(ReleaseAnswer::Released) => {
                self.findings.health.note(StoreHealth::Works);
                ReleaseReply::Released
            }
            RequestOutcome::Answered(ReleaseAnswer::Refused(view)) => {
                self.findings.health.note(StoreHealth::Works);
                ReleaseReply::Refused(self.observe(view, |record| request.classify_refusal(record)))
            }
            RequestOutcome::Answered(ReleaseAnswer::Failed(error)) => {
                let failure = error.failure();
                self.findings.unlogged_failure = Some(failure);
                if failure == Failure::Rejected {
                    tracing::warn!(
                        "the key could not be released. If this attempt has claimed the key, it \
                         stays claimed until the lease ends: {error}"
                    );
                }
                self.findings.health.note_failed_release(failure);
                ReleaseReply::Failed(failure)
            }
        };
        self.machine.on_release(reply)
    }

    fn release_request(&self) -> ReleaseRequest {
        ReleaseRequest {
            record_id: String::from(&*self.record.id),
            token: self.record.token.clone(),
            fingerprint: self.record.fingerprints.to_store.clone(),
            keeps_record: self.steps.recorder.is_some(),
        }
    }

    /// Returns the part of a commit that marks the record as completed and stores the result
    /// `data`.
    pub(super) fn completion(&self, data: Option<String>, now: SystemTime) -> Completion {
        let now = Moment::at(now);
        Completion {
            record_id: String::from(&*self.record.id),
            token: self.record.token.clone(),
            expiration: self.record.retention.expiration(now.seconds),
            data,
            keeps_steps: false,
            known_steps: None,
            fingerprint: self.record.fingerprints.to_store.clone(),
            condition: match self.machine.mode() {
                Mode::ClaimAtCommit => CompletionCondition::Free { now },
                Mode::ClaimFirst | Mode::ByVersion | Mode::Unprotected => CompletionCondition::Held,
            },
        }
    }

    /// Tells what a record that was read means for this attempt, such as that another attempt holds
    /// the key. The record is checked against the condition of the claim, commit or release,
    /// depending on `read_for`.
    fn observe_for(&mut self, read_for: ReadFor, view: RecordView) -> ObservedRecord {
        match read_for {
            ReadFor::RefusedClaim => {
                let request = self.claim_request(self.now());
                let observed = self.observe(view, |record| request.classify_refusal(record));
                self.claim.sent = Some(request);
                observed
            }
            ReadFor::Look | ReadFor::RefusedCommit | ReadFor::Outcome => {
                let completion = self.completion(None, self.now());
                self.observe(view, |record| completion.classify_refusal(record))
            }
            ReadFor::RefusedRelease => {
                let request = self.release_request();
                self.observe(view, |record| request.classify_refusal(record))
            }
        }
    }

    /// Reduces a record that the store has returned to the facts on which the machine decides, and
    /// keeps what the attempt's result needs. `classify` tells what the record means for the
    /// request, which can also be that an earlier copy of the request has succeeded.
    pub(super) fn observe(
        &mut self,
        view: RecordView,
        classify: impl FnOnce(&Record) -> Refusal,
    ) -> ObservedRecord {
        match view {
            RecordView::Record(record) => {
                let now = Moment::at(self.now());
                let is_past = !record.is_held_by(&self.record.token) && record.is_free(now);
                let refusal = classify(&record);
                if refusal == Refusal::AlreadyApplied && !record.is_completed() {
                    // This claim was already applied when it was first sent, but the reply was
                    // lost. The attempt holds the key, and continues with the record's steps.
                    self.resume_steps(&record);
                }
                let observed = ObservedRecord::Record {
                    refusal,
                    is_completed: record.is_completed(),
                    is_past,
                };
                let has_results = !record.is_completed() && !record.steps.is_empty();
                self.findings.last_record = LastRecord {
                    is_completed: record.is_completed(),
                    has_results,
                    outlives_message: record.outlives_message(now),
                    data: record.data,
                    expiration: record.expiration,
                    lease: record.lease,
                };
                observed
            }
            RecordView::Unreadable(problem) => {
                // An attempt that is cleaning up after a failure reports that failure instead.
                if !matches!(
                    self.machine.phase(),
                    Phase::Releasing | Phase::Reading(ReadFor::Outcome | ReadFor::RefusedRelease)
                ) {
                    self.findings
                        .cause
                        .keep(RecordError::Unreadable(problem).into());
                }
                ObservedRecord::Unreadable
            }
            RecordView::Nothing => ObservedRecord::Nothing,
        }
    }
}
