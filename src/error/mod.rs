//! The errors of messages, calls, configurations and transactions.
//!
//! `Display` includes every cause, because the advice is often in the last one.

mod causes;
mod obstacle;

use std::error::Error as StdError;
use std::fmt;
use std::iter::successors;
use std::sync::Arc;
#[cfg(feature = "sqs-visibility")]
use std::time::Duration;
use std::time::SystemTime;

use self::causes::write_causes;
pub(crate) use self::causes::{Chain, cut_for_log, without_request, without_value};
pub(crate) use self::obstacle::{Obstacle, ObstacleKind, Progress};

/// An error from building [`Idempotency`](crate::Idempotency), from processing a message, or from a
/// call to [`Idempotency::run`](crate::Idempotency::run).
///
/// Match on [`kind`](Self::kind) to decide what to do. `Display` and `Debug` both write one line
/// that says what happened and includes every cause. [`source`](StdError::source) returns the
/// underlying error if there is one, such as your handler's own error.
///
/// ```
/// use lambda_idempotency::{Error, ErrorKind};
///
/// fn status(error: &Error) -> u16 {
///     match error.kind() {
///         ErrorKind::InProgress => 409,
///         ErrorKind::PayloadMismatch => 422,
///         ErrorKind::PermanentHandler => 400,
///         _ => 503,
///     }
/// }
/// ```
pub struct Error {
    kind: ErrorKind,
    message: String,
    source: Option<Box<dyn StdError + Send + Sync>>,
    held_until: Option<SystemTime>,
    pub(crate) steps: StepFlags,
    /// Whether the work has only lost a race, so that another attempt is likely to succeed.
    pub(crate) is_lost_race: bool,
    /// Whether the key belongs to another HTTP client. The request is then at fault, and not the
    /// function's settings.
    pub(crate) is_of_other_client: bool,
    pub(crate) obstacle: Option<Box<Obstacle>>,
    #[cfg(feature = "sqs-visibility")]
    retry_after: Option<Duration>,
}

/// What had happened to the steps of an attempt when the attempt failed.
///
/// These flags decide outcomes. An HTTP service uses them to choose its response. After a `run` has
/// failed inside a handler, they help to decide whether that handler may still commit.
#[derive(Clone, Copy, Default)]
#[cfg_attr(not(feature = "http"), allow(dead_code))]
pub(crate) struct StepFlags {
    /// Whether the handler failed without the result of a step. The step's call may have succeeded,
    /// so an HTTP client has to retry, whatever the handler's error says.
    pub(crate) has_open_step: bool,
    /// Whether the closure of a `run` with steps has returned an error that a retry may fix. An HTTP
    /// client has to retry, unless that error is a reply.
    pub(crate) has_unfinished_run: bool,
    /// Whether the handler failed without reaching a step that an earlier attempt has begun. Such a
    /// step also counts as open.
    pub(crate) has_skipped_step: bool,
    /// Whether a step has a result, in this attempt or in a `run` inside its handler.
    pub(crate) has_done_step: bool,
    /// Whether the crate has refused to run a step. The handler's error may be just a consequence
    /// of that.
    pub(crate) has_refused_step: bool,
    /// Whether a step's call was made, but no attempt can read its result, so retries fail too.
    pub(crate) has_lost_result: bool,
    /// Whether a step may not call again until an operator has decided, so retries fail too (S11).
    pub(crate) has_overdue_step: bool,
    /// Whether the last record that the store returned is not completed and holds results of steps.
    pub(crate) has_met_results: bool,
}

impl StepFlags {
    /// Returns whether a call may have taken effect although the handler has not got its result.
    pub(crate) fn has_call_in_doubt(self) -> bool {
        self.has_open_step || self.has_refused_step
    }
}

