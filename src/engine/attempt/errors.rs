//! The errors of an attempt that failed: what is wrong, where, and what to do.

use std::any::Any;
use std::error::Error as StdError;
use std::time::Duration;

use crate::engine::requests::NO_ANSWER;
use crate::engine::{CommittedWrites, StoreHealth};
use crate::error::{Error, ErrorKind, without_value};
use crate::fixed_text::FixedText::HandlerFailed;
use crate::message::HandlerError;
use crate::message::steps::{PendingStep, RunFailure, StepBlocked, StepContext, StepName};
use crate::protocol::machine::Why;
use crate::protocol::record::Lease;
use crate::runtime::panic;
use crate::runtime::threads::BLOCKED;
use crate::store::{Failure, StoreError};
use crate::transaction::write::name_of;
use crate::transaction::{TransactionError, Write};

/// The failure that an attempt met first, while it settles.
pub(crate) enum Cause {
    Known(Error),
    Claim(StoreError),
    Look(StoreError),
    Commit {
        error: StoreError,
        /// The evidence in it about the store as a whole.
        health: StoreHealth,
    },
    RefusalUnread(StoreError),
    /// The handler's failure, and that of the read that should say whether its work is done.
    OutcomeUnread(Box<(Error, StoreError)>),
}

impl Cause {
    /// Adds the newest error of the read after a handler's failure.
    pub(crate) fn with_unread_outcome(self, read: Option<StoreError>) -> Self {
        let (failure, earlier) = match self {
            // Only the handler's own error can pass for an answer.
            Self::Known(error)
                if matches!(
                    error.kind(),
                    ErrorKind::Handler | ErrorKind::PermanentHandler
                ) =>
            {
                (error, StoreError::unknown(NO_ANSWER))
            }
            Self::OutcomeUnread(errors) => *errors,
            other => return other,
        };
        Self::OutcomeUnread(Box::new((failure, read.unwrap_or(earlier))))
    }
}

/// Returns the error of an attempt that the machine ended for this reason.
///
/// `lease` is that of the record that was shown last.
pub(crate) fn failed(why: Why, cause: Option<Cause>, lease: Option<Lease>) -> Error {
    let error = match why {
        Why::InProgress => in_progress(lease),
        Why::PayloadMismatch => payload_mismatch(),
        Why::LeaseLost => lease_lost("another attempt took the key over"),
        Why::HoldsSteps => holds_steps(),
        Why::RecordGone => lease_lost("the record no longer exists"),
        Why::OutcomeUnread => return outcome_unread(cause),
        Why::Cause | Why::Unreadable | Why::RefusalUnread => return caused_by(cause),
    };
    drop_unused(cause);
    error
}

/// Drops a cause that the end of the attempt does not report. The handler's own error may be in it.
pub(crate) fn drop_unused(cause: Option<Cause>) {
    panic::drop_contained(cause, "the handler's error");
}

fn caused_by(cause: Option<Cause>) -> Error {
    match cause {
        Some(Cause::Known(error)) => error,
        // A later copy of the read was answered.
        Some(Cause::OutcomeUnread(errors)) => errors.0,
        // Another transaction on the record kept the claim out.
        Some(Cause::Claim(error)) if error.failure() == Failure::Conflict => in_progress(None),
        Some(Cause::Claim(error)) => store_failed(
            "the key could not be claimed, and the work was not started",
            error,
        ),
        Some(Cause::Look(error)) => store_failed(
            "the record could not be read, and the work was not started",
            error,
        ),
        Some(Cause::RefusalUnread(error)) => Error::new(
            ErrorKind::Unknown,
            "DynamoDB rejected the commit, and the record could not be read to see why",
        )
        .with_source(error),
        Some(Cause::Commit { error, .. }) => {
            store_failed("the commit failed, and nothing was written", error)
        }
        None => no_time_to_commit(),
    }
}

fn outcome_unread(cause: Option<Cause>) -> Error {
    let Some(Cause::OutcomeUnread(errors)) = cause else {
        return caused_by(cause);
    };
    let (failure, read) = *errors;
    let what = format!(
        "the record could not be read ({read}), so the work may have been done before this failure"
    );
    let error = Error::new(ErrorKind::Store, what);
    #[cfg(feature = "sqs-visibility")]
    let error = error.with_retry_after(failure.retry_after());
    error.with_source(failure)
}

