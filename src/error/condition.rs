//! The errors of a commit in which a condition of the handler's writes has failed.

use std::fmt;

use super::ObstacleKind;

/// Each variant names its writes in words, such as `write 1 of 2 (update on "orders")`.
pub(crate) enum ConditionError {
    /// No alternative follows the handler's transaction, or the alternative with this number.
    NoAlternative {
        writes: String,
        alternative: Option<u32>,
        remedies: Remedies,
    },
    /// The opposite conditions of an alternative still fail after the last restart (G6).
    ItemKeepsChanging {
        writes: String,
        restarts: u32,
    },
    /// The conditions are marked as optimistic locks.
    LostRace {
        writes: String,
    },
    Suspect(SuspectWrite),
}

/// A write whose failed condition does not mean what its author intends.
pub(crate) struct SuspectWrite {
    pub(crate) condition: SuspectCondition,
    pub(crate) name: String,
    pub(crate) is_put_if_newer: bool,
    pub(crate) remedies: Remedies,
}

/// What the handler could safely add to its transaction. An error offers nothing else.
#[derive(Clone, Copy)]
pub(crate) struct Remedies {
    /// An `or_else` that only one condition leads to.
    pub(crate) or_else: bool,
    /// An empty `if_stale` that only one version guard leads to.
    pub(crate) if_stale: bool,
    /// An optimistic lock, such as that of a `Snapshot`.
    pub(crate) lock: bool,
}

/// Why a false condition does not mean what its author intends. The message then fails: it is not
/// stale, and no alternative is committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SuspectCondition {
    /// Two numbers compare wrongly, because one or both are strings.
    AmountAsText,
    /// The two versions have different types.
    OtherType,
    /// The two versions are strings that DynamoDB can't order as they are meant.
    OtherOrder,
    /// The new version is the later time, but the smaller number, because its unit is coarser.
    CoarserUnit {
        /// The name of the finer unit, such as `milliseconds`.
        stored_unit: &'static str,
    },
    /// The guard needs a version, and the item does not exist.
    NoItem,
    /// The guard needs a version, and the item has none, or has NULL.
    NoVersion,
    /// The guard expects a version that the item does not have yet.
    Early,
    /// The guard is false because of a part that tests no version.
    OtherPart,
    /// The item has this very version, and the write would change the item.
    Tie,
    /// The item is newer, but the guard of another write holds.
    OtherGuardHolds,
}

impl SuspectCondition {
    /// Returns whether each retry of the message fails in the same way, without anyone's mistake
    /// that could be repaired in the meantime.
    pub(crate) fn is_final(self) -> bool {
        self.takes_if_stale() || matches!(self, Self::CoarserUnit { .. })
    }

    /// Returns whether an `if_stale` is committed instead of the failure. That needs an item that is at
    /// least as new as the message.
    pub(crate) fn takes_if_stale(self) -> bool {
        matches!(self, Self::Tie | Self::OtherGuardHolds)
    }

    /// Returns the obstacle that this condition is. Any other suspect condition is simply retried.
    pub(crate) fn obstacle(self, is_put_if_newer: bool) -> Option<ObstacleKind> {
        if self.is_final() {
            Some(ObstacleKind::FinalGuard)
        } else {
            (self == Self::OtherOrder && is_put_if_newer).then_some(ObstacleKind::UnorderedVersions)
        }
    }
}

impl ConditionError {
    pub(super) fn obstacle(&self) -> Option<ObstacleKind> {
        match self {
            Self::Suspect(write) => write.condition.obstacle(write.is_put_if_newer),
            Self::NoAlternative { .. } | Self::ItemKeepsChanging { .. } | Self::LostRace { .. } => {
                None
            }
        }
    }
}

impl fmt::Display for ConditionError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoAlternative {
                writes,
                alternative,
                remedies,
            } => {
                write!(f, "the condition of {writes} ")?;
                match alternative {
                    Some(number) => write!(
                        f,
                        "in alternative {number} failed, too, and no other follows"
                    )?,
                    None => f.write_str("failed and the handler gave no alternative")?,
                }
                f.write_str("; nothing was written. ")?;
                if remedies.or_else {
                    f.write_str(
                        "If no message should wait for this condition, say with `or_else` what to write instead. ",
                    )?;
                } else if remedies.lock {
                    f.write_str(
                        "If that is an ordinary case, read the items with a `Snapshot`, and decide in the handler. ",
                    )?;
                }
                if remedies.lock {
                    f.write_str(
                        "If the condition is an optimistic lock, mark it with `rerun_if_condition_fails`. ",
                    )?;
                }
                f.write_str("More: docs/outcomes.md#condition")
            }
            Self::ItemKeepsChanging { writes, restarts } => write!(
                f,
                "other writers keep changing the item of {writes} in an alternative, so nothing was written. \
                 The condition that had failed on that item was true again before the alternative could be \
                 committed, even after {restarts} restarts. Read the item with a `Snapshot`, and decide in \
                 the handler. More: docs/effects.md#if-the-alternative-writes-the-same-item"
            ),
            Self::LostRace { writes } => write!(
                f,
                "the condition of {writes} failed, so nothing was written and the work can run again. \
                 Usually another writer has changed the item since it was read. If the condition fails \
                 every time, check that each run reads the whole item from the table, and that a condition \
                 of your own tests only for a change. More: docs/contention.md#if-a-message-keeps-losing"
            ),
            Self::Suspect(write) => write.fmt(f),
        }
    }
}

