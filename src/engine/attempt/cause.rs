//! The failure that an attempt keeps while it releases its claim or reads its record, and the error
//! that results from that failure.
//!
//! Suppose that a commit times out. The attempt then releases its claim, and the answer may show
//! that the commit was applied after all. So the driver keeps the timeout as a [`Cause`], and turns
//! it into an error only once the machine has ended the attempt as failed.

use super::errors::{
    holds_steps, in_progress, lease_lost, no_time_to_commit, payload_mismatch, store_failed,
};
use crate::engine::StoreHealth;
use crate::engine::requests::NO_ANSWER;
use crate::error::{Error, ErrorKind};
use crate::protocol::machine::Why;
use crate::protocol::record::Lease;
use crate::runtime::panic;
use crate::store::{Failure, StoreError};

/// The failure that an attempt reports, unless its work turns out to be done after all.
pub(crate) enum Cause {
    Known(Error),
    Claim(StoreError),
    Look(StoreError),
    Commit {
        error: StoreError,
        /// What this error says about the store as a whole.
        health: StoreHealth,
    },
    RefusalUnread(StoreError),
    /// The handler has failed, and so has the read that checks whether an earlier attempt has done
    /// the work.
    OutcomeUnread(Box<(Error, StoreError)>),
}

impl Cause {
    /// Notes that the read which follows a handler's failure has failed too. `read` is the read's
    /// error, or `None` if the read got no answer.
    pub(crate) fn with_unread_outcome(self, read: Option<StoreError>) -> Self {
        let (failure, earlier) = match self {
            // A caller could take the handler's own error for the final answer, although an earlier
            // attempt may have done the work. No other error misleads in that way.
            Self::Known(error)
                if matches!(
                    error.kind(),
                    ErrorKind::Handler | ErrorKind::PermanentHandler
                ) =>
            {
                (error, StoreError::unknown(NO_ANSWER))
            }
            Self::OutcomeUnread(errors) => *errors,
            other => return other,
        };
        Self::OutcomeUnread(Box::new((failure, read.unwrap_or(earlier))))
    }
}

/// Returns the error of a failed attempt. `why` is the machine's reason, and `cause` is the failure
/// that the driver has kept, which is used only if `why` does not explain the failure by itself.
///
/// `lease` is the lease of the last record that the store has returned.
pub(crate) fn failed(why: Why, cause: Option<Cause>, lease: Option<Lease>) -> Error {
    let error = match why {
        Why::InProgress => in_progress(lease),
        Why::PayloadMismatch => payload_mismatch(),
        Why::LeaseLost => lease_lost("another attempt took the key over"),
        Why::HoldsSteps => holds_steps(),
        Why::RecordGone => lease_lost("the record no longer exists"),
        Why::OutcomeUnread => return outcome_unread(cause),
        Why::Cause | Why::Unreadable | Why::RefusalUnread => return caused_by(cause),
    };
    drop_unused(cause);
    error
}

/// Drops a cause that is not reported. It may hold the handler's own error, whose destructor can
/// panic.
pub(crate) fn drop_unused(cause: Option<Cause>) {
    panic::drop_contained(cause, "the handler's error");
}

/// Turns the failure that the driver has kept into the attempt's error. If no failure was kept, the
/// time ran out before the commit was sent.
fn caused_by(cause: Option<Cause>) -> Error {
    match cause {
        Some(Cause::Known(error)) => error,
        // A retry of the read has succeeded, so only the handler's failure is left.
        Some(Cause::OutcomeUnread(errors)) => errors.0,
        // The claim kept conflicting with another transaction on the same record.
        Some(Cause::Claim(error)) if error.failure() == Failure::Conflict => in_progress(None),
        Some(Cause::Claim(error)) => store_failed(
            "the key could not be claimed, and the work was not started",
            error,
        ),
        Some(Cause::Look(error)) => store_failed(
            "the record could not be read, and the work was not started",
            error,
        ),
        Some(Cause::RefusalUnread(error)) => Error::new(
            ErrorKind::Unknown,
            "DynamoDB rejected the commit, and the record could not be read to see why",
        )
        .with_source(error),
        Some(Cause::Commit { error, .. }) => {
            store_failed("the commit failed, and nothing was written", error)
        }
        None => no_time_to_commit(),
    }
}

fn outcome_unread(cause: Option<Cause>) -> Error {
    let Some(Cause::OutcomeUnread(errors)) = cause else {
        return caused_by(cause);
    };
    let (failure, read) = *errors;
    let what = format!(
        "the record could not be read ({read}), so the work may have been done before this failure"
    );
    let error = Error::new(ErrorKind::Store, what);
    #[cfg(feature = "sqs-visibility")]
    let error = error.with_retry_after(failure.retry_after());
    error.with_source(failure)
}
