//! The state of a record, as `show`, `list` and `replay-check` print it.

use std::fmt;

use lambda_idempotency::internal::{Moment, Record, Status};

/// What a record means for its message at some moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Completed,
    Parked,
    InProgress,
    /// The record is unfinished, and its last attempt has failed or crashed.
    GivenUp,
    /// The record was completed and has expired, so its message would run again.
    DoneAndExpired,
    /// The record was unfinished or parked, and has expired.
    Expired,
}

impl State {
    pub(crate) fn from_record(record: &Record, now: Moment) -> Self {
        let is_expired = record.expiration.is_some_and(|end| end < now.seconds);
        match record.status {
            Status::Completed if is_expired && !record.is_parked() => Self::DoneAndExpired,
            _ if is_expired => Self::Expired,
            _ if record.is_parked() => Self::Parked,
            Status::Completed => Self::Completed,
            _ if record.is_abandoned(now) => Self::GivenUp,
            _ => Self::InProgress,
        }
    }

    /// Returns the name of the state. Scripts compare it in the output of `--json`, so it can't
    /// change.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Completed => "completed",
            Self::Parked => "parked",
            Self::InProgress => "in progress",
            Self::GivenUp => "given up",
            Self::DoneAndExpired => "done, record expired",
            Self::Expired => "expired",
        }
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
