//! The user's tables at the end of a case, and how they differ from those of a run without a fault,
//! or from those before an action.

use std::collections::{BTreeMap, BTreeSet};

use aws_sdk_dynamodb::types::AttributeValue;

use crate::Sandbox;
use crate::sandbox::data::Item;

const MAX_LISTED_ITEMS: usize = 10;

/// The items of the user's tables, without their key attributes. Each is stored under a name that
/// has its table and key, such as `stock, sku "tea"`.
pub(super) struct Tables(BTreeMap<String, Item>);

impl Tables {
    pub(super) async fn read(sandbox: &Sandbox) -> Self {
        let mut items = BTreeMap::new();
        for table in sandbox.own_tables() {
            // If the table cannot be read, the report leaves it out.
            for mut item in sandbox.scan(table).await.unwrap_or_default() {
                let key = table.key.iter().filter_map(|name| item.remove_entry(name));
                let key = key.map(|(name, value)| format!("{name} {}", format_value(&value)));
                items.insert(format!("{}, {}", table.name, joined(key)), item);
            }
        }
        Self(items)
    }

    /// Returns the paragraph of a failure report that compares these tables with those of a run
    /// without a fault. If there is no such run, it lists all items.
    pub(super) fn describe(&self, without_a_fault: Option<&Self>) -> String {
        let (heading, lines) = match without_a_fault {
            Some(usual) if self.0.is_empty() && usual.0.is_empty() => return String::new(),
            Some(usual) if self.0 == usual.0 => {
                ("Your tables end as they do without a fault.", vec![])
            }
            Some(usual) => (
                "Your tables, compared with a run without a fault:",
                self.differences(usual, "is an extra item", "is missing"),
            ),
            None if self.0.is_empty() => return String::new(),
            None => ("Your tables in the end:", self.items()),
        };
        let mut text = format!("\n\n{heading}");
        for line in shortened(lines) {
            text += &format!("\n  {line}");
        }
        text
    }

    /// Returns a line for each item that was written since the tables were `earlier`.
    pub(super) fn changes_since(&self, earlier: &Self) -> Vec<String> {
        shortened(self.differences(earlier, "is created", "is deleted"))
    }

    fn items(&self) -> Vec<String> {
        let line = |(name, item)| format!("{name}: {}", format_item(item));
        self.0.iter().map(line).collect()
    }

    /// `extra` and `missing` are the words for an item that only one side has.
    fn differences(&self, usual: &Self, extra: &str, missing: &str) -> Vec<String> {
        let names: BTreeSet<_> = self.0.keys().chain(usual.0.keys()).collect();
        let line = |name: &String| match (self.0.get(name), usual.0.get(name)) {
            (Some(item), Some(usual)) if item != usual => {
                Some(format!("{name}: {}", changes(item, usual)))
            }
            (Some(item), None) => Some(format!("{name}: {extra}, {}", format_item(item))),
            (None, Some(_)) => Some(format!("{name}: {missing}")),
            _ => None,
        };
        names.into_iter().filter_map(line).collect()
    }
}

fn shortened(mut lines: Vec<String>) -> Vec<String> {
    if lines.len() > MAX_LISTED_ITEMS {
        let rest = lines.split_off(MAX_LISTED_ITEMS);
        lines.push(format!("and {} more", rest.len()));
    }
    lines
}

fn changes(item: &Item, usual: &Item) -> String {
    let names: BTreeSet<_> = item.keys().chain(usual.keys()).collect();
    let text = |value: Option<&AttributeValue>| value.map_or("missing".to_owned(), format_value);
    let changed = names
        .into_iter()
        .filter(|name| item.get(*name) != usual.get(*name));
    joined(changed.map(|name| {
        format!(
            "{name} is {} instead of {}",
            text(item.get(name)),
            text(usual.get(name))
        )
    }))
}

fn format_item(item: &Item) -> String {
    let sorted: BTreeMap<_, _> = item.iter().collect();
    let attributes = sorted
        .into_iter()
        .map(|(name, value)| format!("{name}: {}", format_value(value)));
    format!("{{{}}}", joined(attributes))
}

fn format_value(value: &AttributeValue) -> String {
    match value {
        AttributeValue::S(text) => format!("{text:?}"),
        AttributeValue::N(number) => number.clone(),
        AttributeValue::Bool(flag) => flag.to_string(),
        AttributeValue::Null(_) => "null".to_owned(),
        AttributeValue::L(values) => format!("[{}]", joined(values.iter().map(format_value))),
        AttributeValue::M(item) => format_item(item),
        other => format!("{other:?}"),
    }
}

fn joined(parts: impl Iterator<Item = String>) -> String {
    parts.collect::<Vec<_>>().join(", ")
}
