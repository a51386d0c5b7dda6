//! The reason why a step gives its handler no result.

use std::fmt;

use super::StepName;

/// The error of a step that the crate has refused, as opposed to the error of its call.
#[derive(Clone, Debug)]
pub(crate) struct StepBlocked {
    pub(super) why: String,
    /// No later attempt can have the result, either.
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

    /// Returns why an attempt that has skipped these steps of an earlier one can't go on (S4, S9, S10).
    pub(crate) fn skipped(steps: &[StepName]) -> Self {
        Self::for_now(format!(
            "the handler has not reached {}, which an earlier attempt has begun. Every attempt \
             has to run the same steps in the same order, so correct the handler and deliver the \
             message again. More: docs/steps.md#if-a-message-is-stuck-on-a-step",
            StepName::list(steps)
        ))
    }

    /// Returns the refusal of a call that follows this one.
    pub(super) fn of_call(&self, call: &dyn fmt::Display) -> Self {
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
