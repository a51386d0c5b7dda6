//! The error with which the crate itself blocks a step, a `run` or a commit, and its texts.
//!
//! The handler gets it in place of a step's result. `StepContext::admit` decides which calls are
//! blocked by what has happened before them, and `Ended::commit` does so for the commit.

use std::fmt;
use std::time::Duration;

use super::StepName;
use super::parked_age::ParkedAge;
use super::unchosen_key::KeyAdvice;
use crate::error::{BlockedStep, Error, ErrorKind};
use crate::message::HandlerError;
use crate::protocol::retention::Retention;

/// The most `run`s that can be inside each other. Each of them adds to the stack of its task, which
/// has 2 MB on a thread of Tokio, and an overflow aborts the whole process.
pub(super) const MAX_RUN_DEPTH: u8 = 8;

/// Why the crate has blocked a step, a `run` or a commit, as opposed to the error of a step's call.
#[derive(Clone)]
pub(crate) enum Blocked {
    /// The step or `run` that errors name as `next` may not begin, because of a step that has
    /// failed, was dropped or was skipped.
    Because {
        next: String,
        cause: Box<Self>,
    },
    /// The step or `run` that errors name as `next` may not begin, because the handler has ignored
    /// an earlier error of this type.
    After {
        next: String,
        earlier: Box<Self>,
    },
    /// The step's call has failed, and may have taken effect all the same (S8.1).
    Failed(StepName),
    /// The handler has dropped a step that was running or had a result (S4.6).
    Dropped(StepName),
    /// The handler has not reached these steps, which an earlier attempt has begun (S9, S10, S12).
    Skipped(Vec<StepName>),
    /// The step has no result, and its window has closed (S11). `age` is the time since the window
    /// opened, if the record has that time.
    Overdue {
        step: StepName,
        window: Duration,
        age: Option<Duration>,
    },
    /// The step is done, but its result could not be stored, so no retry can help.
    ResultLost {
        step: StepName,
        problem: String,
    },
    /// The step is done, but its result does not decode as the type that the handler asks for. A
    /// retry can succeed after the user has corrected that type.
    ResultType {
        step: StepName,
        problem: String,
    },
    Misuse(StepName, Misuse),
    Limit(StepName, Limit),
    Run(RunFault),
}

/// A mistake in the user's program, which keeps a step from beginning.
#[derive(Clone, Copy)]
pub(crate) enum Misuse {
    /// Steps are not available, for this reason.
    StepsOff(&'static str),
    NameLength,
    ReservedName,
    NameOfDoneStep,
    NameOfRunningStep,
    InsideRun,
    InsideStep,
}

/// The attempt has no time or no room left for a step.
#[derive(Clone, Copy)]
pub(crate) enum Limit {
    TimeIsUp,
    AttemptEnded,
    RecordFull,
    /// The step belongs to a `run`, and the attempt of a handler around that `run` has ended.
    OuterAttemptEnded,
    /// The step belongs to a `run`, and the record of a handler around that `run` is full.
    OuterRecordFull,
}

/// What has gone wrong with a `run` inside a handler.
#[derive(Clone, Copy)]
pub(crate) enum RunFault {
    /// It has failed after it may have begun a step, and has not been repeated (S4.8, S8.2).
    Unfinished,
    ResultLost,
    /// It has returned while one of its steps was running (S4.7).
    LeftStepRunning,
    /// The handler has dropped it after it may have begun a step (S4.7).
    Dropped,
    TooDeep,
    /// Its key would change when SQS redrives the message (`unchosen_key.rs`).
    UnstableKey(&'static KeyAdvice),
    /// It has no record, but may have had one that has expired (P5).
    RecordMayHaveExpired(ParkedAge),
}

impl Blocked {
    pub(super) fn because(next: impl fmt::Display, cause: Self) -> Self {
        Self::Because {
            next: next.to_string(),
            cause: Box::new(cause),
        }
    }

