//! What a handler returns: the writes to commit, messages to send, and a result to store.
//!
//! Building a [`Transaction`] never fails. It remembers its first mistake instead. Before the
//! commit, the engine calls `Transaction::prepare`, which reports that mistake, checks the writes
//! against DynamoDB's rules (`limits`, `values`, `expression`), and serializes the result.
//!
//! A transaction and its alternatives form a chain, of which at most one member is committed. Each
//! member is called a *write set*. Nothing in this module sends a request.

mod alternatives;
mod amounts;
mod by_version;
pub(crate) mod convert;
mod dates;
pub(crate) mod decode;
pub(crate) mod dynamodb_limits;
pub(crate) mod equality;
#[doc(hidden)]
pub mod expression;
pub(crate) mod failed_condition;
pub(crate) mod field_advice;
mod fluent_builders;
mod from_sdk;
pub(crate) mod item;
pub(crate) mod item_id;
mod limit_error;
pub(crate) mod limits;
#[cfg_attr(not(feature = "outbox"), allow(dead_code))]
mod messages;
mod newer;
mod opposite;
#[cfg_attr(not(feature = "outbox"), allow(dead_code, unreachable_pub))]
pub(crate) mod outgoing;
#[cfg_attr(not(feature = "outbox"), allow(dead_code))]
pub(crate) mod row;
#[cfg(feature = "outbox")]
mod send;
pub(crate) mod sqs_limits;
mod update;
pub(crate) mod values;
mod versions;
pub(crate) mod write;

use std::fmt;

use aws_sdk_dynamodb::types::Delete;
use serde::Serialize;
use serde::de::DeserializeOwned;

use self::convert::{from_item, to_item};
use self::item::Item;
use self::item_id::KeyAttributes;
pub use self::update::Update;
pub use self::write::Write;
pub(crate) use crate::error::TransactionError;
use crate::json;
use crate::runtime::panic;

/// The most alternatives that a transaction may have. Each is sent as a DynamoDB transaction of its
/// own, and the `ClientRequestToken` has room to number only so many.
const MAX_ALTERNATIVES: usize = 99;

/// The DynamoDB writes that a handler returns, and optionally a result to store.
///
/// The crate commits the writes after the handler has returned. It sends them in the same
/// `TransactWriteItems` request that marks the message as completed, so they are applied atomically
/// and only once.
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
///
/// The methods that build a transaction return no errors. A mistake, such as an item that can't be
/// serialized, fails the message before anything is written. Call [`validate`](Self::validate) to
/// find such a mistake in a test.
#[derive(Clone)]
#[must_use = "a transaction does nothing unless the handler returns it"]
pub struct Transaction<R = ()> {
    result: R,
    stores_result: bool,
    writes: Vec<Write>,
    messages: Vec<messages::Addressed>,
    /// The next alternative. The chain has the alternatives of `or_else` first, and then those of
    /// `if_stale`.
    alternative: Option<Box<Transaction<R>>>,
    /// Whether this transaction was passed to `if_stale`, or is an alternative of one that was.
    is_if_stale: bool,
    /// The first mistake that was made while building the transaction.
    error: Option<TransactionError>,
}

impl Transaction<()> {
    /// Creates a transaction without writes and without a result.
    pub fn new() -> Self {
        Self {
            result: (),
            stores_result: false,
            writes: Vec::new(),
            messages: Vec::new(),
            alternative: None,
            is_if_stale: false,
            error: None,
        }
    }

    /// Stores `result` as JSON in the idempotency record. A duplicate gets the stored result from
    /// [`Idempotency::run`](crate::Idempotency::run), or in its [`Report`](crate::Report).
    ///
    /// ```
    /// let transaction = lambda_idempotency::Transaction::new().returning("accepted");
    /// assert_eq!(transaction.result(), &"accepted");
    /// ```
    ///
    /// Keep the result small. A record holds at most 400 KB, and DynamoDB bills each duplicate by
    /// the size of the record.
    ///
    /// Call this method before [`or_else`](Self::or_else) and [`if_stale`](Self::if_stale), and
    /// give each alternative a result of the same type.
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
    /// Puts an item into a table, and replaces any item that has the same primary key.
    ///
    /// ```
    /// let order = serde_json::json!({ "order_id": "o-1", "quantity": 2 });
    /// let transaction = lambda_idempotency::Transaction::new().put("orders", &order);
    /// ```
    ///
    /// A decimal type is stored as a string, unless you mark its field with
    /// [`number`](crate::number). If you put an item that you have read, give it the fields that
    /// `docs/types.md` lists, because a put can't tell that a value had a different type.
    ///
    /// If the compiler says that `AttributeValue` does not implement `Serialize`, your item is
    /// already an SDK map. Pass `client.put_item().table_name(table).set_item(Some(item))` to
    /// [`write`](Self::write) instead.
    ///
    /// # Edge cases
    ///
    /// These rules also apply to the values of an [`Update`](crate::Update):
    ///
    /// - Every collection becomes a DynamoDB list, even a `HashSet`. To store a set, use
    ///   `Update::value_set` or `#[serde(with = "serde_dynamo::string_set")]`.
    /// - If two fields have the same name, the last one wins. Declare a `#[serde(flatten)]` field
    ///   first, so that its content can't overwrite your other fields. Do not flatten a `RawValue`.
    /// - An `AttributeValue` of `serde_dynamo` is stored as a map. Convert it to your own type
    ///   first.
    pub fn put(self, table: impl Into<String>, item: impl Serialize) -> Self {
        self.write_with(table.into(), "item", item, |table, item| {
            Ok(Write::put(table, item))
        })
    }

