//! The failure that an attempt keeps while it releases its claim or reads its record, and the error
//! that results from that failure.
//!
//! Suppose that a commit times out until no time is left to retry it. The attempt then releases its
//! claim, and the answer may show that the commit was applied after all. So the driver keeps the
//! timeout as a [`PendingFailure`], and reports it only once the machine has ended the attempt as failed.

use std::mem::take;

use super::errors::{no_time_to_commit, store_failed};
use crate::engine::StoreHealth;
use crate::engine::requests::NO_ANSWER;
use crate::error::{Error, ErrorKind, Progress, RecordError};
use crate::protocol::fingerprint::Fingerprint;
use crate::protocol::machine::Why;
use crate::protocol::record::Lease;
use crate::runtime::panic;
use crate::store::{Failure, StoreError};

/// The failure that an attempt reports, unless its work turns out to be done after all.
#[derive(Default)]
pub(super) enum PendingFailure {
    #[default]
    None,
    /// A failure whose error is final.
    Known(Error),
    /// The last error of a request. What it means for the message depends on the request.
    Request(Request, StoreError),
    /// The last error of a commit that may still be retried.
    Commit {
        error: StoreError,
        /// What this error says about the store as a whole.
        health: StoreHealth,
    },
    /// The handler has failed, and so has the read that checks whether an earlier attempt has done
    /// the work.
    OutcomeUnread(Box<(Error, StoreError)>),
}

/// A request about the record whose failure ends the attempt.
#[derive(Clone, Copy)]
pub(super) enum Request {
    Claim,
    /// The read before the handler, in an attempt without a claim.
    Look,
    /// The read that finds out why a commit was refused.
    ReadAfterRefusal,
}

/// The last record that the store has returned, as far as an attempt's result needs it.
#[derive(Default)]
pub(super) struct LastRecord {
    pub(super) data: Option<String>,
    pub(super) expiration: Option<u64>,
    pub(super) lease: Option<Lease>,
    pub(super) is_completed: bool,
    /// Whether the record is not completed and holds results of steps.
    pub(super) has_results: bool,
    /// Whether the record is completed, and is kept for as long as SQS can keep a message.
    pub(super) outlives_message: bool,
}

impl PendingFailure {
    pub(super) fn keep(&mut self, error: Error) {
        *self = Self::Known(error);
    }

    /// Forgets the failure of a commit, because the attempt continues with another request.
    pub(super) fn clear(&mut self) {
        *self = Self::None;
    }

    /// Keeps the newest error of a request. `None` stands for a timeout, which does not replace an
    /// earlier error, because that error says more.
    pub(super) fn keep_request_error(&mut self, request: Request, error: Option<StoreError>) {
        if error.is_some() || matches!(self, Self::None) {
            let error = error.unwrap_or_else(|| StoreError::unknown(NO_ANSWER));
            *self = Self::Request(request, error);
        }
    }

    pub(super) fn keep_commit_error(&mut self, error: StoreError, health: StoreHealth) {
        *self = Self::Commit { error, health };
    }

    /// Notes that a commit got no answer. An earlier error of that commit stays, because it says
    /// more. `health` is `None` if the timeout says nothing about the store.
    pub(super) fn keep_commit_timeout(&mut self, health: Option<StoreHealth>) {
        match self {
            Self::Commit { health: known, .. } => *known = health.unwrap_or(*known),
            _ => self.keep_commit_error(
                StoreError::unknown(NO_ANSWER),
                health.unwrap_or(StoreHealth::NotTested),
            ),
        }
    }

    /// Notes that the read which follows a handler's failure has failed too. `read` is the read's
    /// error, or `None` if the read got no answer.
    pub(super) fn keep_unread_outcome(&mut self, read: Option<StoreError>) {
        let (failure, earlier) = match take(self) {
            // A caller could take the handler's own error for the final answer, although an earlier
            // attempt may have done the work. No other error misleads in that way.
            Self::Known(error) if error.kind().is_from_handler() => {
                (error, StoreError::unknown(NO_ANSWER))
            }
            Self::OutcomeUnread(errors) => *errors,
            other => {
                *self = other;
                return;
            }
        };
        *self = Self::OutcomeUnread(Box::new((failure, read.unwrap_or(earlier))));
    }

