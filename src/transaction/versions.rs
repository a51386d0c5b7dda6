//! Compares two versions of an item, for version guards.
//!
//! DynamoDB compares strings byte by byte, which is not always the order that was meant: `"10"`
//! sorts before `"9"`, and `…:05.25Z` before `…:05Z`. The functions here compare values as DynamoDB
//! does, and detect where that order is wrong. `newer.rs` uses them to build a condition that is
//! false in such a case.

use std::cmp::Ordering;

use aws_sdk_dynamodb::primitives::{DateTime, DateTimeFormat};
use aws_sdk_dynamodb::types::AttributeValue;

use crate::json;

/// Returns whether DynamoDB takes two values as equal. Numbers are compared by value.
pub(super) fn is_equal(one: &AttributeValue, other: &AttributeValue) -> bool {
    match (one, other) {
        (AttributeValue::N(one), AttributeValue::N(other)) => {
            json::decimal(one) == json::decimal(other)
        }
        _ => one == other,
    }
}

/// Returns whether two versions are equal, or are two spellings of one time.
pub(super) fn is_same_version(one: &AttributeValue, other: &AttributeValue) -> bool {
    let time_of = |value: &AttributeValue| time(value.as_s().ok()?);
    is_equal(one, other) || time_of(one).is_some_and(|one| time_of(other) == Some(one))
}

/// Returns whether both values are times, and `ours` is not the earlier one. A time is a timestamp,
/// or a number of a billion or more, as the seconds since the epoch have been since 2001.
pub(super) fn is_same_or_later_time(ours: &AttributeValue, stored: &AttributeValue) -> bool {
    let is_at_least = |one, other| json::compare_numbers(one, other).is_some_and(Ordering::is_ge);
    // Many programs write UTC without a zone.
    let timestamp = |text: &str| time(text).or_else(|| time(&[text, "Z"].concat()));
    match (ours, stored) {
        (AttributeValue::N(ours), AttributeValue::N(stored)) => {
            is_at_least(stored, "1e9") && is_at_least(ours, stored)
        }
        (AttributeValue::S(ours), AttributeValue::S(stored)) => {
            matches!((timestamp(ours), timestamp(stored)), (Some(ours), Some(stored)) if ours >= stored)
        }
        _ => false,
    }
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

/// Compares two strings as numbers of any length, as release numbers, or as times. Returns `None` if
/// they are none of these.
fn by_meaning(one: &str, other: &str) -> Option<Ordering> {
    match (Digits::of(one), Digits::of(other)) {
        // Fractions sort rightly by their bytes, so only the digits before the point can be in doubt.
        (Some(one), Some(other)) if one.may_be_decimal() && other.may_be_decimal() => {
            Some(one.numbers().next().cmp(&other.numbers().next()))
        }
        (Some(one), Some(other)) => {
            (one.prefix == other.prefix).then(|| one.numbers().cmp(other.numbers()))
        }
        _ => Some(time(one)?.cmp(&time(other)?)),
    }
}

/// A string that consists of digits and points, after a prefix without either: `10`, `v10` or
/// `1.10.0`.
pub(super) struct Digits<'a> {
    prefix: &'a str,
    digits: &'a str,
}

impl<'a> Digits<'a> {
    pub(super) fn of(text: &'a str) -> Option<Self> {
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
        const DIGITS_OF_SECONDS: usize = 10;
        let parts = self.digits.split_once('.');
        self.prefix.is_empty()
            && parts
                .is_none_or(|(whole, rest)| whole.len() >= DIGITS_OF_SECONDS && !rest.contains('.'))
    }

    /// Returns the numbers between the points, in a form that sorts by their values.
    fn numbers(&self) -> impl Iterator<Item = (usize, &'a str)> + use<'a> {
        let numbers = self.digits.split('.');
        numbers
            .map(|number| number.trim_start_matches('0'))
            .map(|digits| (digits.len(), digits))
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
