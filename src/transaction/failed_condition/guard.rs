//! Decides whether the stored item proves that a message is outdated.
//!
//! A message is stale only if its versions and its tests of presence alone make the guard false.
//! Every other part counts as unknown. So a guard that also has `balance >= :amount` drops an old
//! message, but not a new one with too little balance.
//!
//! A *version* is an attribute that the guard orders against the very value that the write stores
//! there, as in `v < :v` with `SET v = :v`. It can also be a number that the guard expects and that
//! the write replaces, as in `v = :previous`. If the write stores no version, as a delete does, each
//! `<` and `<=` compares a version.

use std::cmp::Ordering;

use aws_sdk_dynamodb::types::AttributeValue;

use super::evaluator::{all, comparison_holds, decide, find, find_inside, not};
use super::{Compared, FalseCondition, SuspectCondition};
use crate::json;
use crate::transaction::equality::is_equal;
use crate::transaction::expression::{
    Comparator, Operand, Operation, Path, Predicate, Segment, Sign,
};
use crate::transaction::versions::{compare, finer_stored_unit, is_same_version};

/// A failed version guard that has at least one version.
pub(super) struct Guard<'f, 'a> {
    failed: &'f FalseCondition<'a>,
    versions: Vec<Version<'a>>,
}

struct Version<'a> {
    /// The comparison that makes the attribute a version. It is an `=` if the guard expects the
    /// previous version.
    compared: Compared<'a>,
    /// The message's version, or `None` if it depends on what the item holds.
    new: Option<AttributeValue>,
}

