//! Transactions: the writes to commit for a message, and the result to store.

mod alternatives;
pub(crate) mod convert;
mod expressions;
mod failed_condition;
pub(crate) mod item_id;
pub(crate) mod limits;
#[cfg(feature = "outbox")]
pub(crate) mod messages;
mod of_sdk;
pub(crate) mod suspects;
mod tokens;
mod update;
pub(crate) mod values;
mod versions;
pub(crate) mod write;

use std::fmt;

use serde::Serialize;
use serde::de::DeserializeOwned;

use self::convert::{from_item, to_item};
use self::item_id::KeyAttributes;
pub use self::update::Update;
pub use self::write::Write;
pub(crate) use crate::error::TransactionError;
use crate::json;
use crate::runtime::panic;

/// The longest chain of alternatives. Each is a transaction of its own, and its number is part of its
/// client token.
const MAX_ALTERNATIVES: usize = 99;

/// The writes that take effect together with the message being done, and the result to store.
///
/// They are committed with the record in one `TransactWriteItems`: all or nothing, once. Nothing is
/// sent before the handler has returned. A mistake, such as an item that can't be serialized, fails the
/// commit before anything is written; [`validate`](Self::validate) finds it earlier.
///
/// ```
/// use lambda_idempotency::Transaction;
/// use serde::Serialize;
///
/// #[derive(Serialize)]
/// struct Payment { id: String, amount: u64 }
///
/// let payment = Payment { id: "p-1".into(), amount: 4000 };
/// let transaction = Transaction::new().put("payments", &payment).returning(payment.id.clone());
/// assert!(transaction.validate().is_ok());
/// assert_eq!(transaction.result(), &payment.id);
/// ```
#[must_use = "a transaction does nothing unless the handler returns it"]
pub struct Transaction<R = ()> {
    result: R,
    stores_result: bool,
    writes: Vec<Write>,
    #[cfg(feature = "outbox")]
    messages: Vec<messages::Outgoing>,
    /// The chain of `or_else`, and after it that of `if_stale`.
    alternative: Option<Box<Transaction<R>>>,
    is_if_stale: bool,
    error: Option<TransactionError>,
}

impl Transaction<()> {
    /// Creates a transaction without writes and without a result.
    pub fn new() -> Self {
        Self {
            result: (),
            stores_result: false,
            writes: Vec::new(),
            #[cfg(feature = "outbox")]
            messages: Vec::new(),
            alternative: None,
            is_if_stale: false,
            error: None,
        }
    }

    /// Stores `result` as JSON in the record. A duplicate gets it from
    /// [`Idempotency::run`](crate::Idempotency::run) or in its [`Report`](crate::Report), and does not
    /// run again.
    ///
    /// Keep it small: a record holds at most 400 KB, and DynamoDB bills a refused duplicate by the size of
    /// the record. Call this before [`or_else`](Self::or_else), whose transaction has the same type of
    /// result.
    pub fn returning<R>(self, result: R) -> Transaction<R> {
        let mut error = self.error;
        if self.alternative.is_some() {
            error.get_or_insert_with(|| {
                TransactionError::new(
                    "`returning` was called after `or_else` or `if_stale`; call it first, and give the alternative \
                     a result of the same type",
                )
            });
        }
        Transaction {
            result,
            stores_result: true,
            writes: self.writes,
            #[cfg(feature = "outbox")]
            messages: self.messages,
            alternative: None,
            is_if_stale: false,
            error,
        }
    }
}

impl Default for Transaction<()> {
    fn default() -> Self {
        Self::new()
    }
}

impl<R> Transaction<R> {
    /// Puts an item into a table. It replaces an item with the same key.
    ///
    /// These rules also hold for the values of an [`Update`](crate::Update):
    ///
    /// - Every collection becomes a list, also a `HashSet`. For a set, use `Update::value_set` or
    ///   `#[serde(with = "serde_dynamo::string_set")]`.
    /// - Of two members with one name the last wins, so put a flattened field first. Do not flatten a `RawValue`.
    /// - An `AttributeValue` of `serde_dynamo` becomes a map. Convert it to your own type first.
    /// - The key of an index takes neither `None` nor `""`, so skip such a field.
    pub fn put(self, table: impl Into<String>, item: impl Serialize) -> Self {
        self.put_with(table.into(), item, |table, item| {
            Ok(Write::put(table, item))
        })
    }

