//! The limits of SQS that both outgoing messages and dead letters have to keep.

pub(crate) const MAX_ATTRIBUTES: usize = 10;

/// Returns whether SQS takes this character in a body or an attribute. It takes those of XML.
pub(crate) fn is_sqs_character(character: char) -> bool {
    matches!(character, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..)
}
