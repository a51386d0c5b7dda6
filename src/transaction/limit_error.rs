//! What `limits` can find wrong with a transaction, and the error texts.

use std::fmt;

use super::dynamodb_limits::{
    MAX_ACTIONS, MAX_ITEM_BYTES, MAX_RESULT_BYTES, MAX_TRANSACTION_BYTES, MAX_WRITES,
};
use crate::error::TransactionError;

/// Why DynamoDB would reject a transaction. A `String` is the [name](super::write::describe_write) of the
/// write that is at fault, and a size is in bytes.
#[derive(Debug)]
pub(super) enum LimitError {
    TooManyWrites(usize),
    TransactionTooLarge(usize),
    ResultTooLarge(usize),
    SameItemTwice(String),
    Write(String, WriteFault),
}

/// Why DynamoDB would reject one write, in any transaction.
#[derive(Debug)]
pub enum WriteFault {
    /// The mistake that was noted while the write was built.
    Built(String),
    /// The fault that `values` has found in the item, the key or a placeholder's value.
    Value(String),
    NotOneAction,
    NoTable,
    MissingKeyAttribute(String),
    ItemTooLarge(usize),
    ExpressionTooLong(usize),
    Placeholder(String),
}

impl From<LimitError> for TransactionError {
    fn from(error: LimitError) -> Self {
        Self::new(error.to_string())
    }
}

impl fmt::Display for LimitError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooManyWrites(count) => write!(
                f,
                "the transaction has {count} writes; DynamoDB takes {MAX_ACTIONS} actions, and one is \
                 the record, so put at most {MAX_WRITES} writes into it"
            ),
            Self::TransactionTooLarge(bytes) => write!(
                f,
                "the transaction has about {bytes} bytes; DynamoDB takes {MAX_TRANSACTION_BYTES}, so \
                 write less"
            ),
            Self::ResultTooLarge(bytes) => write!(
                f,
                "the result has {bytes} bytes as JSON; a record holds less than {MAX_RESULT_BYTES}, so \
                 return less and put the rest into an item"
            ),
            Self::SameItemTwice(write) => write!(
                f,
                "{write} targets the same item as an earlier write; DynamoDB allows one write or check \
                 per item in a transaction, so join them into one. If one builds on the other, make both \
                 changes in a `Snapshot` of the item"
            ),
            Self::Write(write, fault) => write!(f, "{write}: {fault}"),
        }
    }
}

impl fmt::Display for WriteFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Built(text) | Self::Value(text) => f.write_str(text),
            Self::NotOneAction => f.write_str(
                "it does not have exactly one action; give it a put, an update, a delete or a \
                 condition check",
            ),
            Self::NoTable => f.write_str("it names no table; set its table name"),
            Self::MissingKeyAttribute(name) => write!(
                f,
                "the item lacks the key attribute {name:?}, or another write or `key_attributes` \
                 misnames it"
            ),
            Self::ItemTooLarge(bytes) => write!(
                f,
                "its item has about {bytes} bytes; DynamoDB takes {MAX_ITEM_BYTES}, so split it"
            ),
            Self::ExpressionTooLong(bytes) => write!(
                f,
                "an expression has {bytes} bytes; DynamoDB takes 4,096, so shorten it"
            ),
            Self::Placeholder(placeholder) => write!(
                f,
                "DynamoDB refuses the placeholder {placeholder:?}; use at most 255 ASCII letters, \
                 digits and `_`"
            ),
        }
    }
}
