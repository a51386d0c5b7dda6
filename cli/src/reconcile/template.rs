//! The `--result` of `reconcile`: JSON in which `"$column"` stands for a cell of a row.

use std::collections::HashMap;
use std::fmt;

use serde_json::Value;

use super::amount::Unit;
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
        self.render_in(row, row.unit)
    }

    /// Works like [`render`](Self::render), but reads the amount in this unit.
    pub(super) fn render_in(&self, row: &Row, unit: Unit) -> Option<Value> {
        self.fill(&self.json, row, unit)
    }

    /// Returns whether a result has the template's keys, and a value of the right type at each
    /// placeholder. Other values do not count, because the operator may have left one in the template
    /// that differs between paid orders. Without a placeholder, the result must equal the template.
    pub(super) fn has_shape(&self, result: &Value) -> bool {
        if self.placeholders.is_empty() {
            return self.json == *result;
        }
        self.matches(&self.json, result)
    }

    // Both functions are recursive. serde_json limits the depth of the template.

    fn fill(&self, part: &Value, row: &Row, unit: Unit) -> Option<Value> {
        match part {
            Value::String(text) => match self.placeholders.get(text) {
                Some(Placeholder::Amount) => row.amount_in(unit).map(Value::from),
                Some(Placeholder::Text(column)) => {
                    str::from_utf8(row.cell(*column)).ok().map(Value::from)
                }
                None => Some(part.clone()),
            },
            Value::Array(elements) => elements
                .iter()
                .map(|element| self.fill(element, row, unit))
                .collect(),
            Value::Object(members) => {
                let filled = members
                    .iter()
                    .map(|(name, member)| Some((name, self.fill(member, row, unit)?)));
                filled.collect()
            }
            _ => Some(part.clone()),
        }
    }

    fn matches(&self, part: &Value, value: &Value) -> bool {
        match (part, value) {
            (Value::String(text), _) => match self.placeholders.get(text) {
                Some(Placeholder::Amount) => value.is_number(),
                Some(Placeholder::Text(_)) => value.is_string(),
                None => true,
            },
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
            (Value::Array(_) | Value::Object(_), _) => false,
            (Value::Null | Value::Bool(_) | Value::Number(_), _) => true,
        }
    }
}

impl fmt::Display for Template {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.json.fmt(f)
    }
}
