//! Compares two versions of an item, for version guards.
//!
//! DynamoDB compares strings byte by byte, which is not always the order that was meant: `"10"`
//! sorts before `"9"`, and `…:05.25Z` before `…:05Z`. The functions here compare values as DynamoDB
//! does, and detect where that order is wrong. `newer.rs` uses them to build a condition that is
//! false in such a case.

use std::cmp::Ordering;

use aws_sdk_dynamodb::primitives::{DateTime, DateTimeFormat};
use aws_sdk_dynamodb::types::AttributeValue;

use super::equality::is_equal;
use crate::json;

/// The seconds since the epoch have had this many digits since 2001.
const EPOCH_SECONDS_DIGITS: usize = 10;

/// Returns whether two versions are equal, or are two spellings of one time.
pub(super) fn is_same_version(one: &AttributeValue, other: &AttributeValue) -> bool {
    let as_time = |value: &AttributeValue| time(value.as_s().ok()?);
    is_equal(one, other) || as_time(one).is_some_and(|instant| as_time(other) == Some(instant))
}

/// Returns whether both values are times, and `ours` is not the earlier one.
pub(super) fn is_same_or_later_time(ours: &AttributeValue, stored: &AttributeValue) -> bool {
    // Many programs write UTC without a zone.
    let timestamp = |text: &str| time(text).or_else(|| time(&[text, "Z"].concat()));
    match (ours, stored) {
        (AttributeValue::N(ours), AttributeValue::N(stored)) => {
            are_epoch_times(ours, stored) && is_at_least(ours, stored)
        }
        (AttributeValue::S(ours), AttributeValue::S(stored)) => {
            matches!((timestamp(ours), timestamp(stored)), (Some(ours), Some(stored)) if ours >= stored)
        }
        _ => false,
    }
}

/// Returns whether two numbers are times since the epoch in the same unit. A repeat writes a time near
/// the present, but the stored time can be much older.
fn are_epoch_times(ours: &str, stored: &str) -> bool {
    const SEPTEMBER_2001: u64 = 1_000_000_000;
    EpochUnit::detect(ours).is_some_and(|unit| unit.has_reached(stored, SEPTEMBER_2001))
}

/// Returns the name of the stored version's unit, if `ours` is the smaller number only because it is a
/// later time in a coarser unit (G8).
pub(super) fn finer_stored_unit(
    ours: &AttributeValue,
    stored: &AttributeValue,
) -> Option<&'static str> {
    let (ours, stored) = (ours.as_n().ok()?, stored.as_n().ok()?);
    let (own_unit, stored_unit) = (EpochUnit::detect(ours)?, EpochUnit::detect(stored)?);
    let shift = stored_unit.exponent - own_unit.exponent;
    // DynamoDB returns each number without an exponent, but `ours` may have one.
    let is_later = json::compare_numbers(ours, &format!("{stored}e{}", -shift))?.is_gt();
    (shift > 0 && is_later).then_some(stored_unit.name)
}

/// A unit of the time since the epoch.
#[derive(Clone, Copy)]
struct EpochUnit {
    name: &'static str,
    /// A second has ten to this power of the unit.
    exponent: i8,
}

impl EpochUnit {
    /// Returns the unit in which a number is a time near the present. The range is narrow, so that it
    /// leaves out most large amounts and counters.
    fn detect(number: &str) -> Option<Self> {
        const START_2025: u64 = 1_735_689_600;
        const START_2060: u64 = 2_840_140_800;
        let units = [
            ("seconds", 0),
            ("milliseconds", 3),
            ("microseconds", 6),
            ("nanoseconds", 9),
        ];
        units
            .into_iter()
            .map(|(name, exponent)| Self { name, exponent })
            .find(|unit| {
                unit.has_reached(number, START_2025) && !unit.has_reached(number, START_2060)
            })
    }

    fn has_reached(self, number: &str, seconds: u64) -> bool {
        is_at_least(number, &format!("{seconds}e{}", self.exponent))
    }
}

fn is_at_least(number: &str, bound: &str) -> bool {
    json::compare_numbers(number, bound).is_some_and(Ordering::is_ge)
}

/// Returns how DynamoDB sorts two values. The result is `None` unless both are numbers, both are
/// strings, or both are binary values.
pub(super) fn compare(one: &AttributeValue, other: &AttributeValue) -> Option<Ordering> {
    match (one, other) {
        (AttributeValue::N(one), AttributeValue::N(other)) => json::compare_numbers(one, other),
        (AttributeValue::S(one), AttributeValue::S(other)) => Some(one.cmp(other)),
        (AttributeValue::B(one), AttributeValue::B(other)) => {
            Some(one.as_ref().cmp(other.as_ref()))
        }
        _ => None,
    }
}

/// Returns whether DynamoDB can order two versions as they are meant. Both have to be numbers,
/// binary values or strings. Strings that hold digits or times must also sort by their bytes as
/// they do by their meaning, which `"9"` and `"10"` do not.
pub(super) fn are_ordered(ours: &AttributeValue, stored: &AttributeValue) -> bool {
    match (ours, stored) {
        (AttributeValue::S(ours), AttributeValue::S(stored)) => {
            by_meaning(ours, stored).is_none_or(|order| order.is_eq() || order == ours.cmp(stored))
        }
        _ => (ours.is_n() && stored.is_n()) || (ours.is_b() && stored.is_b()),
    }
}

