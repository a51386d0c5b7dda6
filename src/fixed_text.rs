//! Words in error texts that the command `lambda-idempotency` looks for.

use std::fmt;

/// A part of an error text that steers the command, so it can't be reworded like the rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FixedText {
    /// Starts the error of a handler. Dead letters store it in their attribute `FailureReason`, by
    /// which the command knows that `SqsRetries` has sent them.
    HandlerFailed,
    /// Says whose role or credentials DynamoDB has rejected. The command puts "your own" here.
    TheFunctions,
    /// The actions that a function needs. The command puts the one action of a read here.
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
