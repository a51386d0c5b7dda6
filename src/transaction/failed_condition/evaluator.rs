//! Evaluates a condition on an item, as DynamoDB does.
//!
//! The rules are those of the [reference for conditions][reference]. A comparison with a missing
//! attribute, or of two different types, is false, except that `<>` is then true.
//!
//! [reference]: https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/Expressions.OperatorsAndFunctions.html

use std::borrow::Cow;

use aws_sdk_dynamodb::types::AttributeValue::{self, B, Bool, Bs, L, M, N, Ns, Null, S, Ss};

use crate::json;
use crate::transaction::equality::is_equal;
use crate::transaction::expression::{
    Comparator, Condition, Operand, Path, Predicate, Segment, parse_condition,
};
use crate::transaction::item::Item;
use crate::transaction::versions::compare;
use crate::transaction::write::{Expressions, Write};

/// The expressions of a write, and the item that DynamoDB has checked them against.
pub(super) struct Evaluator<'a> {
    expressions: Expressions<'a>,
    /// `None` if the item does not exist.
    pub(super) stored: Option<&'a Item>,
}

/// Returns whether a write has a condition that is true for the `stored` item. The answer is `false`
/// if the condition can't be parsed.
pub fn condition_holds(write: &Write, stored: Option<&Item>) -> bool {
    let evaluator = Evaluator::new(write, stored);
    let Some(Ok(condition)) = evaluator.expressions.condition.map(parse_condition) else {
        return false;
    };
    let judge = |predicate| Some(evaluator.holds(predicate));
    decide(&condition.root, &judge) == Some(true)
}

impl<'a> Evaluator<'a> {
    pub(super) fn new(write: &'a Write, stored: Option<&'a Item>) -> Self {
        Self {
            expressions: write.expressions(),
            stored: stored.filter(|item| !item.is_empty()),
        }
    }

