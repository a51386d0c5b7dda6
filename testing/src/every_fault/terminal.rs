//! The progress of a long test, written past the capture of `cargo test`.

use std::io::{IsTerminal as _, Write as _};

/// Shows a text that the next one replaces. Without a terminal it shows nothing.
pub(super) fn progress(text: &str) {
    if std::io::stderr().is_terminal() {
        write(&named(text), "");
    }
}

/// Removes the text.
pub(super) fn clear() {
    write("", "");
}

/// Shows the last text, which stays.
pub(super) fn end(text: &str) {
    write(&named(text), "\n");
}

fn write(text: &str, end: &str) {
    let mut out = std::io::stderr();
    // Returns to the start of the line, and clears it.
    let clear = if out.is_terminal() { "\r\x1b[2K" } else { "" };
    let _ = write!(out, "{clear}{text}{end}");
    let _ = out.flush();
}

fn named(text: &str) -> String {
    match test_name() {
        Some(name) => format!("{name}: {text}"),
        None => text.to_owned(),
    }
}

/// Returns the name of the running test: that of its thread, unless the tests share one.
pub(super) fn test_name() -> Option<String> {
    let thread = std::thread::current();
    let name = thread.name().filter(|name| *name != "main")?;
    let is_path = |character: char| character.is_alphanumeric() || "_:".contains(character);
    name.chars().all(is_path).then(|| name.to_owned())
}
