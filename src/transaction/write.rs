//! One write of a transaction: a put, an update, a delete or a condition check.
//!
//! A [`Write`] wraps the AWS SDK's `TransactWriteItem`, and adds what the crate needs to know about
//! it, such as whether its condition is a version guard. Its methods give the table, key and
//! expressions in the same way for all four kinds.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use aws_sdk_dynamodb::types::{Put, ReturnValuesOnConditionCheckFailure, TransactWriteItem};

use super::amounts::Amounts;
use super::expression::{SyntaxError, operands, parse_condition, parse_update};
use super::item::Item;

/// One write of a [`Transaction`](crate::Transaction).
///
/// These convert into a `Write`:
///
/// - this crate's [`Update`](crate::Update);
/// - `client.put_item()`, `update_item()` and `delete_item()` of `aws-sdk-dynamodb` 1.x, without
///   their `.send()`;
/// - the SDK's `Put`, `Update`, `Delete`, `ConditionCheck` and `TransactWriteItem`.
///
/// The methods of a [`Snapshot`](crate::Snapshot) return a `Write`, too.
///
/// If your writes are in a repository type, have its methods return a `Write` instead of sending
/// it:
///
/// ```
/// use aws_sdk_dynamodb::{Client, types::AttributeValue};
/// use lambda_idempotency::{Transaction, Write};
///
/// struct Carts { client: Client }
///
/// impl Carts {
///     fn remove(&self, id: &str) -> Write {
///         let request = self.client.delete_item().table_name("carts");
///         request.key("id", AttributeValue::S(id.to_owned())).into()
///     }
/// }
/// # fn handle(carts: Carts) {
/// let transaction = Transaction::new().write(carts.remove("c-1"));
/// # }
/// ```
///
/// A write has no response, so `return_values` and the other options that only shape the response
/// have no effect. `Debug` prints the kind of write and the table, but not the item.
///
/// # Edge cases
///
/// The client of the [`DynamoDbStore`](crate::DynamoDbStore) sends the write, not the client that
/// built it. So the table must be in the account and Region of the idempotency table.
#[derive(Clone)]
#[must_use = "a write does nothing unless a transaction has it"]
pub struct Write {
    /// The SDK's action. It is boxed because it is large, with a field for each of the four kinds,
    /// and a write is moved often.
    action: Box<TransactWriteItem>,
    /// What a false condition means, if the handler has said so.
    mark: Option<Mark>,
    /// The primary key of a put, if the handler has named its attributes, or if a failed write on its
    /// item has shown them.
    pub(crate) put_key: Option<Box<Item>>,
    /// The item that the `save` of a snapshot leaves, if its action is not a put.
    pub(crate) saved_item: Option<Box<Item>>,
    /// The amounts of an update that does nothing else and has no condition.
    pub(super) increments: Option<Amounts>,
    /// Whether this write puts the item with the handler's outgoing messages into the outbox. The
    /// crate adds that write itself, so errors do not count it among the handler's writes.
    pub(crate) is_outbox_row: bool,
    /// The mistake that was made while building this write, which validation reports later.
    error: Option<String>,
    /// Set if this write is in an alternative, and conditions have failed on its item (G6).
    pub(super) opposites: Option<Arc<Opposites>>,
}

/// The parts from which the condition of a write in an alternative was joined.
pub(super) struct Opposites {
    /// The write as the handler gave it, with or without a condition.
    pub(super) given: Write,
    /// The earlier writes of the chain whose conditions have failed on its item.
    pub(super) failed: Vec<Write>,
}

/// What follows if the condition of a write is false.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mark {
    /// The condition is a version guard, so the message is outdated.
    Stale,
    /// Like `Stale`, for the guard that the crate has written for `put_if_newer`.
    PutIfNewer,
    /// The message has lost a race, so its handler runs again.
    Rerun,
}

/// Which of its four fields the SDK's action has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Put,
    Update,
    Delete,
    ConditionCheck,
    /// The action has none of them.
    Empty,
    /// The action has more than one.
    Ambiguous,
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Put => "put",
            Self::Update => "update",
            Self::Delete => "delete",
            Self::ConditionCheck => "condition check",
            Self::Empty => "empty",
            Self::Ambiguous => "ambiguous",
        })
    }
}

