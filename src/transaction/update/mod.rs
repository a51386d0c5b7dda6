//! An update of one item, written in a few lines.

mod actions;
mod expression;
mod grammar;
mod placeholders;

use std::collections::{BTreeSet, HashMap};
use std::fmt;

use aws_sdk_dynamodb::types;
use serde::Serialize;

use self::expression::Clause;
use self::placeholders::Placeholders;
use super::convert::{to_set, to_value};
use super::write::{Item, Write};

/// An update of one item, for [`Transaction::write`](crate::Transaction::write).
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
/// The clauses are [expressions] of DynamoDB, with these differences:
///
/// - Every attribute name becomes a placeholder, so no name is reserved: write `status`, `data` and
///   `items.size` as they are. A name with other characters than letters, digits and `_` needs a
///   placeholder such as `#id`, defined with [`name`](Self::name). In a condition so does an attribute
///   named `and`, `or`, `not`, `in` or `between`. In `set("a = order-total")` the `-` subtracts.
///   Errors quote expressions, so give a name that comes from the message by a placeholder, too.
/// - Values are always placeholders such as `:n`. [`value`](Self::value) takes whatever serde can
///   serialize.
/// - Each method can be called more than once. Further clauses are added; all conditions have to hold.
///
/// If a condition fails, nothing is written and the message fails, unless the transaction has an
/// [alternative](crate::Transaction::or_else) or the update is a
/// [version guard](Self::stale_if_condition_fails). If the item does not exist, DynamoDB creates it:
/// `.when("attribute_exists(sku)")` prevents that.
///
/// A mistake, such as a value that no clause uses, fails the commit before anything is written;
/// [`Transaction::validate`](crate::Transaction::validate) finds it earlier. `Debug` prints the table and
/// no values.
///
/// [expressions]: https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/Expressions.UpdateExpressions.html
#[derive(Clone)]
#[must_use = "an update does nothing unless a transaction has it"]
pub struct Update {
    table: String,
    key: Item,
    clauses: [(Clause, Vec<String>); 4],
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
            conditions: Vec::new(),
            names: HashMap::new(),
            values: Item::new(),
            error: None,
        }
    }

    /// Adds an attribute of the item's key. A table with a sort key needs two.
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

    /// Sets attributes: `quantity = quantity - :n`, `first_seen = if_not_exists(first_seen, :now)`,
    /// `log = list_append(log, :entry)`. Separate several with commas.
    pub fn set(self, clause: impl Into<String>) -> Self {
        self.with(Clause::Set, clause.into())
    }

    /// Removes attributes or list elements: `note, tags[0]`.
    pub fn remove(self, clause: impl Into<String>) -> Self {
        self.with(Clause::Remove, clause.into())
    }

    /// Adds to a number or to a [set](Self::value_set): `balance :amount`. A number that does not exist
    /// counts as zero.
    #[expect(
        clippy::should_implement_trait,
        reason = "each clause has DynamoDB's own name"
    )]
    pub fn add(self, clause: impl Into<String>) -> Self {
        self.with(Clause::Add, clause.into())
    }

    /// Deletes elements from a [set](Self::value_set): `tags :old`.
    pub fn delete(self, clause: impl Into<String>) -> Self {
        self.with(Clause::Delete, clause.into())
    }

    /// Adds a condition on the item as it is: `quantity >= :n`.
    pub fn when(mut self, condition: impl Into<String>) -> Self {
        self.conditions.push(condition.into());
        self
    }

    /// Defines a placeholder for a value, such as `:n`. Wrap a decimal type in [`Number`](crate::Number), or it
    /// becomes a string.
    pub fn value(self, placeholder: impl Into<String>, value: impl Serialize) -> Self {
        self.with_value(placeholder.into(), to_value(value))
    }

    /// Defines a placeholder for a set of strings, of numbers or of binary values. [`value`](Self::value)
    /// makes a list of every collection, also of a `HashSet`.
    ///
    /// Equal elements count once. DynamoDB has no empty set.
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

    /// Defines a placeholder for an attribute name, such as `#id`.
    pub fn name(mut self, placeholder: impl Into<String>, name: impl Into<String>) -> Self {
        let (placeholder, name) = (placeholder.into(), name.into());
        if !placeholder.starts_with('#') {
            self.fail(|| unmarked("name", '#', &placeholder));
        }
        if name.is_empty() {
            self.fail(|| format!("the name {placeholder:?} stands for an empty text"));
        }
        if self.names.insert(placeholder.clone(), name).is_some() {
            self.fail(|| format!("the name {placeholder:?} is given twice; give it once"));
        }
        self
    }

    /// Makes the condition a version guard, as
    /// [`Write::stale_if_condition_fails`](crate::Write::stale_if_condition_fails).
    pub fn stale_if_condition_fails(self) -> Write {
        Write::from(self).stale_if_condition_fails()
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

    /// Builds the expressions, and collects their placeholders in `names`.
    fn expressions(&self, names: &mut Placeholders) -> Result<(String, Option<String>), String> {
        let mut clauses = Vec::new();
        for (clause, texts) in &self.clauses {
            if !texts.is_empty() {
                clauses.push(clause.of(texts, names)?);
            }
        }
        if clauses.is_empty() {
            return Err("it changes nothing; give it a `set`, `remove`, `add` or `delete`".into());
        }
        actions::check(self)?;
        if let Some(assignments) = clauses.first().and_then(|first| first.strip_prefix("SET ")) {
            grammar::check_assignments(assignments).map_err(|what| format!("its `set` {what}"))?;
        }
        let condition = match self.conditions.is_empty() {
            true => None,
            false => Some(expression::condition(&self.conditions, names)?),
        };
        Ok((clauses.join(" "), condition))
    }

    /// Returns the first fault of the placeholders that the expressions use.
    fn misused(&self, used: &Placeholders) -> Option<String> {
        let given = |map: &BTreeSet<&str>, what: &str, used: &BTreeSet<String>| {
            if let Some(missing) = used.iter().find(|used| !map.contains(used.as_str())) {
                let sample = if what == "value" { "…" } else { "\"…\"" };
                return Some(format!(
                    "the {what} {missing:?} is not defined; add `.{what}({missing:?}, {sample})`"
                ));
            }
            let unused = map.iter().find(|given| !used.contains(**given))?;
            Some(format!(
                "no clause uses the {what} {unused:?}, which DynamoDB refuses; use it or remove it"
            ))
        };
        let values = self.values.keys().map(String::as_str).collect();
        let names = self.names.keys().map(String::as_str).collect();
        given(&values, "value", used.values()).or_else(|| given(&names, "name", used.own_names()))
    }
}

