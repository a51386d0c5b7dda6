//! The error of a handler, or of the closure of a `run`, that has returned an error of its own.

use std::fmt;

use super::ErrorKind;

/// The start of the error for a failed handler. `SqsRetries` stores that error in the attribute
/// `FailureReason` of a dead letter, and the CLI recognizes the dead letters of stored format 1 by
/// these words.
pub const HANDLER_FAILED: &str = "the handler failed";

pub(crate) struct HandlerFailure {
    /// Whether the handler has marked its error as permanent.
    pub(crate) is_permanent: bool,
    /// Why even a permanent error has to be retried: a call may have taken effect (S5).
    pub(crate) unsettled: Option<Unsettled>,
}

pub(crate) enum Unsettled {
    /// These steps have no result, and this attempt has created at least one of them.
    OpenSteps { names: String },
    /// The handler has not reached the steps of an earlier attempt.
    SkippedSteps { error: String },
    /// A step or a `run` has failed with a temporary error.
    FailedCall,
    /// The crate has blocked a step for a temporary reason.
    BlockedStep,
}

impl HandlerFailure {
    pub(super) fn kind(&self) -> ErrorKind {
        match (self.is_permanent, &self.unsettled) {
            (false, _) => ErrorKind::Handler,
            (true, None) => ErrorKind::PermanentHandler,
            // The next attempt has to find out whether the call has taken effect.
            (true, Some(_)) => ErrorKind::Step,
        }
    }
}

impl fmt::Display for HandlerFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const RETRIED: &str = "the handler's permanent error is treated as temporary, because";
        match &self.unsettled {
            Some(Unsettled::OpenSteps { names }) => write!(
                f,
                "{HANDLER_FAILED} without the result of {names} (even a permanent error is retried in \
                 this case: await each step, with `join!` instead of `try_join!`, and put a timeout \
                 inside the step)"
            ),
            Some(Unsettled::SkippedSteps { error }) if self.is_permanent => {
                write!(f, "{RETRIED} {error}")
            }
            Some(Unsettled::FailedCall) if self.is_permanent => write!(
                f,
                "{RETRIED} a step has failed with a temporary error, such as a timeout"
            ),
            _ => f.write_str(HANDLER_FAILED),
        }
    }
}
