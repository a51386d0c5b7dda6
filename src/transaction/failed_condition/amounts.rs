//! Finds a mistake of types in a condition that has no version.
//!
//! Suppose that a condition compares a balance with an amount, and a decimal type has stored both as
//! strings. DynamoDB finds `"10" >= "9"` false, and the alternative would reject a good payment. A
//! mistake is ignored if the rest of the condition is false anyway. An *amount* is a number, or a
//! string that holds a number.

use std::mem::discriminant;

use super::{Compared, FalseCondition, SuspectCondition};
use crate::json;
use crate::transaction::expression::operands::amount;
use crate::transaction::expression::{Comparator, Condition, Path, Predicate, Segment};
use crate::transaction::versions::{are_ordered, compare};

impl Compared<'_> {
    /// Returns whether the comparison is certainly false, both as DynamoDB compares the values and
    /// by their meaning as numbers or times.
    fn fails_rightly(&self) -> bool {
        let Some(stored) = self.stored else {
            return false;
        };
        let ours = self.ours;
        if stored.is_bool() && ours.is_bool() {
            return match self.comparator {
                Comparator::Equal => stored != ours,
                Comparator::NotEqual => stored == ours,
                _ => false,
            };
        }
        let Some(order) = compare(stored, ours) else {
            return false;
        };
        are_ordered(ours, stored) && !self.comparator.holds(order) && !self.fails_as_text()
    }

    /// Returns whether the comparison would be true for two numbers, and fails only because one or
    /// both are held as strings. For example, DynamoDB finds `"10" >= "9"` false.
    fn fails_as_text(&self) -> bool {
        let Some(stored) = self.stored else {
            return false;
        };
        let ours = self.ours;
        let (Some(one), Some(other)) = (amount(stored), amount(ours)) else {
            return false;
        };
        let comparator = self.comparator;
        let holds = |order| comparator != Comparator::NotEqual && comparator.holds(order);
        let fails = match (stored.is_s(), ours.is_s()) {
            // Two strings may be ids and not amounts. So `007` and `7` may rightly differ, and
            // `1e10` may be hexadecimal instead of a number with an exponent.
            (true, true) if [one, other].concat().contains(['e', 'E']) => false,
            (true, true) => comparator != Comparator::Equal && !holds(one.cmp(other)),
            (one, other) => one != other,
        };
        fails && json::compare_numbers(one, other).is_some_and(holds)
    }

    /// Returns why DynamoDB can't order the two values as they are meant, if both exist.
    pub(super) fn suspect_order(&self) -> Option<SuspectCondition> {
        let stored = self.stored?;
        if discriminant(stored) != discriminant(self.ours) {
            return Some(SuspectCondition::OtherType);
        }
        (!are_ordered(self.ours, stored)).then_some(SuspectCondition::OtherOrder)
    }
}

impl<'a> FalseCondition<'a> {
    /// Returns a suspect condition if a comparison of two numbers has failed only because one or
    /// both are held as strings.
    pub(super) fn suspect_amount(&self) -> Option<SuspectCondition> {
        let mut mistakes = self.compared().filter(Compared::fails_as_text);
        mistakes
            .any(|mistake| self.may_be_to_blame(&mistake))
            .then_some(SuspectCondition::AmountAsText)
    }

    /// Returns a suspect condition if `<`, `>` or `BETWEEN` has met two values that it can't order
    /// as they are meant, such as a number and a timestamp.
    pub(super) fn suspect_order(&self) -> Option<SuspectCondition> {
        let orderings = self
            .compared()
            .filter(|compared| compared.comparator.is_ordering());
        orderings
            .filter(|compared| self.may_be_to_blame(compared))
            .find_map(|compared| compared.suspect_order())
    }

    fn may_be_to_blame(&self, mistake: &Compared<'_>) -> bool {
        !self.tries_both_types(&mistake.path) && !self.is_rightly_false(self.condition)
    }

    /// Returns whether the condition compares the attribute at `path` with both a number and a
    /// string. Its author then expects either type, so a mismatch of types is not a mistake.
    fn tries_both_types(&self, path: &[Segment<'_>]) -> bool {
        let at_path = || self.compared().filter(|compared| compared.path == path);
        at_path().any(|compared| compared.ours.is_n())
            && at_path().any(|compared| compared.ours.is_s())
    }

    /// Returns whether this part of the condition is certainly false, even if each comparison with
    /// a mistake in its types was meant to be true. A part with `NOT`, `IN` or a function is never
    /// taken as certainly false, unless it requires an attribute to be missing.
    fn is_rightly_false(&self, part: &'a Condition<'a>) -> bool {
        if let Some(path) = required_to_be_missing(part) {
            return self.evaluator.stored_at(path).is_some();
        }
        match part {
            Condition::Or(parts) => parts.iter().all(|part| self.is_rightly_false(part)),
            Condition::And(parts) => parts.iter().any(|part| self.is_rightly_false(part)),
            Condition::Not(_) => false,
            Condition::Predicate(predicate) => predicate
                .comparisons()
                .filter_map(|comparison| self.identify(comparison))
                .any(|compared| compared.fails_rightly()),
        }
    }
}

/// Returns the path of `attribute_not_exists(path)` or of `NOT attribute_exists(path)`.
fn required_to_be_missing<'a>(part: &'a Condition<'a>) -> Option<&'a Path<'a>> {
    let (is_negated, inner) = match part {
        Condition::Not(negated) => (true, negated.as_ref()),
        _ => (false, part),
    };
    match (is_negated, inner.as_predicate()?) {
        (false, Predicate::AttributeNotExists(path)) | (true, Predicate::AttributeExists(path)) => {
            Some(path)
        }
        _ => None,
    }
}