fn in_progress(lease: Option<Lease>) -> Error {
    Error::new(
        ErrorKind::InProgress,
        "another attempt holds the key; call again later",
    )
    .with_held_until(lease.and_then(Lease::end))
}

pub(crate) fn holds_steps() -> Error {
    Error::new(
        ErrorKind::Store,
        "the record holds results of steps, but steps are off in this function, so nothing was \
         written. To continue with those results, call `.strict_steps()` on the builder of \
         `Idempotency` and use `Claim::First`, the default",
    )
}

/// Returns the error of steps whose calls may have been made, and whose results have not reached the handler.
pub(crate) fn steps_open(steps: &[StepName]) -> Error {
    let what = match steps.iter().all(StepName::is_of_earlier_attempt) {
        true => format!("nothing was committed: {}", StepBlocked::skipped(steps)),
        false => format!(
            "nothing was committed, because the handler ended without the result of {}, which was \
             canceled, was not awaited, or panicked. Await every step that you create: use `join!` \
             instead of `try_join!`, and put a timeout inside the step. More: \
             docs/outcomes.md#step",
            StepName::list(steps)
        ),
    };
    Error::new(ErrorKind::Step, what)
}

/// Returns the error of a step that was refused, where the handler did not return the step's own error.
pub(crate) fn step_refused(why: &StepBlocked) -> Error {
    let what =
        format!("nothing was committed, because the handler went on after this error: {why}");
    let mut error = Error::new(ErrorKind::Step, what);
    error.has_lost_result = why.is_final;
    error
}

pub(crate) fn step_not_recorded(pending_step: &PendingStep, error: Option<StoreError>) -> Error {
    let what = match pending_step.called() {
        None if pending_step.names_a_step() => "the step's name could not be recorded, so its call was not made and nothing was committed".to_owned(),
        None => "no call was made and nothing was committed, because the record could not be \
             updated to say which client or event its steps belong to".to_owned(),
        Some(step) => format!(
            "nothing was committed, because the result of {step} could not be recorded; the next \
             attempt calls again with the same key"
        ),
    };
    let error = error.unwrap_or_else(|| StoreError::unknown(NO_ANSWER));
    Error::new(ErrorKind::Step, what).with_source(error)
}

fn lease_lost(what: &str) -> Error {
    let what = format!("{what}; nothing of this attempt was written");
    Error::new(ErrorKind::LeaseLost, what)
}

pub(crate) fn payload_mismatch() -> Error {
    Error::new(
        ErrorKind::PayloadMismatch,
        "this key was already used with another payload, so nothing was written. If only a \
         timestamp or trace id differs, compare fewer fields with `fingerprint_at`; otherwise fix \
         the producer that reuses the key. Do not just resend it with a new key, because that can \
         repeat work. More: docs/outcomes.md#payload_mismatch",
    )
}

pub(crate) fn not_known(
    has_record: bool,
    error: impl Into<Box<dyn StdError + Send + Sync>>,
) -> Error {
    let what = if has_record {
        "it is not known whether the commit was applied. The next delivery or call with the same \
         key finds out from the record"
    } else {
        "it is not known whether the writes were applied. The message has no key and therefore no \
         record, so the next delivery writes again"
    };
    Error::new(ErrorKind::Unknown, what).with_source(error)
}

pub(crate) fn no_time_to_claim() -> Error {
    Error::new(
        ErrorKind::Deadline,
        "no time was left to start the work; nothing was claimed",
    )
}

pub(crate) fn no_time_to_handle() -> Error {
    Error::new(
        ErrorKind::Deadline,
        "no time was left for the handler; it was not run",
    )
}

pub(crate) fn no_time_to_commit() -> Error {
    Error::new(
        ErrorKind::Deadline,
        "no time was left to commit; nothing was written",
    )
}

