//! The messages that a redrive leaves in the dead-letter queue for a person to decide on.
//!
//! [`Counts`] stores most held messages in the fields of the JSON output. This module turns them
//! into one printed line each.

use super::counts::Counts;
use super::forecast::{EXPIRED, LOSES_STEPS, OVERTAKES};
use super::hold::Hold;
use super::{conflicts, notes};
use crate::explain::Topic;

/// Returns all held messages of a redrive, sorted by their reason.
pub(super) fn all(counts: &Counts) -> Vec<Hold> {
    let mut all = counts.held.clone();
    for (id, rival) in &counts.conflicts {
        let mut why = conflicts::summary(rival, counts.unknown_source > 0);
        if counts.sent.contains(rival) {
            why += &format!("; {rival} was moved before {id} could be read");
        }
        all.push(Hold::new(id, Topic::Conflict, &why));
    }
    for (id, rival) in &counts.moved_rivals {
        all.push(Hold::new(id, Topic::EarlierRedrive, &notes::summary(rival)));
    }
    for (id, risk) in &counts.unaccepted {
        all.push(Hold::new(id, Topic::NeedsAccept, &format!("it {risk}")));
    }
    for (id, why) in &counts.refusals {
        all.push(Hold::new(id, Topic::Rejected, why));
    }
    for (ids, reason, why) in [
        (&counts.expired, Topic::Expired, EXPIRED),
        (&counts.overtaking, Topic::KeyInUse, OVERTAKES),
        (&counts.kept_for_steps, Topic::NoRoom, LOSES_STEPS),
    ] {
        all.extend(ids.iter().map(|id| Hold::new(id, reason, why)));
    }
    all.sort();
    all
}
