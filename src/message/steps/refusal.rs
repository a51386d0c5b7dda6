//! The reason why a step gives its handler no result.

use std::fmt;

/// The error of a step that the crate has refused, as opposed to the error of its call.
#[derive(Clone, Debug)]
pub(crate) struct StepRefusal {
    pub(super) why: String,
    /// No later attempt can have the result, either.
    pub(crate) is_final: bool,
}

impl StepRefusal {
    /// Returns the refusal of a call that follows this one.
    pub(super) fn of_call(&self, call: &dyn fmt::Display) -> Self {
        Self {
            why: format!("{call} was not begun after this error: {self}"),
            is_final: self.is_final,
        }
    }
}

impl fmt::Display for StepRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.why)
    }
}

impl std::error::Error for StepRefusal {}
