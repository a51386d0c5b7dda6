//! A message that a redrive leaves in the dead-letter queue for a person to decide on.

use std::fmt;

use super::forecast::WAITING;
use super::sources::UNKNOWN_SOURCE;
use crate::explain::Topic;

/// A held message, which is one line of the output.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Hold {
    reason: Topic,
    id: String,
    why: String,
}

impl Hold {
    pub(super) fn new(id: &str, reason: Topic, why: &str) -> Self {
        Self {
            reason,
            id: id.to_owned(),
            why: why.to_owned(),
        }
    }

    pub(super) fn waiting(id: &str) -> Self {
        Self::new(id, Topic::Waiting, WAITING)
    }

    pub(super) fn of_unknown_source(id: &str) -> Self {
        Self::new(id, Topic::UnknownSource, UNKNOWN_SOURCE)
    }
}

impl fmt::Display for Hold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { reason, id, why } = self;
        write!(f, "held  {id}  {}  {}", reason.name(), reason.after(why))
    }
}
