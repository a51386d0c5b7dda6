//! Text for the terminal: names, counts and amounts.

use std::path::Path;

use lambda_idempotency::{Outcome, Reason};

/// Puts text from files and errors into one line, without anything that a terminal would act on.
pub(crate) fn one_line(text: &str) -> String {
    text.split_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
        .chars()
        .map(|c| if is_control(c) { '\u{fffd}' } else { c })
        .collect()
}

/// Returns whether a terminal would act on a character. That includes those that break a line,
/// change its direction, or have no width.
fn is_control(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}')
}

/// Returns the file's name without its ending and its directory.
pub(super) fn title(event: &str) -> String {
    let stem = Path::new(event).file_stem().unwrap_or_default();
    one_line(&stem.to_string_lossy())
}

/// Writes `1 message`, `2 messages`.
pub(super) fn count(number: impl ToString, noun: &str) -> String {
    let number = number.to_string();
    let plural = if number == "1" { "" } else { "s" };
    format!("{number} {noun}{plural}")
}

/// Counts outcomes in the order in which they first appear: `2 completed, 1 failed (decode)`.
pub(super) fn tally(messages: impl Iterator<Item = (Outcome, Option<Reason>)>) -> String {
    let mut counts: Vec<(String, usize)> = Vec::new();
    for name in messages.map(named) {
        match counts.iter_mut().find(|(other, _)| *other == name) {
            Some((_, count)) => *count += 1,
            None => counts.push((name, 1)),
        }
    }
    let parts = counts.iter().map(|(name, count)| format!("{count} {name}"));
    parts.collect::<Vec<_>>().join(", ")
}

/// Names an outcome with its reason. A failure without one is the handler's own.
pub(super) fn named((outcome, reason): (Outcome, Option<Reason>)) -> String {
    match reason {
        None | Some(Reason::Handler) => outcome.to_string(),
        Some(reason) => format!("{outcome} ({})", reason.as_str().replace('_', " ")),
    }
}

/// Escapes every character of the JSON that a terminal would act on.
pub(super) fn plain_json(json: &str) -> String {
    let mut plain = String::new();
    for character in json.chars() {
        if is_control(character) {
            plain.push_str(&format!("\\u{:04x}", u32::from(character)));
        } else {
            plain.push(character);
        }
    }
    plain
}

/// Writes 4000 cents as `$40`, and 4050 as `$40.50`.
pub(crate) fn dollars(cents: i128) -> String {
    let sign = if cents < 0 { "-" } else { "" };
    let cents = cents.unsigned_abs();
    let whole = cents / 100;
    match cents % 100 {
        0 => format!("{sign}${whole}"),
        rest => format!("{sign}${whole}.{rest:02}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cents_are_shown_as_dollars() {
        for (cents, text) in [
            (0, "$0"),
            (4_000, "$40"),
            (4_050, "$40.50"),
            (-123_456_705, "-$1234567.05"),
        ] {
            assert_eq!(dollars(cents), text);
        }
    }

    #[test]
    fn what_a_terminal_would_act_on_is_taken_out() {
        assert_eq!(one_line("a\n  b\u{1b}[31m"), "a b\u{fffd}[31m");
    }
}
