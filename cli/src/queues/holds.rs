//! The messages that a redrive leaves in the dead-letter queue for a person to decide on.

use std::fmt;

use lambda_idempotency::{Forecast, Preview};

use super::counts::Counts;
use super::forecast::{LOSES_STEPS, OVERTAKES, has_unreadable_record};
use super::sources::UNKNOWN_SOURCE;
use super::{conflicts, notes};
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

    /// For a message that would not run, and is not known to be done.
    pub(super) fn undone(id: &str, preview: &Preview) -> Self {
        let (reason, why) = match &preview.forecast {
            _ if preview.is_parked => (Topic::Parked, "its key belongs to a parked stream record"),
            _ if preview.is_done_with_another_payload => (
                Topic::BodyDiffers,
                "its key was completed with a different body",
            ),
            Forecast::InProgress(_) => (Topic::InProgress, "a running attempt holds its key"),
            Forecast::Fail(error) if error.is_payload_mismatch() => {
                (Topic::BodyDiffers, "its key was used with a different body")
            }
            _ if has_unreadable_record(preview) => (Topic::Unreadable, "its record can't be read"),
            _ if preview.record_id.is_none() => (
                Topic::NoKey,
                "it lacks what --key, --envelope or --fingerprint-at names",
            ),
            _ => (Topic::Unreadable, "the function would fail at its record"),
        };
        Self::new(id, reason, why)
    }

    pub(super) fn waiting(id: &str) -> Self {
        Self::new(
            id,
            Topic::Waiting,
            "an earlier message of its message group is not done",
        )
    }

    pub(super) fn of_unknown_source(id: &str) -> Self {
        Self::new(id, Topic::UnknownSource, UNKNOWN_SOURCE)
    }

    /// Returns all held messages of a redrive, sorted by their reason.
    pub(super) fn all(counts: &Counts) -> Vec<Self> {
        let mut all = counts.held.clone();
        for (id, rival) in &counts.conflicts {
            let mut why = conflicts::summary(rival, counts.unknown_source > 0);
            if counts.sent.contains(rival) {
                why += &format!("; {rival} was moved before {id} could be read");
            }
            all.push(Self::new(id, Topic::Conflict, &why));
        }
        for (id, rival) in &counts.moved_rivals {
            all.push(Self::new(id, Topic::EarlierRedrive, &notes::summary(rival)));
        }
        for (id, risk) in &counts.unaccepted {
            all.push(Self::new(id, Topic::NeedsAccept, &format!("it {risk}")));
        }
        for (id, why) in &counts.refusals {
            all.push(Self::new(id, Topic::Rejected, why));
        }
        let expired = "its record has expired or soon will, so a redrive can repeat its work";
        for (ids, reason, why) in [
            (&counts.expired, Topic::Expired, expired),
            (&counts.overtaking, Topic::KeyInUse, OVERTAKES),
            (&counts.kept_for_steps, Topic::NoRoom, LOSES_STEPS),
        ] {
            all.extend(ids.iter().map(|id| Self::new(id, reason, why)));
        }
        all.sort();
        all
    }
}

impl fmt::Display for Hold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { reason, id, why } = self;
        write!(f, "held  {id}  {}  {}", reason.name(), reason.after(why))
    }
}