/// Returns the error of a placeholder without its mark.
fn unmarked(method: &str, mark: char, placeholder: &str) -> String {
    format!(
        "the placeholder {placeholder:?} does not start with `{mark}`; write \
         `.{method}(\"{mark}{placeholder}\", …)`"
    )
}

impl From<Update> for Write {
    fn from(update: Update) -> Self {
        let mut names = Placeholders::new(&update.names);
        let built = update.expressions(&mut names);
        let misused = update.misused(&names);
        let (expression, condition, error) = match built {
            Ok((expression, condition)) => (expression, condition, misused),
            Err(error) => (String::new(), None, Some(error)),
        };
        let error = update.error.or(error);
        if names.has_doubtful_name && error.is_none() {
            tracing::warn!(
                table = update.table,
                "an `Update` has a bare word such as `PAID` in the place of a value. It names an attribute, so \
                 `status <> PAID` holds for a paid item. For a value, write `:v` and add `.value(\":v\", …)`; for an \
                 attribute, write `#n` and add `.name(\"#n\", …)`"
            );
        }
        let names = names.into_names();
        let some = |map: Item| (!map.is_empty()).then_some(map);
        let built = types::Update::builder()
            .table_name(update.table)
            .set_key(Some(update.key))
            .update_expression(expression)
            .set_condition_expression(condition)
            .set_expression_attribute_names((!names.is_empty()).then_some(names))
            .set_expression_attribute_values(some(update.values))
            .build();
        // The SDK's own builder can only fail on fields that are set here.
        let action = types::TransactWriteItem::builder().set_update(built.ok());
        Write::from(action.build()).with_error(error)
    }
}

impl fmt::Debug for Update {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Update")
            .field("table", &self.table)
            .finish_non_exhaustive()
    }
}