    /// Puts an item only if the table has no item with its key, or one whose attribute `version` is
    /// smaller.
    ///
    /// If the table has this version or a newer one, the message is superseded as a whole. It is completed
    /// without any of its writes and without a result: outcome `completed`, reason `stale`. `version`
    /// names a number or a string that rises with each change. If the stored version has the other type,
    /// the two can't be compared and the message fails.
    ///
    /// A time such as `2026-01-31T10:00:05.25Z` rises with any number of decimals. Other strings are compared byte by
    /// byte, so give a local time in UTC, and a number as a number.
    pub fn put_if_newer(
        self,
        table: impl Into<String>,
        item: impl Serialize,
        version: &str,
    ) -> Self {
        self.put_with(table.into(), item, |table, item| {
            Write::put_if_newer(table, item, version).map_err(TransactionError::new)
        })
    }

    /// Adds an [`Update`](crate::Update), or a write of the AWS SDK: `Put`, `Update`, `Delete`,
    /// `ConditionCheck` or `TransactWriteItem`.
    ///
    /// If its condition fails, nothing is written and the message fails, unless there is an
    /// [alternative](Self::or_else).
    pub fn write(mut self, write: impl Into<Write>) -> Self {
        self.writes.push(write.into());
        self
    }

    /// Checks that the transaction can be committed, as far as that is visible without the tables.
    ///
    /// Items must be serializable and hold no value that DynamoDB refuses, such as NaN or an empty set. A
    /// transaction has at most 99 writes and 4 MB, and no item is too large. No key is empty and no item
    /// is written twice, as far as an update, delete or check shows the key attributes of the table. The
    /// alternatives are checked too.
    ///
    /// # Errors
    ///
    /// The first fault for which DynamoDB would refuse the transaction.
    pub fn validate(&self) -> Result<(), TransactionError> {
        self.check_knowing(&KeyAttributes::default())
    }

    pub(crate) fn check_knowing(&self, keys: &KeyAttributes) -> Result<(), TransactionError> {
        self.check_chain(keys)?;
        self.check_guard_of_if_stale()
    }

    fn check_chain(&self, keys: &KeyAttributes) -> Result<(), TransactionError> {
        if let Some(error) = &self.error {
            return Err(error.clone());
        }
        #[cfg(feature = "outbox")]
        self.check_messages()?;
        limits::check(&self.writes, keys).map_err(TransactionError::new)?;
        match &self.alternative {
            Some(alternative) if alternative.chain().count() <= MAX_ALTERNATIVES => {
                alternative.check_chain(keys)
            }
            Some(_) => Err(TransactionError::new(format!(
                "the transaction has more than {MAX_ALTERNATIVES} alternatives in a chain; decide in the \
                 handler instead"
            ))),
            None => Ok(()),
        }
    }

    /// Returns whether it only stores a result.
    #[cfg(feature = "http")]
    pub(crate) fn has_no_effect(&self) -> bool {
        #[cfg(feature = "outbox")]
        if !self.messages.is_empty() {
            return false;
        }
        self.writes.is_empty() && self.alternative.is_none()
    }

    /// Returns the result, which is `()` if none is stored.
    pub fn result(&self) -> &R {
        &self.result
    }

    /// Returns the writes, in the order in which they were added.
    pub fn writes(&self) -> &[Write] {
        &self.writes
    }

    /// Returns the alternative, which is committed if a condition fails. Those of `if_stale` end the chain.
    pub fn alternative(&self) -> Option<&Transaction<R>> {
        self.alternative.as_deref()
    }

    /// Replaces the result of each transaction in the chain, and stores it.
    #[cfg_attr(not(feature = "http"), allow(dead_code))]
    pub(crate) fn map_results<S>(self, map: &mut impl FnMut(R) -> S) -> Transaction<S> {
        Transaction {
            result: map(self.result),
            stores_result: true,
            writes: self.writes,
            #[cfg(feature = "outbox")]
            messages: self.messages,
            alternative: self
                .alternative
                .map(|alternative| Box::new(alternative.map_results(map))),
            is_if_stale: self.is_if_stale,
            error: self.error,
        }
    }

    /// Returns the items that are put into a table, for a test of the handler.
    ///
    /// # Errors
    ///
    /// If an item can't be read as a `T`.
    pub fn items<T: DeserializeOwned>(&self, table: &str) -> Result<Vec<T>, TransactionError> {
        self.writes
            .iter()
            .filter(|write| write.table() == table)
            .filter_map(Write::item)
            .map(|item| {
                from_item(item.clone()).map_err(|error| {
                    // The error's own text may quote a value of the item.
                    let error: serde_json::Error = serde::de::Error::custom(error);
                    let error = json::describe(&error);
                    TransactionError::new(format!(
                        "an item for the table {table:?} is of another type: {error}"
                    ))
                })
            })
            .collect()
    }