    /// Puts an item, unless the table already has the same or a newer version of it. `version` is
    /// the name of the attribute that holds the version, a number or a string that increases with
    /// each change.
    ///
    /// ```
    /// let order = serde_json::json!({ "order_id": "o-1", "version": 2 });
    /// let transaction = lambda_idempotency::Transaction::new()
    ///     .put_if_newer("orders", &order, "version");
    /// ```
    ///
    /// If the item is older, the whole message is outdated. None of the transaction's writes are
    /// applied and no result is stored. The outcome is `completed`, with the reason `stale`. A
    /// stored item that lacks the version attribute is replaced by any message, so if your table has
    /// items already, follow `docs/changing.md#add-a-guard-to-existing-items`.
    ///
    /// **A guard drops the whole message, so a newer message must replace everything that the older
    /// one would have written,** apart from what [`if_stale`](Self::if_stale) repeats. The manual
    /// has more in `docs/effects.md#ignore-outdated-messages`.
    ///
    /// **This is not an optimistic lock.** The version must come from the message. If you read the
    /// item and add 1 to its version, concurrent messages store the same version, and all but one
    /// fail or are dropped as `stale`. Use a [`Snapshot`](crate::Snapshot) for that.
    ///
    /// # Edge cases
    ///
    /// - A change that has the stored version, and differs only in a later time, is dropped as
    ///   `stale`. A number can count as such a time if it falls within the years 2025 to 2059: see
    ///   `docs/versions.md#if-two-changes-have-the-same-version`.
    /// - A UTC time in RFC 3339, such as `2026-01-31T10:00:05.25Z`, is ordered correctly with any
    ///   number of decimals. Other strings are compared byte by byte, and the crate does not detect
    ///   every pair that this puts in the wrong order. For example, a late `"1.9.10"` overwrites
    ///   `"1.10.0"`: see `docs/effects.md#choose-a-version`.
    /// - A UTC time with a suffix, such as Java's `Z[UTC]`, is ordered correctly, too. But if only
    ///   some of your times have that suffix, they can be ordered incorrectly.
    pub fn put_if_newer(
        self,
        table: impl Into<String>,
        item: impl Serialize,
        version: &str,
    ) -> Self {
        self.write_with(table.into(), "item", item, |table, item| {
            Write::put_if_newer(table, item, version).map_err(TransactionError::new)
        })
    }

    /// Deletes the item that has this primary key. It is not an error if the item does not exist.
    ///
    /// ```
    /// let key = serde_json::json!({ "order_id": "o-1" });
    /// let transaction = lambda_idempotency::Transaction::new().delete("orders", key);
    /// assert!(transaction.validate().is_ok());
    /// ```
    ///
    /// `key` is a struct or a map that has only the attributes of the primary key. For a delete
    /// with a condition, pass `client.delete_item()` to [`write`](Self::write).
    pub fn delete(self, table: impl Into<String>, key: impl Serialize) -> Self {
        self.write_with(table.into(), "key", key, |table, key| {
            let delete = Delete::builder().table_name(table).set_key(Some(key));
            Ok(Write::from_built(delete.build()))
        })
    }

    /// Adds an [`Update`](crate::Update), the write of a [`Snapshot`](crate::Snapshot), or a [write
    /// built with the AWS SDK](Write), such as `client.put_item()` without its `.send()`.
    ///
    /// ```
    /// use lambda_idempotency::{Transaction, Update};
    ///
    /// let count = Update::of("products").key("sku", "tea").add("sold :n").value(":n", 2);
    /// let transaction = Transaction::new().write(count);
    /// ```
    ///
    /// If the write's condition fails, nothing is written and the message fails, unless the
    /// transaction has an [alternative](Self::or_else).
    pub fn write(mut self, write: impl Into<Write>) -> Self {
        self.push(write);
        self
    }

