//! Recognizes a date that does not begin with its year, and so can't be a version.
//!
//! `Thu, 03 Dec 2026` sorts before `Wed, 02 Dec 2026`, and `01/01/2027` before `12/31/2026`.

const WEEKDAYS: [&str; 7] = [
    "monday",
    "tuesday",
    "wednesday",
    "thursday",
    "friday",
    "saturday",
    "sunday",
];

const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];

/// Returns whether the text begins with a weekday, with a month, or with a day and a month.
pub(super) fn sorts_wrongly(text: &str) -> bool {
    let (word, rest) = split_word(text);
    let is_named = is_among(word, &WEEKDAYS) || is_among(word, &MONTHS);
    (is_named && rest.starts_with([',', ' '])) || begins_with_day_or_month(text)
}

/// Matches `3 Dec`, `03-Dec`, `12/3/2026` and `03.12.2026`.
fn begins_with_day_or_month(text: &str) -> bool {
    let (first, rest) = split_number(text);
    let Some((separator, rest)) = rest.split_at_checked(1) else {
        return false;
    };
    if !matches!(first.len(), 1 | 2) || !matches!(separator, " " | "/" | "-" | ".") {
        return false;
    }
    if is_among(split_word(rest).0, &MONTHS) {
        return matches!(first.parse(), Ok(1..=31_u8));
    }
    let (second, rest) = split_number(rest);
    let Some(rest) = rest.strip_prefix(separator) else {
        return false;
    };
    let (year, _) = split_number(rest);
    let are_day_and_month = match separator {
        " " => false,
        // `1.0.1900` is a release number.
        "." => [first.len(), second.len()] == [2, 2],
        _ => matches!(second.len(), 1 | 2),
    };
    let is_year = year.len() == 4 && matches!(year.parse(), Ok(1900..=2099_u16));
    are_day_and_month && is_year
}

/// Returns whether `word` is one of these names, whole or in three letters.
fn is_among(word: &str, names: &[&str]) -> bool {
    let mut forms = names.iter().flat_map(|name| [Some(*name), name.get(..3)]);
    forms.any(|form| form.is_some_and(|form| form.eq_ignore_ascii_case(word)))
}

fn split_word(text: &str) -> (&str, &str) {
    let rest = text.trim_start_matches(char::is_alphabetic);
    text.split_at(text.len() - rest.len())
}

fn split_number(text: &str) -> (&str, &str) {
    let rest = text.trim_start_matches(|character: char| character.is_ascii_digit());
    text.split_at(text.len() - rest.len())
}
