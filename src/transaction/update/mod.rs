//! [`Update`], a short way to write an update of one item.
//!
//! The builder only collects its arguments. When it is converted into a [`Write`], `parsed` reads
//! its expressions, `actions` and `bare_words` check them, and each attribute name is replaced with
//! one of the `placeholders`. The first mistake is kept in the write, and is reported when the
//! transaction is validated.

mod actions;
mod bare_words;
mod increments;
mod mistake;
mod parsed;
mod placeholders;

use std::collections::{BTreeSet, HashMap};
use std::fmt;

use aws_sdk_dynamodb::types;
use serde::Serialize;

use self::parsed::Parsed;
use self::placeholders::Placeholders;
use super::amounts::Amounts;
use super::convert::{to_set, to_value};
use super::expression::Clause;
use super::item::Item;
use super::write::Write;

/// An update of one item, to pass to [`Transaction::write`](crate::Transaction::write).
///
/// ```
/// use lambda_idempotency::{Transaction, Update};
///
/// let transaction = Transaction::new().write(
///     Update::of("stock").key("sku", "s-1")
///         .set("quantity = quantity - :n")
///         .when("quantity >= :n")
///         .value(":n", 3),
/// );
/// assert!(transaction.validate().is_ok());
/// ```
///
/// The clauses are DynamoDB's [expressions]. You can call each method several times to add more
/// clauses, and all conditions must hold.
///
/// - **Write attribute names as they are.** The crate replaces each name with a placeholder, so
///   reserved words such as `status`, `data` and `items.size` work. You need a [placeholder of your
///   own](Self::name) for a name with characters other than letters, digits and `_`, such as
///   `order-total`. In a condition, you also need one for an attribute named `and`, `or`, `not`,
///   `in` or `between`.
/// - **Write every value as a placeholder,** such as `:n`, and define it with
///   [`value`](Self::value). A bare word names an attribute, so the crate [rejects](Self::when) a
///   condition such as `status <> paid`.
///
/// If a condition fails, nothing is written and the message fails, unless the transaction has an
/// [alternative](crate::Transaction::or_else), or the update is a [version
/// guard](Self::stale_if_condition_fails) or an [optimistic lock](Self::rerun_if_condition_fails).
/// If the item does not exist, DynamoDB creates it. Add `.when("attribute_exists(sku)")` to prevent
/// that.
///
/// A mistake, such as a value that no clause uses, fails the message before anything is written.
/// [`Transaction::validate`](crate::Transaction::validate) finds such a mistake in a test.
///
/// # Edge cases
///
/// `Debug` prints the table, but no values. Errors quote your expressions, though. If a name comes
/// from the message, use a placeholder to keep that name out of the logs.
///
/// [expressions]: https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/Expressions.UpdateExpressions.html
#[derive(Clone)]
#[must_use = "an update does nothing unless a transaction has it"]
pub struct Update {
    table: String,
    key: Item,
    clauses: [(Clause, Vec<String>); 4],
    increments: Amounts,
    conditions: Vec<String>,
    names: HashMap<String, String>,
    values: Item,
    error: Option<String>,
}

impl Update {
    /// Creates an update of an item in this table.
    pub fn of(table: impl Into<String>) -> Self {
        Self {
            table: table.into(),
            key: Item::new(),
            clauses: Clause::ALL.map(|clause| (clause, Vec::new())),
            increments: Amounts::default(),
            conditions: Vec::new(),
            names: HashMap::new(),
            values: Item::new(),
            error: None,
        }
    }

    /// Adds an attribute of the item's primary key. If the table has a sort key, call this method
    /// twice.
    pub fn key(mut self, name: impl Into<String>, value: impl Serialize) -> Self {
        let name = name.into();
        match to_value(value) {
            Ok(value) => {
                if self.key.insert(name.clone(), value).is_some() {
                    self.fail(|| {
                        format!("the key attribute {name:?} is given twice; give it once")
                    });
                }
            }
            Err(error) => {
                self.fail(|| format!("the key attribute {name:?} can't be serialized: {error}"));
            }
        }
        self
    }

    /// Sets attributes, as DynamoDB's `SET` does. Separate several assignments with commas.
    ///
    /// ```
    /// let update = lambda_idempotency::Update::of("accounts")
    ///     .key("id", "a-1")
    ///     .set("balance = balance - :amount, first_seen = if_not_exists(first_seen, :now)")
    ///     .set("history = list_append(history, :entries)")
    ///     .value(":amount", 40)
    ///     .value(":now", 1_767_225_600)
    ///     .value(":entries", ["p-1"]);
    /// # assert!(lambda_idempotency::Transaction::new().write(update).validate().is_ok());
    /// ```
    pub fn set(self, clause: impl Into<String>) -> Self {
        self.with(Clause::Set, clause.into())
    }

    /// Removes attributes or elements of a list, as in `.remove("note, tags[0]")`.
    pub fn remove(self, clause: impl Into<String>) -> Self {
        self.with(Clause::Remove, clause.into())
    }

