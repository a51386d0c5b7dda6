//! Escapes control characters in the output. Keys, results and templates are written by others, and
//! must not be able to control the terminal or forge a line.

use std::fmt::{self, Write as _};

/// Returns the text as one line. Control characters become the escapes that JSON has for them.
pub(crate) fn visible(text: &str) -> String {
    visible_except(text, &[])
}

/// Escapes all control characters except those in `kept`.
pub(crate) fn visible_except(text: &str, kept: &[char]) -> String {
    let mut shown = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            _ if !is_control(character) || kept.contains(&character) => shown.push(character),
            '\n' | '\r' | '\t' => shown.extend(character.escape_default()),
            _ => {
                let _ = write!(shown, "\\u{:04x}", u32::from(character));
            }
        }
    }
    shown
}

/// Returns whether a character has to be escaped. That includes characters that break a line,
/// change its direction, or have no width.
fn is_control(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}')
}

/// A string to which each `writeln!` adds exactly one [`visible`] line.
#[derive(Default)]
pub(crate) struct Lines(pub(crate) String);

impl fmt::Write for Lines {
    fn write_str(&mut self, line: &str) -> fmt::Result {
        writeln!(self.0, "{}", visible(line.trim_suffix('\n')))
    }

    fn write_fmt(&mut self, line: fmt::Arguments<'_>) -> fmt::Result {
        self.write_str(&line.to_string())
    }
}
