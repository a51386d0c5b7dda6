//! Identifies the item that a write touches, by its table and primary key.
//!
//! DynamoDB rejects a transaction that touches one item twice, so the crate has to know which
//! writes share an item. An update, delete or condition check states its key, and so does the put
//! of a snapshot. Another put does not say which of its attributes are the key, so their names come
//! from another write to the same table, or from the builder's `key_attributes`.

use std::collections::{BTreeSet, HashMap};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};

use aws_sdk_dynamodb::types::AttributeValue;

use super::item::Item;
use super::write::{Write, table_name};
use crate::json;

/// The names of each table's key attributes, by the name of the table.
pub(crate) type KeyAttributes = HashMap<String, BTreeSet<String>>;

/// The table and primary key of an item. Two ids are equal if DynamoDB takes them for the same
/// item.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ItemId<'a> {
    table: &'a str,
    /// The key attributes with their values, sorted by name.
    key: Vec<(&'a str, KeyValue<'a>)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum KeyValue<'a> {
    Text(&'a str),
    /// A number in its canonical form, so that `1.0` and `1` are equal.
    Number(String),
    Bytes(&'a [u8]),
}

/// The hash of an item's table and primary key. It is cheaper than an [`ItemId`], and serves where
/// a collision only causes a needless wait or request.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ItemHash(u64);

impl ItemHash {
    /// Returns the hash of the item that `write` touches, which is one of `writes`. It is `None`
    /// where [`touched`] has no id.
    pub(crate) fn for_write(
        write: &Write,
        writes: &[Write],
        known: &KeyAttributes,
    ) -> Option<Self> {
        let table = write.table();
        // The hashes of the attributes are added up, because their order is arbitrary.
        let add = |sum: u64, name: &str, value| {
            Some(sum.wrapping_add(hash((table, name, key_value(value)?))))
        };
        let sum = match write.key() {
            Some(key) => (key.iter()).try_fold(0, |sum, (name, value)| add(sum, name, value)),
            None => {
                let item = write.item()?;
                let mut names = key_attributes(table, writes, known).peekable();
                names.peek()?;
                names.try_fold(0, |sum, name| add(sum, name, item.get(name)?))
            }
        };
        sum.map(Self)
    }

    /// Returns a hash that stands in for any item of a table.
    pub(crate) fn for_table(table: &str) -> Self {
        Self(hash(table))
    }
}

fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value)
}

/// Returns the id of the item that each write touches. The id is `None` for a put on a table whose
/// key attributes are unknown, and for a write whose key is incomplete or has an invalid type.
pub(crate) fn touched<'a>(
    writes: &'a [Write],
    known: &'a KeyAttributes,
) -> Vec<Option<ItemId<'a>>> {
    writes
        .iter()
        .map(|write| {
            let table = write.table();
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

/// Returns whether two writes touch the same item. The names of the key come from either write, or
/// else from `known`. Without them, the answer is `false`.
pub(super) fn is_same_item(first: &Write, second: &Write, known: &KeyAttributes) -> bool {
    let table = table_name(first.table());
    if table != table_name(second.table()) {
        return false;
    }
    let names: Vec<&String> = match first.key().or(second.key()) {
        Some(key) => key.keys().collect(),
        None => {
            let declared = known.get(first.table()).or(known.get(second.table()));
            declared.into_iter().flatten().collect()
        }
    };
    let [first_id, second_id] = [first, second].map(|write| {
        let names = names.iter().map(|name| name.as_str());
        item_id(table, names, write.key().or(write.item())?)
    });
    !names.is_empty() && first_id.is_some() && first_id == second_id
}

/// Returns the names of a table's key attributes. They come from the first write that states a key
/// for this table, or else from `known`. If neither has them, the result is empty.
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
    let key = write.key()?;
    (write.table() == table).then_some(key)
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
