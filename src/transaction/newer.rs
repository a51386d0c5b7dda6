//! Builds the condition of `put_if_newer`.
//!
//! DynamoDB compares strings byte by byte, so a plain `<` would let a late `"9"` overwrite `"10"`.
//! For a string of digits or a time, the condition therefore also tests how the stored version is
//! written, and is false wherever the order of the bytes proves nothing.

use aws_sdk_dynamodb::primitives::{DateTime, DateTimeFormat};
use aws_sdk_dynamodb::types::{AttributeValue, TransactWriteItem};

use super::dates;
use super::item::Item;
use super::versions::{Digits, time};
use super::write::{Mark, Write, put};

/// How far the clocks of the westernmost time zone are behind UTC.
const WESTERNMOST_SECONDS: i64 = 12 * 60 * 60;

impl Write {
    /// Creates a put with a version guard on the attribute `version`. Fails if the item lacks that
    /// attribute, if its value is neither a number nor a string, or if it is a date that sorts wrongly.
    pub(crate) fn put_if_newer(table: &str, item: Item, version: &str) -> Result<Self, String> {
        let mut values = Item::new();
        let is_older = match item.get(version) {
            Some(number @ AttributeValue::N(_)) => {
                values.insert(":version".to_owned(), number.clone());
                SORTS_BEFORE.to_owned()
            }
            Some(AttributeValue::S(ours)) if dates::sorts_wrongly(ours) => {
                return Err(format!(
                    "the version attribute {version:?} of the item for the table {table:?} is a date that \
                     does not begin with its year, so a newer one can sort before an older one. Store \
                     the time as a number, in a new attribute, which each stored item must get first. \
                     More: docs/changing.md#add-a-guard-to-existing-items"
                ));
            }
            Some(AttributeValue::S(ours)) => is_older_than(ours, &mut values),
            Some(_) => {
                return Err(format!(
                    "the version attribute {version:?} of the item for the table {table:?} is not a \
                     number or a string, so versions can't be compared"
                ));
            }
            None => {
                return Err(format!(
                    "the item for the table {table:?} has no version attribute {version:?}, so versions \
                     can't be compared. More: docs/effects.md#use-a-version-guard"
                ));
            }
        };
        let put = put(table, item)
            .condition_expression(format!("attribute_not_exists(#version) OR {is_older}"))
            .expression_attribute_names("#version", version)
            .set_expression_attribute_values(Some(values));
        let action = TransactWriteItem::builder().set_put(put.build().ok());
        let mut write = Self::unchecked(action.build());
        write.ask_for_the_stored_item();
        Ok(write.marked(Mark::PutIfNewer))
    }
}

const SORTS_BEFORE: &str = "#version < :version";

/// Returns the condition that the stored version is older than the string `ours`, and adds the
/// values of its placeholders to `values`.
fn is_older_than(ours: &str, values: &mut Item) -> String {
    let mut set = |placeholder: &str, text: &str| {
        values.insert(placeholder.to_owned(), AttributeValue::S(text.to_owned()));
    };
    set(":version", ours);
    if let Some(date) = time(ours).and_then(date_in_the_west) {
        // A time with another offset is certainly older only if its date has ended everywhere.
        set(":date", &date);
        let Some(utc) = UtcTime::parse(ours) else {
            set(":offset", utc_offset(ours));
            return format!("{SORTS_BEFORE} AND (contains(#version, :offset) OR #version < :date)");
        };
        // East of Greenwich, a time is even older than its text says.
        set(":utc", "Z");
        set(":east", "+");
        set(":version", &utc.bound);
        let mut condition = format!(
            "{SORTS_BEFORE} AND (contains(#version, :utc) OR contains(#version, :east) OR #version < :date)"
        );
        for (count, older) in utc.shorter.iter().enumerate() {
            let placeholder = format!(":version{count}");
            condition += &format!(" OR #version = {placeholder}");
            set(&placeholder, older);
        }
        return condition;
    }
    if Digits::parse(ours).is_none_or(|digits| digits.may_have_fraction()) {
        return SORTS_BEFORE.to_owned();
    }
    let length = AttributeValue::N(ours.len().to_string());
    values.insert(":length".to_owned(), length);
    format!("{SORTS_BEFORE} AND size(#version) <= :length")
}

/// Returns the date that the westernmost time zone has at this time, such as `2026-01-31`.
fn date_in_the_west(time: DateTime) -> Option<String> {
    let west = DateTime::from_secs(time.secs() - WESTERNMOST_SECONDS);
    let text = west.fmt(DateTimeFormat::DateTime).ok()?;
    Some(text.split_once('T')?.0.to_owned())
}

/// Returns the offset of a time as it is written, such as `+02:00`.
fn utc_offset(time: &str) -> &str {
    // Java may append the name of the time zone, as in `…+02:00[Europe/Berlin]`.
    let instant = time.split('[').next().unwrap_or(time);
    let start = instant.rfind(['Z', '+', '-']).unwrap_or_default();
    instant.get(start..).unwrap_or(instant)
}

/// The strings with which `put_if_newer` compares the stored version, if the new version is a UTC
/// time. The stored version is older if it is less than `bound` or equal to one of `shorter`.
///
/// A plain `<` is not enough. Many libraries leave out the trailing zeros of a fraction, and Java
/// even leaves out `:00` seconds. `Z` sorts after `.`, `:` and every digit, so `…05Z` would count
/// as newer than `…05.25Z`. The `+` of an offset sorts before all of these.
struct UtcTime {
    /// The new time without the trailing zeros of its fraction, and with `+00:00` as its zone.
    /// Every time that sorts before this string is older.
    bound: String,
    /// The older times that sort after `bound`, because they are the new time with its last digits
    /// cut off. For `…05.25Z`, these include `…05Z` and `…05.2Z`.
    shorter: Vec<String>,
}

impl UtcTime {
    /// The most decimals of a time in `shorter`, enough for nanoseconds. There is a limit because
    /// each decimal adds a value to the condition.
    const MAX_DECIMALS: usize = 9;

    /// Returns `None` if `text` is not a time in UTC.
    fn parse(text: &str) -> Option<Self> {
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
        let decimals = (0..digits.len().min(Self::MAX_DECIMALS + 1)).map(cut);
        Some(Self {
            bound: cut(digits.len()) + "+00:00",
            shorter: decimals
                .chain(minute)
                .map(|older| older + "Z" + name)
                .collect(),
        })
    }
}