/// The update expression and the condition of one write, and what their placeholders stand for.
#[derive(Clone, Copy, Default)]
pub(crate) struct Expressions<'a> {
    pub(crate) update: Option<&'a str>,
    pub(crate) condition: Option<&'a str>,
    pub(crate) names: Option<&'a HashMap<String, String>>,
    pub(crate) values: Option<&'a Item>,
}

impl Write {
    /// Creates a write, and checks the values in its expressions. An expression that can't be parsed
    /// is left to DynamoDB.
    pub(super) fn new(action: impl Into<Box<TransactWriteItem>>) -> Self {
        let mut write = Self::unchecked(action);
        let Expressions {
            update,
            condition,
            values: Some(values),
            ..
        } = write.expressions()
        else {
            return write;
        };
        let mut error = None;
        let mut needs_stored_item = false;
        if let Some(Ok(condition)) = condition.map(parse_condition) {
            let checked = operands::check_condition(&condition.root, values);
            error = checked.err().map(|error| error.to_string());
            needs_stored_item = operands::compares_amount(&condition.root, values);
        }
        match &update.map(parse_update) {
            Some(Ok(actions)) if let Err(wrong) = operands::check_actions(actions, values) => {
                error.get_or_insert_with(|| wrong.to_string());
            }
            // Emulators accept this mistake, so no test would find it.
            Some(Err(wrong @ SyntaxError::SeveralSigns)) => {
                error.get_or_insert_with(|| format!("the update expression {wrong}"));
            }
            _ => {}
        }
        if needs_stored_item {
            write.ask_for_the_stored_item();
        }
        write.with_error(error)
    }

    /// Creates a write without reading its expressions, for a caller that has already done so.
    pub(crate) fn unchecked(action: impl Into<Box<TransactWriteItem>>) -> Self {
        Self {
            action: action.into(),
            mark: None,
            put_key: None,
            saved_item: None,
            increments: None,
            is_outbox_row: false,
            error: None,
            opposites: None,
        }
    }

    pub(crate) fn put(table: &str, item: Item) -> Self {
        // The SDK's own builder can only fail on fields that are set here.
        Self::new(
            TransactWriteItem::builder()
                .set_put(put(table, item).build().ok())
                .build(),
        )
    }

    /// Makes the write's condition a version guard: if the condition is false, and the stored item
    /// proves that the message is outdated, the message does not fail. None of the transaction's
    /// writes are applied and no result is stored. The outcome is `completed`, with the reason
    /// `stale`.
    ///
    /// ```
    /// use aws_sdk_dynamodb::types::{AttributeValue, Update};
    /// use lambda_idempotency::{Transaction, Write};
    ///
    /// let update = Update::builder()
    ///     .table_name("orders")
    ///     .key("order_id", AttributeValue::S("o-1".into()))
    ///     .update_expression("SET quantity = :quantity, version = :version")
    ///     .condition_expression("attribute_not_exists(version) OR version < :version")
    ///     .expression_attribute_values(":quantity", AttributeValue::N("2".into()))
    ///     .expression_attribute_values(":version", AttributeValue::N("3".into()))
    ///     .build()?;
    /// let transaction = Transaction::new().write(Write::from(update).stale_if_condition_fails());
    /// # transaction.validate()?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// To put a whole item, [`put_if_newer`](crate::Transaction::put_if_newer) is simpler.
    ///
    /// **A guard drops the whole message, so a newer message must replace everything that the older
    /// one would have written,** apart from what [`if_stale`](crate::Transaction::if_stale)
    /// repeats. Otherwise, see `docs/versions.md#if-messages-set-different-attributes`.
    ///
    /// Only versions and existence checks count as proof. If the guard is false only because of
    /// another part, such as `balance >= :n`, the message fails with the reason `condition`.
    /// `docs/versions.md#write-your-own-guard` has the rules, and says what counts as a version.
    ///
    /// Begin the condition with `attribute_not_exists(version) OR`, so that the first message can
    /// create the item. If the guard expects the previous version, do that only for the first
    /// version. If your table has items already, follow
    /// `docs/changing.md#add-a-guard-to-existing-items`.
    ///
    /// # Edge cases
    ///
    /// - A change that has the stored version is dropped if it differs only in a later time, or in
    ///   a value that DynamoDB computes: see
    ///   `docs/versions.md#if-two-changes-have-the-same-version`.
    /// - A guard on a `ConditionCheck` decides for the whole message, regardless of the other
    ///   guards.
    /// - A guarded delete removes the version with the item, so a late message creates the item
    ///   again. Store a higher version that is marked as deleted instead.
    /// - A guard without a version, such as `expires > :now`, drops the message whenever it is
    ///   false, unless the crate detects a type mismatch: see
    ///   `docs/outcomes.md#mistakes-that-the-crate-does-not-notice`.
    /// - A guard with `attribute_exists(…)` drops an update that arrives before its item was
    ///   created.
    /// - Store a version as a number. DynamoDB compares strings byte by byte, so a late `"9"` would
    ///   overwrite `"10"`, and a late `…:05Z` would overwrite `…:05.250Z`.
    pub fn stale_if_condition_fails(mut self) -> Self {
        if self.is_version_guard() {
            return self;
        }
        if !self.has_condition() {
            self.fail("it has `stale_if_condition_fails`, but no condition; add one that compares the stored version with the message's");
        }
        self.ask_for_the_stored_item();
        self.marked(Mark::Stale)
    }

