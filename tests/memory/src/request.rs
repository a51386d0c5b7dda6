//! The requests to a store as values, and their answers.

use std::sync::Arc;

use lambda_idempotency::Write;
use lambda_idempotency::internal::{
    Cancellation, ClaimAnswer, ClaimRequest, CommitAnswer, CommitRequest, Failure, GroupAnswer,
    GroupRequest, RecordView, ReleaseAnswer, ReleaseRequest, StepAnswer, StepRequest, StoreError,
    WriteResult,
};

/// Returns the conflict or the throttling that keeps a write from being evaluated, if there is one.
pub type Busy<'a> = &'a dyn Fn(&Write) -> Option<Failure>;

/// One request to the store.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "each variant is a method of `Store`")]
pub enum Request {
    Claim(ClaimRequest),
    ClaimGroup(Vec<ClaimRequest>),
    Commit(CommitRequest),
    Group(GroupRequest),
    Step(StepRequest),
    Release(ReleaseRequest),
    Read(String),
    ReadGroup(Vec<String>),
}

/// The answer to a request.
#[derive(Debug)]
#[allow(missing_docs, reason = "each variant is a method of `Store`")]
pub enum Answer {
    Claim(ClaimAnswer),
    ClaimGroup(Result<Vec<ClaimAnswer>, StoreError>),
    Commit(CommitAnswer),
    Group(GroupAnswer),
    Step(StepAnswer),
    Release(ReleaseAnswer),
    Read(Result<RecordView, StoreError>),
    ReadGroup(Result<Vec<RecordView>, StoreError>),
}

impl Request {
    /// Returns the records that the request is about.
    pub fn record_ids(&self) -> Vec<&str> {
        match self {
            Self::Claim(_) | Self::ClaimGroup(_) => {
                let claims = self.claims().iter();
                claims.map(|claim| claim.record_id.as_str()).collect()
            }
            Self::Commit(_) | Self::Group(_) => {
                let completions = self
                    .commits()
                    .into_iter()
                    .flat_map(|commit| &commit.completion);
                completions
                    .map(|completion| completion.record_id.as_str())
                    .collect()
            }
            Self::Step(step) => vec![&step.record_id],
            Self::Release(release) => vec![&release.record_id],
            Self::Read(record_id) => vec![record_id],
            Self::ReadGroup(record_ids) => record_ids.iter().map(String::as_str).collect(),
        }
    }

    /// Returns the claims in the request.
    pub fn claims(&self) -> &[ClaimRequest] {
        match self {
            Self::Claim(claim) => std::slice::from_ref(claim),
            Self::ClaimGroup(claims) => claims,
            _ => &[],
        }
    }

    /// Returns the commits in the request.
    pub fn commits(&self) -> Vec<&CommitRequest> {
        match self {
            Self::Commit(commit) => vec![commit],
            Self::Group(group) => group.commits.iter().map(Arc::as_ref).collect(),
            _ => Vec::new(),
        }
    }

    /// Returns the handlers' writes in the request.
    pub fn writes(&self) -> Vec<&Write> {
        let commits = self.commits().into_iter();
        commits.flat_map(|commit| &commit.writes).collect()
    }

    /// Returns the answer for a failed request.
    pub fn failed(&self, failure: Failure, message: &str) -> Answer {
        let error = StoreError::new(failure, message);
        match self {
            Self::Claim(_) => Answer::Claim(ClaimAnswer::Failed(error)),
            Self::ClaimGroup(_) => Answer::ClaimGroup(Err(error)),
            Self::Commit(_) => Answer::Commit(CommitAnswer::Failed(error)),
            // A single commit may be the reason that a whole group is rejected, so the other
            // commits are still undecided.
            Self::Group(_) => Answer::Group(match failure {
                Failure::Rejected => GroupAnswer::Undecided(error),
                _ => GroupAnswer::Failed(error),
            }),
            Self::Step(_) => Answer::Step(StepAnswer::Failed(error)),
            Self::Release(_) => Answer::Release(ReleaseAnswer::Failed(error)),
            Self::Read(_) => Answer::Read(Err(error)),
            Self::ReadGroup(_) => Answer::ReadGroup(Err(error)),
        }
    }

    /// Returns the answer to a transaction that its busy writes cancel before any condition is
    /// evaluated, or `None` if no write is busy.
    pub fn canceled_by(&self, busy: Busy<'_>) -> Option<Answer> {
        let result = |write| busy(write).map_or(WriteResult::Passed, busy_result);
        let commits = self.commits().into_iter();
        let answers = commits.map(|commit| canceled(commit.writes.iter().map(result).collect()));
        let mut answers: Vec<_> = answers.collect();
        match self {
            _ if answers.iter().all(Option::is_none) => None,
            Self::Group(_) => Some(Answer::Group(GroupAnswer::Canceled(answers))),
            _ => answers.remove(0).map(Answer::Commit),
        }
    }
}

pub(super) fn busy_result(failure: Failure) -> WriteResult {
    WriteResult::Failed(StoreError::new(failure, "the item is busy"))
}

/// Returns the answer to a commit with these results, or `None` if all its writes have passed.
pub(super) fn canceled(writes: Vec<WriteResult>) -> Option<CommitAnswer> {
    let has_passed = |result| matches!(result, &WriteResult::Passed);
    let record = None;
    (!writes.iter().all(has_passed))
        .then(|| CommitAnswer::Canceled(Cancellation { record, writes }))
}

impl Answer {
    /// Removes the record from a refusal.
    pub fn hidden(self) -> Self {
        match self {
            Self::Claim(ClaimAnswer::Refused(_)) => {
                Self::Claim(ClaimAnswer::Refused(RecordView::Nothing))
            }
            Self::Commit(CommitAnswer::RecordRefused(_)) => {
                Self::Commit(CommitAnswer::RecordRefused(RecordView::Nothing))
            }
            Self::Group(GroupAnswer::Canceled(answers)) => {
                let hidden = answers.into_iter().map(|answer| match answer {
                    Some(CommitAnswer::RecordRefused(_)) => {
                        Some(CommitAnswer::RecordRefused(RecordView::Nothing))
                    }
                    other => other,
                });
                Self::Group(GroupAnswer::Canceled(hidden.collect()))
            }
            Self::Step(StepAnswer::Refused(_)) => {
                Self::Step(StepAnswer::Refused(RecordView::Nothing))
            }
            Self::Release(ReleaseAnswer::Refused(_)) => {
                Self::Release(ReleaseAnswer::Refused(RecordView::Nothing))
            }
            other => other,
        }
    }
}
