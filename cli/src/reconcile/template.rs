//! The `--result` of `reconcile`: JSON in which `"$column"` stands for a cell of a row.

use std::collections::HashMap;

use serde_json::Value;

use super::export::{Columns, Row, normalize};
use crate::failure::Failure;
use crate::records::check_json;

pub(super) struct Template {
    json: Value,
    /// What each string of `json` that begins with `$` stands for.
    placeholders: HashMap<String, Placeholder>,
}

enum Placeholder {
    Amount,
    Text(usize),
}

impl Template {
    pub(super) fn parse(text: &str, columns: &Columns) -> Result<Self, Failure> {
        check_json(text)?;
        let json: Value = text
            .parse()
            .map_err(|error| format!("--result can't be read: {error}"))?;
        let mut placeholders = HashMap::new();
        let mut values = vec![&json];
        while let Some(value) = values.pop() {
            match value {
                Value::Array(elements) => values.extend(elements),
                Value::Object(members) => values.extend(members.values()),
                Value::String(text) if let Some(name) = text.strip_prefix('$') => {
                    let placeholder = match normalize(name).as_str() {
                        "amount" => Placeholder::Amount,
                        _ => Placeholder::Text(columns.find(name)?),
                    };
                    placeholders.insert(text.clone(), placeholder);
                }
                _ => {}
            }
        }
        Ok(Self { json, placeholders })
    }

    /// Returns the result for a row, or `None` if a cell that it needs is no amount, or is not UTF-8.
    pub(super) fn render(&self, row: &Row) -> Option<Value> {
        self.fill(&self.json, row)
    }

    /// Returns whether a result equals the template everywhere but at its placeholders.
    pub(super) fn has_shape(&self, result: &Value) -> bool {
        self.matches(&self.json, result)
    }

    // Both functions are recursive. serde_json limits the depth of the template.

    fn fill(&self, part: &Value, row: &Row) -> Option<Value> {
        match part {
            Value::String(text) => match self.placeholders.get(text) {
                Some(Placeholder::Amount) => row.amount.map(Value::from),
                Some(Placeholder::Text(column)) => {
                    str::from_utf8(row.cell(*column)).ok().map(Value::from)
                }
                None => Some(part.clone()),
            },
            Value::Array(elements) => elements
                .iter()
                .map(|element| self.fill(element, row))
                .collect(),
            Value::Object(members) => {
                let filled = members
                    .iter()
                    .map(|(name, member)| Some((name, self.fill(member, row)?)));
                filled.collect()
            }
            _ => Some(part.clone()),
        }
    }

    fn matches(&self, part: &Value, value: &Value) -> bool {
        match (part, value) {
            (Value::String(text), _) if self.placeholders.contains_key(text) => true,
            (Value::Array(parts), Value::Array(values)) => {
                parts.len() == values.len()
                    && parts
                        .iter()
                        .zip(values)
                        .all(|(part, value)| self.matches(part, value))
            }
            (Value::Object(parts), Value::Object(values)) => {
                parts.len() == values.len()
                    && parts.iter().all(|(name, part)| {
                        values
                            .get(name)
                            .is_some_and(|value| self.matches(part, value))
                    })
            }
            _ => part == value,
        }
    }
}