    /// Makes the write's condition an optimistic lock: if the condition is false, another writer
    /// has changed what the handler read. Nothing is written, and the handler runs again
    /// immediately, in the same invocation. No [`or_else`](crate::Transaction::or_else) is
    /// committed.
    ///
    /// Use this method for a lock that your function already has. For a new one, use a
    /// [`Snapshot`](crate::Snapshot), which writes the condition for you. The manual has more in
    /// `docs/contention.md`.
    ///
    /// ```
    /// use aws_sdk_dynamodb::types::{AttributeValue, Update};
    /// use lambda_idempotency::{Transaction, Write};
    ///
    /// let update = Update::builder()
    ///     .table_name("carts")
    ///     .key("id", AttributeValue::S("c-1".into()))
    ///     .update_expression("SET amount = :amount, version = :next")
    ///     .condition_expression("version = :read")
    ///     .expression_attribute_values(":amount", AttributeValue::N("4500".into()))
    ///     .expression_attribute_values(":next", AttributeValue::N("8".into()))
    ///     .expression_attribute_values(":read", AttributeValue::N("7".into()))
    ///     .build()?;
    /// let transaction = Transaction::new().write(Write::from(update).rerun_if_condition_fails());
    /// # transaction.validate()?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// Put only the test for a change into the condition. Check a business rule such as
    /// `balance >= :n` in the handler, after a consistent read.
    ///
    /// The message fails with the reason `condition` after 30 runs, after
    /// [`max_retry_time`](crate::IdempotencyBuilder::max_retry_time), or near the deadline.
    /// [`Idempotency::run`](crate::Idempotency::run) and HTTP requests do not run again, and fail
    /// with [`ErrorKind::Condition`](crate::ErrorKind::Condition). A message's handler that
    /// propagates the error of such a `run` call does run again.
    ///
    /// **A rerun repeats the whole handler, except for its [steps](crate::Message::step).** So put
    /// a call such as a charge in a step, but not a read that must be fresh, such as the one on
    /// which the condition depends. See `docs/steps.md#what-is-saved-and-what-runs-again`.
    ///
    /// # Edge cases
    ///
    /// - If a version guard of the transaction fails, too, that guard decides how the message ends.
    /// - A message that runs without a record saves no steps, so its rerun repeats them.
    /// - For a `Put` of the SDK, declare the table's
    ///   [`key_attributes`](crate::IdempotencyBuilder::key_attributes). Otherwise the commits of a
    ///   batch can cancel each other, and all messages with a write conflict on that table rerun
    ///   one at a time.
    pub fn rerun_if_condition_fails(mut self) -> Self {
        if !self.has_condition() {
            self.fail("it has `rerun_if_condition_fails`, but no condition; add a condition that compares the item with what the handler has read");
        }
        self.marked(Mark::Rerun)
    }

