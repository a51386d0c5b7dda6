//! The conditions of the requests as pure functions, and what it means if one fails.
//!
//! For each request, `applies_to` is the condition that a store has to evaluate. If the condition
//! fails, `classify_refusal` tells from the record why (docs/design.md, "Requests").

use super::answer::RecordView;
use super::fingerprint::Fingerprint;
use super::record::{FencingToken, Moment, Record, Status};
use super::request::{
    ClaimRequest, ClaimedSteps, Completion, CompletionCondition, ReleaseRequest, StepRequest,
};
use crate::error::OwnerKind;

/// The meaning of a record that refused a request, for the attempt that sent it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Refusal {
    /// An earlier copy of this request was applied, and its reply was lost: the claim holds, or the
    /// work is committed.
    AlreadyApplied,
    /// Another attempt has committed the work.
    Duplicate,
    /// The record belongs to another owner of this kind.
    OtherOwner(OwnerKind),
    /// The key was used for another payload.
    PayloadMismatch,
    /// Another attempt holds the key, and this one has not held it.
    InProgress,
    /// This attempt's claim does not hold any more.
    LeaseLost,
    /// No attempt holds the key, but the record holds results of steps, which only an attempt with
    /// steps can continue.
    HoldsSteps,
}

impl ClaimRequest {
    /// Evaluates the condition of a claim: there is no record, or it [is free](Record::is_free). A
    /// claim that keeps the saved results of steps has another rule for an existing record. That
    /// record has to be in progress for the same owner and payload, with a lease that has ended and
    /// a retention that has not.
    pub fn applies_to(&self, record: Option<&Record>) -> bool {
        let Some(record) = record else {
            return true;
        };
        match self.steps {
            ClaimedSteps::None | ClaimedSteps::BeginAnew => record.is_free(self.now),
            ClaimedSteps::Continue => {
                record.may_continue(self.now)
                    && record.other_owner(&self.token).is_none()
                    && !self.is_for_another_payload(record)
            }
        }
    }

    /// Returns whether the record may belong to another payload. The claim must then not continue
    /// the record, because the attempt would use results of steps that were saved for other data
    /// (S13).
    ///
    /// The *whole payload* is compared by a second fingerprint, which ignores the user's choice of
    /// fields. A fingerprint is *partial* if it leaves out more than the user has asked for. If both
    /// the claim and the record have a fingerprint, the claim may continue in these cases only:
    ///
    /// | saved results | the claim may continue if |
    /// | --- | --- |
    /// | none or some | the fingerprint and the whole payload both match |
    /// | some | the fingerprint is the same in all its hashes, and so is the whole payload if the fingerprint is partial |
    /// | some | the fingerprint's settings have changed, and the whole payload matches |
    /// | some | the claim is of a `run` without a payload, and the stored fingerprint is not of a `run` |
    fn is_for_another_payload(&self, record: &Record) -> bool {
        let (Some(stored), Some(own)) = (&record.fingerprint, &self.fingerprint) else {
            return false;
        };
        let is_same =
            stored.is_same_as(own) || Some(stored) == self.whole_payload_fingerprint.as_ref();
        let origin = record.origin.as_ref();
        let began_with = origin.and_then(|origin| origin.claim_and_payload().1);
        let is_same_whole = began_with
            .zip(self.whole_payload())
            .is_none_or(|(first, ours)| first == ours.as_str());
        if is_same_whole && (is_same || stored.shares_a_hash_with(own)) {
            return false;
        }
        if record.steps.is_empty() {
            return true;
        }
        let has_other_settings =
            stored.is_from_service() && own.depends_on_settings() && !record.contradicts(Some(own));
        let is_waived = own.has_no_payload() && !stored.is_from_run();
        let is_same = is_same && !own.is_partial();
        !(is_same || is_waived || (has_other_settings && is_same_whole))
    }

    /// Returns whether the record that a read has found would certainly make this claim fail, so
    /// that the claim need not be sent.
    pub fn is_refused_by(&self, view: &RecordView) -> bool {
        match view {
            RecordView::Record(record) => !self.applies_to(Some(record)),
            // If its retention has ended, a claim replaces it.
            RecordView::Unreadable(_) | RecordView::Nothing => false,
        }
    }

    /// Returns the meaning of the record that refused this claim.
    pub fn classify_refusal(&self, record: &Record) -> Refusal {
        if record.status == Status::InProgress && record.is_held_by(&self.token) {
            return Refusal::AlreadyApplied;
        }
        if let Some(kind) = record.other_owner(&self.token) {
            return Refusal::OtherOwner(kind);
        }
        let fingerprint = self.fingerprint.as_ref();
        // S13. Saved results of another payload are a mismatch only once their attempt has ended.
        // While it runs, it may still complete the record, and this message would then be a
        // duplicate.
        if holds_results(record, self.now) && self.is_for_another_payload(record) {
            return Refusal::PayloadMismatch;
        }
        let has_steps = self.steps != ClaimedSteps::None;
        classify_foreign_record(record, fingerprint, unheld(record, self.now, has_steps))
    }
}