    /// Adds a write like [`write`](Self::write), but in place, which suits a loop or an `if`. You
    /// can also `collect` writes into a transaction, and `extend` a transaction with writes.
    ///
    /// ```
    /// use lambda_idempotency::{Transaction, Update};
    ///
    /// let count = |sku| Update::of("products").key("sku", sku).increment("sold", 1);
    /// let mut transaction: Transaction = ["tea", "milk"].into_iter().map(count).collect();
    /// transaction.push(count("sugar"));
    /// assert_eq!(transaction.writes().len(), 3);
    /// ```
    pub fn push(&mut self, write: impl Into<Write>) {
        self.writes.push(write.into());
    }

    /// Checks the transaction for mistakes that are visible without asking DynamoDB. The crate does
    /// this before each commit, so you need it only in a test.
    ///
    /// ```
    /// use lambda_idempotency::{Transaction, Update};
    ///
    /// let without_value = Update::of("products").key("sku", "tea").add("sold :n");
    /// assert!(Transaction::new().write(without_value).validate().is_err());
    /// ```
    ///
    /// It checks the following in the transaction and in each alternative:
    ///
    /// - Each item can be serialized, and has no value that DynamoDB rejects, such as NaN or an
    ///   empty set. The item of a put is not too large.
    /// - The transaction has at most 99 writes and 4 MB. The result is not counted, and for an
    ///   update only the key is counted.
    /// - No primary key is empty, and no item is written twice. For a put, this check is possible
    ///   only if a write on the same table reveals the names of the key attributes.
    ///
    /// # Errors
    ///
    /// The first mistake for which DynamoDB would reject the transaction.
    pub fn validate(&self) -> Result<(), TransactionError> {
        self.check_knowing(&KeyAttributes::default())
    }

    /// Does the checks of [`Self::validate`]. `keys` has the names of the key attributes that the
    /// user has declared with `key_attributes`, so that the keys of puts can be checked, too.
    pub(crate) fn check_knowing(&self, keys: &KeyAttributes) -> Result<(), TransactionError> {
        self.check_chain(keys)?;
        self.check_if_stale_has_guard()
    }

