//! Decides whether a condition has failed for a real reason, or because of a mistake in its types.
//!
//! Suppose that a version guard compares the number `8` with the stored string `"7"`. DynamoDB only
//! says that the condition is false, and the newer message would be dropped as stale. So the crate
//! asks for the stored item and looks at the condition again. If it finds such a mistake, the
//! message fails instead. A mistake is ignored if the rest of the condition is false anyway.
//!
//! Below, `ours` is a value from the write and `stored` is a value from the table. An *amount* is a
//! number, or a string that holds a number.

use std::cmp::Ordering;

use aws_sdk_dynamodb::types::AttributeValue;

use super::expression::operands::amount;
use super::expression::{
    Comparator, Comparison, Condition, Operand, Path, Predicate, Segment, parse_condition,
};
use super::item::Item;
use super::versions::{are_ordered, compare, is_equal, is_equal_but_for_type};
use super::write::Write;
use crate::json;

impl Write {
    /// Returns whether the failure of this write's condition can be trusted, given the `stored`
    /// item that DynamoDB has returned. It can't be trusted in these cases, unless the rest of the
    /// condition is false anyway:
    ///
    /// - A version guard compares two versions that DynamoDB can't order as they are meant.
    /// - A version guard finds an item without a version, and has no `attribute_not_exists` for
    ///   that case.
    /// - Another condition compares two numbers, and is false only because one or both are strings.
    ///
    /// Only a comparison of a path with a value can be such a mistake, so `size(a) < :n` never is.
    /// If the condition can't be parsed, DynamoDB's answer counts.
    pub(crate) fn is_comparable_with(&self, stored: Option<&Item>) -> bool {
        let Some(Ok(condition)) = self.expressions().condition.map(parse_condition) else {
            return true;
        };
        let failed = FailedCondition {
            write: self,
            condition: &condition.root,
            stored,
        };
        let has_compared = if self.is_version_guard() {
            failed.has_compared_versions()
        } else {
            failed.has_compared_amounts()
        };
        has_compared || failed.is_rightly_false(failed.condition)
    }
}

/// Returns whether `comparator` is true for two operands that compare as `order`.
fn holds(comparator: Comparator, order: Ordering) -> bool {
    match comparator {
        Comparator::Equal => order.is_eq(),
        Comparator::NotEqual => order.is_ne(),
        Comparator::Less => order.is_lt(),
        Comparator::LessOrEqual => order.is_le(),
        Comparator::Greater => order.is_gt(),
        Comparator::GreaterOrEqual => order.is_ge(),
    }
}

/// A comparison of an attribute with a value: `stored <comparator> ours`.
struct Compared<'a> {
    path: &'a Path<'a>,
    /// The value at `path`, if the stored item has one.
    stored: Option<&'a AttributeValue>,
    comparator: Comparator,
    ours: &'a AttributeValue,
}

impl Compared<'_> {
    /// Returns whether the comparison is certainly false, both as DynamoDB compares the values and
    /// by their meaning as numbers or times.
    fn fails_rightly(&self) -> bool {
        let (Some(stored), ours) = (self.stored, self.ours) else {
            return false;
        };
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
        are_ordered(ours, stored) && !holds(self.comparator, order) && !self.fails_as_text()
    }

    /// Returns whether the comparison would be true for two numbers, and fails only because one or
    /// both are held as strings. For example, DynamoDB finds `"10" >= "9"` false.
    fn fails_as_text(&self) -> bool {
        let (Some(stored), ours) = (self.stored, self.ours) else {
            return false;
        };
        let (Some(one), Some(other)) = (amount(stored), amount(ours)) else {
            return false;
        };
        let comparator = self.comparator;
        let holds = |order| comparator != Comparator::NotEqual && holds(comparator, order);
        let fails = match (stored.is_s(), ours.is_s()) {
            // Two strings may be ids and not amounts. So `007` and `7` may rightly differ, and
            // `1e10` may be hexadecimal instead of a number with an exponent.
            (true, true) if [one, other].concat().contains(['e', 'E']) => false,
            (true, true) => comparator != Comparator::Equal && !holds(one.cmp(other)),
            (one, other) => one != other,
        };
        fails && json::compare_numbers(one, other).is_some_and(holds)
    }

    /// Returns whether this is an `=` whose two sides pass `test`.
    fn is_equality(&self, test: fn(&AttributeValue, &AttributeValue) -> bool) -> bool {
        self.comparator == Comparator::Equal
            && self.stored.is_some_and(|stored| test(self.ours, stored))
    }
}

