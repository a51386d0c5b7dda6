//! What an attempt has learned about the store as a whole. A batch uses this to stop starting
//! messages while the store is down.

use crate::store::{CommitRequest, Failure};

/// Whether the store seemed to be up or down to an attempt, and so whether the other messages of
/// the batch are worth starting.
///
/// Only two things count as evidence: requests that touch nothing but the record, and a failed
/// connection or signature. A transaction can fail because of an item that only this message
/// writes, and DynamoDB throttles single partitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum StoreHealth {
    /// Nothing is known, because no request has given evidence either way.
    #[default]
    NotTested,
    /// The store answered.
    Works,
    /// The store failed for a reason that other keys share.
    Fails,
}

impl StoreHealth {
    /// Replaces this state with `newer`, unless `newer` is `NotTested`.
    pub(super) fn note(&mut self, newer: Self) {
        if newer != Self::NotTested {
            *self = newer;
        }
    }

    /// Notes a failed release, and forgets that an earlier request of this attempt has worked.
    ///
    /// A batch counts the attempts in a row that end with `Fails`, and each `Works` resets that count.
    /// Suppose that an attempt has claimed its key before the table became unusable, and ends long
    /// afterward. Its `Works` would be old news, and would keep the batch from stopping.
    pub(super) fn note_failed_release(&mut self, failure: Failure) {
        if *self == Self::Works {
            *self = Self::NotTested;
        }
        self.note(Self::after_failed_request(failure));
    }

    /// Returns what the last failure of this commit says about the store.
    pub(super) fn after_failed_commit(commit: &CommitRequest, failure: Failure) -> Self {
        let touches_only_record = commit.completion.is_some() && commit.writes.is_empty();
        match failure {
            Failure::NotSent | Failure::SignatureExpired => Self::Fails,
            _ if touches_only_record => Self::after_failed_request(failure),
            _ => Self::NotTested,
        }
    }

    /// Returns whether the store seems to be down, after `Engine::look_alone` has failed to read a
    /// record. Throttling, a conflict or a record that can't be parsed is no evidence.
    #[cfg(feature = "streams")]
    pub(crate) fn after_failed_read(error: &crate::error::Error) -> Self {
        let cause = std::error::Error::source(error);
        match cause.and_then(|cause| cause.downcast_ref::<crate::store::StoreError>()) {
            Some(cause) if !cause.failure().is_contention() => Self::Fails,
            _ => Self::NotTested,
        }
    }

    /// Returns what the last failure of a request that touches only the record says about the
    /// store.
    pub(super) fn after_failed_request(failure: Failure) -> Self {
        if failure.affects_whole_table() {
            Self::Fails
        } else {
            Self::NotTested
        }
    }
}
