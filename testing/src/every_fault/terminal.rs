//! Shows the progress and the result of a test. It writes directly to stderr, so that `cargo test`
//! does not capture the text.

use std::io::{IsTerminal as _, Write as _};

/// Shows a progress line, which the next text replaces. Shows nothing if stderr is not a terminal.
pub(super) fn progress(text: &str) {
    if std::io::stderr().is_terminal() {
        write(&named(text), "");
    }
}

/// Removes the progress line.
pub(super) fn clear() {
    write("", "");
}

/// Replaces the progress line with a line that stays.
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

/// Returns the name of the running test, which `cargo test` gives to its thread. Returns `None` on
/// the main thread, or if the thread's name is not a Rust path.
pub(super) fn test_name() -> Option<String> {
    let thread = std::thread::current();
    let name = thread.name().filter(|name| *name != "main")?;
    let is_path = |character: char| character.is_alphanumeric() || "_:".contains(character);
    name.chars().all(is_path).then(|| name.to_owned())
}
