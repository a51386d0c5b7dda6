//! Splits DynamoDB expressions into tokens, and splits or joins conditions at `AND` and `OR`.
//!
//! A token is either a word (a name, keyword or placeholder) or any other single character, so `<=`
//! is two tokens. Whitespace is skipped, and nothing is validated here.

/// Joins conditions with `AND`. DynamoDB rejects redundant parentheses, so a condition is put in
/// parentheses only if it has an `OR` at its top level.
pub(super) fn all_of(conditions: &[String]) -> String {
    let parts = conditions.iter().map(|one| {
        if conditions.len() > 1 && split_once(one, "OR").is_some() {
            format!("({one})")
        } else {
            one.clone()
        }
    });
    parts.collect::<Vec<_>>().join(" AND ")
}

/// Splits a condition at the first `keyword` (`AND` or `OR`) that is outside of parentheses. The
/// `AND` of a `BETWEEN` is skipped.
pub(super) fn split_once<'a>(condition: &'a str, keyword: &str) -> Option<(&'a str, &'a str)> {
    let (mut depth, mut is_in_range, mut rest) = (0_isize, false, condition);
    for token in tokens(condition) {
        let before = condition.get(..condition.len() - rest.len())?;
        rest = rest.trim_ascii_start().strip_prefix(token)?;
        depth += isize::from(token == "(") - isize::from(token == ")");
        if token.eq_ignore_ascii_case("BETWEEN") {
            is_in_range = true;
        } else if is_in_range && token.eq_ignore_ascii_case("AND") {
            is_in_range = false;
        } else if depth == 0 && token.eq_ignore_ascii_case(keyword) {
            return Some((before, rest));
        }
    }
    None
}

/// Splits an expression into words and single characters.
pub(super) fn tokens(mut rest: &str) -> impl Iterator<Item = &str> + Clone {
    std::iter::from_fn(move || {
        rest = rest.trim_ascii_start();
        let first = rest.chars().next()?;
        let word = rest
            .bytes()
            .position(|byte| !is_of_word(byte))
            .unwrap_or(rest.len());
        let (token, after) = rest.split_at_checked(word.max(first.len_utf8()))?;
        rest = after;
        Some(token)
    })
}

/// Returns whether this byte can be part of a name, keyword or placeholder.
pub(super) fn is_of_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b':' | b'#')
}