/// The kind of an [`Error`], which tells you whether your writes were applied and what to do.
///
/// After every kind but two, **this attempt has applied none of your writes**, and the message
/// comes back. The exceptions are [`Unknown`](Self::Unknown) and
/// [`UnreadableResult`](Self::UnreadableResult). Calls that your handler has made to other services
/// are never undone. The manual has more in `docs/outcomes.md`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ErrorKind {
    /// A setting is invalid, and nothing has run. Correct the setting that the error names.
    Configuration,
    /// The function was invoked with an event that this service does not understand, or an
    /// unfinished message has no id by which it could be reported to Lambda. The whole event comes
    /// back, and its completed messages are then duplicates. Check what invokes the function.
    Event,
    /// Some stream records are not done, so the whole batch comes back. Its completed stream
    /// records are then duplicates. The log has the reason for each stream record. The relay of an
    /// outbox returns this kind if messages have waited too long to be sent.
    Undone,
    /// The message has no idempotency key: it is absent, `null`, empty or blank. The handler did
    /// not run. Fix the producer, choose another [`Key`](crate::Key), or see
    /// [`MissingKey`](crate::MissingKey).
    MissingKey,
    /// The value that was selected as the key can't be used as a key, or the body lacks a value
    /// that the fingerprint needs. The handler did not run. Fix the producer or the JSON pointer.
    /// `run` also returns this kind for a redrive key that its consumer has not parked.
    InvalidKey,
    /// The record, its envelope or its body can't be decoded. The handler did not run. Fix the
    /// producer, or the type that the handler takes.
    Decode,
    /// The handler returned an error; it is the [`source`](std::error::Error::source). Another
    /// attempt may succeed.
    Handler,
    /// The handler returned an error that it marked
    /// [permanent](crate::HandlerError::permanent). Another attempt fails in the same way: a person
    /// has to look at it.
    PermanentHandler,
    /// The handler, or another function of yours, panicked. Fix the function.
    Panic,
    /// Nothing was committed because of a [step](crate::Message::step). Either the step's result
    /// could not be saved, and the next attempt repeats the call with the same downstream key, or
    /// the handler broke a rule of steps or ignored the error of a step that the crate had refused.
    /// The error's text says which. A `run` also returns this kind if it may not begin inside the
    /// handler or the `run` around it.
    Step,
    /// The time was up before the work was done. What to change depends on how much time the
    /// handler had: see `docs/outcomes.md#deadline`.
    Deadline,
    /// Another attempt is working on this key. Try again later with the same key. By then, the
    /// other attempt has either completed the work or released the key.
    InProgress,
    /// The key was already used with another payload. If both payloads describe the same business
    /// operation, compare fewer fields. Otherwise, fix the producer that reuses keys.
    PayloadMismatch,
    /// The key's record belongs to someone else: to another HTTP client, for a `run` inside an HTTP
    /// handler, or to another consumer, for a Powertools key. See `docs/outcomes.md#other_owner`.
    OtherOwner,
    /// This attempt lost its claim, because another attempt took the key over or because the record
    /// was deleted. After a takeover, the other attempt does the work.
    LeaseLost,
    /// A condition of a write failed and there was no
    /// [alternative](crate::Transaction::or_else), or the work has [lost a
    /// race](crate::Write::rerun_if_condition_fails), or a version guard was false without proof that
    /// the work is outdated. Check the item that the error names.
    Condition,
    /// The transaction is invalid, for example because an item is too large. Fix the write that the
    /// error names. A transaction that sends messages also fails with this kind if its outbox has no
    /// relay.
    Commit,
    /// DynamoDB rejected a request, can't be reached, or holds a record that the crate can't read.
    /// Check the permissions, the table and the network. If a single item is the cause, the error
    /// names the write to that item.
    Store,
    /// **The writes may have been applied.** The crate sent the commit, but could not learn whether
    /// it succeeded. Try again with the same key, and the record will tell. For a message without a
    /// key, there is no record and no way to find out.
    Unknown,
    /// **The work is done.** An earlier call completed it, but the result that it stored can't be
    /// deserialized into the type that this call returns. Keep your result type compatible with old
    /// results until their records expire.
    UnreadableResult,
}

impl ErrorKind {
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

impl Error {
    pub(crate) fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self {
            kind,
            message: message.into(),
            source: None,
            held_until: None,
            steps: StepFlags::default(),
            is_lost_race: false,
            is_of_other_client: false,
            obstacle: None,
            #[cfg(feature = "sqs-visibility")]
            retry_after: None,
        }
    }

    pub(crate) fn with_source(
        mut self,
        source: impl Into<Box<dyn StdError + Send + Sync>>,
    ) -> Self {
        self.source = Some(source.into());
        self
    }

    /// Adds a note, unless the error has it already.
    pub(crate) fn with_note(mut self, note: &str) -> Self {
        if !self.message.contains(note) {
            self.message = format!("{} ({note})", self.message);
        }
        self
    }

    /// Replaces the message, and keeps the kind, the source and all flags.
    pub(crate) fn reword(&mut self, message: String) {
        self.message = message;
    }

