//! The tokens of an expression.

/// Splits an expression into words and single characters.
pub(super) fn tokens(mut rest: &str) -> impl Iterator<Item = &str> {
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