    /// Adds to a number or to a [set](Self::value_set), as in `.add("balance :amount")`. A number
    /// that does not exist yet counts as zero. For a counter, see [`increment`](Self::increment).
    #[expect(
        clippy::should_implement_trait,
        reason = "each clause has DynamoDB's own name"
    )]
    pub fn add(self, clause: impl Into<String>) -> Self {
        self.with(Clause::Add, clause.into())
    }

    /// Deletes elements from a [set](Self::value_set), as in `.delete("tags :old")`.
    pub fn delete(self, clause: impl Into<String>) -> Self {
        self.with(Clause::Delete, clause.into())
    }

    /// Adds a condition, as in `.when("quantity >= :n")`. DynamoDB checks it at the commit, against
    /// the item as it is before the update.
    ///
    /// A condition that tests an attribute against a bare word, such as `status <> paid`, fails the
    /// message. That applies to the right of `=` and `<>`, in the list of an `IN`, and to the
    /// second operand of `contains` and `begins_with`. For a [value](Self::value), write `:paid`.
    /// For another attribute, write a [name](Self::name) such as `#other`. An ordering comparison
    /// such as `used < quota` can name both attributes directly.
    pub fn when(mut self, condition: impl Into<String>) -> Self {
        self.conditions.push(condition.into());
        self
    }

    /// Defines the value of a placeholder such as `:n`. The value can be anything that serde can
    /// serialize. Wrap a decimal type in [`Number`](crate::Number), or it is stored as a string.
    pub fn value(self, placeholder: impl Into<String>, value: impl Serialize) -> Self {
        self.with_value(placeholder.into(), to_value(value))
    }

    /// Defines a placeholder for a DynamoDB set of strings, numbers or binary values.
    /// [`value`](Self::value) would turn any collection into a list, even a `HashSet`.
    ///
    /// ```
    /// let update = lambda_idempotency::Update::of("orders")
    ///     .key("order_id", "o-1")
    ///     .add("tags :tags")
    ///     .value_set(":tags", ["gift", "express"]);
    /// ```
    ///
    /// Equal elements are stored once. Pass at least one element, because DynamoDB has no empty
    /// sets.
    pub fn value_set(
        self,
        placeholder: impl Into<String>,
        elements: impl IntoIterator<Item = impl Serialize>,
    ) -> Self {
        self.with_value(placeholder.into(), to_set(elements))
    }

    fn with_value(
        mut self,
        placeholder: String,
        value: serde_dynamo::Result<types::AttributeValue>,
    ) -> Self {
        if !placeholder.starts_with(':') {
            self.fail(|| unmarked("value", ':', &placeholder));
        }
        match value {
            Ok(value) => {
                if self.values.insert(placeholder.clone(), value).is_some() {
                    self.fail(|| format!("the value {placeholder:?} is given twice; give it once"));
                }
            }
            Err(error) => {
                self.fail(|| format!("the value {placeholder:?} can't be serialized: {error}"));
            }
        }
        self
    }

    /// Defines a placeholder for an attribute name that you can't write directly in a clause.
    ///
    /// ```
    /// let update = lambda_idempotency::Update::of("orders")
    ///     .key("order_id", "o-1")
    ///     .remove("#note")
    ///     .name("#note", "gift-note");
    /// ```
    pub fn name(mut self, placeholder: impl Into<String>, name: impl Into<String>) -> Self {
        let placeholder = placeholder.into();
        let name = name.into();
        if !placeholder.starts_with('#') {
            self.fail(|| unmarked("name", '#', &placeholder));
        }
        if name.is_empty() {
            self.fail(|| format!("the name {placeholder:?} stands for an empty string"));
        }
        if self.names.insert(placeholder.clone(), name).is_some() {
            self.fail(|| format!("the name {placeholder:?} is given twice; give it once"));
        }
        self
    }

    /// Makes the condition a version guard: if the condition is false, and the stored item proves
    /// that the message is outdated, the message completes without any writes, instead of failing.
    ///
    /// ```
    /// let write = lambda_idempotency::Update::of("orders")
    ///     .key("order_id", "o-1")
    ///     .set("status = :status, version = :version")
    ///     .when("attribute_not_exists(version) OR version < :version")
    ///     .value(":status", "shipped")
    ///     .value(":version", 3)
    ///     .stale_if_condition_fails();
    /// ```
    ///
    /// Before you use a guard, read
    /// [`Write::stale_if_condition_fails`](crate::Write::stale_if_condition_fails). It says what a
    /// guard drops and what counts as proof, and has the edge cases.
    pub fn stale_if_condition_fails(self) -> Write {
        Write::from(self).stale_if_condition_fails()
    }

    /// Makes the condition an optimistic lock: if the condition is false, another writer has
    /// changed what the handler read, and the handler runs again.
    ///
    /// ```
    /// let write = lambda_idempotency::Update::of("carts")
    ///     .key("id", "c-1")
    ///     .set("total = :total")
    ///     .increment("version", 1)
    ///     .when("version = :read")
    ///     .value(":total", 4_500)
    ///     .value(":read", 7)
    ///     .rerun_if_condition_fails();
    /// # assert!(lambda_idempotency::Transaction::new().write(write).validate().is_ok());
    /// ```
    ///
    /// This condition never holds for an item without a version. Unless your function already has
    /// such a lock, use a [`Snapshot`](crate::Snapshot), which needs no version.
    /// [`Write::rerun_if_condition_fails`](crate::Write::rerun_if_condition_fails) has the rules
    /// and the edge cases.
    pub fn rerun_if_condition_fails(self) -> Write {
        Write::from(self).rerun_if_condition_fails()
    }

    fn with(mut self, wanted: Clause, text: String) -> Self {
        let clauses = self.clauses.iter_mut();
        for (_, texts) in clauses.filter(|(clause, _)| *clause == wanted) {
            texts.push(text.clone());
        }
        self
    }

    fn fail(&mut self, error: impl FnOnce() -> String) {
        self.error.get_or_insert_with(error);
    }

    /// Checks the expressions and writes them, and collects their placeholders in `names`. Returns
    /// the text of the first mistake, if there is one.
    fn expressions(&self, names: &mut Placeholders) -> (Written, Option<String>) {
        let parsed = match Parsed::parse(self) {
            Ok(parsed) => parsed,
            Err(mistake) => return (Written::default(), Some(mistake.to_string())),
        };
        let written = Written {
            update: parsed.update_expression(names),
            condition: parsed.condition_expression(names),
            compares_amount: parsed.compares_amount(),
            has_name_like_value: parsed.has_name_like_value,
        };
        let wrong_operand = || parsed.check_operands().err().map(|error| error.to_string());
        (written, self.misused(names).or_else(wrong_operand))
    }

    /// Returns an error text for the first placeholder that is used but not defined, or defined but
    /// not used.
    fn misused(&self, used: &Placeholders) -> Option<String> {
        let given = |map: &BTreeSet<&str>, noun: &str, used: &BTreeSet<String>| {
            if let Some(missing) = used.iter().find(|used| !map.contains(used.as_str())) {
                let sample = if noun == "value" { "…" } else { "\"…\"" };
                return Some(format!(
                    "the {noun} {missing:?} is not defined; add `.{noun}({missing:?}, {sample})`"
                ));
            }
            let unused = map.iter().find(|given| !used.contains(**given))?;
            Some(format!(
                "no clause uses the {noun} {unused:?}, which DynamoDB refuses; use it or remove it"
            ))
        };
        let values = self.values.keys().map(String::as_str).collect();
        let names = self.names.keys().map(String::as_str).collect();
        given(&values, "value", used.values()).or_else(|| given(&names, "name", used.own_names()))
    }
}