/// A part of a condition that requires an attribute to be missing.
struct Absence<'a> {
    path: &'a Path<'a>,
    /// Whether the part is joined to its neighbors by `OR`, and not by `AND`.
    is_optional: bool,
}

impl<'a> Absence<'a> {
    /// Returns the path of `attribute_not_exists(path)` or of `NOT attribute_exists(path)`.
    fn path_of(part: &'a Condition<'a>) -> Option<&'a Path<'a>> {
        let (is_negated, inner) = match part {
            Condition::Not(negated) => (true, negated.as_ref()),
            _ => (false, part),
        };
        match (is_negated, inner.as_predicate()?) {
            (false, Predicate::AttributeNotExists(path))
            | (true, Predicate::AttributeExists(path)) => Some(path),
            _ => None,
        }
    }

    /// Appends all absences within `part` to `found`.
    fn collect(part: &'a Condition<'a>, is_optional: bool, found: &mut Vec<Self>) {
        if let Some(path) = Self::path_of(part) {
            return found.push(Self { path, is_optional });
        }
        match part {
            Condition::Or(parts) | Condition::And(parts) => {
                for inner in parts {
                    Self::collect(inner, matches!(part, Condition::Or(_)), found);
                }
            }
            Condition::Not(negated) => Self::collect(negated, is_optional, found),
            Condition::Predicate(_) => {}
        }
    }
}

/// A condition that DynamoDB has found to be false, and the item that it was checked against.
struct FailedCondition<'a> {
    write: &'a Write,
    condition: &'a Condition<'a>,
    stored: Option<&'a Item>,
}

