//! Lets an alternative write an item only while the conditions that failed on it are still false.
//!
//! An alternative is a later request. Suppose that ten messages find a counter missing, and that each
//! then creates it with 1. All ten would complete, and the count would be 1. So the put gets the
//! opposite of the failed condition, in addition to any condition of its own. If that opposite fails,
//! the engine starts the chain again, and the increment now finds the counter (G6).

use std::collections::HashMap;
use std::sync::Arc;

use super::Prepared;
use super::dynamodb_limits::{MAX_EXPRESSION_BYTES, MAX_OPERATORS};
use super::expression::{Language, Lexer, TokenKind, parse_condition};
use super::item::Item;
use super::item_id::{KeyAttributes, is_same_item};
use super::write::{Expressions, Opposites, Write};

impl Prepared {
    /// Gives each write the opposite of every condition in `failed` that is on its item. Version guards
    /// and optimistic locks stay as they are, because their failure has a meaning of its own.
    pub(crate) fn add_opposite_conditions(&mut self, failed: &[Write], keys: &KeyAttributes) {
        for write in &mut self.writes {
            if write.is_version_guard() || write.reruns() {
                continue;
            }
            let on_item = failed
                .iter()
                .filter(|failed| is_same_item(failed, write, keys));
            let on_item: Vec<Write> = on_item.cloned().collect();
            if !on_item.is_empty() {
                write.join_opposites(on_item);
            }
        }
    }
}

impl Write {
    fn join_opposites(&mut self, failed: Vec<Self>) {
        let given = self.clone();
        let own = given.expressions();
        let mut names = own.names.cloned().unwrap_or_default();
        let mut values = own.values.cloned().unwrap_or_default();
        let opposites = failed
            .iter()
            .filter_map(|failed| negate(failed.expressions(), own, &mut names, &mut values));
        let parts = own.condition.map(parenthesized).into_iter();
        let joined = Vec::from_iter(parts.chain(opposites)).join(" AND ");
        if own.condition.is_none() || is_within_limits(&joined) {
            self.set_condition(joined, names, values);
        }
        if own.condition.is_some() {
            // DynamoDB does not say which part of a condition was false.
            self.ask_for_the_stored_item();
        }
        if self.key().is_none() {
            // With its key, a put can keep the lock of its item.
            self.put_key = failed.iter().find_map(Self::key).cloned().map(Box::new);
        }
        self.opposites = Some(Arc::new(Opposites { given, failed }));
    }
}

fn is_within_limits(condition: &str) -> bool {
    condition.len() <= MAX_EXPRESSION_BYTES
        && parse_condition(condition).is_ok_and(|parsed| parsed.root.operators() <= MAX_OPERATORS)
}

fn parenthesized(condition: &str) -> String {
    // DynamoDB rejects a second pair of parentheses.
    if parse_condition(condition).is_ok_and(|parsed| parsed.is_parenthesized) {
        condition.to_owned()
    } else {
        format!("({condition})")
    }
}

/// Returns the opposite of the condition of `failed`, and adds its placeholders to `names` and
/// `values`, which belong to the expressions `own`. It adds no others, because DynamoDB rejects an
/// unused placeholder.
fn negate(
    failed: Expressions<'_>,
    own: Expressions<'_>,
    names: &mut HashMap<String, String>,
    values: &mut Item,
) -> Option<String> {
    let condition = failed.condition?;
    let mut copy = String::new();
    let mut copied_to = 0;
    for token in Lexer::new(condition, Language::Condition) {
        let placeholder = match token.kind {
            TokenKind::NamePlaceholder => copy_placeholder(token.text, failed.names, own, names),
            TokenKind::ValuePlaceholder => copy_placeholder(token.text, failed.values, own, values),
            _ => continue,
        };
        copy.push_str(condition.get(copied_to..token.start)?);
        copy.push_str(&placeholder);
        copied_to = token.end();
    }
    copy.push_str(condition.get(copied_to..)?);
    Some(format!("NOT {}", parenthesized(&copy)))
}

/// Copies a placeholder from `source` to `target`, and returns its name there. The name changes only
/// if `target` gives it a different meaning, or if the expressions `own` use it without defining it.
/// DynamoDB must still reject that mistake.
fn copy_placeholder<V: Clone + PartialEq>(
    placeholder: &str,
    source: Option<&HashMap<String, V>>,
    own: Expressions<'_>,
    target: &mut HashMap<String, V>,
) -> String {
    let mut name = placeholder.to_owned();
    let Some(meaning) = source.and_then(|source| source.get(placeholder)) else {
        return name;
    };
    let is_taken = |name: &str| match target.get(name) {
        Some(other) => other != meaning,
        None => own
            .update
            .iter()
            .chain(&own.condition)
            .any(|text| text.contains(name)),
    };
    let mut number = 0_usize;
    while is_taken(&name) {
        // Only the `#` or `:` stays, because a suffix could make the name too long for DynamoDB.
        name.truncate(1);
        name.push_str("failed");
        name.push_str(&number.to_string());
        number += 1;
    }
    target.insert(name.clone(), meaning.clone());
    name
}
