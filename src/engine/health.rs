//! Evidence of an attempt about the store as a whole.

use crate::store::{CommitRequest, Failure};

/// The state of the store as a whole, as an attempt saw it: whether other messages have a chance.
///
/// Only requests about the record alone are evidence, and a connection or a signature that fails. A
/// transaction can fail because of one business item that this message shares with no other, and DynamoDB throttles
/// single partitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum StoreHealth {
    /// No evidence: no request was about the table of records alone.
    #[default]
    NotTested,
    /// The store answered.
    Works,
    /// The store failed for a reason that other keys share.
    Fails,
}

impl StoreHealth {
    /// Takes newer evidence over, if there is any.
    pub(super) fn note(&mut self, newer: Self) {
        if newer != Self::NotTested {
            *self = newer;
        }
    }

    /// Returns the evidence in the final failure of this commit.
    pub(super) fn of_failed_commit(commit: &CommitRequest, failure: Failure) -> Self {
        let is_of_the_record_alone = commit.completion.is_some() && commit.writes.is_empty();
        match failure {
            Failure::NotSent | Failure::SignatureExpired => Self::Fails,
            _ if is_of_the_record_alone => Self::of_failed_request(failure),
            _ => Self::NotTested,
        }
    }

    /// Returns the evidence in the error of a read that no attempt has made. An unreadable record is none.
    #[cfg(feature = "streams")]
    pub(crate) fn of_failed_look(error: &crate::error::Error) -> Self {
        let cause = std::error::Error::source(error);
        match cause.and_then(|cause| cause.downcast_ref::<crate::store::StoreError>()) {
            Some(cause) if !cause.failure().is_contention() => Self::Fails,
            _ => Self::NotTested,
        }
    }

    /// Returns the evidence in the final failure of a request about the record alone.
    pub(super) fn of_failed_request(failure: Failure) -> Self {
        if failure.is_of_the_whole_table() {
            Self::Fails
        } else {
            Self::NotTested
        }
    }
}
