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

use super::expressions::comparisons;
use super::tokens::{split_once, tokens};
use super::versions::{are_ordered, is_equal, is_equal_but_for_type, is_less};
use super::write::{Item, Write};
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
    pub(crate) fn is_comparable_with(&self, stored: Option<&Item>) -> bool {
        self.expressions().condition.is_none_or(|condition| {
            let failed = FailedCondition {
                write: self,
                condition: &condition.replace("NOT attribute_exists", "attribute_not_exists"),
                stored,
            };
            let has_compared = if self.is_version_guard() {
                failed.has_compared_versions()
            } else {
                failed.has_compared_amounts()
            };
            has_compared || failed.is_rightly_false(failed.condition)
        })
    }

    /// Returns whether the condition has a comparison with a number, or with a string that holds a
    /// number.
    pub(super) fn compares_amount(&self) -> bool {
        let expressions = self.expressions();
        let (Some(condition), Some(values)) = (expressions.condition, expressions.values) else {
            return false;
        };
        comparisons(condition).any(|(_, value, _)| values.get(value).and_then(amount).is_some())
    }
}

/// Returns the text of a number, or of a string that holds a number. Decimal types serialize as
/// such strings.
fn amount(value: &AttributeValue) -> Option<&str> {
    let text = value.as_n().or(value.as_s()).ok()?;
    text.parse::<f64>().is_ok().then_some(text)
}

/// Returns whether the comparison operator `sign` is true for two operands that compare as `order`.
fn holds(sign: &str, order: Ordering) -> bool {
    match order {
        Ordering::Less => matches!(sign, "<" | "<=" | "<>"),
        Ordering::Equal => matches!(sign, "<=" | "=" | ">="),
        Ordering::Greater => matches!(sign, ">" | ">=" | "<>"),
    }
}

/// Returns whether `stored <sign> ours` is certainly false, both as DynamoDB compares the values
/// and by their meaning as numbers or times. `stored` comes from the table, `ours` comes from the
/// write, and `sign` is an operator such as `<`.
fn fails_rightly(stored: &AttributeValue, sign: &str, ours: &AttributeValue) -> bool {
    if stored.is_bool() && ours.is_bool() {
        return sign == if stored == ours { "<>" } else { "=" };
    }
    let order = match (is_less(stored, ours), is_less(ours, stored)) {
        (true, _) => Ordering::Less,
        (_, true) => Ordering::Greater,
        _ if is_equal(stored, ours) => Ordering::Equal,
        _ => return false,
    };
    are_ordered(ours, stored) && !holds(sign, order) && !fails_as_text(stored, sign, ours)
}

/// Returns whether `stored <sign> ours` would be true for two numbers, and fails only because one
/// or both are held as strings. For example, DynamoDB finds `"10" >= "9"` false.
fn fails_as_text(stored: &AttributeValue, sign: &str, ours: &AttributeValue) -> bool {
    let holds = |order| sign != "<>" && holds(sign, order);
    let Some((one, other)) = amount(stored).zip(amount(ours)) else {
        return false;
    };
    let fails = match (stored.is_s(), ours.is_s()) {
        // Two strings may be ids and not amounts. So `007` and `7` may rightly differ, and `1e10`
        // may be hexadecimal instead of a number with an exponent.
        (true, true) if [one, other].concat().contains(['e', 'E']) => false,
        (true, true) => sign != "=" && !holds(one.cmp(other)),
        (one, other) => one != other,
    };
    fails && json::compare_numbers(one, other).is_some_and(holds)
}

/// Returns whether a part of a condition is joined to its neighbors by `OR`, and not by `AND`.
/// `before` and `after` are the text of the condition on each side of that part.
fn is_joined_by_or(before: &str, after: &str) -> bool {
    let is_joined_by = |word: &str, is_skipped: fn(&&str) -> bool| {
        let last = tokens(before).filter(|token| !is_skipped(token)).last();
        let next = tokens(after).find(|token| !is_skipped(token));
        last.into_iter()
            .chain(next)
            .any(|token| token.eq_ignore_ascii_case(word))
    };
    is_joined_by("OR", |token| matches!(*token, "(" | ")")) && !is_joined_by("AND", |_| false)
}

/// A condition that DynamoDB has found to be false, and the item that it was checked against.
struct FailedCondition<'a> {
    write: &'a Write,
    condition: &'a str,
    stored: Option<&'a Item>,
}

impl<'a> FailedCondition<'a> {
    /// Returns whether this part of the condition is certainly false, even if each comparison with
    /// a mistake in its types was meant to be true.
    ///
    /// For example, `version < :v OR (version = :v AND seq < :s)` is certainly false if the stored
    /// version is greater, even if `seq` has the wrong type. A part with `NOT`, `IN` or a function
    /// other than `attribute_not_exists` is never taken as certainly false.
    fn is_rightly_false(&self, part: &str) -> bool {
        if let Some((one, other)) = split_once(part, "OR") {
            return self.is_rightly_false(one) && self.is_rightly_false(other);
        }
        if let Some((one, other)) = split_once(part, "AND") {
            return self.is_rightly_false(one) || self.is_rightly_false(other);
        }
        let call = part.split_once('(');
        match call.and_then(|(name, rest)| Some((name.trim(), rest.trim().strip_suffix(')')?))) {
            Some(("", inner)) => self.is_rightly_false(inner),
            Some(("attribute_not_exists", path)) => self.find(path.trim(), self.stored).is_some(),
            _ if call.is_some() || tokens(part).any(|word| word.eq_ignore_ascii_case("NOT")) => {
                false
            }
            _ => comparisons(part).any(|(path, value, sign)| {
                let both = self.find(path, self.stored).zip(self.value(value));
                both.is_some_and(|(stored, ours)| fails_rightly(stored, sign, ours))
            }),
        }
    }