impl fmt::Display for SuspectWrite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            condition,
            name: write,
            ..
        } = self;
        let (problem, advice) = match condition {
            SuspectCondition::AmountAsText => (
                format!(
                    "the condition of {write} can't compare two amounts, because one or both are strings"
                ),
                "Decimal types are stored as strings unless you wrap them in `Number`, both in the item \
                 and in the condition",
            ),
            SuspectCondition::OtherType => (
                format!(
                    "the stored version can't be compared with the version in {write}, because their types differ"
                ),
                "Usually they are a string and a number. Fix the item or the message, and store versions \
                 as numbers",
            ),
            SuspectCondition::OtherOrder => (
                format!(
                    "the stored version can't be compared with the version in {write}, because DynamoDB \
                     sorts strings byte by byte, which does not order \"9\" and \"10\", or times in two \
                     formats or zones"
                ),
                "Store the version as a number, in a new attribute, which each stored item must get first",
            ),
            SuspectCondition::CoarserUnit { stored_unit } => (
                format!(
                    "the version in {write} is a later time than the stored version, but is a smaller \
                     number, because its unit is coarser"
                ),
                &*format!("Have each producer use {stored_unit} for new changes"),
            ),
            SuspectCondition::NoItem => (
                format!("the version guard of {write} failed only because the item does not exist"),
                "If the message may create the item, begin the guard with `attribute_not_exists(id) OR`, where \
                 `id` is the partition key, but only for the first version if the guard expects the previous one",
            ),
            SuspectCondition::NoVersion => (
                format!(
                    "the version guard of {write} failed, but the stored version is missing or NULL"
                ),
                "Give the item the version of its last applied message",
            ),
            SuspectCondition::Early => (
                format!(
                    "the version guard of {write} expects a version that the item does not have yet"
                ),
                "The message succeeds once the one before it has arrived. If that one is lost, send it \
                 again",
            ),
            SuspectCondition::OtherPart => (
                format!(
                    "the version guard of {write} failed because of a part that tests no version, so the \
                     message may not be outdated"
                ),
                "Check what that part tests in the item, and the type of its value",
            ),
            SuspectCondition::Tie => (
                format!("the item of {write} already has this version, but with other contents"),
                "Have the producer give each change a version that is higher than the one before",
            ),
            SuspectCondition::OtherGuardHolds => (
                format!("{write} is outdated, but the version guard of another write holds"),
                "If the items are independent, they must be committed separately. If one outdated item \
                 always makes the whole message outdated, add `.if_stale(Transaction::new())`",
            ),
        };
        let way_to_drop = match condition {
            SuspectCondition::NoItem
            | SuspectCondition::NoVersion
            | SuspectCondition::OtherPart
                if self.remedies.or_else && !self.is_put_if_newer =>
            {
                ". To drop the message whenever this condition is false, replace `stale_if_condition_fails` \
                 with `.or_else(Transaction::new())`"
            }
            SuspectCondition::Tie if self.remedies.if_stale => {
                ". If any of the tied messages will do, and no message has a second guard, add \
                 `.if_stale(Transaction::new())`, which keeps the stored item and drops this message"
            }
            _ => "",
        };
        let section = match condition {
            SuspectCondition::OtherOrder | SuspectCondition::NoVersion => {
                "docs/changing.md#add-a-guard-to-existing-items"
            }
            SuspectCondition::CoarserUnit { .. } => {
                "docs/versions.md#if-versions-are-times-in-different-units"
            }
            SuspectCondition::OtherGuardHolds => "docs/versions.md#if-a-message-has-several-guards",
            _ => "docs/outcomes.md#condition",
        };
        write!(
            f,
            "{problem}; nothing was written. {advice}{way_to_drop}. More: {section}"
        )
    }
}
