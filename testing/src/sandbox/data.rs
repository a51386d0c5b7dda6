//! The items in a sandbox's tables.

use std::any::type_name;
use std::cmp::Ordering;
use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use aws_sdk_dynamodb::types::{AttributeValue, KeysAndAttributes};
use lambda_idempotency::internal::{from_item, to_item};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Sandbox;
use super::builder::Table;
use super::numbers::may_be_rounded;
use crate::TestError;
use crate::clock::millis;
use crate::failure::Failure;

pub(crate) type Item = HashMap<String, AttributeValue>;

impl Sandbox {
    /// Puts these items into a table. No fault affects these writes.
    ///
    /// ```
    /// # use lambda_idempotency_testing::{Sandbox, TestError};
    /// # use serde_json::{Value, json};
    /// # async fn example(sandbox: Sandbox) -> Result<(), TestError> {
    /// sandbox.seed("stock", [json!({ "sku": "tea", "quantity": 5 })]).await?;
    /// assert_eq!(sandbox.items::<Value>("stock").await?[0]["quantity"], 5);
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    ///
    /// If the sandbox has no such table, or if DynamoDB rejects an item.
    pub async fn seed<T: Serialize>(
        &self,
        table: &str,
        items: impl IntoIterator<Item = T>,
    ) -> Result<(), TestError> {
        #[cfg(feature = "outbox")]
        self.prepare_outbox().await?;
        self.table(table)?;
        for item in items {
            let item = to_item(item).map_err(|error| {
                Failure::because(format!("an item for {table:?} can't be written"), &error)
            })?;
            self.put(table, item).await?;
        }
        Ok(())
    }

    /// Returns the items of a table, in the order of their keys. No fault affects this read.
    ///
    /// # Errors
    ///
    /// If the sandbox has no such table, or if an item cannot be read as a `T`.
    ///
    /// # Edge cases
    ///
    /// A `serde_json::Value` or a float rounds a number that has too many digits, so two different
    /// balances can seem equal. Read such numbers with [`client`](Self::client).
    pub async fn items<T: DeserializeOwned>(&self, table: &str) -> Result<Vec<T>, TestError> {
        #[cfg(feature = "outbox")]
        self.prepare_outbox().await?;
        let table = self.table(table)?;
        let items = self.scan(&table).await?;
        if items.iter().flat_map(Item::values).any(may_be_rounded) {
            self.0.may_have_rounded.store(true, Relaxed);
        }
        let items = items.into_iter().map(from_item);
        items.collect::<Result<_, _>>().map_err(|error| {
            let message = format!(
                "an item in {:?} does not fit {}",
                table.name,
                type_name::<T>()
            );
            Failure::because(message, &error)
        })
    }

    /// Returns the idempotency records as DynamoDB stores them. No fault affects this read.
    ///
    /// # Errors
    ///
    /// If the records cannot be read.
    pub async fn records(&self) -> Result<Vec<HashMap<String, AttributeValue>>, TestError> {
        self.scan(&self.table(&self.0.settings.records)?).await
    }

    /// Returns the time until the last lease in the idempotency table ends.
    pub(crate) async fn longest_lease(&self) -> Duration {
        let records = self.records().await.unwrap_or_default();
        let ends = records.iter().filter_map(|record| {
            let end = record.get("in_progress_expiration")?.as_n().ok()?;
            end.parse::<u64>().ok()
        });
        let now = millis(self.clock().time());
        Duration::from_millis(ends.max().unwrap_or_default().saturating_sub(now))
    }

    /// Reads the idempotency records for the first 100 of these ids, in one request.
    pub(super) async fn some_records(&self, ids: BTreeSet<String>) -> Result<Vec<Item>, TestError> {
        let keys = ids
            .into_iter()
            .take(100)
            .map(|id| [("id".to_owned(), AttributeValue::S(id))].into());
        let keys = KeysAndAttributes::builder()
            .set_keys(Some(keys.collect()))
            .consistent_read(true)
            .build()?;
        let read = self
            .0
            .direct
            .batch_get_item()
            .request_items(&self.0.settings.records, keys);
        let tables = Box::pin(read.send()).await?.responses.unwrap_or_default();
        Ok(tables.into_values().flatten().collect())
    }

