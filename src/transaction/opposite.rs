//! Makes "update the item, or else put it" count every message.
//!
//! An alternative is a later request. Suppose that ten messages find an item missing, and that each
//! then puts it with a count of 1. All ten would complete, and the count would be 1. So such a put
//! gets the opposite of the update's condition. If that fails, the engine commits the handler's first
//! transaction once more, and the update now finds the item (G6).

use std::collections::HashMap;

use super::Prepared;
use super::expression::{Language, Lexer, parse_condition};
use super::item_id::{KeyAttributes, is_same_item};
use super::write::{Expressions, Mark, Write};

impl Prepared {
    /// If only one write of this transaction has a condition, gives the opposite condition to each
    /// unconditional put of that item among the alternatives.
    pub(super) fn protect_alternatives(&mut self, keys: &KeyAttributes) -> Option<()> {
        let mut next = Some(self.alternative.as_deref_mut()?);
        let mut conditional = self.writes.iter().filter(|write| write.has_condition());
        let (Some(update), None) = (conditional.next(), conditional.next()) else {
            return None;
        };
        if update.is_version_guard() || update.reruns() {
            return None;
        }
        let condition = update.expressions().condition?;
        // DynamoDB refuses a second pair of parentheses.
        let opposite = match parse_condition(condition).ok()?.is_parenthesized {
            true => format!("NOT {condition}"),
            false => format!("NOT ({condition})"),
        };
        while let Some(alternative) = next {
            for write in &mut alternative.writes {
                if write.item().is_some()
                    && !write.has_condition()
                    && is_same_item(update, write, keys)
                {
                    *write = with_condition(write, &opposite, update.expressions());
                }
            }
            next = alternative.alternative.as_deref_mut();
        }
        Some(())
    }

    /// Returns a copy of this transaction without its alternatives, if a put in one of them has the
    /// opposite condition.
    pub(crate) fn to_repeat_after_opposite(&self) -> Option<Self> {
        let mut of_alternatives = self.chain().skip(1).flat_map(|one| &one.writes);
        of_alternatives
            .any(Write::has_opposite_condition)
            .then(|| Self {
                data: self.data.clone(),
                writes: self.writes.clone(),
                row: self.row.clone(),
                ..Self::nothing()
            })
    }
}

/// Returns `put` with this condition, whose placeholders are among those of `original`.
fn with_condition(put: &Write, condition: &str, original: Expressions<'_>) -> Write {
    let mut action = put.action().clone();
    if let Some(put) = &mut action.put {
        put.condition_expression = Some(condition.to_owned());
        put.expression_attribute_names = used_in(condition, original.names);
        put.expression_attribute_values = used_in(condition, original.values);
    }
    Write::unchecked(action).marked(Mark::Opposite)
}

/// Returns the placeholders that a condition uses. DynamoDB refuses an unused one, and an empty map.
fn used_in<V: Clone>(
    condition: &str,
    placeholders: Option<&HashMap<String, V>>,
) -> Option<HashMap<String, V>> {
    let used: HashMap<_, _> = Lexer::new(condition, Language::Condition)
        .filter_map(|token| placeholders?.get_key_value(token.text))
        .map(|(placeholder, value)| (placeholder.clone(), value.clone()))
        .collect();
    (!used.is_empty()).then_some(used)
}