/// The expressions of an update as they are sent, and what their trees have shown.
#[derive(Default)]
struct Written {
    update: String,
    condition: Option<String>,
    compares_amount: bool,
    has_name_like_value: bool,
}

/// Returns the error text for a placeholder that does not start with its `mark`, `:` or `#`.
fn unmarked(method: &str, mark: char, placeholder: &str) -> String {
    format!(
        "the placeholder {placeholder:?} does not start with `{mark}`; write \
         `.{method}(\"{mark}{placeholder}\", …)`"
    )
}

impl From<Update> for Write {
    /// Builds the expressions and the SDK's action. The first mistake in the update is kept in the
    /// write, and is reported when the transaction is validated.
    fn from(update: Update) -> Self {
        let (update, increments) = update.with_increments_as_clauses();
        let mut names = Placeholders::new(&update.names);
        let (written, error) = update.expressions(&mut names);
        let error = update.error.or(error);
        if written.has_name_like_value && error.is_none() {
            tracing::warn!(
                table = update.table,
                "an `Update` has a bare word such as `PAID` where a value is expected, and DynamoDB reads it as \
                 the name of an attribute. If you mean a value, write `:v` and add `.value(\":v\", …)`. If you \
                 mean an attribute, write `#n` and add `.name(\"#n\", …)`"
            );
        }
        let names = names.into_names();
        let some = |map: Item| (!map.is_empty()).then_some(map);
        let built = types::Update::builder()
            .table_name(update.table)
            .set_key(Some(update.key))
            .update_expression(written.update)
            .set_condition_expression(written.condition)
            .set_expression_attribute_names((!names.is_empty()).then_some(names))
            .set_expression_attribute_values(some(update.values))
            .build();
        // The SDK's own builder can only fail on fields that are set here.
        let action = types::TransactWriteItem::builder().set_update(built.ok());
        let mut write = Write::unchecked(action.build()).with_error(error);
        if written.compares_amount {
            write.ask_for_the_stored_item();
        }
        write.increments = increments;
        write
    }
}

impl fmt::Debug for Update {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Update")
            .field("table", &self.table)
            .finish_non_exhaustive()
    }
}
