//! Formats the causes of an error in one line. Values that serde and the AWS SDK quote are left
//! out, because they may be personal data. A message that is too long for a log is cut.

use std::borrow::Cow;
use std::error::Error as StdError;
use std::fmt::{self, Write as _};
use std::iter::successors;

use super::{Error, TransactionError};

/// The phrases in serde's errors that are followed by a value from the input, whatever the data
/// format. They show where a value has to be removed.
const SERDE_PHRASES: [&str; 4] = [
    "invalid type: ",
    "invalid value: ",
    "unknown variant `",
    UNKNOWN_FIELD,
];
const UNKNOWN_FIELD: &str = "unknown field `";
const SERDE_DYNAMO_PHRASE: &str = "Failed to parse '";

/// The most characters of an error or of a panic that are logged. That leaves room for the crate's
/// own advice, which can be longer than the 1,000 characters that a dead letter holds.
const MAX_LOGGED_CHARS: usize = 4_000;

/// Cuts a string that may come from user code, before it is logged. A handler's error can quote a
/// whole response of several megabytes, and each retry would log it again.
pub(crate) fn cut_for_log(text: &str) -> Cow<'_, str> {
    let end = text.char_indices().nth(MAX_LOGGED_CHARS);
    match end.and_then(|(end, _)| text.split_at_checked(end)) {
        Some((kept, rest)) => format!("{kept}… ({} more bytes are left out)", rest.len()).into(),
        None => text.into(),
    }
}

/// Displays an error and all of its sources in one line, each once, separated by colons.
pub(crate) struct Chain<'e>(pub(crate) &'e (dyn StdError + 'static));

impl fmt::Display for Chain<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let written = redacted_text(self.0);
        f.write_str(&written)?;
        write_causes(f, &written, &cause_texts(next_cause(self.0)))
    }
}