    pub(super) fn marked(mut self, mark: Mark) -> Self {
        if self.mark.replace(mark).is_some_and(|other| other != mark) {
            self.fail("it has both `stale_if_condition_fails` and `rerun_if_condition_fails`; keep one of them");
        }
        self
    }

    /// Replaces the write's condition. `names` and `values` replace its placeholders.
    pub(super) fn set_condition(
        &mut self,
        condition: String,
        names: HashMap<String, String>,
        values: Item,
    ) {
        // DynamoDB rejects an empty map.
        let names = (!names.is_empty()).then_some(names);
        let values = (!values.is_empty()).then_some(values);
        if let Some(put) = &mut self.action.put {
            put.condition_expression = Some(condition);
            put.expression_attribute_names = names;
            put.expression_attribute_values = values;
        } else if let Some(update) = &mut self.action.update {
            update.condition_expression = Some(condition);
            update.expression_attribute_names = names;
            update.expression_attribute_values = values;
        } else if let Some(delete) = &mut self.action.delete {
            delete.condition_expression = Some(condition);
            delete.expression_attribute_names = names;
            delete.expression_attribute_values = values;
        } else if let Some(check) = &mut self.action.condition_check {
            check.condition_expression = condition;
            check.expression_attribute_names = names;
            check.expression_attribute_values = values;
        }
        // A sum of increments would lose the condition.
        self.increments = None;
    }

    pub(super) fn fail(&mut self, error: &str) {
        self.error.get_or_insert_with(|| error.to_owned());
    }

    /// Asks DynamoDB to return the stored item if the condition fails. The crate needs that item to
    /// check what the failure proves (see `failed_condition`).
    pub(super) fn ask_for_the_stored_item(&mut self) {
        let stored = Some(ReturnValuesOnConditionCheckFailure::AllOld);
        if let Some(put) = &mut self.action.put {
            put.return_values_on_condition_check_failure = stored;
        } else if let Some(update) = &mut self.action.update {
            update.return_values_on_condition_check_failure = stored;
        } else if let Some(delete) = &mut self.action.delete {
            delete.return_values_on_condition_check_failure = stored;
        } else if let Some(check) = &mut self.action.condition_check {
            check.return_values_on_condition_check_failure = stored;
        }
    }

    /// Returns the table that is written to or checked. It is empty if the SDK's action has no
    /// content.
    pub fn table(&self) -> &str {
        if let Some(put) = &self.action.put {
            &put.table_name
        } else if let Some(update) = &self.action.update {
            &update.table_name
        } else if let Some(delete) = &self.action.delete {
            &delete.table_name
        } else if let Some(check) = &self.action.condition_check {
            &check.table_name
        } else {
            ""
        }
    }

    /// Returns the SDK's action.
    pub fn action(&self) -> &TransactWriteItem {
        &self.action
    }

    pub(crate) fn is_version_guard(&self) -> bool {
        matches!(self.mark, Some(Mark::Stale | Mark::PutIfNewer))
    }

    /// Returns whether this is a version guard on a `ConditionCheck`. It writes nothing, and so speaks
    /// for the whole message.
    pub(crate) fn guards_whole_message(&self) -> bool {
        self.is_version_guard() && self.kind() == Kind::ConditionCheck
    }

    pub(crate) fn is_put_if_newer(&self) -> bool {
        self.mark == Some(Mark::PutIfNewer)
    }

    /// Returns the write without the opposites that the crate has joined to its condition (G6).
    pub(crate) fn as_given(&self) -> &Self {
        self.opposites
            .as_ref()
            .map_or(self, |opposites| &opposites.given)
    }

    /// Returns whether the handler runs again if the condition fails.
    pub(crate) fn reruns(&self) -> bool {
        self.mark == Some(Mark::Rerun)
    }

    pub(crate) fn has_condition(&self) -> bool {
        self.expressions().condition.is_some()
    }

