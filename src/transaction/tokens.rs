//! The tokens of an expression.

/// Joins conditions, all of which have to hold. DynamoDB refuses redundant parentheses, so only a choice gets them.
pub(super) fn all_of(conditions: &[String]) -> String {
    let parts = conditions
        .iter()
        .map(|one| match conditions.len() > 1 && is_a_choice(one) {
            true => format!("({one})"),
            false => one.clone(),
        });
    parts.collect::<Vec<_>>().join(" AND ")
}

/// Returns whether a condition has an `OR` outside of parentheses.
fn is_a_choice(condition: &str) -> bool {
    let mut depth = 0_isize;
    tokens(condition).any(|token| {
        depth += isize::from(token == "(") - isize::from(token == ")");
        depth == 0 && token.eq_ignore_ascii_case("OR")
    })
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

pub(super) fn is_of_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b':' | b'#')
}