/// Formats an error of the AWS SDK and its causes. Some of these errors quote the whole request,
/// which is cut out because it holds the user's data.
pub(crate) fn without_request(error: &(dyn StdError + 'static)) -> String {
    let words = Chain(error).to_string();
    match words.split_once("Request {") {
        Some((before, request)) => {
            let after = request.rsplit_once("}`").map_or("", |(_, after)| after);
            format!("{before}…`{after}")
        }
        None => words,
    }
}

/// Formats `first` and each of its sources.
pub(super) fn cause_texts(first: Option<&(dyn StdError + 'static)>) -> Vec<String> {
    let causes = successors(first, |&cause| next_cause(cause));
    causes.map(redacted_text).collect()
}

/// Writes each of `causes`. `written` is the text that was written just before. A cause is skipped if
/// the preceding text already ends with it, because many errors include their cause.
pub(super) fn write_causes<'t>(
    f: &mut fmt::Formatter<'_>,
    mut written: &'t str,
    causes: &'t [String],
) -> fmt::Result {
    for text in causes {
        let repeats = written == text || written.ends_with(&format!(": {text}"));
        if !text.is_empty() && !repeats {
            write!(f, ": {text}")?;
            written = text;
        }
    }
    Ok(())
}

/// Returns an error's source, except for the crate's own errors, whose text already includes every
/// cause.
fn next_cause<'e>(error: &'e (dyn StdError + 'static)) -> Option<&'e (dyn StdError + 'static)> {
    if error.is::<Error>() || error.is::<TransactionError>() {
        return None;
    }
    error.source()
}

/// Formats an error without the values that serde quotes. Unlike `to_string`, this does not panic
/// if a user's `Display` returns an error.
fn redacted_text(error: &(dyn StdError + 'static)) -> String {
    let mut text = String::new();
    if write!(text, "{error}").is_err() {
        text += "(its text can't be formatted)";
    }
    without_value(&text).unwrap_or(text)
}

/// Returns the text without the value that serde quotes in it, or `None` if it quotes none. This
/// has to search the text, because wrappers and `format!` hide the error's type.
pub(crate) fn without_value(text: &str) -> Option<String> {
    let without_number = without_number(text);
    without_quoted(without_number.as_deref().unwrap_or(text)).or(without_number)
}

fn without_number(text: &str) -> Option<String> {
    let (before, rest) = text.split_once(SERDE_DYNAMO_PHRASE)?;
    let end = rest
        .rfind("' as an integer: ")
        .or_else(|| rest.rfind("' as a float: "))?;
    Some(format!(
        "{before}Failed to parse a number{}",
        rest.get(end + 1..)?
    ))
}

fn without_quoted(text: &str) -> Option<String> {
    let start = SERDE_PHRASES
        .iter()
        .filter_map(|words| text.find(words))
        .min()?;
    let (before, rest) = text.split_at_checked(start)?;
    // Under `flatten`, serde lists no fields after the name. A name can therefore look like a
    // name and a list, so everything up to the last quoted name is left out.
    let last_name_end = if rest.contains(UNKNOWN_FIELD) {
        rest.rfind('`').map(|at| at + 1)
    } else {
        None
    };
    // Search from the end, because the quoted value may contain these words too.
    let ends = [
        rest.rfind(", expected "),
        rest.rfind(", there are no "),
        last_name_end,
    ];
    let (found, expected) = rest.split_at_checked(ends.into_iter().flatten().max()?)?;
    let (kind, _) = found.split_once(['"', '`', '\\'])?;
    let before = match path_before_name(before, found) {
        Some(path) => format!("{path}*: "),
        None => before.to_owned(),
    };
    Some(format!("{before}{}{expected}", kind.trim_end()))
}

/// A decoder that tracks paths, as `serde_path_to_error` does, names an unknown field twice:
/// ``order.card: unknown field `card` ``. Returns the text before the first of them, if there is
/// such a path.
fn path_before_name<'t>(before: &'t str, found: &str) -> Option<&'t str> {
    let path = before.strip_suffix(": ")?;
    let quoted = found.strip_prefix(UNKNOWN_FIELD)?;
    let mut names = quoted
        .rmatch_indices('`')
        .filter_map(|(end, _)| quoted.get(..end));
    names.find_map(|name| {
        let start = path.strip_suffix(name)?;
        (start.is_empty() || start.ends_with(['.', ' '])).then_some(start)
    })
}

#[cfg(test)]
mod tests {
    use crate::error::{Error, ErrorKind};

    #[test]
    fn a_text_is_cut_between_characters_and_only_above_the_limit() {
        let longest = "ü".repeat(4_000);
        assert_eq!(super::cut_for_log(&longest), longest);
        assert_eq!(
            super::cut_for_log(&format!("{longest}€")),
            format!("{longest}… (3 more bytes are left out)")
        );
    }

    #[test]
    fn no_cause_is_left_out_because_a_longer_text_ends_alike() {
        for (cause, expected) in [
            ("failed", "the handler failed: failed"),
            ("d", "the handler failed: d"),
            ("card: declined", "the handler failed: card: declined"),
        ] {
            let error = Error::new(ErrorKind::Handler, "the handler failed").with_source(cause);
            assert_eq!(error.to_string(), expected);
            assert_eq!(format!("{error:?}"), expected);
        }
    }

    #[test]
    fn an_unknown_field_is_left_out_also_where_nothing_is_expected() {
        let redacted =
            super::without_value("the handler failed: unknown field `a`@example.com` at line 1");
        assert_eq!(
            redacted.unwrap(),
            "the handler failed: unknown field at line 1"
        );
    }

    #[test]
    fn a_number_that_serde_dynamo_quotes_is_left_out() {
        let balance = serde_dynamo::AttributeValue::N("-48.77".to_owned());
        let error = serde_dynamo::from_attribute_value::<_, u32>(balance).unwrap_err();
        let redacted = super::Chain(&error).to_string();
        assert!(
            redacted.contains("as an integer") && !redacted.contains("48"),
            "{redacted}"
        );
    }

    #[test]
    fn words_like_those_of_serde_dynamo_stay_and_hide_no_value() {
        let own = "Failed to parse 'amount' as a price";
        assert_eq!(super::without_value(own), None);
        let redacted = super::without_value(&format!(
            "{own}: invalid type: string \"DE89\", expected u64"
        ));
        assert_eq!(
            redacted.unwrap(),
            format!("{own}: invalid type: string, expected u64")
        );
    }

    #[test]
    fn a_cause_that_its_error_repeats_is_written_once() {
        let inner = Error::new(ErrorKind::Store, "the store failed").with_source("refused");
        let outer = Error::new(ErrorKind::Decode, "the store failed: refused").with_source(inner);
        assert_eq!(outer.to_string(), "the store failed: refused");
    }
}
