//! Finds out which items a request writes. The wire needs that for conflicts, for throttled items,
//! and to recognize a retry.

use std::collections::HashMap;

use serde_json::Value;

use super::request::Sent;

/// A table, and the values of a key in it, the partition key first.
pub(super) type ItemKey = (String, Vec<String>);

/// The key attributes by table. Any other table has the key `id`.
#[derive(Default)]
pub(super) struct Keys(pub(super) HashMap<String, Vec<String>>);

impl Keys {
    /// Returns the items of a single request, a transaction or a `BatchWriteItem`.
    pub(super) fn items(&self, sent: &Sent) -> Vec<ItemKey> {
        let writes = sent.actions().into_iter().chain([&sent.body]);
        let mut items: Vec<_> = writes.filter_map(|write| self.item(write)).collect();
        for (table, entries) in sent.body["RequestItems"].as_object().into_iter().flatten() {
            for entry in entries.as_array().into_iter().flatten() {
                let write = entry.get("PutRequest").unwrap_or(&entry["DeleteRequest"]);
                items.extend(self.item_in(table, write));
            }
        }
        items
    }

    pub(super) fn item(&self, write: &Value) -> Option<ItemKey> {
        self.item_in(write["TableName"].as_str()?, write)
    }

    fn item_in(&self, table: &str, write: &Value) -> Option<ItemKey> {
        let attributes = write.get("Key").or_else(|| write.get("Item"))?;
        let value = |name: &str| {
            Some(
                attributes[name]
                    .as_object()?
                    .values()
                    .next()?
                    .as_str()?
                    .to_owned(),
            )
        };
        let key = match self.0.get(table) {
            Some(names) => names
                .iter()
                .map(|name| value(name))
                .collect::<Option<_>>()?,
            None => vec![value("id")?],
        };
        Some((table.to_owned(), key))
    }
}
