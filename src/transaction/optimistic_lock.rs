//! The deprecated `put_if_unchanged`: writes an item back, unless its version has changed.

use aws_sdk_dynamodb::types::{AttributeValue, TransactWriteItem};
use serde::Serialize;

use super::item::Item;
use super::write::{Write, put};
use super::{Transaction, TransactionError, values};
use crate::json;

impl<R> Transaction<R> {
    /// Writes back an item that the handler has read and changed, with optimistic locking. If
    /// another writer has changed the item in the meantime, nothing is written and the handler
    /// [runs again](Write::rerun_if_condition_fails).
    ///
    /// `key` names the attributes of the table's primary key, and `version` names the attribute
    /// that counts the item's changes. **Leave the version as you have read it.** The crate stores
    /// the next version, on the condition that the table still has the one that you have read.
    ///
    /// The version is a whole number. Give a new item the version 0. Null and a missing version
    /// count as 0, too.
    ///
    /// **Use a [`Snapshot`](crate::Snapshot) instead.** This method sees only the item to write, and
    /// not what was read. So these programs lose data without an error:
    ///
    /// - The item is deleted and created again, such as a cart after its checkout. Its versions
    ///   then repeat, and a handler that has read the old item overwrites the new one.
    /// - An item is stored with the version 0 or without a version. A handler that has found no
    ///   item overwrites it, and one that has read it creates it again after it was deleted.
    /// - Another writer changes the item without raising its version. That change is overwritten.
    /// - Your type lacks an attribute of the item, such as its time to live. That attribute is
    ///   erased.
    /// - You hold the item in a `serde_json::Value`. A set then becomes a list, and a long number
    ///   is rounded.
    #[deprecated(
        since = "0.1.0",
        note = "it can lose data; read and save the item with a `Snapshot`"
    )]
    pub fn put_if_unchanged<N: AsRef<str>>(
        self,
        table: impl Into<String>,
        key: impl IntoIterator<Item = N>,
        item: impl Serialize,
        version: &str,
    ) -> Self {
        self.write_with(table.into(), "item", item, |table, item| {
            let write = key_of(&item, key).and_then(|key| locked_put(table, key, item, version));
            write.map_err(|fault| {
                TransactionError::new(format!(
                    "`put_if_unchanged` on the table {table:?} is invalid: {fault}"
                ))
            })
        })
    }
}

fn key_of(item: &Item, names: impl IntoIterator<Item = impl AsRef<str>>) -> Result<Item, String> {
    let mut key = Item::new();
    for name in names {
        let name = name.as_ref();
        let Some(value) = item.get(name) else {
            return Err(format!(
                "the item has no attribute {name:?}; name the attributes of the table's primary key"
            ));
        };
        key.insert(name.to_owned(), value.clone());
    }
    values::check_key(&key)?;
    Ok(key)
}

fn locked_put(table: &str, key: Item, mut item: Item, version: &str) -> Result<Write, String> {
    if key.contains_key(version) {
        return Err(format!(
            "the version {version:?} is a part of the key, so each version would be another item; \
             keep the version in an attribute of its own"
        ));
    }
    let read: Option<u64> = match item.get(version) {
        None | Some(AttributeValue::Null(_)) => Some(0),
        Some(AttributeValue::N(number)) => json::decimal(number).parse().ok(),
        Some(_) => None,
    };
    let Some(read) = read else {
        return Err(format!(
            "the version {version:?} is not a whole number from 0 up; store it as one, or write \
             your own condition and mark it with `rerun_if_condition_fails`"
        ));
    };
    let next = u128::from(read) + 1;
    item.insert(version.to_owned(), AttributeValue::N(next.to_string()));
    let put = put(table, item)
        .expression_attribute_names("#version", version)
        .expression_attribute_values(":read", AttributeValue::N(read.to_string()));
    let put = match read {
        0 => put
            .condition_expression(
                "attribute_not_exists(#version) OR #version = :read OR #version = :null",
            )
            .expression_attribute_values(":null", AttributeValue::Null(true)),
        _ => put.condition_expression("#version = :read"),
    };
    // The SDK's own builder can only fail on fields that are set here.
    let action = TransactWriteItem::builder().set_put(put.build().ok());
    let mut write = Write::new(action.build()).rerun_if_condition_fails();
    write.key_of_put = Some(Box::new(key));
    Ok(write)
}