/// What a write does to one attribute.
enum Written<'a> {
    Value(&'a AttributeValue),
    /// It adds this number.
    Increment(&'a str),
    Computed,
    Nothing,
}

impl<'f, 'a> Guard<'f, 'a> {
    /// Finds the versions of a guard. Returns `None` if it has none.
    pub(super) fn analyze(failed: &'f FalseCondition<'a>) -> Option<Self> {
        let stored = failed
            .compared()
            .filter_map(|compared| failed.stored_version(compared));
        let mut versions = Vec::from_iter(stored);
        if versions.is_empty() {
            let upper_bounds = failed.compared().filter(|compared| {
                matches!(
                    compared.comparator,
                    Comparator::Less | Comparator::LessOrEqual
                )
            });
            versions.extend(upper_bounds.map(|compared| {
                // A counter that has reached its limit, as in `n < :most` with `ADD n :one`, is no tie.
                let is_counter = matches!(failed.written(&compared.path), Written::Increment(_));
                Version {
                    new: (!is_counter).then(|| compared.ours.clone()),
                    compared,
                }
            }));
        }
        (!versions.is_empty()).then_some(Self { failed, versions })
    }

    /// Returns why the stored item does not prove that the message is outdated.
    pub(super) fn suspect_condition(&self) -> Option<SuspectCondition> {
        let is_present = |path: &Path<'a>| self.is_surely_present(path);
        if self.is_false(is_present, |_| None) {
            return None;
        }
        if !self.is_false(is_present, |compared| self.judge(compared)) {
            return Some(self.cause());
        }
        let is_tie = self.versions.iter().all(Version::is_tie);
        (is_tie && self.failed.would_change_the_item()).then_some(SuspectCondition::Tie)
    }

    /// Evaluates the guard with these two functions, which return `None` for an unknown answer. Returns
    /// whether it is certainly false.
    fn is_false(
        &self,
        is_present: impl Fn(&Path<'a>) -> Option<bool>,
        holds: impl Fn(&Compared<'a>) -> Option<bool>,
    ) -> bool {
        let judge = |predicate: &'a Predicate<'a>| match predicate {
            Predicate::AttributeExists(path) => is_present(path),
            Predicate::AttributeNotExists(path) => not(is_present(path)),
            Predicate::Compare(..) | Predicate::Between { .. } => {
                let comparisons = predicate.comparisons();
                all(comparisons.map(|comparison| holds(&self.failed.identify(comparison)?)))
            }
            _ => None,
        };
        decide(self.failed.condition, &judge) == Some(false)
    }

    /// Returns what a test of presence proves. A NULL proves nothing, because serde stores it for a
    /// `None`. Nor does a missing attribute of an existing item, which a later message may add.
    fn is_surely_present(&self, path: &Path<'a>) -> Option<bool> {
        match self.failed.evaluator.stored_at(path) {
            Some(value) => (!value.is_null()).then_some(true),
            None => self.failed.evaluator.stored.is_none().then_some(false),
        }
    }

    /// Returns what a comparison proves, which is nothing unless it is one of a version.
    fn judge(&self, compared: &Compared<'a>) -> Option<bool> {
        let version = self.find_version(compared)?;
        let stored = compared.stored?;
        if version.suspect_unit().is_some() {
            return None;
        }
        if version.is_expected() {
            return version.is_reached().then_some(false);
        }
        let order = compare(stored, compared.ours)?;
        if compared.comparator.is_ordering() {
            let is_ordered = compared.suspect_order().is_none();
            return is_ordered.then_some(compared.comparator.holds(order));
        }
        // Two spellings of one time are not equal for DynamoDB.
        let is_right = order.is_eq() == is_same_version(stored, compared.ours);
        is_right.then_some(compared.comparator.holds(order))
    }

    fn find_version(&self, compared: &Compared<'a>) -> Option<&Version<'a>> {
        self.versions.iter().find(|version| {
            let own = &version.compared;
            let is_same_test = is_equal(own.ours, compared.ours)
                && (!version.is_expected() || compared.comparator == Comparator::Equal);
            own.path == compared.path && (is_same_test || self.failed.write.is_put_if_newer())
        })
    }

    /// Returns the cause of a failure that proves nothing, for the error.
    fn cause(&self) -> SuspectCondition {
        let is_present = |path: &Path<'a>| Some(self.failed.evaluator.stored_at(path).is_some());
        let as_dynamodb = |compared: &Compared<'a>| {
            self.find_version(compared)?;
            let ours = Some(compared.ours);
            Some(comparison_holds(compared.stored, compared.comparator, ours))
        };
        if !self.is_false(is_present, as_dynamodb) {
            // The other parts of `put_if_newer` test how the stored version is written.
            return match self.failed.write.is_put_if_newer() {
                true => SuspectCondition::OtherOrder,
                false => SuspectCondition::OtherPart,
            };
        }
        if self.failed.evaluator.stored.is_none() {
            return SuspectCondition::NoItem;
        }
        if self.is_false(is_present, |_| None) {
            return SuspectCondition::OtherPart;
        }
        let mut suspects = self.versions.iter().filter_map(Version::suspect_condition);
        suspects.next().unwrap_or(SuspectCondition::OtherPart)
    }
}

impl Version<'_> {
    fn is_expected(&self) -> bool {
        self.compared.comparator == Comparator::Equal
    }

    fn is_tie(&self) -> bool {
        let both = self.compared.stored.zip(self.new.as_ref());
        both.is_some_and(|(stored, new)| is_same_version(stored, new))
    }

    /// Returns whether the item has reached the version that replaces the expected one. A number that
    /// the write lowers, such as a balance, may go either way, so only that very number counts.
    fn is_reached(&self) -> bool {
        let (Some(stored), Some(new)) = (self.compared.stored, &self.new) else {
            return false;
        };
        match compare(stored, new) {
            Some(Ordering::Equal) => true,
            Some(Ordering::Greater) => compare(new, self.compared.ours) == Some(Ordering::Greater),
            Some(Ordering::Less) | None => false,
        }
    }

    fn suspect_condition(&self) -> Option<SuspectCondition> {
        let Some(stored) = self.compared.stored.filter(|stored| !stored.is_null()) else {
            return Some(SuspectCondition::NoVersion);
        };
        let is_early =
            self.is_expected() && !self.is_reached() && !is_equal(stored, self.compared.ours);
        let suspect = self.compared.suspect_order().or(self.suspect_unit());
        suspect.or(is_early.then_some(SuspectCondition::Early))
    }

    fn suspect_unit(&self) -> Option<SuspectCondition> {
        let stored_unit = finer_stored_unit(self.new.as_ref()?, self.compared.stored?)?;
        Some(SuspectCondition::CoarserUnit { stored_unit })
    }
}

impl<'a> FalseCondition<'a> {
    /// Returns the version that this comparison tests, if the write stores one in that attribute.
    fn stored_version(&self, compared: Compared<'a>) -> Option<Version<'a>> {
        let written = self.written(&compared.path);
        let new = if compared.comparator.is_ordering() {
            match written {
                Written::Value(value) if is_equal(value, compared.ours) => Some(value.clone()),
                // `put_if_newer` compares a time in a spelling of its own.
                Written::Value(value) if self.write.is_put_if_newer() => Some(value.clone()),
                _ => return None,
            }
        } else if compared.comparator == Comparator::Equal
            && let AttributeValue::N(previous) = compared.ours
        {
            match written {
                Written::Value(value) if !is_equal(value, compared.ours) => Some(value.clone()),
                Written::Increment(amount) => json::sum(previous, amount).map(AttributeValue::N),
                Written::Computed => None,
                Written::Value(_) | Written::Nothing => return None,
            }
        } else {
            return None;
        };
        Some(Version { compared, new })
    }

    fn written(&self, path: &[Segment<'a>]) -> Written<'a> {
        if let Some(value) = find(path, self.write.item()) {
            return Written::Value(value);
        }
        for action in self.actions {
            let Some(inside) = path.strip_prefix(self.evaluator.resolve(&action.target).as_slice())
            else {
                continue;
            };
            let amount = match &action.operation {
                Operation::Set(value @ Operand::Value(_)) => {
                    let value = self
                        .evaluator
                        .value(value)
                        .and_then(|value| find_inside(inside, value));
                    return value.map_or(Written::Nothing, Written::Value);
                }
                Operation::Set(Operand::Arithmetic(Sign::Plus, terms)) => match terms.as_ref() {
                    [own, amount] | [amount, own] if self.reads(own, path) => {
                        self.evaluator.value(amount)
                    }
                    _ => None,
                },
                Operation::Set(_) => None,
                Operation::Add(amount) => self.evaluator.value(amount),
                Operation::Remove | Operation::Delete(_) => return Written::Nothing,
            };
            return match amount {
                Some(AttributeValue::N(amount)) => Written::Increment(amount),
                _ => Written::Computed,
            };
        }
        Written::Nothing
    }

    /// Returns whether the operand is the attribute at `path`, with or without a default.
    fn reads(&self, operand: &Operand<'a>, path: &[Segment<'a>]) -> bool {
        matches!(operand, Operand::Path(read) | Operand::IfNotExists(read, _) if self.evaluator.resolve(read) == path)
    }
}
