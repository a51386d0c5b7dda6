//! Why an invocation has not succeeded.

use std::fmt;

/// The error of one invocation. The kit decides by its kind, and only prints its message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InvocationError {
    pub(crate) kind: InvocationErrorKind,
    message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InvocationErrorKind {
    /// The event does not fit the type that the function takes.
    Undecodable,
    Panicked,
    /// The response has a 4xx status after which a client does not retry, so the request is done.
    Rejected,
    Other,
}

impl InvocationError {
    pub(crate) fn new(kind: InvocationErrorKind, message: String) -> Self {
        Self { kind, message }
    }

    pub(crate) fn other(error: impl fmt::Display) -> Self {
        Self::new(InvocationErrorKind::Other, error.to_string())
    }
}

impl fmt::Display for InvocationError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}
