//! Why a snapshot can't be made, and why it rejects a write. No text quotes a value of the item.

use std::error::Error as StdError;
use std::fmt;

use crate::error::Chain;
use crate::store::StoreError;
use crate::transaction::field_advice::FieldAdvice;

const MORE: &str = "More: docs/types.md#if-a-save-is-refused";

/// The reason why a [`Snapshot`](crate::Snapshot) could not be read. `Display` and `Debug` write
/// the table and every cause, but none of the item's values.
pub struct SnapshotError {
    table: String,
    cause: ReadFailure,
}

pub(super) enum ReadFailure {
    NoTable,
    InvalidKey(String),
    Request(StoreError),
    /// The stored item lacks this attribute of the key, or has another value for it.
    OtherKey(String),
    UnknownFields,
    Unreadable(Unreadable),
    /// As `Unreadable`, for a type that sees only the attributes that the handler has named.
    NamedUnreadable(Unreadable),
    Unserializable(serde_dynamo::Error),
}

/// What the decoder has said about an item that is not of the handler's type.
pub(super) struct Unreadable(pub(super) String);

impl SnapshotError {
    pub(super) fn new(table: &str, cause: ReadFailure) -> Self {
        let table = table.to_owned();
        Self { table, cause }
    }
}

impl fmt::Display for SnapshotError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the item in the table {:?} can't be read: ", self.table)?;
        match &self.cause {
            ReadFailure::NoTable => f.write_str("the request names no table; set its table name"),
            ReadFailure::InvalidKey(fault) => f.write_str(fault),
            ReadFailure::Request(error) => Chain(error).fmt(f),
            ReadFailure::OtherKey(name) => write!(
                f,
                "its attribute {name:?} is missing or differs from the key; pass the key of this item"
            ),
            ReadFailure::UnknownFields => f.write_str(
                "serde does not list the fields of your type, as with `flatten`, an enum or a \
                 `Value`, so the lock would not know what to compare. Name the attributes with \
                 `read_attributes` or `of_attributes`",
            ),
            ReadFailure::Unreadable(Unreadable(fault)) => {
                write!(f, "it does not fit your type: {fault}")
            }
            ReadFailure::NamedUnreadable(Unreadable(fault)) => write!(
                f,
                "its key and the attributes that you have named do not fit your type: {fault}"
            ),
            ReadFailure::Unserializable(error) => {
                write!(f, "your type can't be serialized: {}", Chain(error))
            }
        }
    }
}

impl fmt::Debug for SnapshotError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl StdError for SnapshotError {}

/// Why a snapshot rejects a write. A `String` is the name of a top-level attribute, unless it says
/// otherwise.
pub(super) enum Mistake {
    Unserializable(serde_dynamo::Error),
    /// The fault that `values` has found.
    Value(String),
    OtherKey(String),
    NotNamed(String),
    WouldLose(String, FieldAdvice),
    Unreadable(Unreadable),
    ReadsDifferently(String),
    /// The condition has no room for so many attributes of the handler's type.
    TooManyInType(usize),
    /// The condition has no room for so many attributes of the stored item and the type together.
    TooManyInItem(usize),
}

impl fmt::Display for Mistake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unserializable(error) => {
                write!(f, "the item can't be serialized: {}", Chain(error))
            }
            Self::Value(fault) => f.write_str(fault),
            Self::OtherKey(name) => write!(
                f,
                "the key attribute {name:?} differs in its value or type from the key that was \
                 read. Give the item that key, or read a second snapshot for the other key"
            ),
            Self::NotNamed(name) => write!(
                f,
                "the item has the attribute {name:?}, which was not read; add it to the names that \
                 you pass to the snapshot"
            ),
            Self::WouldLose(name, advice) => write!(
                f,
                "your type can't hold the stored attribute {name:?} exactly, so saving a change to \
                 it would lose data. {advice}. More: docs/types.md"
            ),
            Self::Unreadable(Unreadable(fault)) => write!(
                f,
                "your type could not read the saved item again: {fault}. Usually the item would lack a \
                 field that has no default, or have a field under both its name and its `alias`. {MORE}"
            ),
            Self::ReadsDifferently(name) => write!(
                f,
                "the attribute {name:?} would not read back as you have saved it, usually because \
                 your type converts old items as it reads them. {MORE}"
            ),
            Self::TooManyInType(count) => write!(
                f,
                "the lock compares {count} attributes, which is too many for one condition of \
                 DynamoDB; name only those that you need with `read_attributes`"
            ),
            Self::TooManyInItem(count) => write!(
                f,
                "the lock of `replace` and `delete` compares all {count} attributes, which is too \
                 many for one condition of DynamoDB. Use `read_attributes` and `save`, or write \
                 your own condition and mark it with `rerun_if_condition_fails`"
            ),
        }
    }
}
