//! The item that a write touches. Two ids are equal if they name one item to DynamoDB.

use std::collections::{BTreeSet, HashMap};

use aws_sdk_dynamodb::types::AttributeValue;

use super::write::{Item, Write};
use crate::json;

/// The key attributes of tables, by table.
pub(crate) type KeyAttributes = HashMap<String, BTreeSet<String>>;

/// One item of one table.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ItemId<'a> {
    table: &'a str,
    /// In the order of the attributes' names.
    key: Vec<(&'a str, KeyValue<'a>)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum KeyValue<'a> {
    Text(&'a str),
    /// As an exact decimal.
    Number(String),
    Bytes(&'a [u8]),
}

/// Returns the item of each write. It is `None` for a put on a table whose key attributes are unknown,
/// and for one that lacks a key attribute, which is left to DynamoDB.
pub(crate) fn touched<'a>(
    writes: &'a [Write],
    known: &'a KeyAttributes,
) -> Vec<Option<ItemId<'a>>> {
    writes
        .iter()
        .map(|write| {
            let table = write.table();
            // A key shows best what a key consists of.
            if let Some(key) = write.key() {
                return item_id(table, key.keys().map(String::as_str), key);
            }
            let item = write.item()?;
            let mut names = key_attributes(table, writes, known).peekable();
            names.peek()?;
            item_id(table, names, item)
        })
        .collect()
}

/// Returns the key attributes of a table, as far as another write or `known` has them.
pub(crate) fn key_attributes<'a>(
    table: &str,
    writes: &'a [Write],
    known: &'a KeyAttributes,
) -> impl Iterator<Item = &'a str> {
    let from_write = writes.iter().find_map(|other| key_on(other, table));
    let declared = match from_write {
        Some(_) => None,
        None => known.get(table),
    };
    let from_write = from_write.into_iter().flat_map(|key| key.keys());
    let declared = declared.into_iter().flatten();
    from_write.chain(declared).map(String::as_str)
}

fn key_on<'a>(write: &'a Write, table: &str) -> Option<&'a Item> {
    write.key().filter(|_| write.table() == table)
}

fn item_id<'a>(
    table: &'a str,
    names: impl Iterator<Item = &'a str>,
    item: &'a Item,
) -> Option<ItemId<'a>> {
    let mut key = names
        .map(|name| Some((name, key_value(item.get(name)?)?)))
        .collect::<Option<Vec<_>>>()?;
    key.sort_unstable_by_key(|(name, _)| *name);
    Some(ItemId { table, key })
}

fn key_value(value: &AttributeValue) -> Option<KeyValue<'_>> {
    match value {
        AttributeValue::S(text) => Some(KeyValue::Text(text)),
        AttributeValue::N(number) => Some(KeyValue::Number(json::decimal(number))),
        AttributeValue::B(bytes) => Some(KeyValue::Bytes(bytes.as_ref())),
        _ => None,
    }
}
