//! Failed conditions that do not mean what the handler intends, and their errors.
//!
//! The store judges each failed write by its item. This module adds what depends on the whole
//! transaction.

use crate::error::{ConditionError, Error, Remedies, SuspectCondition, SuspectWrite};
use crate::transaction::write::{Write, describe_write};

/// Returns the suspect condition that fails the message, with the position of its write. `suspects`
/// are those that the store has found in the `failed` ones among `writes`.
pub(super) fn deciding(
    writes: &[Write],
    failed: &[usize],
    mut suspects: Vec<(usize, SuspectCondition)>,
    has_if_stale: bool,
) -> Option<(usize, SuspectCondition)> {
    let guards = writes.iter().enumerate();
    let guards = guards.filter(|(_, write)| write.is_version_guard());
    let (outdated, holding): (Vec<_>, Vec<_>) = guards.partition(|(at, _)| failed.contains(at));
    let guards_one_item = |(_, write): &(usize, &Write)| !write.guards_whole_message();
    if outdated.iter().all(guards_one_item) && holding.iter().any(guards_one_item) {
        suspects.extend(
            outdated
                .first()
                .map(|(at, _)| (*at, SuspectCondition::OtherGuardHolds)),
        );
    }
    // With `if_stale`, the handler has said what it wants if any item is as new as the message.
    suspects.retain(|(_, suspect)| !(has_if_stale && suspect.takes_if_stale()));
    // If another suspect condition can pass, the message has to wait for that.
    let lasts = |(at, suspect): &(usize, SuspectCondition)| {
        let obstacle = suspect.obstacle(writes.get(*at).is_some_and(Write::is_put_if_newer));
        (suspect.is_final(), obstacle.is_some())
    };
    suspects.into_iter().min_by_key(lasts)
}

/// Returns the error for the suspect condition of the write at `position`.
pub(super) fn error(
    suspect: SuspectCondition,
    position: usize,
    writes: &[Write],
    remedies: Remedies,
) -> Error {
    let write = SuspectWrite {
        condition: suspect,
        name: describe_write(position, writes),
        is_put_if_newer: writes.get(position).is_some_and(Write::is_put_if_newer),
        remedies,
    };
    ConditionError::Suspect(write).into()
}