    fn put_with(
        mut self,
        table: String,
        item: impl Serialize,
        write: impl FnOnce(&str, write::Item) -> Result<Write, TransactionError>,
    ) -> Self {
        let built = to_item(item)
            .map_err(|error| {
                TransactionError::new(format!(
                    "the item for the table {table:?} can't be serialized"
                ))
                .with_source(error)
            })
            .and_then(|item| write(&table, item));
        match built {
            Ok(write) => self.write(write),
            Err(error) => {
                self.error.get_or_insert(error);
                self
            }
        }
    }
}

impl<R: Serialize> Transaction<R> {
    /// Serializes the results and checks everything, so that nothing can fail after the first write.
    pub(crate) fn prepare(self, keys: &KeyAttributes) -> Result<Prepared, TransactionError> {
        self.check_knowing(keys)?;
        self.serialize(0)
    }

    fn serialize(self, position: u32) -> Result<Prepared, TransactionError> {
        let data = if self.stores_result {
            let json = serde_json::to_string(&self.result).map_err(|error| {
                TransactionError::new("the result can't be serialized as JSON").with_source(error)
            })?;
            limits::check_result(&json, &self.writes).map_err(TransactionError::new)?;
            Some(json)
        } else {
            None
        };
        // Its JSON is what is committed. A panic of its destructor would fail every delivery.
        panic::drop_contained(self.result, "the result");
        let alternative = match self.alternative {
            Some(alternative) => Some(Box::new(alternative.serialize(position + 1)?)),
            None => None,
        };
        Ok(Prepared {
            data,
            writes: self.writes,
            #[cfg(feature = "outbox")]
            messages: self.messages,
            alternative,
            position,
            is_if_stale: self.is_if_stale,
            is_parked: false,
            #[cfg(feature = "outbox")]
            row: None,
        })
    }
}

impl<R> fmt::Debug for Transaction<R> {
    /// Writes neither results nor items, because they hold data of the message.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Transaction")
            .field("stores_result", &self.stores_result)
            .field("writes", &self.writes)
            .field("alternative", &self.alternative)
            .field("error", &self.error)
            .finish()
    }
}

/// A transaction that is known to be serializable and within the limits.
pub(crate) struct Prepared {
    pub(crate) data: Option<String>,
    pub(crate) writes: Vec<Write>,
    /// The messages, until they are in the row.
    #[cfg(feature = "outbox")]
    pub(crate) messages: Vec<messages::Outgoing>,
    /// The row of the outbox that is among the writes.
    #[cfg(feature = "outbox")]
    pub(crate) row: Option<messages::Row>,
    pub(crate) alternative: Option<Box<Prepared>>,
    /// Its place in the chain, from 0.
    pub(crate) position: u32,
    pub(crate) is_if_stale: bool,
    /// It puts a record aside whose handler failed for good.
    pub(crate) is_parked: bool,
}

impl Prepared {
    /// Creates a write set that only completes the record.
    pub(crate) fn nothing() -> Self {
        Self {
            data: None,
            writes: Vec::new(),
            #[cfg(feature = "outbox")]
            messages: Vec::new(),
            alternative: None,
            position: 0,
            is_if_stale: false,
            is_parked: false,
            #[cfg(feature = "outbox")]
            row: None,
        }
    }
}

/// A type that a handler can return: `()` or a [`Transaction`].
#[diagnostic::on_unimplemented(
    message = "a handler can't return `{Self}`",
    label = "return `()` or a `Transaction`",
    note = "to store a result and return it to duplicates: `Ok(Transaction::new().returning(result))`",
    note = "a `Transaction<R>` can be returned when its result `R` is `serde::Serialize + Send`"
)]
pub trait IntoTransaction: Send {
    /// The result that is stored in the record and returned to duplicates.
    type Result: Serialize + Send;

    /// Converts the value into the transaction to commit.
    fn into_transaction(self) -> Transaction<Self::Result>;
}

impl IntoTransaction for () {
    type Result = ();

    fn into_transaction(self) -> Transaction {
        Transaction::new()
    }
}

impl<R: Serialize + Send> IntoTransaction for Transaction<R> {
    type Result = R;

    fn into_transaction(self) -> Self {
        self
    }
}
