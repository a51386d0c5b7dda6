//! One record of a stream, as far as it could be read, and its place in the order.

use super::members::unreadable;
use super::response::StreamPosition;
use crate::error::Error;
use crate::sources::batch::Lane;

/// A record, as far as it could be read.
pub(super) struct StreamRecord<S> {
    pub(super) source: S,
    /// The reason why the record can't run.
    pub(super) problem: Option<Error>,
    /// The identity of the record: the same on every delivery of it. `Reader` says when others can share it.
    pub(super) identity: Option<String>,
    pub(super) lane: Lane,
    pub(super) place: StreamPosition,
}

/// The first fault of a record; what could be read is kept.
#[derive(Default)]
pub(super) struct Fault(Option<Error>);

impl Fault {
    /// Returns the value, or its default and keeps the error.
    pub(super) fn keep<T: Default>(&mut self, read: Result<T, Error>) -> T {
        read.unwrap_or_else(|error| {
            self.0.get_or_insert(error);
            T::default()
        })
    }

    /// Returns the value, or keeps a fault if there is none.
    pub(super) fn require<T>(&mut self, value: Option<T>, what: &str) -> Option<T> {
        if value.is_none() {
            self.0.get_or_insert_with(|| unreadable(what));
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
