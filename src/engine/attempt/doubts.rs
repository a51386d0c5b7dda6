//! Failed conditions that do not mean what the handler intends, and their errors.
//!
//! The store judges each failed write by its item. This module adds what depends on the whole
//! transaction.

use crate::error::{Error, ErrorKind, ObstacleKind};
use crate::transaction::failed_condition::Doubt;
use crate::transaction::write::{Write, name_of};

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
    let is_of_item = |(_, write): &(usize, &Write)| !write.is_guard_of_message();
    if outdated.iter().all(is_of_item) && holding.iter().any(is_of_item) {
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
        let obstacle = obstacle(*doubt, writes.get(*at));
        (doubt.is_final(), obstacle.is_some())
    };
    doubts.into_iter().min_by_key(lasts)
}

/// Returns the obstacle that a doubt about this write is. Any other doubt is simply retried.
fn obstacle(doubt: Doubt, write: Option<&Write>) -> Option<ObstacleKind> {
    match doubt {
        _ if doubt.is_final() => Some(ObstacleKind::FinalGuard),
        Doubt::OtherOrder if write?.is_put_if_newer() => Some(ObstacleKind::UnorderedVersions),
        _ => None,
    }
}

/// Returns the error for a doubt about the write at `position`. `may_add_or_else` says whether the
/// mode allows alternatives, and the transaction has none.
pub(super) fn error(
    doubt: Doubt,
    position: usize,
    writes: &[Write],
    may_add_or_else: bool,
) -> Error {
    let write = name_of(position, writes);
    let (what, advice) = match doubt {
        Doubt::AmountAsText => (
            format!(
                "the condition of {write} can't compare two amounts, because one or both are strings"
            ),
            "Decimal types are stored as strings unless you wrap them in `Number`, both in the item \
             and in the condition",
        ),
        Doubt::OtherType => (
            format!(
                "the stored version can't be compared with the version in {write}, because their types differ"
            ),
            "Usually they are a string and a number. Fix the item or the message, and store versions \
             as numbers",
        ),
        Doubt::OtherOrder => (
            format!(
                "the stored version can't be compared with the version in {write}, because DynamoDB \
                 sorts strings byte by byte, which does not order \"9\" and \"10\", or times in two \
                 formats or zones"
            ),
            "Store the version as a number, in a new attribute",
        ),
        Doubt::NoItem => (
            format!("the version guard of {write} failed only because the item does not exist"),
            "To create the item, begin the guard with `attribute_not_exists(version) OR`",
        ),
        Doubt::NoVersion => (
            format!(
                "the version guard of {write} failed, but the stored version is missing or NULL"
            ),
            "Give the item a version. Or remove a NULL from the item, and let the guard accept a \
             missing version, as in `attribute_not_exists(version) OR …`",
        ),
        Doubt::Early => (
            format!(
                "the version guard of {write} expects a version that the item does not have yet"
            ),
            "The message succeeds once the one before it has arrived. If that one is lost, send it \
             again",
        ),
        Doubt::OtherPart => (
            format!(
                "the version guard of {write} failed because of a part that tests no version, so the \
                 message may not be outdated"
            ),
            "Check what that part tests in the item, and the type of its value",
        ),
        Doubt::Tie => (
            format!("the item of {write} already has this version, but with other contents"),
            "Use a finer version, so that no two changes have the same one. If any of the tied \
             messages will do, add `.if_stale(Transaction::new())`, which keeps the stored item and \
             drops this message",
        ),
        Doubt::OtherGuardHolds => (
            format!("{write} is outdated, but the version guard of another write holds"),
            "Commit independent items separately, each in a `run` or a message of its own. If one \
             outdated item makes the whole message outdated, add `.if_stale(Transaction::new())`",
        ),
    };
    // An `or_else` would also be committed for the failed condition of any other write.
    let is_only_condition = writes.iter().filter(|write| write.has_condition()).count() == 1;
    let is_own_guard = writes
        .get(position)
        .is_some_and(|write| !write.is_put_if_newer());
    let may_be_meant = matches!(doubt, Doubt::NoItem | Doubt::NoVersion | Doubt::OtherPart);
    let or_else = if may_be_meant && is_own_guard && is_only_condition && may_add_or_else {
        ". To drop the message whenever this condition is false, replace `stale_if_condition_fails` \
         with `.or_else(Transaction::new())`"
    } else {
        ""
    };
    let error = Error::new(
        ErrorKind::Condition,
        format!("{what}; nothing was written. {advice}{or_else}. More: docs/outcomes.md#condition"),
    );
    match obstacle(doubt, writes.get(position)) {
        Some(obstacle) => error.with_obstacle(obstacle),
        None => error,
    }
}
