//! The errors of messages, `run`s, configurations and transactions.
//!
//! An [`Error`] holds a value that says what has happened, and makes its text only when it is displayed.
//! Each area whose errors decide an outcome has an enum, which stands in one file with its texts.
//! `Display` includes every cause, because the advice is often in the last one.

mod causes;
mod condition;
mod handler;
mod kind;
mod obstacle;
mod record;
mod steps;
mod transaction;

use std::error::Error as StdError;
use std::fmt;
use std::iter::successors;
#[cfg(feature = "sqs-visibility")]
use std::time::Duration;
use std::time::SystemTime;

pub(crate) use self::causes::{Chain, cut_for_log, without_request, without_value};
use self::causes::{cause_texts, write_causes};
pub use self::condition::SuspectCondition;
pub(crate) use self::condition::{ConditionError, Remedies, SuspectWrite};
pub use self::handler::HANDLER_FAILED;
pub(crate) use self::handler::{HandlerFailure, Unsettled};
pub use self::kind::ErrorKind;
pub(crate) use self::obstacle::{Obstacle, ObstacleKind};
#[cfg(any(feature = "event", feature = "http"))]
pub(crate) use self::record::ENDS_COMPARISON;
pub use self::record::OwnerKind;
pub(crate) use self::record::{Compared, ForeignSteps, Progress, RecordError};
pub(crate) use self::steps::{BlockedStep, OpenSteps, StepOutcome};
pub use self::transaction::TransactionError;

type BoxError = Box<dyn StdError + Send + Sync>;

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
pub struct Error(Box<Inner>);

struct Inner {
    cause: Cause,
    notes: Vec<Note>,
    steps: StepOutcome,
    source: Option<BoxError>,
    /// The delay that the user's code has asked for.
    #[cfg(feature = "sqs-visibility")]
    retry_after: Option<Duration>,
}

/// What has gone wrong.
pub(crate) enum Cause {
    Record(RecordError),
    Handler(HandlerFailure),
    Condition(ConditionError),
    /// An error of which the crate needs to know only the kind.
    Other {
        kind: ErrorKind,
        text: String,
    },
}

/// A remark in parentheses after an error's own text.
#[derive(PartialEq)]
enum Note {
    Always(String),
    /// The text of an error that the handler has got, and may have returned as the source.
    UnlessQuoted(String),
}

impl From<Cause> for Error {
    fn from(cause: Cause) -> Self {
        Self(Box::new(Inner {
            cause,
            notes: Vec::new(),
            steps: StepOutcome::default(),
            source: None,
            #[cfg(feature = "sqs-visibility")]
            retry_after: None,
        }))
    }
}

impl From<RecordError> for Error {
    fn from(error: RecordError) -> Self {
        Cause::Record(error).into()
    }
}

impl From<ConditionError> for Error {
    fn from(error: ConditionError) -> Self {
        Cause::Condition(error).into()
    }
}

impl Error {
    pub(crate) fn new(kind: ErrorKind, text: impl Into<String>) -> Self {
        let text = text.into();
        Cause::Other { kind, text }.into()
    }

    pub(crate) fn with_source(mut self, source: impl Into<BoxError>) -> Self {
        self.0.source = Some(source.into());
        self
    }

    /// Adds a note, unless the error has it already.
    pub(crate) fn with_note(mut self, text: &str) -> Self {
        let note = Note::Always(text.to_owned());
        if !self.0.notes.contains(&note) {
            self.0.notes.push(note);
        }
        self
    }

    /// Adds a note that is displayed only if the source does not quote it.
    pub(crate) fn with_note_unless_quoted(mut self, text: String) -> Self {
        self.0.notes.push(Note::UnlessQuoted(text));
        self
    }

    pub(crate) fn with_steps(mut self, steps: StepOutcome) -> Self {
        self.0.steps = steps;
        self
    }

    #[cfg(feature = "sqs-visibility")]
    pub(crate) fn with_retry_after(mut self, delay: Option<Duration>) -> Self {
        self.0.retry_after = delay;
        self
    }

    /// Gives a payload mismatch the advice for the caller of a `run`.
    pub(crate) fn advise_run_caller(&mut self) {
        if let Cause::Record(RecordError::OtherPayload { compared, .. }) = &mut self.0.cause {
            *compared = Compared::RunPayload;
        }
    }

