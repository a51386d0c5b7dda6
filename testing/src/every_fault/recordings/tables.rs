//! Reads a sandbox's tables for a moment of a recording, and loads a moment into a sandbox.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use super::file::{Attribute, Moment, TableItem};
use crate::sandbox::data::Item;
use crate::{Sandbox, TestError};

/// The attributes of an idempotency record that begin with a random token.
const TOKEN_ATTRIBUTES: [&str; 2] = ["claim_token", "claim_origin"];
const CONSTANT_TOKEN: &str = "00000000000000000000000000000000";

/// An item's table, and its key attributes as JSON.
type ItemKey = (Option<String>, String);

/// The items of the user's tables and of the idempotency table. The outbox is left out, because only
/// the crate reads it.
#[derive(Default, PartialEq)]
pub(super) struct Items(BTreeMap<ItemKey, TableItem>);

impl Items {
    pub(super) async fn read(sandbox: &Sandbox) -> Result<Self, TestError> {
        let mut items = Vec::new();
        for record in sandbox.records().await? {
            let mut item = to_json(record)?;
            for name in TOKEN_ATTRIBUTES {
                if let Some(Value::String(text)) =
                    item.get_mut(name).and_then(|value| value.get_mut("S"))
                    && let Some(rest) = text.get(CONSTANT_TOKEN.len()..)
                {
                    *text = [CONSTANT_TOKEN, rest].concat();
                }
            }
            items.push(TableItem { table: None, item });
        }
        for table in sandbox.own_tables() {
            for item in sandbox.scan(table).await? {
                items.push(TableItem {
                    table: Some(table.name.clone()),
                    item: to_json(item)?,
                });
            }
        }
        let keyed = items
            .into_iter()
            .filter_map(|item| Some((item.key(sandbox)?, item)));
        Ok(Self(keyed.collect()))
    }

    pub(super) fn record_ids(&self) -> BTreeSet<&str> {
        let records = self.0.values().filter(|item| item.table.is_none());
        records
            .filter_map(|record| record.item.get("id")?["S"].as_str())
            .collect()
    }

    /// Returns the ids of the idempotency records in which a step has begun.
    pub(super) fn record_ids_with_steps(&self) -> BTreeSet<String> {
        let records = self.0.values().filter(|item| item.steps().next().is_some());
        let ids = records.filter_map(|record| record.item.get("id")?.get("S")?.as_str());
        ids.map(str::to_owned).collect()
    }

    /// Returns the value of each attribute in the user's tables.
    pub(super) fn into_values(self) -> BTreeMap<Attribute, Value> {
        let mut values = BTreeMap::new();
        for ((table, key), stored) in self.0 {
            let Some(table) = table else { continue };
            for (name, value) in stored.item {
                let attribute = Attribute {
                    table: table.clone(),
                    key: key.clone(),
                    name,
                };
                values.insert(attribute, value);
            }
        }
        values
    }

    /// Returns the items that are new or have changed since `earlier`.
    pub(super) fn puts_since(&self, earlier: &Self) -> Vec<TableItem> {
        let changed = self
            .0
            .iter()
            .filter(|(key, item)| earlier.0.get(key) != Some(item));
        changed.map(|(_, item)| item.clone()).collect()
    }

    /// Returns the keys of the items that only `earlier` has.
    pub(super) fn deletes_since(&self, earlier: &Self, sandbox: &Sandbox) -> Vec<TableItem> {
        let deleted = earlier
            .0
            .iter()
            .filter(|(key, _)| !self.0.contains_key(key));
        deleted
            .filter_map(|(_, item)| item.only_key(sandbox))
            .collect()
    }
}

/// Loads the last of these moments over the sandbox's own items, which are today's seeds.
pub(super) async fn load(sandbox: &Sandbox, moments: &[Moment]) -> Result<(), TestError> {
    let seeds = Items::read(sandbox).await?.0;
    // An attribute that no recorded version of an item has stands for a backfill, and is kept.
    let mut backfills = seeds.clone();
    let mut latest = BTreeMap::new();
    for moment in moments {
        let puts = moment.puts.iter().map(|put| (put, true));
        for (recorded, exists) in puts.chain(moment.deletes.iter().map(|key| (key, false))) {
            let Some(key) = recorded.key(sandbox) else {
                continue;
            };
            if let Some(backfill) = backfills.get_mut(&key) {
                backfill
                    .item
                    .retain(|name, _| !recorded.item.contains_key(name));
            }
            latest.insert(key, (recorded, exists));
        }
    }
    for (key, (recorded, exists)) in latest {
        let table = recorded.table.as_deref().unwrap_or(sandbox.records_table());
        let mut item = recorded.item.clone();
        if !exists {
            sandbox.delete(table, from_json(item)?).await?;
            continue;
        }
        item.extend(
            backfills
                .remove(&key)
                .into_iter()
                .flat_map(|backfill| backfill.item),
        );
        if seeds.get(&key).is_none_or(|seed| seed.item != item) {
            sandbox.put(table, from_json(item)?).await?;
        }
    }
    Ok(())
}

impl TableItem {
    /// Returns `None` if the sandbox lacks the item's table.
    fn key(&self, sandbox: &Sandbox) -> Option<ItemKey> {
        let TableItem { table, mut item } = self.only_key(sandbox)?;
        // This text is recorded, and must not depend on the feature `preserve_order` of serde_json.
        item.sort_keys();
        Some((table, Value::Object(item).to_string()))
    }

    fn only_key(&self, sandbox: &Sandbox) -> Option<Self> {
        let table = self.table.as_deref().unwrap_or(sandbox.records_table());
        let names = sandbox.table(table).ok()?.key.into_iter();
        let key = names.filter_map(|name| Some((name.clone(), self.item.get(&name)?.clone())));
        Some(Self {
            table: self.table.clone(),
            item: key.collect(),
        })
    }
}

fn to_json(item: Item) -> serde_json::Result<Map<String, Value>> {
    serde_json::from_value(serde_json::to_value(serde_dynamo::Item::from(item))?)
}

fn from_json(item: Map<String, Value>) -> serde_json::Result<Item> {
    serde_json::from_value::<serde_dynamo::Item>(item.into()).map(Into::into)
}