impl StepRequest {
    /// Evaluates the condition for saving a result: the record is in progress, and has not been
    /// replaced since the step was called.
    ///
    /// The token counts only with [`needs_claim`](Self::needs_claim), because the result of a
    /// finished call stays true whoever holds the key now.
    pub fn applies_to(&self, record: Option<&Record>) -> bool {
        record.is_some_and(|record| {
            record.status == Status::InProgress
                && record.origin.as_ref() == Some(&self.origin)
                && (!self.needs_claim || record.is_held_by(&self.token))
        })
    }

    /// Returns the meaning of the record that refused this result.
    pub fn classify_refusal(&self, record: &Record) -> Refusal {
        let fingerprint = self.fingerprint.as_ref();
        finished(record, &self.token, fingerprint, Refusal::LeaseLost)
    }
}

impl Completion {
    /// Evaluates the condition of a commit.
    pub fn applies_to(&self, record: Option<&Record>) -> bool {
        match self.condition {
            CompletionCondition::Held => is_held(record, &self.token),
            CompletionCondition::Free { now } => record.is_none_or(|record| record.is_free(now)),
        }
    }

    /// Returns the meaning of the record that refused this commit.
    pub fn classify_refusal(&self, record: &Record) -> Refusal {
        let in_progress = match self.condition {
            CompletionCondition::Held => Refusal::LeaseLost,
            CompletionCondition::Free { now } => unheld(record, now, false),
        };
        finished(record, &self.token, self.fingerprint.as_ref(), in_progress)
    }
}

impl ReleaseRequest {
    /// Evaluates the condition of a release: the record is in progress under this token.
    pub fn applies_to(&self, record: Option<&Record>) -> bool {
        is_held(record, &self.token)
    }

    /// Returns the meaning of the record that refused this release.
    pub fn classify_refusal(&self, record: &Record) -> Refusal {
        let fingerprint = self.fingerprint.as_ref();
        finished(record, &self.token, fingerprint, Refusal::LeaseLost)
    }
}

/// Returns why a record in progress refuses an attempt that has never held the key. Either it has
/// saved results that an attempt without steps can't use, or it counts as held by another attempt.
fn unheld(record: &Record, now: Moment, has_steps: bool) -> Refusal {
    if !has_steps && holds_results(record, now) {
        Refusal::HoldsSteps
    } else {
        Refusal::InProgress
    }
}

/// Returns whether an earlier attempt has left results of steps in the record, which the next
/// attempt has to use. The record is still in progress and has not expired, but its lease has
/// ended.
fn holds_results(record: &Record, now: Moment) -> bool {
    !record.steps.is_empty() && record.may_continue(now)
}

/// Returns whether the record is in progress under this token. The token alone is not enough (I4),
/// because a completed record keeps its token and must not be released or completed again.
fn is_held(record: Option<&Record>, token: &FencingToken) -> bool {
    record.is_some_and(|record| record.status == Status::InProgress && record.is_held_by(token))
}

/// Returns why this record has refused a commit, a release or a step's result of the attempt with
/// the token `mine`. `in_progress` is the answer for a record that is not completed.
fn finished(
    record: &Record,
    mine: &FencingToken,
    fingerprint: Option<&Fingerprint>,
    in_progress: Refusal,
) -> Refusal {
    match record.status {
        Status::Completed if record.is_held_by(mine) => Refusal::AlreadyApplied,
        // Whoever holds the key now, this attempt's claim is lost, whatever the payload.
        Status::InProgress if in_progress == Refusal::LeaseLost => in_progress,
        _ => match record.other_owner(mine) {
            Some(kind) => Refusal::OtherOwner(kind),
            None => classify_foreign_record(record, fingerprint, in_progress),
        },
    }
}

