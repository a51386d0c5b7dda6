//! How a message has ended, and why.

use std::fmt;

use serde::Serialize;

use crate::error::{Error, ErrorKind};

/// How one delivery of a message ended. The manual explains each outcome in `docs/outcomes.md`.
///
/// ```
/// use lambda_idempotency::Outcome;
///
/// assert!(Outcome::Duplicate.is_acknowledged());
/// assert_eq!(Outcome::InProgress.as_str(), "in_progress");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Outcome {
    /// This delivery committed the work. Lambda deletes the message.
    Completed,
    /// Another delivery has already committed the work. Lambda deletes the message. The handler did
    /// not run, except that it may have run with [`Claim::AtCommit`](crate::Claim::AtCommit), and
    /// its writes were then discarded.
    Duplicate,
    /// Another attempt holds the key. The message is redelivered.
    InProgress,
    /// The message failed and is redelivered, unless it was sent to the dead-letter queue (DLQ):
    /// see [`HandlerError::permanent`](crate::HandlerError::permanent).
    Failed,
    /// The message was not started and is redelivered.
    Unprocessed,
    /// Your `skip_if` rule selected the message, so the handler did not run. Lambda deletes the
    /// message.
    ///
    /// With the reason [`Condition`](Reason::Condition) or
    /// [`PayloadMismatch`](Reason::PayloadMismatch), a stream without parking, or a pipe from a
    /// stream, has skipped one of two kinds of poison record, which can never succeed. That record's
    /// work has not been done, so set an alarm: see `docs/outcomes.md#skipped`.
    Skipped,
    /// The handler ran without an idempotency record, so another delivery would run it again.
    /// Lambda deletes the message. Either the message has no key and you chose
    /// [`MissingKey::RunUnprotected`](crate::MissingKey::RunUnprotected), or protection [is
    /// off](Reason::Disabled).
    Unprotected,
}

impl Outcome {
    /// Returns the outcome in `snake_case`, for logs and metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Completed => "completed",
            Self::Duplicate => "duplicate",
            Self::InProgress => "in_progress",
            Self::Failed => "failed",
            Self::Unprocessed => "unprocessed",
            Self::Skipped => "skipped",
            Self::Unprotected => "unprotected",
        }
    }

    /// Returns whether Lambda deletes the message from the queue. Otherwise the crate reports the
    /// message as failed in the partial batch response, and SQS redelivers it.
    pub fn is_acknowledged(self) -> bool {
        match self {
            Self::Completed | Self::Duplicate | Self::Skipped | Self::Unprotected => true,
            Self::InProgress | Self::Failed | Self::Unprocessed => false,
        }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The reason for an [`Outcome`], where the outcome alone does not explain it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Reason {
    /// The message is completed without its writes, because a version guard has shown that it is
    /// outdated. Usually your table already has a newer version of the item, or the same version
    /// with the same contents: see `docs/outcomes.md#stale`.
    Stale,
    /// A condition failed, and the message is completed with the writes of an
    /// [`or_else`](crate::Transaction::or_else) or of [`if_stale`](crate::Transaction::if_stale).
    /// [`Report::alternative`](crate::Report::alternative) says which alternative it
    /// was.
    Alternative,
    /// The stream record can never succeed, so it was
    /// [parked](crate::stream::StreamService::park_permanent) in a table instead. Its duplicates
    /// have this reason, too.
    Parked,
    /// The handler returned an error.
    Handler,
    /// The SQS record, its envelope or its body can't be decoded.
    Decode,
    /// The message has no key, the selected value can't be used as a key, or the key belongs to
    /// [another owner](ErrorKind::OtherOwner).
    Key,
    /// The key was used before with a different payload.
    PayloadMismatch,
    /// Another attempt took the key over.
    LeaseLost,
    /// Time ran out.
    Deadline,
    /// A condition of a write failed. That includes a version guard whose item does not prove that
    /// the message is outdated: see `docs/outcomes.md#condition`.
    Condition,
    /// DynamoDB rejected a request, could not be reached, or holds a record that can't be read.
    /// This is also the reason if the commit may have been applied: see
    /// [`Error::is_unknown`](crate::Error::is_unknown).
    Store,
    /// The handler panicked.
    Panic,
    /// The result of a step could not be saved, or the handler broke a rule of steps.
    Step,
    /// The transaction is invalid, for example because an item is too large.
    Commit,
    /// An earlier message of the same FIFO group, or an earlier stream record with the same
    /// ordering key, is not done.
    Group,
    /// Protection is turned off for local development, by the environment variable
    /// `IDEMPOTENCY_DISABLED`.
    Disabled,
    /// The HTTP request runs without protection because of its method. It is a `GET`, for example,
    /// or a `PUT` or `DELETE` without the idempotency key header.
    Method,
}

impl Reason {
    /// Returns the reason in `snake_case`, for logs and metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Stale => "stale",
            Self::Alternative => "alternative",
            Self::Parked => "parked",
            Self::Handler => "handler",
            Self::Decode => "decode",
            Self::Key => "key",
            Self::PayloadMismatch => "payload_mismatch",
            Self::LeaseLost => "lease_lost",
            Self::Deadline => "deadline",
            Self::Condition => "condition",
            Self::Store => "store",
            Self::Panic => "panic",
            Self::Step => "step",
            Self::Commit => "commit",
            Self::Group => "group",
            Self::Disabled => "disabled",
            Self::Method => "method",
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

pub(crate) fn classify_error(error: &Error) -> (Outcome, Option<Reason>) {
    let reason = match error.kind() {
        ErrorKind::InProgress => return (Outcome::InProgress, None),
        ErrorKind::Handler | ErrorKind::PermanentHandler => Reason::Handler,
        ErrorKind::Decode | ErrorKind::Event | ErrorKind::Undone => Reason::Decode,
        ErrorKind::MissingKey
        | ErrorKind::InvalidKey
        | ErrorKind::OtherOwner
        | ErrorKind::Configuration => Reason::Key,
        ErrorKind::PayloadMismatch => Reason::PayloadMismatch,
        ErrorKind::LeaseLost => Reason::LeaseLost,
        ErrorKind::Deadline => Reason::Deadline,
        ErrorKind::Condition => Reason::Condition,
        ErrorKind::Store | ErrorKind::Unknown | ErrorKind::UnreadableResult => Reason::Store,
        ErrorKind::Panic => Reason::Panic,
        ErrorKind::Step => Reason::Step,
        ErrorKind::Commit => Reason::Commit,
    };
    (Outcome::Failed, Some(reason))
}