pub(crate) fn handler_out_of_time(
    had: Duration,
    open: &[StepName],
    step_context: &StepContext,
    threads_are_blocked: bool,
) -> Error {
    if let Some(why) = step_context.waited_in_vain() {
        return Error::new(ErrorKind::Step, format!("nothing was committed: {why}"));
    }
    let done = step_context.done();
    let has_returned = |step: &&StepName| {
        !step.is_of_earlier_attempt() && done.iter().any(|done| done.text == step.text)
    };
    let returned: Vec<_> = open.iter().filter(has_returned).cloned().collect();
    let what = "the handler did not finish in its time; it was dropped, and nothing was committed";
    let what = match threads_are_blocked {
        true => format!("{what}: {BLOCKED}"),
        false => format!(
            "{what}. It had {had:.1?}: raise the function's timeout, or lower the batch size if \
             other messages used up the time. More: docs/outcomes.md#deadline"
        ),
    };
    let mut error = Error::new(ErrorKind::Deadline, what);
    if !returned.is_empty() {
        error = error.with_note(&format!(
            "the result of {} was still on its way to DynamoDB, so first check whether the \
             idempotency table is throttled",
            StepName::list(&returned)
        ));
    }
    error
}

pub(crate) fn not_committable(error: TransactionError) -> Error {
    Error::new(
        ErrorKind::Commit,
        "the transaction can't be committed, and nothing was written",
    )
    .with_source(error)
}

pub(crate) fn token_reused(error: StoreError) -> Error {
    Error::new(
        ErrorKind::Commit,
        "the commit's client token was used by another request",
    )
    .with_source(error)
}

/// Returns the error of a handler. It is not final while a step is open or was not begun (S5).
pub(crate) fn handler_failed(
    error: HandlerError,
    open: &[StepName],
    step_context: &StepContext,
) -> Error {
    let kind = match error.is_permanent() {
        true if open.is_empty() && step_context.allows_final_error() => ErrorKind::PermanentHandler,
        true => ErrorKind::Step,
        false => ErrorKind::Handler,
    };
    let what = if open.iter().any(|step| !step.is_of_earlier_attempt()) {
        format!(
            "{HandlerFailed} without the result of {} (even a permanent error is retried in \
             this case: await each step, with `join!` instead of `try_join!`, and put a timeout \
             inside the step)",
            StepName::list(open)
        )
    } else if error.is_permanent() && !open.is_empty() {
        format!(
            "the handler's permanent error is treated as temporary, because {}",
            StepBlocked::skipped(open)
        )
    } else if error.is_permanent() && step_context.has_undecided_call() {
        "the handler's permanent error is treated as temporary, because a step has failed with a temporary error, \
         such as a timeout"
            .to_owned()
    } else {
        HandlerFailed.to_string()
    };
    let has_done_step = !step_context.done().is_empty()
        || step_context.run_failure() >= Some(RunFailure::AfterStep);
    let mut failed = Error::new(kind, what)
        .with_open_step(!open.is_empty() || step_context.has_undecided_call())
        .with_done_step(has_done_step);
    #[cfg(feature = "sqs-visibility")]
    {
        failed = failed.with_retry_after(error.delay());
    }
    failed.has_refused_step = step_context.refusal().is_some();
    failed.has_lost_result = step_context
        .refusal()
        .is_some_and(|refusal| refusal.is_final);
    failed.may_hide_a_call =
        !step_context.failed_retryably().is_empty() && step_context.failed().len() > 1;
    let cause = error.into_cause();
    // The handler may have replaced the step's error with one of its own.
    if let Some(refusal) = step_context
        .refusal()
        .filter(|_| !cause.is::<StepBlocked>())
    {
        failed = failed.with_note(&refusal.to_string());
    }
    failed.with_source(cause)
}

pub(crate) fn steps_of_another_owner(pending_step: &PendingStep) -> Error {
    let call = match pending_step.called() {
        None => "this request has made no call",
        Some(_) => "the call of this request was made, and may have to be undone",
    };
    let what = "another request has recorded steps under this key in the meantime, and nothing was written";
    Error::new(ErrorKind::Step, format!("{what}; {call}"))
}

/// Adds the calls that an attempt leaves behind (S5). Any error may be the last, because a client need not retry.
pub(crate) fn with_summary(error: Error, step_context: &StepContext) -> Error {
    let summary = step_context.summary();
    match summary.is_empty() {
        true => error,
        false => error.with_note(&summary.to_string()),
    }
}

/// Returns a panic of the user's code as an error.
pub(crate) fn panicked(whose: &str, payload: Box<dyn Any + Send>) -> Error {
    let said = panic::text_of(payload.as_ref());
    let said = without_value(said).unwrap_or_else(|| without_sliced_text(said).to_owned());
    let error = Error::new(ErrorKind::Panic, format!("{whose} panicked: {said}"));
    panic::drop_payload(payload);
    error
}

