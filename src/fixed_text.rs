//! Words in error texts that the command `lambda-idempotency` looks for.
//!
//! The library and the command both take these words from here, so that rewording an error can't
//! break the command unnoticed.

use std::fmt;

/// A part of an error text that the command searches for or replaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FixedText {
    /// The start of the error for a failed handler. `SqsRetries` stores that error in the attribute
    /// `FailureReason` of a dead letter, and the command recognizes the dead letters of stored
    /// format 1 by these words.
    HandlerFailed,
    /// Says whose role or credentials DynamoDB has rejected. The command puts "your own" here.
    TheFunctions,
    /// The IAM actions that a function needs. The command only reads, so it replaces them with
    /// `GetItem`.
    AllActions,
    /// DynamoDB's own words for a request whose key is not that of the table.
    WrongTableKey,
}

impl FixedText {
    /// Returns the words.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::HandlerFailed => "the handler failed",
            Self::TheFunctions => "the function's",
            Self::AllActions => {
                "PutItem, UpdateItem, DeleteItem, GetItem and ConditionCheckItem on its tables"
            }
            Self::WrongTableKey => "does not match the schema",
        }
    }
}

impl fmt::Display for FixedText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