    pub(super) fn after(next: impl fmt::Display, earlier: Self) -> Self {
        Self::After {
            next: next.to_string(),
            earlier: Box::new(earlier),
        }
    }

    /// Returns whether a retry would fail too, because a step is done and its result is lost.
    pub(super) fn is_permanent(&self) -> bool {
        match self {
            Self::After { earlier, .. } => earlier.is_permanent(),
            other => matches!(
                other,
                Self::ResultLost { .. } | Self::Run(RunFault::ResultLost)
            ),
        }
    }

    pub(crate) fn kind(&self) -> BlockedStep {
        if self.is_permanent() {
            BlockedStep::ResultLost
        } else {
            BlockedStep::Temporary
        }
    }

    /// Returns the error that the handler gets in place of the step's result.
    pub(super) fn into_handler_error(self) -> HandlerError {
        if self.is_permanent() {
            HandlerError::permanent(self)
        } else {
            self.into()
        }
    }
}

impl From<Blocked> for Error {
    fn from(blocked: Blocked) -> Self {
        Self::new(ErrorKind::Step, blocked.to_string())
    }
}

impl fmt::Display for Blocked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Because { next, cause } => write!(f, "{next} was not begun, because {cause}"),
            Self::After { next, earlier } => {
                write!(f, "{next} was not begun after this error: {earlier}")
            }
            Self::Failed(step) => write!(
                f,
                "{step} has failed. Propagate a step's error with `?`. Return a failure as `Ok` \
                 from the step's closure only if it is a final answer, such as a declined card, \
                 because the step then never calls again. More: \
                 docs/steps.md#a-declined-card-is-a-result-not-an-error"
            ),
            Self::Dropped(step) => write!(
                f,
                "{step} was dropped halfway and may have taken effect. Use `join!` instead of \
                 `try_join!` or `select!`, and put timeouts inside steps. More: \
                 docs/steps.md#put-timeouts-inside-the-step"
            ),
            Self::Skipped(steps) => write!(
                f,
                "the handler has not reached {}, which an earlier attempt has begun. Every attempt \
                 must {}, so correct the handler. If the message is still stuck, follow the \
                 manual, and undo no call before the message is completed. More: \
                 docs/charges.md#a-message-is-stuck-on-a-step",
                StepName::list(steps),
                if steps.iter().any(|step| step.is_from_nested_run) {
                    "repeat that `run` call, with the same key"
                } else {
                    "run the same steps in the same order"
                }
            ),
            Self::Overdue { step, window, age } => write!(
                f,
                "{step} has no result, and was not called again, because {}. The provider may have \
                 forgotten the key, so ask it whether the call has taken effect. If so, store its \
                 answer with `lambda-idempotency resolve`; run `resolve --call-again` only if no \
                 step without a result has taken effect. If a repeat does no harm, deploy a longer \
                 window with `repeat_within`. More: docs/steps.md#when-a-call-is-repeated",
                why_window_is_closed(*window, *age)
            ),
            Self::ResultLost { step, problem } | Self::ResultType { step, problem } => {
                write!(f, "{step} is done, but {problem}")
            }
            Self::Misuse(step, misuse) => write!(f, "{step} was not begun: {misuse}"),
            Self::Limit(step, limit) => write!(f, "{step} was not begun: {limit}"),
            Self::Run(fault) => fault.fmt(f),
        }
    }
}

