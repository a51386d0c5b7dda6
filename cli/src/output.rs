//! What the command prints and asks, and its exit code.

use std::io::{self, IsTerminal as _, Write as _};
use std::process::ExitCode;

use serde::Serialize;

use crate::failure::Failure;
use crate::visible::{visible, visible_except};

/// The exit codes. Of several results, the greatest by [`rank`](Self::rank) counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exit {
    Clean,
    Unchecked,
    Wrong,
    Unusable,
}

impl Exit {
    /// Returns the more serious of two exit codes.
    pub(crate) fn or_worse(self, other: Self) -> Self {
        if other.rank() > self.rank() {
            other
        } else {
            self
        }
    }

    fn rank(self) -> u8 {
        match self {
            Self::Clean => 0,
            Self::Unchecked => 1,
            Self::Wrong => 2,
            Self::Unusable => 3,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(match exit {
            Exit::Clean => 0,
            Exit::Wrong => 1,
            Exit::Unusable => 2,
            Exit::Unchecked => 3,
        })
    }
}

/// Prints text to standard output. The caller must have escaped any line breaks in foreign text.
/// It is no error if the reader, such as `head`, has closed the pipe.
pub(crate) fn print(text: &str) -> Result<(), Failure> {
    print_if_read(text).map(drop)
}

/// Prints text as exactly one line, with its control characters escaped.
pub(crate) fn print_line(text: &str) -> Result<(), Failure> {
    print(&(visible(text) + "\n"))
}

/// Prints text, and returns whether the output still has a reader.
pub(crate) fn print_if_read(text: &str) -> Result<bool, Failure> {
    let text = visible_except(text, &['\n', '\t']);
    let mut output = io::stdout().lock();
    let written = output
        .write_all(text.as_bytes())
        .and_then(|()| output.flush());
    match written {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(Failure::new(format!("can't write the output: {error}")))
        }
        written => Ok(written.is_ok()),
    }
}

/// Prints a value as JSON.
pub(crate) fn print_json(value: &impl Serialize) -> Result<(), Failure> {
    let json = serde_json::to_string_pretty(value);
    let json = json.map_err(|error| Failure::new(format!("can't write JSON: {error}")))?;
    print(&(json + "\n"))
}

/// Writes one line to standard error.
pub(crate) fn tell(text: &str) {
    tell_unescaped(&(visible(text) + "\n"));
}

/// Writes our own text to standard error. Unlike `eprint!`, it does not panic if no one reads
/// it.
pub(crate) fn tell_unescaped(text: &str) {
    let _ = io::stderr().write_all(text.as_bytes());
}

/// Asks a question on the terminal, and fails with the text `otherwise` unless the answer is yes.
pub(crate) fn confirm(question: &str, otherwise: &str) -> Result<(), Failure> {
    if !io::stdin().is_terminal() {
        return Err(Failure::new(format!(
            "{otherwise}, because no one can be asked: pass --yes"
        )));
    }
    tell_unescaped(&format!("{question} [y/N] "));
    let mut answer = String::new();
    let read = io::stdin().read_line(&mut answer);
    read.map_err(|error| Failure::new(format!("can't read the answer: {error}")))?;
    match answer.trim() {
        "y" | "Y" | "yes" => Ok(()),
        _ => Err(Failure::new(otherwise.to_owned())),
    }
}

/// A progress line for long work. It is printed only on a terminal.
pub(crate) struct Progress {
    label: &'static str,
    total: Option<u64>,
    is_shown: bool,
}

impl Progress {
    /// Begins to count things of this kind. The total is approximate.
    pub(crate) fn new(label: &'static str, total: Option<u64>) -> Self {
        Self {
            label,
            total,
            is_shown: io::stderr().is_terminal(),
        }
    }

    /// Shows how many are done.
    pub(crate) fn show(&self, done: usize) {
        if self.is_shown {
            let total = self.total.map_or_default(|all| format!(" of about {all}"));
            tell_unescaped(&format!("\r{done}{total} {}", self.label));
        }
    }

    /// Removes the line, before something else is printed.
    pub(crate) fn clear(&self) {
        if self.is_shown {
            tell_unescaped("\r\x1b[K");
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.clear();
    }
}