    pub(crate) fn with_obstacle(mut self, kind: ObstacleKind) -> Self {
        self.obstacle = Some(Box::new(Obstacle::own(kind)));
        self
    }

    pub(crate) fn with_held_until(mut self, end: Option<SystemTime>) -> Self {
        self.held_until = end;
        self
    }

    #[cfg(feature = "sqs-visibility")]
    pub(crate) fn with_retry_after(mut self, delay: Option<Duration>) -> Self {
        self.retry_after = delay;
        self
    }

    /// Returns the first of the crate's own errors among the causes. There is such an error if a
    /// handler has called `Idempotency::run` and has returned its error, even in a wrapper.
    pub(crate) fn of_run(&self) -> Option<&Self> {
        Self::first_in(self.source()?)
    }

    /// Returns the first of the crate's own errors among `error` and its causes.
    pub(crate) fn first_in<'e>(error: &'e (dyn StdError + 'static)) -> Option<&'e Self> {
        successors(Some(error), |&cause| cause.source()).find_map(|cause| cause.downcast_ref())
    }

    /// Returns how far the other payload has come, if the attempt's own key has another payload.
    pub(crate) fn other_payload(&self) -> Option<&Progress> {
        match self.obstacle.as_deref()? {
            Obstacle {
                kind: ObstacleKind::OtherPayload { progress, .. },
                is_of_run: false,
            } => Some(progress),
            _ => None,
        }
    }

    /// Returns the kind of the error.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// Returns whether another attempt holds the key: call again later with the same key.
    pub fn is_in_progress(&self) -> bool {
        self.kind == ErrorKind::InProgress
    }

    /// Returns when the lease of the attempt that holds the key ends, if that is known. The key is
    /// free by that time, or earlier if the attempt fails sooner.
    ///
    /// If a handler returns the error of an inner [`run`](crate::Idempotency::run), this is the end
    /// of the lease that blocked the inner `run`.
    pub fn held_until(&self) -> Option<SystemTime> {
        self.held_until.or_else(|| self.of_run()?.held_until())
    }

    /// Returns the delay that the handler asked for with
    /// [`HandlerError::retry_after`](crate::HandlerError::retry_after). If the handler returned the
    /// error of an inner `run`, this is the delay that the closure of that `run` asked for.
    #[cfg(feature = "sqs-visibility")]
    pub fn retry_after(&self) -> Option<Duration> {
        self.retry_after.or_else(|| self.of_run()?.retry_after())
    }

    /// Returns whether the key was used before with another payload.
    pub fn is_payload_mismatch(&self) -> bool {
        self.kind == ErrorKind::PayloadMismatch
    }

    /// Returns whether the writes may or may not have been applied: call again with the same key to
    /// find out.
    pub fn is_unknown(&self) -> bool {
        self.kind == ErrorKind::Unknown
    }

    /// Returns whether an earlier call **has done** the work, but stored a result that can't be
    /// deserialized into the type that this call returns.
    pub fn is_unreadable_result(&self) -> bool {
        self.kind == ErrorKind::UnreadableResult
    }
}

impl fmt::Display for Error {
    /// Writes what went wrong and every cause beneath it in one line.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        write_causes(f, self.message.clone(), self.source())
    }
}

impl fmt::Debug for Error {
    /// Writes the same as `Display`: `main` prints it when it returns an error.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl StdError for Error {
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        self.source.as_deref().map(|source| source as _)
    }
}

#[cfg(feature = "lambda")]
impl From<Error> for lambda_runtime::Diagnostic {
    fn from(error: Error) -> Self {
        Self {
            error_type: "lambda_idempotency::Error".to_owned(),
            // The runtime logs this text.
            error_message: cut_for_log(&error.to_string()).into_owned(),
        }
    }
}

/// The reason why a transaction can't be committed. `Display` and `Debug` write every cause.
#[derive(Clone)]
pub struct TransactionError {
    message: String,
    source: Option<Arc<dyn StdError + Send + Sync>>,
}

impl TransactionError {
    pub(crate) fn new(message: impl Into<String>) -> Self {
        Self {
            message: message.into(),
            source: None,
        }
    }

    pub(crate) fn with_source(mut self, source: impl StdError + Send + Sync + 'static) -> Self {
        self.source = Some(Arc::new(source));
        self
    }
}

impl fmt::Display for TransactionError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        write_causes(f, self.message.clone(), self.source())
    }
}

impl fmt::Debug for TransactionError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl StdError for TransactionError {
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        self.source.as_deref().map(|source| source as _)
    }
}