impl fmt::Debug for Blocked {
    /// Writes the same as `Display`, which hides the names of steps unless `log_keys` is set.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Blocked {}

impl fmt::Display for Misuse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::StepsOff(reason) => reason,
            Self::NameLength => "its name must have 1 to 255 bytes",
            Self::ReservedName => {
                "its name begins with `%label#`, which this crate uses; put a word of your own first"
            }
            Self::NameOfDoneStep => {
                "a step of this name is done. If you are retrying the same call, keep the first \
                 result or retry inside the step, because a new name would repeat the effect. If \
                 this is a different call, give it a name of its own, such as one with the id of \
                 its item"
            }
            Self::NameOfRunningStep => {
                "a step of this name still runs, or was dropped. If you are retrying the same \
                 call, put the timeout and the retry inside the step, because a new name would \
                 repeat the effect. If this is a different call, give it a name of its own, such \
                 as one with the id of its item"
            }
            Self::InsideRun => {
                "it is a step of the handler, but was started inside a `run` call. Call `step` on \
                 the `Attempt` that `run` passes to its closure"
            }
            Self::InsideStep => {
                "it was started inside the call of another step. Run the two steps one after the \
                 other"
            }
        })
    }
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::TimeIsUp => "the handler's time is up. More: docs/outcomes.md#deadline",
            Self::AttemptEnded => "its attempt has ended",
            Self::RecordFull => {
                "the results of the steps before it fill the record. Store large results \
                 elsewhere, such as in S3, and return references to them"
            }
            Self::OuterAttemptEnded => "the attempt around its `run` call has ended",
            Self::OuterRecordFull => {
                "the record of the handler around its `run` call is full. Store large results \
                 elsewhere, such as in S3, and return references to them"
            }
        })
    }
}

impl fmt::Display for RunFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unfinished => f.write_str(
                "a `run` call has failed or was cut short, and a step of this attempt or of an \
                 earlier one may have taken effect. Propagate the error of `run` with `?`, and the \
                 next `run` call with the same key continues with the saved results",
            ),
            Self::ResultLost => {
                f.write_str("a `run` call has lost the result of a step that is done")
            }
            Self::LeftStepRunning => f.write_str(
                "a `run` call has ended without the result of a step, which may have taken effect",
            ),
            Self::Dropped => f.write_str(
                "a `run` call was dropped, and a step of this attempt or of an earlier one may \
                 have taken effect. Always await each `run` call to its end: use `join!` instead \
                 of `try_join!`, and put timeouts inside steps",
            ),
            Self::TooDeep => write!(
                f,
                "the `run` call was not begun, because at most {MAX_RUN_DEPTH} `run` calls can be \
                 inside each other. Make them one after the other, for example in a loop instead \
                 of a recursion"
            ),
            Self::UnstableKey(advice) => write!(
                f,
                "the `run` call was not begun, because its key contains a downstream key and the \
                 service has no key: a redrive by SQS gives a message a new id, and the `run` call \
                 would take effect again. {advice}"
            ),
            Self::RecordMayHaveExpired(age) => write!(
                f,
                "a `run` call inside the reprocessed handler was not begun: it has no record, but \
                 the stream record was parked {}, so that record may have expired. If the function \
                 had a longer retention at that time, pass it to the builder's `retention`. \
                 Otherwise find out which `run` calls have already taken effect, leave them out, \
                 and reprocess the item with `.retention(Retention::LONGEST)`. More: \
                 docs/parking.md#reprocess-a-parked-item",
                match age.seconds {
                    Some(seconds) => format!("{} days ago", seconds / Retention::days(1).as_secs()),
                    None => "at an unknown time".to_owned(),
                }
            ),
        }
    }
}

fn why_window_is_closed(window: Duration, age: Option<Duration>) -> String {
    let window = in_words(window);
    match age {
        Some(age) => format!("its window of {window} opened {} ago", in_words(age)),
        None => format!(
            "the time of its first call is unknown, so its window of {window} counts as over"
        ),
    }
}

/// Writes a duration in whole hours, or in seconds if it is shorter than two hours.
fn in_words(duration: Duration) -> String {
    const HOUR: u64 = 60 * 60;
    match duration.as_secs() {
        seconds if seconds < 2 * HOUR => format!("{seconds} s"),
        seconds => format!("{} hours", seconds / HOUR),
    }
}