/// Returns what another attempt's record means for this attempt: a payload mismatch, a duplicate,
/// or `in_progress` if the record is not completed.
fn classify_foreign_record(
    record: &Record,
    fingerprint: Option<&Fingerprint>,
    in_progress: Refusal,
) -> Refusal {
    match record.status {
        _ if record.contradicts(fingerprint) => Refusal::PayloadMismatch,
        Status::Completed => Refusal::Duplicate,
        // A record in progress that has no lease is held until it expires.
        Status::InProgress => in_progress,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::record::{Lease, Moment};

    const NOW: Moment = Moment {
        seconds: 100,
        millis: 100_000,
    };

    fn mine() -> FencingToken {
        FencingToken::new("mine")
    }

    fn fingerprint() -> Option<Fingerprint> {
        Some(Fingerprint::new("f"))
    }

    fn record(status: Status, token: &str, fingerprint: Option<&str>) -> Record {
        let mut record = Record::new(status);
        record.token = Some(FencingToken::new(token));
        record.fingerprint = fingerprint.map(Fingerprint::new);
        record
    }

    fn leased(mut record: Record) -> Record {
        record.lease = Some(Lease::until_millis(200_000));
        record
    }

    fn claim() -> ClaimRequest {
        let mut claim = ClaimRequest::new("r", mine(), Lease::until_millis(200_000), 300, NOW);
        claim.fingerprint = fingerprint();
        claim
    }

    fn completion(condition: CompletionCondition) -> Completion {
        let mut completion = Completion::new("r", mine(), 300, condition);
        completion.fingerprint = fingerprint();
        completion
    }

    fn release() -> ReleaseRequest {
        let mut release = ReleaseRequest::new("r", mine());
        release.fingerprint = fingerprint();
        release
    }

    use CompletionCondition::{Free, Held};
    use Refusal::{AlreadyApplied, Duplicate, InProgress, LeaseLost, PayloadMismatch};
    use Status::{Completed as Done, InProgress as Running};

    #[test]
    fn each_refusal_is_decided_by_its_table() {
        let table = [
            (
                record(Running, "mine", Some("f")),
                [AlreadyApplied, LeaseLost, InProgress, LeaseLost],
            ),
            (
                record(Running, "other", Some("f")),
                [InProgress, LeaseLost, InProgress, LeaseLost],
            ),
            (
                record(Running, "other", None),
                [InProgress, LeaseLost, InProgress, LeaseLost],
            ),
            (
                record(Running, "other", Some("g")),
                [PayloadMismatch, LeaseLost, PayloadMismatch, LeaseLost],
            ),
            (
                record(Done, "mine", Some("f")),
                [Duplicate, AlreadyApplied, AlreadyApplied, AlreadyApplied],
            ),
            // Powertools has completed the record while this attempt held it, and has left this
            // attempt's token and lease in place. See `Record::is_held_by`.
            (leased(record(Done, "mine", Some("f"))), [Duplicate; 4]),
            (record(Done, "other", Some("f")), [Duplicate; 4]),
            (record(Done, "other", None), [Duplicate; 4]),
            (record(Done, "other", Some("g")), [PayloadMismatch; 4]),
        ];
        for (record, meaning) in table {
            let decided = [
                claim().classify_refusal(&record),
                completion(Held).classify_refusal(&record),
                completion(Free { now: NOW }).classify_refusal(&record),
                release().classify_refusal(&record),
            ];
            assert_eq!(decided, meaning, "{record:?}");
        }
    }

    #[test]
    fn a_life_that_is_begun_anew_has_a_name_of_its_own() {
        // The attempt may have begun the life before, too, and results of that one may still be on
        // their way.
        let [first, anew] = [ClaimedSteps::Continue, ClaimedSteps::BeginAnew].map(|steps| {
            let mut claim = claim();
            claim.steps = steps;
            claim.origin()
        });
        assert_ne!(first, anew);
    }

    #[test]
    fn without_a_fingerprint_any_payload_is_a_duplicate() {
        let done = record(Done, "other", Some("g"));
        let mut claim = claim();
        claim.fingerprint = None;
        assert_eq!(claim.classify_refusal(&done), Duplicate);
    }

    #[test]
    fn a_claim_replaces_nothing_that_lives() {
        let with = |status, expiration, lease: Option<u64>| {
            let mut record = record(status, "other", None);
            record.expiration = expiration;
            record.lease = lease.map(Lease::until_millis);
            record
        };
        for (record, is_free) in [
            (with(Running, Some(300), Some(100_000)), false),
            (with(Running, Some(300), Some(99_999)), true),
            (with(Running, Some(300), None), false),
            (with(Running, Some(100), None), false),
            (with(Running, Some(99), None), true),
            (with(Running, None, None), false),
            (with(Done, Some(300), Some(0)), false),
            (with(Done, Some(99), None), true),
            (with(Done, None, None), false),
        ] {
            assert_eq!(record.is_free(NOW), is_free, "{record:?}");
            assert_eq!(claim().applies_to(Some(&record)), is_free);
            assert_eq!(
                completion(Free { now: NOW }).applies_to(Some(&record)),
                is_free
            );
        }
        assert!(claim().applies_to(None));
        assert!(completion(Free { now: NOW }).applies_to(None));
    }

    #[test]
    fn only_a_record_in_progress_under_the_token_is_held() {
        for (record, is_held) in [
            (Some(record(Running, "mine", None)), true),
            (Some(record(Running, "other", None)), false),
            (Some(record(Done, "mine", None)), false),
            (None, false),
        ] {
            assert_eq!(completion(Held).applies_to(record.as_ref()), is_held);
            assert_eq!(release().applies_to(record.as_ref()), is_held);
        }
    }
}
