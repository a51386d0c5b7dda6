//! The public kinds of errors.

use std::fmt;

/// The kind of an [`Error`](crate::Error), which tells you whether your writes were applied and
/// what to do.
///
/// With all but two kinds, **this attempt has applied none of your writes**, and the message is
/// retried. The exceptions are [`Unknown`](Self::Unknown) and
/// [`UnreadableResult`](Self::UnreadableResult). Calls that your handler has made to other services
/// are never undone. The manual has more in `docs/outcomes.md`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ErrorKind {
    /// A setting is invalid, and nothing has run. Correct the setting that the error names.
    Configuration,
    /// The function was invoked with an event that this service does not understand, or an
    /// unfinished message has no id by which it could be reported to Lambda. The whole event is
    /// retried, and its completed messages are then duplicates. Check what invokes the function.
    Event,
    /// Some stream records are not done, so the whole batch is retried. Its completed stream
    /// records are then duplicates. The log has the reason for each stream record. The relay of an
    /// outbox returns this kind if messages have waited too long to be sent.
    Undone,
    /// The message has no idempotency key: it is absent, `null`, empty or blank. The handler did
    /// not run. Fix the producer, or see [`MissingKey`](crate::MissingKey). To choose a different
    /// [`Key`](crate::Key), follow `docs/changing.md#change-the-key-or-the-consumer`.
    MissingKey,
    /// The value that was selected as the key can't be used as a key, or the body lacks a value
    /// that the fingerprint needs. The handler did not run. Fix the producer or the JSON pointer.
    /// If that changes the keys of other messages, follow
    /// `docs/changing.md#change-the-key-or-the-consumer`.
    /// `run` also returns this kind for a redrive key that its consumer has not parked.
    InvalidKey,
    /// The record, its envelope or its body can't be decoded. The handler did not run. Fix the
    /// producer, or the type that the handler takes.
    Decode,
    /// The handler returned an error; it is the [`source`](std::error::Error::source). A retry may
    /// succeed.
    Handler,
    /// The handler returned an error that it marked [permanent](crate::HandlerError::permanent). A
    /// retry fails in the same way, so someone needs to investigate.
    PermanentHandler,
    /// The handler, or another one of your functions, panicked. Fix the function.
    Panic,
    /// Nothing was committed because of a [step](crate::Message::step). Either the step's result
    /// could not be saved, and the next attempt repeats the call with the same downstream key, or
    /// the handler broke a rule of steps or ignored the error of a step that the crate had
    /// rejected. The error message says which. `run` also returns this kind if it is not allowed to
    /// start inside the enclosing handler or `run` call.
    Step,
    /// Time ran out before the work was done. What to change depends on how much time the handler
    /// had: see `docs/outcomes.md#deadline`.
    Deadline,
    /// Another attempt is working on this key. Try again later with the same key. By then, the
    /// other attempt has either completed the work or released the key.
    ///
    /// A `run` call also gets this kind if a `run` call around it has the same key. Trying again does
    /// not help there: see `docs/run.md#choose-a-run-calls-key`.
    InProgress,
    /// The key was already used with a different payload. If both payloads describe the same
    /// business operation, compare fewer fields, but first read
    /// `docs/changing.md#change-the-fingerprint`. Otherwise, fix the producer that reuses keys.
    PayloadMismatch,
    /// The key's record belongs to someone else: to another HTTP client, for a `run` call inside an
    /// HTTP handler, or to another consumer, for a Powertools key. See
    /// `docs/outcomes.md#other_owner`.
    OtherOwner,
    /// This attempt lost its claim, because another attempt took the key over or because the record
    /// was deleted. After a takeover, the other attempt does the work.
    LeaseLost,
    /// A condition of a write failed and there was no [alternative](crate::Transaction::or_else),
    /// or an [optimistic lock](crate::Write::rerun_if_condition_fails) failed, or a version guard
    /// was false without proof that the work is outdated. Check the item that the error names.
    Condition,
    /// The transaction is invalid, for example because an item is too large. Fix the write that the
    /// error names. A transaction that sends messages also fails with this kind if its outbox has
    /// no relay.
    Commit,
    /// DynamoDB rejected a request, can't be reached, or holds a record that the crate can't read.
    /// Check the permissions, the table and the network. If a single item is the cause, the error
    /// names the write to that item.
    Store,
    /// **The writes may have been applied.** The crate sent the commit, but could not determine
    /// whether it succeeded. Retry with the same key, and the record will show whether it did. For
    /// a message without a key, there is no record and no way to find out.
    Unknown,
    /// **The work is done.** An earlier call completed it, but the result that it stored can't be
    /// deserialized into the type that this call returns. Keep your result type compatible with old
    /// results until their records expire.
    UnreadableResult,
}

impl ErrorKind {
    /// Returns whether the error is one that a handler or a closure has returned, permanent or not.
    pub(crate) fn is_from_handler(self) -> bool {
        matches!(self, Self::Handler | Self::PermanentHandler)
    }

    /// Returns the kind in `snake_case`, for logs and metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Configuration => "configuration",
            Self::Event => "event",
            Self::Undone => "undone",
            Self::MissingKey => "missing_key",
            Self::InvalidKey => "invalid_key",
            Self::Decode => "decode",
            Self::Handler => "handler",
            Self::PermanentHandler => "permanent_handler",
            Self::Panic => "panic",
            Self::Step => "step",
            Self::Deadline => "deadline",
            Self::InProgress => "in_progress",
            Self::PayloadMismatch => "payload_mismatch",
            Self::OtherOwner => "other_owner",
            Self::LeaseLost => "lease_lost",
            Self::Condition => "condition",
            Self::Commit => "commit",
            Self::Store => "store",
            Self::Unknown => "unknown",
            Self::UnreadableResult => "unreadable_result",
        }
    }
}

impl fmt::Display for ErrorKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