    /// Returns whether a claim has failed for another reason than a conflict or throttling.
    pub(super) fn is_failed_claim(&self) -> bool {
        matches!(self, Self::Request(Request::Claim, error) if !error.failure().is_contention())
    }

    /// Returns the error of a failed attempt. `why` is the machine's reason, and this cause is used
    /// only if `why` does not explain the failure by itself.
    ///
    /// `last` is the last record that the store has returned, and `own` is the attempt's
    /// fingerprint.
    pub(super) fn into_error(
        self,
        why: Why,
        last: &LastRecord,
        own: Option<&Fingerprint>,
    ) -> Error {
        let error = match why {
            Why::InProgress => RecordError::Held {
                until: last.lease.and_then(Lease::end),
            },
            Why::OtherOwner(kind) => RecordError::OtherOwner(kind),
            Why::PayloadMismatch => RecordError::OtherPayload {
                progress: last.progress(),
                compared: Fingerprint::comparison(own),
            },
            Why::LeaseLost => RecordError::TakenOver,
            Why::HoldsSteps => RecordError::HoldsSteps,
            Why::RecordGone => RecordError::Deleted,
            Why::OutcomeUnread => return outcome_unread(self),
            Why::Cause | Why::Unreadable | Why::RefusalUnread => return caused_by(self),
        };
        self.discard();
        error.into()
    }

    /// Drops a cause that is not reported. It may hold the handler's own error, whose destructor
    /// can panic.
    pub(super) fn discard(self) {
        panic::drop_contained(self, "the handler's error");
    }
}

impl LastRecord {
    fn progress(&self) -> Progress {
        if self.is_completed {
            Progress::Completed {
                result: self.data.clone(),
                outlives_message: self.outlives_message,
            }
        } else if self.has_results {
            Progress::HasSteps
        } else {
            let until = self.lease.and_then(Lease::end);
            Progress::Claimed { until }
        }
    }
}

/// Turns the failure that the driver has kept into the attempt's error. If no failure was kept, the
/// time ran out before the commit was sent.
fn caused_by(cause: PendingFailure) -> Error {
    match cause {
        PendingFailure::Known(error) => error,
        // A retry of the read has succeeded, so only the handler's failure is left.
        PendingFailure::OutcomeUnread(errors) => errors.0,
        // The claim kept conflicting with another transaction on the same record.
        PendingFailure::Request(Request::Claim, error) if error.failure() == Failure::Conflict => {
            RecordError::Held { until: None }.into()
        }
        PendingFailure::Request(Request::Claim, error) => store_failed(
            "the key could not be claimed, and the work was not started",
            error,
        ),
        PendingFailure::Request(Request::Look, error) => store_failed(
            "the record could not be read, and the work was not started",
            error,
        ),
        PendingFailure::Request(Request::ReadAfterRefusal, error) => Error::new(
            ErrorKind::Unknown,
            "DynamoDB rejected the commit, and the record could not be read to see why",
        )
        .with_source(error),
        PendingFailure::Commit { error, .. } => {
            store_failed("the commit failed, and nothing was written", error)
        }
        PendingFailure::None => no_time_to_commit(),
    }
}

/// Returns the error for a handler's failure that may not count, because the work may be done (I9).
///
/// The failure is kept as text, and not as the source. A wrapper such as `anyhow::Error` hides this
/// error but not its source, which would then choose a client's reply, or fail a message permanently.
fn outcome_unread(cause: PendingFailure) -> Error {
    let PendingFailure::OutcomeUnread(errors) = cause else {
        return caused_by(cause);
    };
    let (failure, read) = *errors;
    let text = format!(
        "the record could not be read ({read}), so the work may have been done before this failure: {}",
        panic::text_contained(&failure)
    );
    let error = Error::new(ErrorKind::Store, text);
    #[cfg(feature = "sqs-visibility")]
    let error = error.with_retry_after(failure.retry_after());
    panic::drop_contained(failure, "the handler's error");
    error
}