    pub(crate) fn cause(&self) -> &Cause {
        &self.0.cause
    }

    pub(crate) fn steps(&self) -> StepOutcome {
        self.0.steps
    }

    /// Returns the first of the crate's own errors among `error` and its causes. That is how the error
    /// of a `run` is found in a user's error, even in a wrapper.
    pub(crate) fn find_in<'e>(error: &'e (dyn StdError + 'static)) -> Option<&'e Self> {
        successors(Some(error), |&cause| cause.source()).find_map(|cause| cause.downcast_ref())
    }

    /// Returns the next of the crate's own errors among the causes.
    pub(crate) fn nested(&self) -> Option<&Self> {
        Self::find_in(self.source()?)
    }

    /// Returns how far the other payload has come, if the attempt's own key has another payload.
    #[cfg(any(feature = "event", feature = "streams"))]
    pub(crate) fn other_payload(&self) -> Option<&Progress> {
        match self.cause() {
            Cause::Record(RecordError::OtherPayload { progress, .. }) => Some(progress),
            _ => None,
        }
    }

    /// Returns whether the work has only lost a race, so that another attempt is likely to succeed.
    pub(crate) fn is_lost_race(&self) -> bool {
        matches!(
            self.cause(),
            Cause::Condition(ConditionError::LostRace { .. })
        )
    }

    /// Returns the kind of the error.
    pub fn kind(&self) -> ErrorKind {
        match self.cause() {
            Cause::Record(error) => error.kind(),
            Cause::Handler(failure) => failure.kind(),
            Cause::Condition(_) => ErrorKind::Condition,
            Cause::Other { kind, .. } => *kind,
        }
    }

    /// Returns whether another attempt holds the key. If so, call again later with the same key.
    pub fn is_in_progress(&self) -> bool {
        self.kind() == ErrorKind::InProgress
    }

    /// Returns when the lease of the attempt that holds the key ends, if that is known. The key is
    /// free by that time, or earlier if the attempt fails sooner.
    ///
    /// If a handler returns the error of a nested [`run`](crate::Idempotency::run) call, this is
    /// the end of the lease that blocked that call.
    pub fn held_until(&self) -> Option<SystemTime> {
        match self.cause() {
            Cause::Record(RecordError::Held { until }) => *until,
            _ => self.nested()?.held_until(),
        }
    }

    /// Returns the delay that the handler asked for with
    /// [`HandlerError::retry_after`](crate::HandlerError::retry_after). If the handler returned the
    /// error of a nested `run` call, this is the delay that the closure of that call asked for.
    #[cfg(feature = "sqs-visibility")]
    pub fn retry_after(&self) -> Option<Duration> {
        self.0.retry_after.or_else(|| self.nested()?.retry_after())
    }

    /// Returns whether the key was used before with a different payload.
    pub fn is_payload_mismatch(&self) -> bool {
        self.kind() == ErrorKind::PayloadMismatch
    }

    /// Returns whether the writes may or may not have been applied. If so, call again with the same
    /// key to find out.
    pub fn is_unknown(&self) -> bool {
        self.kind() == ErrorKind::Unknown
    }

    /// Returns whether an earlier call **has done** the work, but stored a result that can't be
    /// deserialized into the type that this call returns.
    pub fn is_unreadable_result(&self) -> bool {
        self.kind() == ErrorKind::UnreadableResult
    }
}

impl fmt::Display for Error {
    /// Writes what went wrong and every underlying cause on one line.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = self.cause().to_string();
        let causes = cause_texts(self.source());
        // A handler may have copied the note into an error of its own with `format!`.
        let is_quoted = |note: &str| causes.iter().any(|cause| cause.contains(note));
        for note in &self.0.notes {
            match note {
                Note::UnlessQuoted(note) if is_quoted(note) => {}
                Note::Always(note) | Note::UnlessQuoted(note) => text.extend([" (", note, ")"]),
            }
        }
        f.write_str(&text)?;
        write_causes(f, &text, &causes)
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Record(error) => error.fmt(f),
            Self::Handler(failure) => failure.fmt(f),
            Self::Condition(error) => error.fmt(f),
            Self::Other { text, .. } => f.write_str(text),
        }
    }
}

impl fmt::Debug for Error {
    /// Writes the same as `Display`, because `main` prints this form when it returns an error.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl StdError for Error {
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        self.0.source.as_deref().map(|source| source as _)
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
