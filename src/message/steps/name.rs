//! How errors and logs name a step.
//!
//! A step's name may contain data from the message, such as an order id. Like a key, it is
//! therefore shown as a hash unless `log_keys` is set. The file and line of the step are added if
//! known.

use std::fmt;
use std::panic::Location;

use crate::protocol::hash::sha256;

/// The name of a step, and its place in the user's code.
#[derive(Clone)]
pub(crate) struct StepName {
    pub(crate) text: String,
    /// Where the handler has created the step. `None` for a step that is known only from the
    /// record.
    pub(super) location: Option<&'static Location<'static>>,
    /// Whether the name is shown as it is, and not as a hash (`log_keys`).
    pub(super) is_shown: bool,
    /// Whether the step is known from the record of a `run` inside the handler.
    pub(super) is_from_nested_run: bool,
}

impl StepName {
    pub(crate) fn is_from_earlier_attempt(&self) -> bool {
        self.location.is_none()
    }

    /// Lists the first few of these steps for an error message, and counts the rest.
    pub(crate) fn list(names: &[Self]) -> String {
        const MAX_LISTED: usize = 5;
        let named: Vec<String> = names.iter().take(MAX_LISTED).map(Self::to_string).collect();
        match names.len().saturating_sub(MAX_LISTED) {
            0 => named.join(", "),
            more => format!("{} and {more} more", named.join(", ")),
        }
    }
}

/// Returns what errors and logs show in place of the name of a step.
#[must_use]
pub fn hashed_step_name(name: &str) -> String {
    format!("sha256:{:.8}", sha256(name))
}

impl fmt::Display for StepName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_shown {
            write!(f, "the step {:?}", self.text)?;
        } else {
            write!(f, "the step {}", hashed_step_name(&self.text))?;
        }
        match self.location {
            Some(location) => write!(f, " at {}:{}", location.file(), location.line()),
            None if self.is_from_nested_run => f.write_str(" of an unfinished `run` call"),
            None => Ok(()),
        }
    }
}
