//! The errors of a handler that has failed, panicked or run out of time, and those of its steps.
//!
//! The state of the steps decides the kind of the error. For example, a permanent error of the
//! handler is retried if a step has no result, because the step's call may have succeeded (S5).

use std::any::Any;
use std::time::Duration;

use crate::engine::requests::NO_ANSWER;
use crate::error::{Cause, Error, ErrorKind, HandlerFailure, StepOutcome, without_value};
use crate::message::HandlerError;
use crate::message::steps::{Blocked, Ended, PendingStep, StepName, StepSummary};
use crate::runtime::host::Host;
use crate::runtime::panic;
use crate::runtime::threads::BLOCKED;
use crate::store::StoreError;

/// Returns the error for a handler that has ended without the results of these steps. Their calls
/// may have been made.
pub(crate) fn steps_open(steps: &[StepName]) -> Error {
    let text = if steps.iter().all(StepName::is_from_earlier_attempt) {
        let skipped = Blocked::Skipped(steps.to_vec());
        format!("nothing was committed: {skipped}")
    } else {
        format!(
            "nothing was committed, because the handler ended without the result of {}, which was \
             canceled, was not awaited, or panicked. Await every step that you create: use `join!` \
             instead of `try_join!`, and put a timeout inside the step. More: \
             docs/outcomes.md#step",
            StepName::list(steps)
        )
    };
    Error::new(ErrorKind::Step, text)
}

/// Returns the error for a handler that has returned a transaction although the crate had blocked
/// one of its steps. `why` is the error that the handler has ignored.
pub(crate) fn step_blocked(why: &Blocked) -> Error {
    let text =
        format!("nothing was committed, because the handler continued after this error: {why}");
    Error::new(ErrorKind::Step, text).with_steps(StepOutcome {
        blocked: Some(why.kind()),
        ..StepOutcome::default()
    })
}

pub(crate) fn step_not_recorded(pending_step: &PendingStep, error: Option<StoreError>) -> Error {
    let text = match pending_step.called() {
        None if pending_step.names_a_step() => "the step's name could not be recorded, so its call was not made and nothing was committed".to_owned(),
        None => "no call was made and nothing was committed, because the record could not be \
             updated to say which client or event its steps belong to".to_owned(),
        Some(step) => format!(
            "nothing was committed, because the result of {step} could not be recorded; the next \
             attempt calls again with the same key"
        ),
    };
    let error = error.unwrap_or_else(|| StoreError::unknown(NO_ANSWER));
    Error::new(ErrorKind::Step, text).with_source(error)
}

/// Returns the error for a handler that was canceled at its deadline, with advice for the likely
/// cause. `had` is how long the handler ran.
pub(crate) fn handler_timed_out(
    had: Duration,
    ended: &Ended,
    host: Host,
    threads_are_blocked: bool,
) -> Error {
    if let Some(why) = ended.waited_in_vain() {
        return Error::new(ErrorKind::Step, format!("nothing was committed: {why}"));
    }
    let text = "the handler did not finish in its time; it was dropped, and nothing was committed";
    let text = if threads_are_blocked {
        format!("{text}: {BLOCKED}")
    } else {
        let advice = host.advice_on_timeout();
        format!("{text}. It had {had:.1?}: {advice}. More: docs/outcomes.md#deadline")
    };
    let mut error = Error::new(ErrorKind::Deadline, text);
    let being_saved = ended.being_saved();
    if !being_saved.is_empty() {
        error = error.with_note(&format!(
            "the result of {} was still on its way to DynamoDB, so first check whether the \
             idempotency table is throttled",
            StepName::list(&being_saved)
        ));
    }
    error
}

/// Wraps the error that a handler has returned.
pub(crate) fn handler_failed(error: HandlerError, ended: &Ended) -> Error {
    let failure = HandlerFailure {
        is_permanent: error.is_permanent(),
        unsettled: ended.unsettled(),
    };
    let mut failed = Error::from(Cause::Handler(failure)).with_steps(ended.outcome());
    #[cfg(feature = "sqs-visibility")]
    {
        failed = failed.with_retry_after(error.delay());
    }
    let cause = error.into_cause();
    if let Some(blocked) = ended.ignored_error()
        && !cause.is::<Blocked>()
    {
        failed = failed.with_note_unless_quoted(blocked.to_string());
    }
    failed.with_source(cause)
}

pub(crate) fn foreign_steps(pending_step: &PendingStep) -> Error {
    let call = match pending_step.called() {
        None => "this request has made no call",
        Some(_) => "the call of this request was made, and may need to be undone",
    };
    let text = "another request has recorded steps under this key in the meantime, and nothing was written";
    Error::new(ErrorKind::Step, format!("{text}; {call}"))
}

/// Adds a note to an error that lists the attempt's calls to other services (S5). Every error gets
/// this note, because a client may never retry, and someone may then have to undo the calls.
pub(crate) fn with_summary(error: Error, summary: &StepSummary) -> Error {
    if summary.is_empty() {
        error
    } else {
        error.with_note(&summary.to_string())
    }
}

/// Returns a panic of the user's code as an error.
pub(crate) fn panicked(whose: &str, payload: Box<dyn Any + Send>) -> Error {
    let text = panic::message(payload.as_ref());
    let text = without_value(text).unwrap_or_else(|| without_sliced_text(text).to_owned());
    let error = Error::new(ErrorKind::Panic, format!("{whose} panicked: {text}"));
    panic::drop_payload(payload);
    error
}

/// Cuts off the string that the standard library quotes when slicing it panics. The string may be a
/// user's data.
fn without_sliced_text(text: &str) -> &str {
    let is_slice_panic = text.contains("byte index ") || text.starts_with("begin ");
    if !is_slice_panic {
        return text;
    }
    let quotes = ["; it is inside '", " of `", " when slicing `"].map(|words| text.find(words));
    let end = quotes.into_iter().flatten().min();
    end.and_then(|end| text.get(..end)).unwrap_or(text)
}
