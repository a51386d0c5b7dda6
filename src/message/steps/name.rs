//! The name of a step in errors and logs. It may be made of the message, so it is hidden as keys are.

use std::fmt;
use std::panic::Location;

use crate::protocol::record::sha256_of;

/// The name of a step, and its place in the user's code.
#[derive(Clone)]
pub(crate) struct StepName {
    pub(crate) text: String,
    /// Absent for a step that only an earlier attempt has made.
    pub(super) location: Option<&'static Location<'static>>,
    /// `log_keys` is set.
    pub(super) is_shown: bool,
}

impl StepName {
    pub(crate) fn is_of_earlier_attempt(&self) -> bool {
        self.location.is_none()
    }

    /// Names these steps in a sentence.
    pub(crate) fn list(names: &[Self]) -> String {
        /// More than these are no help.
        const MOST: usize = 5;
        let named: Vec<String> = names.iter().take(MOST).map(Self::to_string).collect();
        match names.len().saturating_sub(MOST) {
            0 => named.join(", "),
            more => format!("{} and {more} more", named.join(", ")),
        }
    }
}

impl fmt::Display for StepName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_shown {
            write!(f, "the step {:?}", self.text)?;
        } else {
            write!(f, "the step sha256:{:.8}", sha256_of(&self.text))?;
        }
        match self.location {
            Some(location) => write!(f, " at {}:{}", location.file(), location.line()),
            None => Ok(()),
        }
    }
}
