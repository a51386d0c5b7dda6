//! Decides whether a condition that DynamoDB has found to be false means what its author intends.
//!
//! Suppose that a version guard compares the number `8` with the stored string `"7"`. DynamoDB only
//! says that the condition is false, and the newer message would be dropped as stale. So the crate
//! asks for the stored item and looks at the condition again. `guard.rs` checks that the item proves
//! the message to be outdated, and `tie.rs` that a message with the same version changes nothing.
//! `amounts.rs` checks the conditions that have no version.
//!
//! Below, `ours` is a value from the write and `stored` is a value from the table.

mod amounts;
mod guard;
mod tie;

use aws_sdk_dynamodb::types::AttributeValue;

use self::guard::Guard;
use super::expression::{
    Action, Comparator, Comparison, Condition, Operand, Path, Predicate, Segment, parse_condition,
    parse_update,
};
use super::item::Item;
use super::write::{Kind, Write};
use crate::error::Doubt;

impl Write {
    /// Returns why the failure of this write's condition can't be trusted, given the `stored` item
    /// that DynamoDB has returned. If an expression can't be parsed, DynamoDB's answer counts.
    pub(crate) fn doubt(&self, stored: Option<&Item>) -> Option<Doubt> {
        // The chain starts again, and the handler's own condition is judged then (G6).
        if self.has_opposite_condition() {
            return None;
        }
        let expressions = self.expressions();
        let condition = parse_condition(expressions.condition?).ok()?;
        let actions = expressions.update.map(parse_update).transpose().ok()?;
        let failed = FalseCondition {
            write: self,
            condition: &condition.root,
            actions: actions.as_deref().unwrap_or_default(),
            stored: stored.filter(|item| !item.is_empty()),
        };
        if !self.is_version_guard() {
            return failed.amount_doubt();
        }
        if self.kind() == Kind::Delete && failed.stored.is_none() {
            return None;
        }
        match Guard::analyze(&failed) {
            Some(guard) => guard.doubt(),
            // A guard without a version, such as `expires > :now`, is the user's explicit choice.
            None => failed.amount_doubt().or_else(|| failed.order_doubt()),
        }
    }
}

/// A condition that DynamoDB has found to be false, and the item that it was checked against.
struct FalseCondition<'a> {
    write: &'a Write,
    condition: &'a Condition<'a>,
    /// The actions of an update. Any other write has none.
    actions: &'a [Action<'a>],
    stored: Option<&'a Item>,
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
        let path = self.resolve(comparison.left.as_path()?);
        Some(Compared {
            stored: find(&path, self.stored),
            path,
            comparator: comparison.comparator,
            ours: self.value(comparison.right)?,
        })
    }

    fn value(&self, operand: &Operand<'_>) -> Option<&'a AttributeValue> {
        operand.value_in(self.write.expression_values()?)
    }

    /// Returns the segments of a path, with the names that its placeholders stand for.
    fn resolve(&self, path: &Path<'a>) -> Vec<Segment<'a>> {
        let names = self.write.expressions().names;
        let segments = path.segments.iter();
        segments.map(|segment| segment.resolved(names)).collect()
    }

    fn stored_at(&self, path: &Path<'a>) -> Option<&'a AttributeValue> {
        find(&self.resolve(path), self.stored)
    }
}

/// Returns the value at a path in `item`.
fn find<'a>(path: &[Segment<'_>], item: Option<&'a Item>) -> Option<&'a AttributeValue> {
    let (Segment::Name(attribute), rest) = path.split_first()? else {
        return None;
    };
    find_inside(rest, item?.get(*attribute)?)
}

/// Returns the value at a path inside a map or a list.
fn find_inside<'a>(path: &[Segment<'_>], value: &'a AttributeValue) -> Option<&'a AttributeValue> {
    path.iter().try_fold(value, |value, segment| match segment {
        Segment::Name(name) => value.as_m().ok()?.get(*name),
        Segment::Index(digits) => value.as_l().ok()?.get(digits.parse::<usize>().ok()?),
    })
}

/// Returns whether `condition` is true, or `None` if that depends on a predicate for which `judge`
/// returns `None`.
fn decide<'a>(
    condition: &'a Condition<'a>,
    judge: &impl Fn(&'a Predicate<'a>) -> Option<bool>,
) -> Option<bool> {
    match condition {
        Condition::And(parts) => all(parts.iter().map(|part| decide(part, judge))),
        Condition::Or(parts) => not(all(parts.iter().map(|part| not(decide(part, judge))))),
        Condition::Not(negated) => not(decide(negated, judge)),
        Condition::Predicate(predicate) => judge(predicate),
    }
}

/// Returns `false` if any answer is `false`, and otherwise `None` if any answer is unknown.
fn all(answers: impl Iterator<Item = Option<bool>>) -> Option<bool> {
    let mut all = Some(true);
    for answer in answers {
        match answer {
            Some(false) => return answer,
            Some(true) => {}
            None => all = None,
        }
    }
    all
}

fn not(answer: Option<bool>) -> Option<bool> {
    answer.map(|is_true| !is_true)
}