    /// Returns the value that an operand stands for, if the operand is a placeholder.
    pub(super) fn value(&self, operand: &Operand<'_>) -> Option<&'a AttributeValue> {
        operand.value_in(self.expressions.values?)
    }

    /// Returns the segments of a path, with the names that its placeholders stand for.
    pub(super) fn resolve(&self, path: &Path<'a>) -> Vec<Segment<'a>> {
        let names = self.expressions.names;
        let segments = path.segments.iter();
        segments.map(|segment| segment.resolved(names)).collect()
    }

    pub(super) fn stored_at(&self, path: &Path<'a>) -> Option<&'a AttributeValue> {
        find(&self.resolve(path), self.stored)
    }

    fn holds(&self, predicate: &'a Predicate<'a>) -> bool {
        let test = |left, right, test: fn(&AttributeValue, &AttributeValue) -> bool| {
            let both = self.operand(left).zip(self.operand(right));
            both.is_some_and(|(left, right)| test(&left, &right))
        };
        match predicate {
            Predicate::Compare(..) | Predicate::Between { .. } => {
                predicate.comparisons().all(|comparison| {
                    let left = self.operand(comparison.left);
                    let right = self.operand(comparison.right);
                    comparison_holds(left.as_deref(), comparison.comparator, right.as_deref())
                })
            }
            Predicate::In(operand, list) => list.iter().any(|entry| test(operand, entry, is_equal)),
            Predicate::AttributeExists(path) => self.stored_at(path).is_some(),
            Predicate::AttributeNotExists(path) => self.stored_at(path).is_none(),
            Predicate::AttributeType(operand, name) => test(operand, name, has_type),
            Predicate::BeginsWith(operand, prefix) => test(operand, prefix, begins_with),
            Predicate::Contains(operand, part) => test(operand, part, contains),
        }
    }

    /// Returns the value of an operand, or `None` if it has none for this item.
    fn operand(&self, operand: &Operand<'a>) -> Option<Cow<'a, AttributeValue>> {
        match operand {
            Operand::Path(path) => self.stored_at(path).map(Cow::Borrowed),
            Operand::Size(operand) => {
                let size = size(self.operand(operand)?.as_ref())?;
                Some(Cow::Owned(N(size.to_string())))
            }
            _ => self.value(operand).map(Cow::Borrowed),
        }
    }
}

/// Returns whether `left <comparator> right` is true. `None` is a missing attribute.
pub(super) fn comparison_holds(
    left: Option<&AttributeValue>,
    comparator: Comparator,
    right: Option<&AttributeValue>,
) -> bool {
    let both = left.zip(right);
    let are_equal = || both.is_some_and(|(left, right)| is_equal(left, right));
    match comparator {
        Comparator::Equal => are_equal(),
        Comparator::NotEqual => !are_equal(),
        _ => both
            .and_then(|(left, right)| compare(left, right))
            .is_some_and(|order| comparator.holds(order)),
    }
}

fn contains(whole: &AttributeValue, part: &AttributeValue) -> bool {
    match (whole, part) {
        (S(whole), S(part)) => whole.contains(part),
        (B(whole), B(part)) => memchr::memmem::find(whole.as_ref(), part.as_ref()).is_some(),
        (Ss(set), S(part)) => set.contains(part),
        (Ns(set), N(part)) => {
            let part = json::decimal(part);
            set.iter().any(|number| json::decimal(number) == part)
        }
        (Bs(set), B(part)) => set.contains(part),
        (L(list), _) => list.iter().any(|element| is_equal(element, part)),
        _ => false,
    }
}

fn begins_with(whole: &AttributeValue, prefix: &AttributeValue) -> bool {
    match (whole, prefix) {
        (S(whole), S(prefix)) => whole.starts_with(prefix),
        (B(whole), B(prefix)) => whole.as_ref().starts_with(prefix.as_ref()),
        _ => false,
    }
}

fn size(value: &AttributeValue) -> Option<usize> {
    match value {
        // DynamoDB counts neither bytes nor characters here.
        S(text) => Some(text.encode_utf16().count()),
        B(bytes) => Some(bytes.as_ref().len()),
        Ss(set) | Ns(set) => Some(set.len()),
        Bs(set) => Some(set.len()),
        L(list) => Some(list.len()),
        M(map) => Some(map.len()),
        _ => None,
    }
}

fn has_type(value: &AttributeValue, name: &AttributeValue) -> bool {
    let type_name = match value {
        S(_) => "S",
        N(_) => "N",
        B(_) => "B",
        Ss(_) => "SS",
        Ns(_) => "NS",
        Bs(_) => "BS",
        L(_) => "L",
        M(_) => "M",
        Bool(_) => "BOOL",
        Null(_) => "NULL",
        _ => return false,
    };
    name.as_s().is_ok_and(|name| name == type_name)
}

/// Returns the value at a path in `item`.
pub(super) fn find<'a>(path: &[Segment<'_>], item: Option<&'a Item>) -> Option<&'a AttributeValue> {
    let (Segment::Name(attribute), rest) = path.split_first()? else {
        return None;
    };
    find_inside(rest, item?.get(*attribute)?)
}

/// Returns the value at a path inside a map or a list.
pub(super) fn find_inside<'a>(
    path: &[Segment<'_>],
    value: &'a AttributeValue,
) -> Option<&'a AttributeValue> {
    path.iter().try_fold(value, |value, segment| match segment {
        Segment::Name(name) => value.as_m().ok()?.get(*name),
        Segment::Index(digits) => value.as_l().ok()?.get(digits.parse::<usize>().ok()?),
    })
}

/// Returns whether `condition` is true, or `None` if that depends on a predicate for which `judge`
/// returns `None`.
pub(super) fn decide<'a>(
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
pub(super) fn all(answers: impl Iterator<Item = Option<bool>>) -> Option<bool> {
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

pub(super) fn not(answer: Option<bool>) -> Option<bool> {
    answer.map(|is_true| !is_true)
}
