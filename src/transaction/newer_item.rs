//! Keeps the alternative of an outdated message from replacing the newer item.
//!
//! A put does not show its key, so only DynamoDB can tell whether two writes are of one item. The attributes that a
//! guard shares with the stored item include the key. Another item differs in at least one of those.

use std::fmt;

use aws_sdk_dynamodb::types::AttributeValue;

use super::Prepared;
use super::versions::is_equal;
use super::write::{Item, Write};

/// The most attributes in the condition of one item, so that it fits into an expression.
const MOST_COMPARED: usize = 16;

/// The stored item that has failed a version guard. `Debug` prints only its table.
pub struct NewerItem {
    table: String,
    /// The attributes that may be its key.
    shared: Item,
}

impl NewerItem {
    pub(crate) fn new(guard: &Write, stored: &Item) -> Option<Self> {
        let own = guard.item().or(guard.key())?;
        let may_be_key = |(name, value): &(&String, &AttributeValue)| {
            can_be_key(value) && own.get(*name).is_some_and(|own| is_equal(own, value))
        };
        let shared = stored.iter().filter(may_be_key);
        Some(Self {
            table: guard.table().to_owned(),
            shared: shared
                .map(|(name, value)| (name.clone(), value.clone()))
                .collect(),
        })
    }

    /// Returns values that this item has, and that any other item under the write's key lacks in part. There are
    /// none if the write replaces nothing in its table.
    fn telling_values(&self, write: &Write) -> Vec<(&String, &AttributeValue)> {
        let Some(own) = write.replaced().filter(|_| write.table() == self.table) else {
            return Vec::new();
        };
        let mut candidates: Vec<_> = self.shared.iter().collect();
        candidates.retain(|(name, _)| own.get(*name).is_some_and(can_be_key));
        candidates.sort_unstable_by_key(|(name, _)| *name);
        let (equal, mut different): (Vec<_>, Vec<_>) = candidates
            .into_iter()
            .partition(|(name, value)| own.get(*name).is_some_and(|own| is_equal(own, value)));
        // The fewer attributes count, the less can another writer's change hide the item.
        if different.is_empty() {
            different.extend(equal.first());
        }
        different.truncate(MOST_COMPARED);
        different
    }
}

fn can_be_key(value: &AttributeValue) -> bool {
    value.is_s() || value.is_n() || value.is_b()
}

impl fmt::Debug for NewerItem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "an item of {:?}", self.table)
    }
}

impl Prepared {
    /// Makes each put or delete of this item fail, here and in the alternatives. A guard decides for itself.
    pub(crate) fn spare(&mut self, newer: &NewerItem) {
        for write in self
            .writes
            .iter_mut()
            .filter(|write| !write.is_version_guard())
        {
            let values = newer.telling_values(write);
            if !values.is_empty() {
                write.fail_if_item_has(&values);
            }
        }
        if let Some(alternative) = &mut self.alternative {
            alternative.spare(newer);
        }
    }
}