impl<'a> FailedCondition<'a> {
    /// Returns whether this part of the condition is certainly false, even if each comparison with
    /// a mistake in its types was meant to be true.
    ///
    /// For example, `version < :v OR (version = :v AND seq < :s)` is certainly false if the stored
    /// version is greater, even if `seq` has the wrong type. A part with `NOT`, `IN` or a function
    /// is never taken as certainly false, unless it is an [`Absence`].
    fn is_rightly_false(&self, part: &'a Condition<'a>) -> bool {
        if let Some(path) = Absence::path_of(part) {
            return self.find(path, self.stored).is_some();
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

    /// Returns whether a version guard could compare each of its versions with the stored item as
    /// intended. If not, as with the number `8` and the stored string `"7"`, the guard's failure
    /// does not prove that the message is outdated.
    fn has_compared_versions(&self) -> bool {
        let orderings = self.compared().filter(|one| one.comparator.is_ordering());
        let versions: Vec<_> = orderings
            .map(
                |Compared {
                     path, stored, ours, ..
                 }| match stored {
                    Some(stored) => (path, are_ordered(ours, stored)),
                    None => (path, self.stored.is_none() || self.allows_missing(path)),
                },
            )
            .collect();
        // A condition may compare one attribute with both a number and a string. It is enough if
        // one of these comparisons works.
        versions
            .iter()
            .all(|(path, _)| versions.contains(&(path, true)))
            && (!self.differs_only_in_type() || self.is_superseded())
    }

    /// Returns `false` if a comparison of two numbers has failed only because one or both are held
    /// as strings, as in `"10" >= "9"`. This is the check for conditions that are not version
    /// guards.
    fn has_compared_amounts(&self) -> bool {
        self.compared()
            .all(|one| !one.fails_as_text() || self.tries_both_types(one.path))
    }

    /// Returns whether the condition compares the attribute at `path` with both a number and a
    /// string. Its author then expects either type, so a mismatch of types is not a mistake.
    fn tries_both_types(&self, path: &Path<'_>) -> bool {
        let of_path = || self.compared().filter(|one| one.path == path);
        of_path().any(|one| one.ours.is_n()) && of_path().any(|one| one.ours.is_s())
    }

    /// Returns whether an `=` is false only because one side is a string and the other a number,
    /// such as `"7"` and `7`.
    fn differs_only_in_type(&self) -> bool {
        self.compared().any(|one| {
            let mut of_path = self.compared().filter(|other| other.path == one.path);
            one.is_equality(is_equal_but_for_type)
                && !of_path.any(|other| other.is_equality(is_equal))
        })
    }

    /// Returns whether the guard's author has provided for a stored item that lacks the attribute
    /// `version`. That takes an `attribute_not_exists`, in one of these ways:
    ///
    /// - It tests the version, or a missing map or list that would contain the version.
    /// - It tests a marker such as `deleted`, which the stored item has.
    /// - It tests something else, such as the primary key, and another comparison shows that the
    ///   message is outdated. A test of the key is not enough on its own, because the guard would
    ///   then reject every version for this item, however new.
    fn allows_missing(&self, version: &Path<'_>) -> bool {
        let ours = self.write.key().or(self.write.item());
        let mut absences = Vec::new();
        Absence::collect(self.condition, false, &mut absences);
        absences.into_iter().any(|Absence { path, is_optional }| {
            let leads_to_version = version.segments.starts_with(&path.segments);
            let provides = match self.find(path, self.stored) {
                None => leads_to_version,
                // A test that is joined by `OR` can't make the condition false, so its attribute is
                // not a marker. The exception is an attribute that is also compared, as in
                // `attribute_not_exists(deleted) OR deleted = :no`.
                _ if is_optional && !self.compares(path) => false,
                mark => !leads_to_version && mark != self.find(path, ours),
            };
            provides || self.is_superseded()
        })
    }

    fn compares(&self, path: &Path<'_>) -> bool {
        let mut comparisons = self.condition.comparisons();
        comparisons.any(|one| one.left.as_path() == Some(path))
    }

    /// Returns whether some `<`, `<=` or `<>` shows that the message is outdated: the stored
    /// attribute has reached the value that it has to stay below, or equals the value that it has
    /// to differ from. Two values that DynamoDB can't order show nothing.
    fn is_superseded(&self) -> bool {
        let stored = |operand: &Operand<'_>| self.find(operand.as_path()?, self.stored);
        self.condition.comparisons().any(|comparison| {
            let other = self.value(comparison.right).or(stored(comparison.right));
            let (Some(one), Some(other)) = (stored(comparison.left), other) else {
                return false;
            };
            match comparison.comparator {
                Comparator::Less => compare(one, other).is_some_and(Ordering::is_ge),
                Comparator::LessOrEqual => compare(one, other).is_some_and(Ordering::is_gt),
                Comparator::NotEqual => is_equal(one, other),
                _ => false,
            }
        })
    }

    /// Returns each comparison of an attribute with a value.
    fn compared(&self) -> impl Iterator<Item = Compared<'a>> {
        let comparisons = self.condition.comparisons();
        comparisons.filter_map(|comparison| self.identify(comparison))
    }

    /// Looks up both sides of a comparison. Returns `None` unless it compares a path with a value.
    fn identify(&self, comparison: Comparison<'a>) -> Option<Compared<'a>> {
        let path = comparison.left.as_path()?;
        Some(Compared {
            path,
            stored: self.find(path, self.stored),
            comparator: comparison.comparator,
            ours: self.value(comparison.right)?,
        })
    }

    fn value(&self, operand: &Operand<'_>) -> Option<&'a AttributeValue> {
        operand.value_in(self.write.expression_values()?)
    }

    /// Returns the value at a path in `item`.
    fn find(&self, path: &Path<'_>, item: Option<&'a Item>) -> Option<&'a AttributeValue> {
        let names = self.write.expressions().names;
        let mut segments = path.segments.iter().map(|segment| segment.resolved(names));
        let Segment::Name(attribute) = segments.next()? else {
            return None;
        };
        segments.try_fold(item?.get(attribute)?, |value, segment| match segment {
            Segment::Name(name) => value.as_m().ok()?.get(name),
            Segment::Index(digits) => value.as_l().ok()?.get(digits.parse::<usize>().ok()?),
        })
    }
}