    /// Returns the item of a put.
    pub(crate) fn item(&self) -> Option<&Item> {
        self.action.put.as_ref().map(|put| &put.item)
    }

    /// Returns the key of an update, delete or check, or of a put whose key the handler has named.
    pub(crate) fn key(&self) -> Option<&Item> {
        let action = &self.action;
        if let Some(update) = &action.update {
            Some(&update.key)
        } else if let Some(delete) = &action.delete {
            Some(&delete.key)
        } else if let Some(check) = &action.condition_check {
            Some(&check.key)
        } else {
            self.put_key.as_deref()
        }
    }

    /// Sets the mistake that was made while building this write, so that
    /// [`Transaction::validate`](crate::Transaction::validate) reports it. `None` changes nothing.
    pub(crate) fn with_error(mut self, error: Option<String>) -> Self {
        self.error = error.or(self.error);
        self
    }

    pub(crate) fn error(&self) -> Option<&str> {
        self.error.as_deref()
    }

    /// Returns the write's expressions and their placeholders, whichever kind of write it is.
    pub(crate) fn expressions(&self) -> Expressions<'_> {
        let action = &self.action;
        if let Some(put) = &action.put {
            Expressions {
                update: None,
                condition: put.condition_expression.as_deref(),
                names: put.expression_attribute_names.as_ref(),
                values: put.expression_attribute_values.as_ref(),
            }
        } else if let Some(update) = &action.update {
            Expressions {
                update: Some(&update.update_expression),
                condition: update.condition_expression.as_deref(),
                names: update.expression_attribute_names.as_ref(),
                values: update.expression_attribute_values.as_ref(),
            }
        } else if let Some(delete) = &action.delete {
            Expressions {
                update: None,
                condition: delete.condition_expression.as_deref(),
                names: delete.expression_attribute_names.as_ref(),
                values: delete.expression_attribute_values.as_ref(),
            }
        } else if let Some(check) = &action.condition_check {
            Expressions {
                update: None,
                condition: Some(&check.condition_expression),
                names: check.expression_attribute_names.as_ref(),
                values: check.expression_attribute_values.as_ref(),
            }
        } else {
            Expressions::default()
        }
    }

    pub(crate) fn expression_values(&self) -> Option<&Item> {
        self.expressions().values
    }

    pub(super) fn kind(&self) -> Kind {
        let action = &self.action;
        match (
            action.put.is_some(),
            action.update.is_some(),
            action.delete.is_some(),
            action.condition_check.is_some(),
        ) {
            (true, false, false, false) => Kind::Put,
            (false, true, false, false) => Kind::Update,
            (false, false, true, false) => Kind::Delete,
            (false, false, false, true) => Kind::ConditionCheck,
            (false, false, false, false) => Kind::Empty,
            _ => Kind::Ambiguous,
        }
    }
}

/// Returns the name of a table, given its name, its ARN, or the ARN of its stream.
pub(crate) fn table_name(table: &str) -> &str {
    table.split('/').nth(1).unwrap_or(table)
}

/// Describes the write at this index for an error, as in `write 2 of 3 (put on "orders")`. The text
/// counts from 1.
pub(crate) fn describe_write(position: usize, writes: &[Write]) -> String {
    let number = position.saturating_add(1);
    match writes.get(position) {
        Some(write) if write.is_outbox_row => format!("the row of the outbox ({write:?})"),
        Some(write) => {
            let total = writes.iter().filter(|write| !write.is_outbox_row).count();
            format!("write {number} of {total} ({write:?})")
        }
        None => format!("write {number}"),
    }
}

pub(crate) fn describe_writes(positions: &[usize], writes: &[Write]) -> String {
    let names: Vec<String> = positions
        .iter()
        .map(|at| describe_write(*at, writes))
        .collect();
    names.join(", ")
}

pub(super) fn put(table: &str, item: Item) -> aws_sdk_dynamodb::types::builders::PutBuilder {
    Put::builder().table_name(table).set_item(Some(item))
}

impl fmt::Debug for Write {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} on {:?}", self.kind(), self.table())
    }
}
