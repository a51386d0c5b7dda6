//! Failed conditions that do not mean what the handler intends, and their errors.
//!
//! The store judges each failed write by its item. This module adds what depends on the whole
//! transaction.

use crate::error::{ConditionError, Doubt, DoubtfulWrite, Error, Remedies};
use crate::transaction::write::{Write, describe_write};

/// Returns the doubt that fails the message, with the position of its write. `doubts` are those of
/// the store, about the `failed` ones among `writes`.
pub(super) fn deciding(
    writes: &[Write],
    failed: &[usize],
    mut doubts: Vec<(usize, Doubt)>,
    has_if_stale: bool,
) -> Option<(usize, Doubt)> {
    let guards = writes.iter().enumerate();
    let guards = guards.filter(|(_, write)| write.is_version_guard());
    let (outdated, holding): (Vec<_>, Vec<_>) = guards.partition(|(at, _)| failed.contains(at));
    let guards_one_item = |(_, write): &(usize, &Write)| !write.guards_whole_message();
    if outdated.iter().all(guards_one_item) && holding.iter().any(guards_one_item) {
        doubts.extend(
            outdated
                .first()
                .map(|(at, _)| (*at, Doubt::OtherGuardHolds)),
        );
    }
    // With `if_stale`, the handler has said what it wants if any guard fails.
    doubts.retain(|(_, doubt)| !(has_if_stale && doubt.is_final()));
    // If another doubt can pass, the message has to wait for that.
    let lasts = |(at, doubt): &(usize, Doubt)| {
        let obstacle = doubt.obstacle(writes.get(*at).is_some_and(Write::is_put_if_newer));
        (doubt.is_final(), obstacle.is_some())
    };
    doubts.into_iter().min_by_key(lasts)
}

/// Returns the error for a doubt about the write at `position`.
pub(super) fn error(doubt: Doubt, position: usize, writes: &[Write], remedies: Remedies) -> Error {
    let doubtful = DoubtfulWrite {
        doubt,
        name: describe_write(position, writes),
        is_put_if_newer: writes.get(position).is_some_and(Write::is_put_if_newer),
        remedies,
    };
    ConditionError::Doubtful(doubtful).into()
}