/// Takes out the text that the standard library quotes if a slice of it panics.
fn without_sliced_text(said: &str) -> &str {
    let quotes = ["; it is inside '", " of `", " when slicing `"].map(|words| said.find(words));
    let is_of_slice = said.contains("byte index ") || said.starts_with("begin ");
    let end = quotes.into_iter().flatten().min().filter(|_| is_of_slice);
    end.and_then(|end| said.get(..end)).unwrap_or(said)
}

pub(crate) fn store_failed(what: &str, error: StoreError) -> Error {
    Error::new(ErrorKind::Store, what).with_source(error)
}

pub(crate) fn unreadable(problem: &str) -> Error {
    Error::new(
        ErrorKind::Store,
        format!(
            "the record of this key was edited, or not written by this crate: {problem}; nothing \
             was written. Repair the item, because if you delete it, the handler and its steps run \
             again. If other code writes such items, give the records their own table"
        ),
    )
}

pub(crate) fn incomparable(positions: &[usize], writes: &[Write]) -> Error {
    let named = named(positions, writes);
    let mut failed = positions.iter().filter_map(|at| writes.get(*at));
    let what = match failed.any(Write::is_version_guard) {
        true => format!(
            "the stored version can't be compared with the version in {named}, so nothing was \
             written. Usually they are a string and a number, or the stored version is missing or \
             NULL. Fix the item or the message, and store versions as numbers. More: \
             docs/outcomes.md#condition"
        ),
        false => format!(
            "the condition of {named} can't compare two amounts, because one or both are strings; \
             nothing was written. Decimal types are stored as strings unless you wrap them in \
             `Number`, both in the item and in the condition. More: docs/outcomes.md#condition"
        ),
    };
    Error::new(ErrorKind::Condition, what)
}

fn named(positions: &[usize], writes: &[Write]) -> String {
    let named: Vec<String> = positions.iter().map(|at| name_of(*at, writes)).collect();
    named.join(", ")
}

pub(crate) fn condition_failed(failed: &[usize], writes: &[Write], of: CommittedWrites) -> Error {
    let named = named(failed, writes);
    let what = match of {
        CommittedWrites::Alternative(number) => format!(
            "the condition of {named} in alternative {number} failed, too, and no other follows"
        ),
        _ => format!("the condition of {named} failed and the handler gave no alternative"),
    };
    Error::new(ErrorKind::Condition, format!("{what}; nothing was written"))
}

/// Returns the error of a commit that the store has rejected as invalid. `write` is the position of
/// the rejected write, if the store names one.
pub(crate) fn impossible(write: Option<usize>, writes: &[Write], error: StoreError) -> Error {
    let (what, candidates) = match write {
        Some(at) => (name_of(at, writes), String::new()),
        None => ("the transaction".to_owned(), candidates(writes, &error)),
    };
    let may_be_outbox_row = match write {
        Some(at) => writes.get(at).is_some_and(|write| write.is_outbox_row),
        None => !candidates.is_empty() && writes.iter().any(|write| write.is_outbox_row),
    };
    let advice = if may_be_outbox_row {
        "; check that the outbox has a table of its own, whose only key is the string `id`"
    } else {
        ""
    };
    Error::new(
        ErrorKind::Commit,
        format!(
            "{what} can't be committed; nothing was written, and each delivery fails until you \
             correct the write or the stored item changes{candidates}{advice}"
        ),
    )
    .with_source(error)
}

/// Lists the first writes of a rejected transaction, as the end of a sentence. Returns an empty
/// text if the store has rejected the idempotency record, which is not among the writes.
fn candidates(writes: &[Write], error: &StoreError) -> String {
    const MAX_LISTED: usize = 5;
    if writes.is_empty() || error.to_string().starts_with("the record in ") {
        return String::new();
    }
    let listed: Vec<usize> = (0..writes.len().min(MAX_LISTED)).collect();
    let named = named(&listed, writes);
    match writes.len() {
        1 => format!("; the cause may be in {named}"),
        2..=MAX_LISTED => format!("; the cause may be in one of {named}"),
        many => format!(
            "; the cause may be in one of {named} and {} more",
            many - MAX_LISTED
        ),
    }
}

/// Returns the error of a store that answers for a record in a commit without one.
pub(crate) fn record_of_none() -> Error {
    Error::new(
        ErrorKind::Unknown,
        "the store answered for a record, but the commit had none; its outcome is unknown",
    )
}
