//! One record of a stream, as far as it could be read, and its place in the order.

use super::members::unreadable;
use super::response::StreamPosition;
use crate::error::Error;
use crate::sources::batch::Lane;

/// A parsed stream record. A malformed record becomes one, too, with the fields that could be read
/// and with its error in `problem`.
pub(super) struct StreamRecord<S> {
    pub(super) source: S,
    /// The reason why the record can't run.
    pub(super) problem: Option<Error>,
    /// The record's identity: its default key, made of the ids that the stream has given it. It is
    /// the same in every delivery, and `None` if those ids cannot be read.
    /// `Reader::may_share_identity` and `Reader::content` cover the cases in which other records
    /// can have the same identity.
    pub(super) identity: Option<String>,
    /// The group of records that have to run in order with this one, such as those with the same
    /// partition key.
    pub(super) lane: Lane,
    pub(super) place: StreamPosition,
    /// The number of parts, if this is an aggregate that `Reader::split` has not unpacked yet.
    pub(super) parts: Option<usize>,
}

/// The first error that was found in a record. Parsing continues after it, so that the record can
/// still be reported and parked.
#[derive(Default)]
pub(super) struct Fault(Option<Error>);

impl Fault {
    /// Returns the value of `read`. If that is an error, keeps it unless there is an earlier one,
    /// and returns the default value.
    pub(super) fn keep<T: Default>(&mut self, read: Result<T, Error>) -> T {
        read.unwrap_or_else(|error| {
            self.0.get_or_insert(error);
            T::default()
        })
    }

    /// Returns `value`. If it is `None`, keeps an error with this `text`, unless there is an
    /// earlier one.
    pub(super) fn require<T>(&mut self, value: Option<T>, text: &str) -> Option<T> {
        if value.is_none() {
            self.0.get_or_insert_with(|| unreadable(text));
        }
        value
    }

    pub(super) fn is_some(&self) -> bool {
        self.0.is_some()
    }

    pub(super) fn into_error(self) -> Option<Error> {
        self.0
    }
}
