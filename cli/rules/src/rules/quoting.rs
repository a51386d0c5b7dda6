//! Puts names into fixes so that they stay text when someone pastes the fix.
//!
//! Many names can contain any character. An attribute called `a; b` would otherwise end a command,
//! and one called `no` would be a Boolean in a template.

use std::borrow::Cow;

/// The words that YAML 1.1, which CloudFormation reads, does not take for text.
const YAML_WORDS: [&str; 9] = ["y", "n", "yes", "no", "on", "off", "true", "false", "null"];

/// Returns whether no character of this name means anything to a shell or to YAML.
pub(super) fn is_plain(name: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-.".contains(c);
    name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_') && name.chars().all(is_plain)
}

/// Returns the text as one argument for a POSIX shell.
#[must_use]
pub fn for_shell(text: &str) -> Cow<'_, str> {
    // Only a NUL could make this fail, and the output escapes that like any control character.
    let quoter = shlex::Quoter::new().allow_nul(true);
    quoter.quote(text).unwrap_or_default()
}

/// Returns the name as a string of YAML.
pub(super) fn for_yaml(name: &str) -> String {
    if is_plain(name) && !YAML_WORDS.contains(&name.to_ascii_lowercase().as_str()) {
        return name.to_owned();
    }
    in_quotes(name)
}

/// Returns the name as a string that both JSON and YAML read. It also escapes `;` and `#`, which
/// separate the lines and the comment of a fix, and `'`, so that a shell needs no further escapes.
pub(super) fn in_quotes(name: &str) -> String {
    let escaped = name.chars().map(|character| {
        let is_visible =
            character == ' ' || character.is_ascii_graphic() || character.is_alphanumeric();
        match u16::try_from(character) {
            Ok(code) if !is_visible || "\"\\';#".contains(character) => format!("\\u{code:04x}"),
            _ => character.to_string(),
        }
    });
    format!("\"{}\"", escaped.collect::<String>())
}
