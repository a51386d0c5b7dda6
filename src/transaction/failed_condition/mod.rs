//! Decides whether a condition that DynamoDB has found to be false means what its author intends.
//!
//! Suppose that a version guard compares the number `8` with the stored string `"7"`. DynamoDB only
//! says that the condition is false, and the newer message would be dropped as stale. So the crate
//! asks for the stored item and looks at the condition again. `guard.rs` checks that the item proves
//! the message to be outdated, and `tie.rs` that a message with the same version changes nothing.
//! `amounts.rs` checks the conditions that have no version. `evaluator.rs` says what DynamoDB makes
//! of a condition.
//!
//! Below, `ours` is a value from the write and `stored` is a value from the table.

mod amounts;
pub(crate) mod evaluator;
mod guard;
mod tie;

use aws_sdk_dynamodb::types::AttributeValue;

use self::evaluator::{Evaluator, condition_holds, find};
use self::guard::Guard;
use super::expression::{
    Action, Comparator, Comparison, Condition, Segment, parse_condition, parse_update,
};
use super::item::Item;
use super::write::{Kind, Opposites, Write};
use crate::error::SuspectCondition;

impl Write {
    /// Returns whether this write of an alternative has failed because another writer has made a
    /// remembered condition true, so that the chain must start again (G6). `stored` is the item that
    /// DynamoDB has returned.
    pub(crate) fn needs_restart(&self, stored: Option<&Item>) -> bool {
        let Some(Opposites { given, failed }) = self.opposites.as_deref() else {
            return false;
        };
        // If the handler's own condition is true, only an opposite can have failed.
        !given.has_condition()
            || condition_holds(given, stored)
            || failed.iter().any(|failed| condition_holds(failed, stored))
    }

    /// Returns why the failure of this write's condition can't be trusted, given the `stored` item
    /// that DynamoDB has returned. If an expression can't be parsed, DynamoDB's answer counts.
    pub(crate) fn suspect_condition(&self, stored: Option<&Item>) -> Option<SuspectCondition> {
        // The chain starts again, and the handler's own condition is judged then (G6).
        if self.needs_restart(stored) {
            return None;
        }
        let write = self.as_given();
        let expressions = write.expressions();
        let condition = parse_condition(expressions.condition?).ok()?;
        let actions = expressions.update.map(parse_update).transpose().ok()?;
        let failed = FalseCondition {
            write,
            condition: &condition.root,
            actions: actions.as_deref().unwrap_or_default(),
            evaluator: Evaluator::new(write, stored),
        };
        if !self.is_version_guard() {
            return failed.suspect_amount();
        }
        if self.kind() == Kind::Delete && failed.evaluator.stored.is_none() {
            return None;
        }
        match Guard::analyze(&failed) {
            Some(guard) => guard.suspect_condition(),
            // A guard without a version, such as `expires > :now`, is the user's explicit choice.
            None => failed.suspect_amount().or_else(|| failed.suspect_order()),
        }
    }
}

/// A condition that DynamoDB has found to be false, and the item that it was checked against.
struct FalseCondition<'a> {
    write: &'a Write,
    condition: &'a Condition<'a>,
    /// The actions of an update. Any other write has none.
    actions: &'a [Action<'a>],
    evaluator: Evaluator<'a>,
}

/// A comparison of an attribute with a value: `stored <comparator> ours`.
struct Compared<'a> {
    path: Vec<Segment<'a>>,
    /// The value at `path`, if the stored item has one.
    stored: Option<&'a AttributeValue>,
    comparator: Comparator,
    ours: &'a AttributeValue,
}

impl<'a> FalseCondition<'a> {
    /// Returns each comparison of an attribute with a value.
    fn compared(&self) -> impl Iterator<Item = Compared<'a>> {
        let comparisons = self.condition.comparisons();
        comparisons.filter_map(|comparison| self.identify(comparison))
    }

    /// Looks up both sides of a comparison. Returns `None` unless it compares a path with a value.
    fn identify(&self, comparison: Comparison<'a>) -> Option<Compared<'a>> {
        let path = self.evaluator.resolve(comparison.left.as_path()?);
        Some(Compared {
            stored: find(&path, self.evaluator.stored),
            path,
            comparator: comparison.comparator,
            ours: self.evaluator.value(comparison.right)?,
        })
    }
}