    pub(crate) async fn put(&self, table: &str, item: Item) -> Result<(), TestError> {
        let put = self.0.direct.put_item().table_name(table);
        let put = put.set_item(Some(item)).send().await;
        put.map_err(|error| {
            Failure::rejected(format!("an item can't be put into {table:?}"), &error)
        })?;
        Ok(())
    }

    pub(crate) async fn scan(&self, table: &Table) -> Result<Vec<Item>, TestError> {
        self.count_access();
        let mut items: Vec<Item> = if self.dynamodb().is_embedded() {
            let items = self.dynamodb().raw().scan(&table.name).await?;
            let items: Vec<serde_dynamo::Item> = serde_json::from_value(items.into())?;
            items.into_iter().map(Into::into).collect()
        } else {
            let scan = self.0.direct.scan().table_name(&table.name);
            let items = scan.consistent_read(true).into_paginator().items().send();
            Box::pin(items.collect::<Result<_, _>>()).await?
        };
        items.sort_by(|left, right| {
            let orders = table
                .key
                .iter()
                .map(|name| order(left.get(name), right.get(name)));
            orders.fold(Ordering::Equal, Ordering::then)
        });
        Ok(items)
    }

    /// Deletes the items that an earlier test has left on an emulator. On AWS, it deletes nothing,
    /// and fails if the table has items.
    pub(super) async fn empty(&self, table: &Table) -> Result<(), TestError> {
        if self.dynamodb().is_emulator {
            return self.clear(table).await;
        }
        if self.scan(table).await?.is_empty() {
            return Ok(());
        }
        Err(Failure::text(format!(
            "the table {:?} on {} has items, which a sandbox would delete: run the test in an account or a Region \
             without that table, or empty the table if an earlier test has left its items",
            table.name,
            self.dynamodb().endpoint()
        )))
    }

    /// Deletes all items of a table.
    pub(crate) async fn clear(&self, table: &Table) -> Result<(), TestError> {
        for item in self.scan(table).await? {
            self.delete(&table.name, item).await?;
        }
        Ok(())
    }

    pub(crate) async fn delete(&self, table: &str, mut item: Item) -> Result<(), TestError> {
        let key = self.table(table)?.key;
        item.retain(|name, _| key.contains(name));
        let delete = self.0.direct.delete_item().table_name(table);
        delete.set_key(Some(item)).send().await?;
        Ok(())
    }

    /// Returns all tables of the sandbox without duplicates, including the idempotency table and
    /// the outbox table.
    pub(crate) fn tables(&self) -> Vec<Table> {
        let settings = &self.0.settings;
        let records = Table {
            name: settings.records.clone(),
            key: vec!["id".to_owned()],
        };
        let tables = settings.tables.iter().cloned();
        #[cfg(feature = "outbox")]
        let tables = tables.chain(self.outbox_table());
        let mut names = BTreeSet::new();
        tables
            .chain([records])
            .filter(|table| names.insert(table.name.clone()))
            .collect()
    }

    pub(crate) fn table(&self, name: &str) -> Result<Table, TestError> {
        let found = self.tables().into_iter().find(|table| table.name == name);
        found.ok_or_else(|| no_table(name))
    }
}

pub(super) fn no_table(name: &str) -> TestError {
    Failure::text(format!(
        "the sandbox has no table {name:?}: {}",
        advice_for_table(name)
    ))
}

pub(super) fn advice_for_table(name: &str) -> String {
    if name.starts_with("arn:") {
        "it knows no ARNs, so use the table's name".to_owned()
    } else {
        format!("add `.table({name:?}, [\"its partition key\"])` to `Sandbox::builder()`")
    }
}

/// Compares two values of a key attribute.
fn order(left: Option<&AttributeValue>, right: Option<&AttributeValue>) -> Ordering {
    match left.zip(right) {
        Some((AttributeValue::S(left), AttributeValue::S(right))) => left.cmp(right),
        Some((AttributeValue::N(left), AttributeValue::N(right))) => {
            // Long whole numbers, such as nanoseconds, can be equal as floats.
            let number = |text: &str| (text.parse::<f64>().ok(), text.parse::<i128>().ok());
            number(left)
                .partial_cmp(&number(right))
                .unwrap_or(Ordering::Equal)
        }
        _ => Ordering::Equal,
    }
}