/// Compares two strings as numbers of any length, as release numbers, as times, or by the first
/// number in which they differ. Returns `None` if none of these applies.
fn by_meaning(one: &str, other: &str) -> Option<Ordering> {
    match (Digits::parse(one), Digits::parse(other)) {
        // Fractions sort rightly by their bytes, so only the digits before the point can sort
        // wrongly.
        (Some(one), Some(other)) if one.may_be_decimal() && other.may_be_decimal() => {
            Some(one.numbers().next().cmp(&other.numbers().next()))
        }
        (Some(one), Some(other)) => {
            (one.prefix == other.prefix).then(|| one.numbers().cmp(other.numbers()))
        }
        _ => match (time(one), time(other)) {
            (Some(one), Some(other)) => Some(one.cmp(&other)),
            _ => by_first_different_number(one, other),
        },
    }
}

/// Compares two strings whose first difference lies in a whole number, such as `9-0af` and `10-a3f`.
/// Returns `None` if that number is negative, is a fraction of a second, or is followed by a letter.
fn by_first_different_number(one: &str, other: &str) -> Option<Ordering> {
    let pairs = one.bytes().zip(other.bytes());
    let common_bytes = pairs.take_while(|(left, right)| left == right).count();
    let common = one.get(..one.floor_char_boundary(common_bytes))?;
    let prefix = trim_trailing_digits(common);
    if prefix == "-" || prefix.strip_suffix('.').is_some_and(ends_with_seconds) {
        return None;
    }
    let one = leading_number(one.strip_prefix(prefix)?)?;
    let other = leading_number(other.strip_prefix(prefix)?)?;
    Some(numeric_sort_key(one).cmp(&numeric_sort_key(other)))
}

/// Returns the ASCII letters and digits at the start of `text`, if they are one or more digits.
/// Digits before a letter may belong to an id that sorts correctly by its bytes, such as a ULID.
fn leading_number(text: &str) -> Option<&str> {
    let mut words = text.split(|character: char| !character.is_ascii_alphanumeric());
    let word = words.next()?;
    let is_number = !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then_some(word)
}

/// Returns whether `text` ends with the seconds of a clock time, or with seconds since the epoch.
fn ends_with_seconds(text: &str) -> bool {
    let before = trim_trailing_digits(text);
    let digits = text.len() - before.len();
    (digits == 2 && before.ends_with(':')) || digits >= EPOCH_SECONDS_DIGITS
}

fn trim_trailing_digits(text: &str) -> &str {
    text.trim_end_matches(|character: char| character.is_ascii_digit())
}

/// Returns digits in a form that sorts by their value, however many there are.
fn numeric_sort_key(digits: &str) -> (usize, &str) {
    let digits = digits.trim_start_matches('0');
    (digits.len(), digits)
}

/// A string that consists of digits and points, after a prefix without either: `10`, `v10` or
/// `1.10.0`.
pub(super) struct Digits<'a> {
    prefix: &'a str,
    digits: &'a str,
}

impl<'a> Digits<'a> {
    pub(super) fn parse(text: &'a str) -> Option<Self> {
        let is_digit = |character: char| character.is_ascii_digit() || character == '.';
        let (prefix, digits) = text.split_at_checked(text.find(is_digit)?)?;
        // A minus sign reverses the order of the digits.
        let is_word = prefix.is_ascii() && prefix != "-";
        (is_word && digits.chars().all(is_digit)).then_some(Self { prefix, digits })
    }

    /// Returns whether the text is a time in seconds with a fraction.
    pub(super) fn may_have_fraction(&self) -> bool {
        self.may_be_decimal() && self.digits.contains('.')
    }

    /// Returns whether the text is a whole number, or seconds since the epoch with a fraction. With
    /// fewer digits before its point, as in `1.10`, it is a release number.
    fn may_be_decimal(&self) -> bool {
        let parts = self.digits.split_once('.');
        self.prefix.is_empty()
            && parts.is_none_or(|(whole, rest)| {
                whole.len() >= EPOCH_SECONDS_DIGITS && !rest.contains('.')
            })
    }

    /// Returns the numbers between the points, in a form that sorts by their values.
    fn numbers(&self) -> impl Iterator<Item = (usize, &'a str)> + use<'a> {
        self.digits.split('.').map(numeric_sort_key)
    }
}

/// Parses an RFC 3339 time. It also accepts the variants that Java, PostgreSQL and the `Display` of
/// the crate `time` write, such as a space instead of `T`, or no seconds.
pub(super) fn time(text: &str) -> Option<DateTime> {
    let (date, rest) = text.split('[').next()?.split_once(['T', ' '])?;
    let (clock, zone) = rest.split_at(rest.find(['Z', '+', '-'])?);
    let (hour, rest) = clock.trim_end().split_once(':')?;
    let seconds = if rest.contains(':') { "" } else { ":00" };
    let zone = match zone.replace(':', "").split_at_checked("+01".len()) {
        Some((hours, minutes)) => format!("{hours}:{minutes:0>2.2}"),
        None => zone.to_owned(),
    };
    DateTime::from_str(
        &format!("{date}T{hour:0>2}:{rest}{seconds}{zone}"),
        DateTimeFormat::DateTimeWithOffset,
    )
    .ok()
}