    /// Returns whether a version guard could compare each of its versions with the stored item as
    /// intended. If not, as with the number `8` and the stored string `"7"`, the guard's failure
    /// does not prove that the message is outdated.
    fn has_compared_versions(&self) -> bool {
        let is_path = |path: &str| path.starts_with(|first| first != '.' && first != ':');
        let compared: Vec<_> = comparisons(self.condition)
            .filter(|(path, _, sign)| {
                !matches!(*sign, "<>" | "=") && is_path(path) && *path != "size"
            })
            .filter_map(|(path, value, _)| {
                match (self.value(value)?, self.find(path, self.stored)) {
                    (ours, Some(stored)) => Some((path, are_ordered(ours, stored))),
                    (_, None) => Some((path, self.stored.is_none() || self.allows_missing(path))),
                }
            })
            .collect();
        // A condition may compare one attribute with both a number and a string. It is enough if
        // one of these comparisons works.
        compared
            .iter()
            .all(|(path, _)| compared.contains(&(path, true)))
            && (!self.differs_only_in_type() || self.is_superseded())
    }

    /// Returns `false` if a comparison of two numbers has failed only because one or both are held
    /// as strings, as in `"10" >= "9"`. This is the check for conditions that are not version
    /// guards.
    fn has_compared_amounts(&self) -> bool {
        !comparisons(self.condition).any(|(path, value, sign)| {
            let both = self.find(path, self.stored).zip(self.value(value));
            let is_missed = both.is_some_and(|(stored, ours)| fails_as_text(stored, sign, ours));
            is_missed && !self.tries_both_types(path)
        })
    }

    /// Returns whether the condition compares the attribute at `path` with both a number and a
    /// string. Its author then expects either type, so a mismatch of types is not a mistake.
    fn tries_both_types(&self, path: &str) -> bool {
        let values = || {
            let of_path = comparisons(self.condition).filter(|(other, ..)| *other == path);
            of_path.filter_map(|(_, value, _)| self.value(value))
        };
        values().any(AttributeValue::is_n) && values().any(AttributeValue::is_s)
    }

    /// Returns whether an `=` is false only because one side is a string and the other a number,
    /// such as `"7"` and `7`.
    fn differs_only_in_type(&self) -> bool {
        let pairs = || {
            comparisons(self.condition)
                .filter(|(.., sign)| *sign == "=")
                .filter_map(|(path, value, _)| {
                    Some((path, self.value(value)?, self.find(path, self.stored)?))
                })
        };
        pairs().any(|(path, ours, stored)| {
            is_equal_but_for_type(ours, stored)
                && !pairs().any(|(other, ours, stored)| other == path && is_equal(ours, stored))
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
    fn allows_missing(&self, version: &str) -> bool {
        let ours = self.write.key().or(self.write.item());
        let calls = self.condition.match_indices("attribute_not_exists");
        let mut asked = calls.filter_map(|(at, _)| {
            let (before, call) = self.condition.split_at_checked(at)?;
            let (path, after) = call.split_once('(')?.1.split_once(')')?;
            Some((path.trim(), is_joined_by_or(before, after)))
        });
        asked.any(|(path, is_optional)| {
            let rest = version.strip_prefix(path);
            let leads_to_version =
                rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']));
            let provides = match self.find(path, self.stored) {
                None => leads_to_version,
                // A test that is joined by `OR` can't make the condition false, so its attribute is
                // not a marker. The exception is an attribute that is also compared, as in
                // `attribute_not_exists(deleted) OR deleted = :no`.
                _ if is_optional
                    && comparisons(self.condition).all(|(other, ..)| other != path) =>
                {
                    false
                }
                mark => !leads_to_version && mark != self.find(path, ours),
            };
            provides || self.is_superseded()
        })
    }

    /// Returns whether some `<`, `<=` or `<>` shows that the message is outdated: the stored
    /// attribute has reached the value that it has to stay below, or equals the value that it has
    /// to differ from.
    fn is_superseded(&self) -> bool {
        comparisons(self.condition).any(|(path, other, sign)| {
            let other = self.value(other).or_else(|| self.find(other, self.stored));
            self.find(path, self.stored)
                .zip(other)
                .is_some_and(|(one, other)| match sign {
                    "<" => !is_less(one, other),
                    "<=" => !is_less(one, other) && !is_equal(one, other),
                    "<>" => is_equal(one, other),
                    _ => false,
                })
        })
    }

    fn value(&self, placeholder: &str) -> Option<&'a AttributeValue> {
        self.write.expression_values()?.get(placeholder)
    }

    /// Returns the value at a path such as `#a.b[0]` in `item`, with the write's placeholders for
    /// names resolved.
    fn find(&self, path: &str, item: Option<&'a Item>) -> Option<&'a AttributeValue> {
        let names = self.write.expressions().names;
        let member = |map: &'a Item, part: &str| {
            let name = names.and_then(|names| names.get(part));
            map.get(name.map_or(part, String::as_str))
        };
        let mut parts = path.split(['.', '[']);
        let first = member(item?, parts.next()?)?;
        parts.try_fold(first, |value, part| match part.strip_suffix(']') {
            Some(index) => value.as_l().ok()?.get(index.parse::<usize>().ok()?),
            None => member(value.as_m().ok()?, part),
        })
    }
}