    fn check_chain(&self, keys: &KeyAttributes) -> Result<(), TransactionError> {
        if let Some(error) = &self.error {
            return Err(error.clone());
        }
        self.check_messages()?;
        limits::check(&self.writes, keys)?;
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

    /// Returns whether the transaction has no writes, no messages and no alternative.
    #[cfg(feature = "http")]
    pub(crate) fn has_no_effect(&self) -> bool {
        self.writes.is_empty() && self.messages.is_empty() && self.alternative.is_none()
    }

    /// Returns the result, which is `()` if none is stored.
    pub fn result(&self) -> &R {
        &self.result
    }

    /// Returns the writes, in the order in which they were added.
    pub fn writes(&self) -> &[Write] {
        &self.writes
    }

    /// Returns the next alternative, which is committed if a condition fails. The alternatives form
    /// a chain: first those of `or_else`, then those of `if_stale`.
    pub fn alternative(&self) -> Option<&Transaction<R>> {
        self.alternative.as_deref()
    }

    /// Applies `map` to the result of this transaction and of each alternative, and marks the new
    /// results to be stored in the record.
    #[cfg_attr(not(feature = "http"), allow(dead_code))]
    pub(crate) fn map_results<S>(self, map: &mut impl FnMut(R) -> S) -> Transaction<S> {
        Transaction {
            result: map(self.result),
            stores_result: true,
            writes: self.writes,
            messages: self.messages,
            alternative: self
                .alternative
                .map(|alternative| Box::new(alternative.map_results(map))),
            is_if_stale: self.is_if_stale,
            error: self.error,
        }
    }

    /// Returns the items that this transaction puts into a table, or
    /// [saves](crate::Snapshot::save) there. Use it to test a handler without DynamoDB.
    ///
    /// ```
    /// let order = serde_json::json!({ "order_id": "o-1" });
    /// let transaction = lambda_idempotency::Transaction::new().put("orders", &order);
    /// assert_eq!(transaction.items::<serde_json::Value>("orders")?, [order]);
    /// # Ok::<(), lambda_idempotency::TransactionError>(())
    /// ```
    ///
    /// # Errors
    ///
    /// If an item can't be read as a `T`.
    pub fn items<T: DeserializeOwned>(&self, table: &str) -> Result<Vec<T>, TransactionError> {
        self.writes
            .iter()
            .filter(|write| write.table() == table)
            .filter_map(|write| write.item().or(write.saved_item.as_deref()))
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

    /// Serializes `item`, and adds the write that `write` builds from it. An error is not returned,
    /// but kept in the transaction until it is validated. The error calls the item by `noun`.
    fn write_with(
        mut self,
        table: String,
        noun: &str,
        item: impl Serialize,
        write: impl FnOnce(&str, Item) -> Result<Write, TransactionError>,
    ) -> Self {
        let built = to_item(item)
            .map_err(|error| {
                TransactionError::new(format!(
                    "the {noun} for the table {table:?} can't be serialized"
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
    /// Checks the transaction and all its alternatives, and serializes their results. A mistake in
    /// an alternative is therefore found before the first commit is tried.
    pub(crate) fn prepare(self, keys: &KeyAttributes) -> Result<Prepared, TransactionError> {
        self.check_knowing(keys)?;
        self.serialize(0)
    }

    /// Converts this transaction and its alternatives into `Prepared`, with each result as JSON.
    /// `position` is 0 for the handler's transaction, and one more for each alternative. Fails if a
    /// result can't be serialized or is too large.
    fn serialize(self, position: u32) -> Result<Prepared, TransactionError> {
        let data = if self.stores_result {
            let json = serde_json::to_string(&self.result).map_err(|error| {
                TransactionError::new("the result can't be serialized as JSON").with_source(error)
            })?;
            limits::check_result(&json, &self.writes)?;
            Some(json)
        } else {
            None
        };
        // Only the result's JSON is needed from here on. If the result's `Drop` panics, the panic
        // is caught, because it would otherwise fail every delivery of the message.
        panic::drop_contained(self.result, "the result");
        let alternative = match self.alternative {
            Some(alternative) => Some(Box::new(alternative.serialize(position + 1)?)),
            None => None,
        };
        Ok(Prepared {
            data,
            writes: self.writes,
            messages: self.messages,
            alternative,
            position,
            is_if_stale: self.is_if_stale,
            leaves_work_undone: false,
            row: None,
        })
    }
}

impl<R, W: Into<Write>> Extend<W> for Transaction<R> {
    fn extend<I: IntoIterator<Item = W>>(&mut self, writes: I) {
        self.writes.extend(writes.into_iter().map(W::into));
    }
}

impl<W: Into<Write>> FromIterator<W> for Transaction {
    fn from_iter<I: IntoIterator<Item = W>>(writes: I) -> Self {
        let mut transaction = Self::new();
        transaction.extend(writes);
        transaction
    }
}

impl<R> fmt::Debug for Transaction<R> {
    /// Omits results and items, because they hold data from the message.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Transaction")
            .field("stores_result", &self.stores_result)
            .field("writes", &self.writes)
            .field("alternative", &self.alternative)
            .field("error", &self.error)
            .finish()
    }
}

/// A transaction or alternative that is ready to commit: it has passed all checks, and its result
/// is serialized. Each such candidate for the commit is called a *write set*.
#[derive(Clone)]
pub(crate) struct Prepared {
    /// The result as JSON, if one is to be stored in the record.
    pub(crate) data: Option<String>,
    pub(crate) writes: Vec<Write>,
    /// The outgoing messages. `add_rows` moves them into `row`.
    pub(crate) messages: Vec<messages::Addressed>,
    /// The item with the outgoing messages that one of `writes` puts into the outbox. It is kept
    /// here so that the messages can be sent after the commit without reading the table.
    pub(crate) row: Option<row::Row>,
    pub(crate) alternative: Option<Box<Prepared>>,
    /// The position of this write set in the chain: 0 for the handler's transaction, 1 for its
    /// first alternative, and so on.
    pub(crate) position: u32,
    pub(crate) is_if_stale: bool,
    /// Whether this write set completes the key without doing its work, as when a stream parks a
    /// record. It is committed even if steps are open, and the record keeps the results of steps
    /// for whoever continues that work.
    pub(crate) leaves_work_undone: bool,
}

impl Prepared {
    /// Returns this write set, followed by all its alternatives.
    pub(crate) fn chain(&self) -> impl Iterator<Item = &Self> + Clone {
        std::iter::successors(Some(self), |write_set| write_set.alternative.as_deref())
    }

    /// Creates a transaction without writes or a result, whose commit only marks the record as
    /// completed.
    pub(crate) fn nothing() -> Self {
        Self {
            data: None,
            writes: Vec::new(),
            messages: Vec::new(),
            alternative: None,
            position: 0,
            is_if_stale: false,
            leaves_work_undone: false,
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
