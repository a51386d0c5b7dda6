//! The error with which the crate itself refuses a step, a `run` or a commit.
//!
//! The handler gets it in place of a step's result. `StepContext` decides when to refuse.

use std::fmt;

use super::StepName;
use crate::error::Refused;

/// The error of a step that the crate has refused, as opposed to the error of its call.
#[derive(Clone, Debug)]
pub(crate) struct StepBlocked {
    pub(super) why: String,
    /// Whether a retry would fail too, because a step is done and its stored result is unreadable.
    pub(crate) is_final: bool,
}

impl StepBlocked {
    /// Returns a refusal after which a later attempt may succeed.
    pub(super) fn for_now(why: String) -> Self {
        Self {
            why,
            is_final: false,
        }
    }

    pub(crate) fn duration(&self) -> Refused {
        if self.is_final {
            Refused::ResultLost
        } else {
            Refused::ForNow
        }
    }

    /// Returns the error for a handler that has not run these steps, although an earlier attempt
    /// has begun them (S4, S9, S10).
    pub(crate) fn skipped(steps: &[StepName]) -> Self {
        let rule = if steps.iter().any(|step| step.is_from_nested_run) {
            "repeat that `run` call, with the same key"
        } else {
            "run the same steps in the same order"
        };
        Self::for_now(format!(
            "the handler has not reached {}, which an earlier attempt has begun. Every attempt \
             must {rule}, so correct the handler. If the message is still stuck, follow the \
             manual, and undo no call before the message is completed. More: \
             docs/steps.md#if-a-message-is-stuck-on-a-step",
            StepName::list(steps)
        ))
    }

    /// Returns the error for a later step or `run` that may not begin because of this error. `call`
    /// is how the new error's text names that step or `run`.
    pub(super) fn for_call(&self, call: &dyn fmt::Display) -> Self {
        Self {
            why: format!("{call} was not begun after this error: {self}"),
            is_final: self.is_final,
        }
    }
}

impl fmt::Display for StepBlocked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.why)
    }
}

impl std::error::Error for StepBlocked {}
