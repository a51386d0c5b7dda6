//! Tells the user how each message has ended.
//!
//! A message gets a `tracing` span when it starts. When it ends, its [`Outcome`] and [`Reason`] go
//! into a [`Report`], which is logged as one line and passed to every [`Observer`].

#[cfg(feature = "emf")]
pub(crate) mod emf;
mod logging;
mod observer;
mod outcome;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

pub(crate) use self::logging::{NotStarted, SpanFields, describe_as_consumer, log, span};
pub use self::observer::Observer;
pub(crate) use self::observer::{flush, tell};
pub(crate) use self::outcome::classify_error;
pub use self::outcome::{Outcome, Reason};
use crate::error::Error;
use crate::message::SourceKind;

/// The `tracing` target of the spans and lines of messages. Users' log filters can name it, so it
/// does not depend on the file that logs.
const TARGET: &str = module_path!();

/// A report on a message, or on a call to [`Idempotency::run`](crate::Idempotency::run), for an
/// [`Observer`].
///
/// `Debug` prints neither the record id nor the result, because they contain data from the message.
#[non_exhaustive]
pub struct Report {
    /// The consumer's name.
    pub consumer: Arc<str>,
    /// The position of the message in its batch, from 0. `None` for a call to `run`.
    pub position: Option<usize>,
    /// The id that the source gave the message, such as the SQS message id. `None` for a call to
    /// `run`.
    pub message_id: Option<String>,
    /// The id of the idempotency record. `None` if the message has no key, was not started, or
    /// ended before its key was read.
    pub record_id: Option<Arc<str>>,
    /// The number of times that the message has been received, as counted by SQS.
    pub receive_count: Option<u32>,
    /// The kind of source that the message or request came from. `None` for a call to `run`.
    pub source: Option<SourceKind>,
    /// The outcome.
    pub outcome: Outcome,
    /// The reason, where the outcome alone does not explain it.
    pub reason: Option<Reason>,
    /// The number of the alternative that was committed, counted from 1 in the order in which the
    /// handler chained them. `None` for the handler's own transaction and for a duplicate.
    pub alternative: Option<u32>,
    /// The error of a message that is not acknowledged or was parked, if there is one.
    pub error: Option<Error>,
    /// The handler's result as JSON text. For a duplicate, this is the result that the first
    /// attempt stored.
    pub result: Option<String>,
    /// The number of requests to the store.
    pub requests: u32,
    /// The number of [steps](crate::Message::step) whose calls were made twice, because another
    /// attempt made the same call and saved its result first. The provider treats the two calls as
    /// one only if it honors the downstream key.
    pub repeated_calls: u32,
    /// The number of [reruns](crate::Write::rerun_if_condition_fails) of the message in this
    /// delivery, each after a write conflict. `requests` and `duration` cover all runs, while
    /// `handler_duration` and `commit_duration` are those of the last run.
    ///
    /// If the optimistic lock of an [`Idempotency::run`](crate::Idempotency::run) call inside the
    /// handler fails, that call has no report of its own, and the message's `requests` include its
    /// requests.
    pub reruns: u32,
    /// The time from when the message was sent until its processing started, if the source reports
    /// when it was sent.
    pub age: Option<Duration>,
    /// The time that it took to process the message.
    pub duration: Duration,
    /// How long the handler ran, if it did.
    pub handler_duration: Option<Duration>,
    /// The time that it took to commit, or to release the claim, after the handler ended. `None` if
    /// the handler did not run.
    pub commit_duration: Option<Duration>,
    /// Whether this attempt took the key over from an attempt whose lease had ended, because that
    /// function crashed, timed out or stalled. The crate can tell only with
    /// [`Claim::First`](crate::Claim::First) and without steps.
    pub took_over: bool,
    /// Whether the commit shared its transaction with other messages.
    pub is_grouped: bool,
}

impl fmt::Debug for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Report")
            .field("consumer", &self.consumer)
            .field("position", &self.position)
            .field("message_id", &self.message_id)
            .field("receive_count", &self.receive_count)
            .field("source", &self.source)
            .field("outcome", &self.outcome)
            .field("reason", &self.reason)
            .field("alternative", &self.alternative)
            .field("error", &self.error)
            .field("requests", &self.requests)
            .field("repeated_calls", &self.repeated_calls)
            .field("reruns", &self.reruns)
            .field("age", &self.age)
            .field("duration", &self.duration)
            .field("handler_duration", &self.handler_duration)
            .field("commit_duration", &self.commit_duration)
            .field("took_over", &self.took_over)
            .field("is_grouped", &self.is_grouped)
            .finish_non_exhaustive()
    }
}
