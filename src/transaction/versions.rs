//! Compares two versions of an item, for version guards.
//!
//! DynamoDB compares strings byte by byte, which is not always the order that was meant: `"10"`
//! sorts before `"9"`, and `…:05.25Z` before `…:05Z`. The functions here compare values as DynamoDB
//! does, and detect where that order is wrong. `UtcTime` lets `put_if_newer` build a condition that
//! orders UTC times correctly.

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

/// Returns whether one value is a number and the other is the same number as a string.
pub(super) fn is_equal_but_for_type(one: &AttributeValue, other: &AttributeValue) -> bool {
    match (one, other) {
        (AttributeValue::S(text), AttributeValue::N(number))
        | (AttributeValue::N(number), AttributeValue::S(text)) => {
            json::decimal(text) == json::decimal(number)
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
/// binary values or strings. Strings that hold numbers or times must also sort by their bytes as
/// they do by their meaning, which `"9"` and `"10"` do not.
pub(super) fn are_ordered(ours: &AttributeValue, stored: &AttributeValue) -> bool {
    match (ours, stored) {
        (AttributeValue::S(ours), AttributeValue::S(stored)) => {
            by_meaning(ours, stored).is_none_or(|order| order.is_eq() || order == ours.cmp(stored))
        }
        _ => (ours.is_n() && stored.is_n()) || (ours.is_b() && stored.is_b()),
    }
}

/// The strings with which `put_if_newer` compares the stored version, if the new version is a UTC
/// time. The stored version is older if it is less than `bound` or equal to one of `shorter`.
///
/// A plain `<` is not enough. Many libraries leave out the trailing zeros of a fraction, and Java
/// even leaves out `:00` seconds. `Z` sorts after `.`, `:` and every digit, so `…05Z` would count
/// as newer than `…05.25Z`. The `+` of an offset sorts before all of these.
pub(super) struct UtcTime {
    /// The new time without the trailing zeros of its fraction, and with `+00:00` as its zone.
    /// Every time that sorts before this string is older.
    pub(super) bound: String,
    /// The older times that sort after `bound`, because they are the new time with its last digits
    /// cut off. For `…05.25Z`, these include `…05Z` and `…05.2Z`.
    pub(super) shorter: Vec<String>,
}

impl UtcTime {
    /// The most decimals of a time in `shorter`, enough for nanoseconds. There is a limit because
    /// each decimal adds a value to the condition.
    const MOST_DECIMALS: usize = 9;

    /// Returns the strings to compare with, or `None` if `text` is not a time in UTC.
    pub(super) fn of(text: &str) -> Option<Self> {
        // Java may append the name of the time zone, as in `…Z[UTC]`.
        let (instant, name) = text.split_at(text.find('[').unwrap_or(text.len()));
        let clock = instant.strip_suffix('Z').or(instant.strip_suffix("+00:00"));
        let clock = clock.filter(|clock| !clock.ends_with(' ') && time(text).is_some())?;
        let (seconds, fraction) = clock.split_once('.').unwrap_or((clock, ""));
        let digits = fraction.trim_end_matches('0');
        let cut = |count| match digits.get(..count) {
            None | Some("") => seconds.to_owned(),
            Some(first) => format!("{seconds}.{first}"),
        };
        let minute = seconds
            .rsplit_once(':')
            .filter(|(minute, second)| minute.contains(':') && (*second, digits) != ("00", ""))
            .map(|(minute, _)| minute.to_owned());
        let decimals = (0..digits.len().min(Self::MOST_DECIMALS + 1)).map(cut);
        Some(Self {
            bound: cut(digits.len()) + "+00:00",
            shorter: decimals
                .chain(minute)
                .map(|older| older + "Z" + name)
                .collect(),
        })
    }
}

/// Compares two strings as numbers of any length, or as times. Returns `None` if they are neither.
fn by_meaning(one: &str, other: &str) -> Option<Ordering> {
    match (number(one), number(other)) {
        // Only the digits before the point are compared. `1.9` and `1.10` may be fractions or
        // release numbers, so it is unknown which is meant to be greater.
        (Some(one), Some(other)) => Some((one.len(), one).cmp(&(other.len(), other))),
        _ => Some(time(one)?.cmp(&time(other)?)),
    }
}

/// Returns the digits before a number's first point, without leading zeros. Returns `None` if the
/// text has anything but digits and points.
fn number(text: &str) -> Option<&str> {
    let is_number = text
        .bytes()
        .all(|byte| byte.is_ascii_digit() || byte == b'.');
    text.trim_start_matches('0')
        .split('.')
        .next()
        .filter(|_| is_number)
}

/// Parses an RFC 3339 time. It also accepts the variants that Java, PostgreSQL and the `Display` of
/// the crate `time` write, such as a space instead of `T`, or no seconds.
fn time(text: &str) -> Option<DateTime> {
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
