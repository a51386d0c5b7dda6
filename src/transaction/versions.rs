//! The order of two versions: as DynamoDB compares them, and as they are meant.

use std::cmp::Ordering;

use aws_sdk_dynamodb::primitives::{DateTime, DateTimeFormat};
use aws_sdk_dynamodb::types::AttributeValue;

use crate::json;

pub(super) fn is_equal(one: &AttributeValue, other: &AttributeValue) -> bool {
    match (one, other) {
        (AttributeValue::N(one), AttributeValue::N(other)) => {
            json::decimal(one) == json::decimal(other)
        }
        _ => one == other,
    }
}

pub(super) fn is_equal_but_for_type(one: &AttributeValue, other: &AttributeValue) -> bool {
    match (one, other) {
        (AttributeValue::S(text), AttributeValue::N(number))
        | (AttributeValue::N(number), AttributeValue::S(text)) => {
            json::decimal(text) == json::decimal(number)
        }
        _ => false,
    }
}

/// Returns whether one value is certainly less than the other.
pub(super) fn is_less(one: &AttributeValue, other: &AttributeValue) -> bool {
    match (one, other) {
        (AttributeValue::N(one), AttributeValue::N(other)) => {
            json::compare_numbers(one, other).is_some_and(Ordering::is_lt)
        }
        (AttributeValue::S(one), AttributeValue::S(other)) => one < other,
        _ => false,
    }
}

/// Returns whether both have one type with an order, and the bytes of strings do not reverse their order.
pub(super) fn are_ordered(ours: &AttributeValue, stored: &AttributeValue) -> bool {
    match (ours, stored) {
        (AttributeValue::S(ours), AttributeValue::S(stored)) => {
            by_meaning(ours, stored).is_none_or(|order| order.is_eq() || order == ours.cmp(stored))
        }
        _ => (ours.is_n() && stored.is_n()) || (ours.is_b() && stored.is_b()),
    }
}

/// The texts that a stored version is compared with, if ours is a time in UTC.
///
/// Many libraries leave out a fraction's last zeros, and Java even `:00`. `Z` sorts after `.`, `:` and each digit, so
/// `…05Z` would be newer than `…05.25Z`. The `+` of an offset sorts before them.
pub(super) struct UtcTime {
    /// The same time without its fraction's last zeros, and with `+00:00`. Every text below it is older.
    pub(super) bound: String,
    /// The older times that are not below the bound, because their digits are its first ones.
    pub(super) shorter: Vec<String>,
}

impl UtcTime {
    /// Nanoseconds. Each decimal may add a value to the condition.
    const MOST_DECIMALS: usize = 9;

    pub(super) fn of(text: &str) -> Option<Self> {
        // Java may go on with the name of the zone.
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

/// Compares two numbers of any length, or two times.
fn by_meaning(one: &str, other: &str) -> Option<Ordering> {
    match (number(one), number(other)) {
        // `1.9` and `1.10` may be fractions or releases, so their bytes decide.
        (Some(one), Some(other)) => Some((one.len(), one).cmp(&(other.len(), other))),
        _ => Some(time(one)?.cmp(&time(other)?)),
    }
}

/// Returns the digits before a number's point, without leading zeros.
fn number(text: &str) -> Option<&str> {
    let is_number = text
        .bytes()
        .all(|byte| byte.is_ascii_digit() || byte == b'.');
    text.trim_start_matches('0')
        .split('.')
        .next()
        .filter(|_| is_number)
}

/// Reads a time of RFC 3339, also as Java, PostgreSQL and the `Display` of `time` change it.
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
