//! Keeps the alternative of an outdated message from replacing the newer item.

use super::Prepared;
use super::item_id::{KeyAttributes, touched};
use super::write::Write;

impl Prepared {
    /// Puts the condition of a failed version guard on each put or delete without one that may be of its item, here
    /// and in the alternatives. Two puts do not show their keys, so only DynamoDB can tell.
    pub(crate) fn inherit_guard(&mut self, guard: &Write, keys: &KeyAttributes) {
        for write in &mut self.writes {
            if write.replaces_blindly() && may_be_of_item(write, guard, keys) {
                write.take_condition_of(guard);
            }
        }
        if let Some(alternative) = &mut self.alternative {
            alternative.inherit_guard(guard, keys);
        }
    }
}

fn may_be_of_item(write: &Write, guard: &Write, keys: &KeyAttributes) -> bool {
    if write.table() != guard.table() {
        return false;
    }
    match touched(&[write.clone(), guard.clone()], keys).as_slice() {
        [Some(one), Some(other)] => one == other,
        // The condition must hold for another item, which does not exist yet.
        _ => guard.expressions().condition.is_some_and(|condition| {
            condition.starts_with("attribute_not_exists(") && !condition.contains(" AND ")
        }),
    }
}
