//! Applies the handler's change to the stored item, and keeps everything else in that item (N4,
//! N5).
//!
//! The merge has three inputs. `stored` is what the table has. `before` is what the handler's type
//! writes for it, which may be less, or more. `after` is what the type writes after the handler's
//! change.

use aws_sdk_dynamodb::types::AttributeValue::{self, L, M, N, S};

use super::compare::{is_empty, is_equal, is_equal_in_any_order, names_in};
use super::error::Mistake;
use crate::transaction::item::Item;

/// A top-level attribute and its new value, or `None` if it is removed.
pub(super) type Change<'a> = (&'a str, Option<&'a AttributeValue>);

/// Returns `stored` with the differences between `before` and `after`.
///
/// An attribute is replaced as a whole. To merge a nested map would guess that the handler has
/// edited it, and would leave "verified" in a bank account that the handler has replaced.
pub(super) fn merge(stored: &Item, before: &Item, after: &Item) -> Result<Item, Mistake> {
    let mut merged = stored.clone();
    for name in names_in(before, after) {
        let Some(after) = after.get(name) else {
            merged.remove(name);
            continue;
        };
        match (stored.get(name), before.get(name)) {
            (Some(_), Some(before)) if is_equal(before, after) => continue,
            (None, Some(before)) if is_equal(before, after) && is_empty(after) => continue,
            // A type may spell a time in its own way, or round a number to a float. That loses
            // nothing else if the handler gives this very attribute a new value.
            (Some(S(_)), _) | (Some(N(_)), Some(N(_))) => {}
            (Some(stored), Some(before)) if !keeps(stored, before) => {
                return Err(Mistake::WouldLose(name.to_owned()));
            }
            _ => {}
        }
        merged.insert(name.to_owned(), after.clone());
    }
    Ok(merged)
}

/// Returns the changes that turn `stored` into `saved`.
pub(super) fn changes<'a>(stored: &'a Item, saved: &'a Item) -> Vec<Change<'a>> {
    let has_changed = |name: &&str| match (stored.get(*name), saved.get(*name)) {
        (Some(stored), Some(saved)) => !is_equal(stored, saved),
        _ => true,
    };
    let changed = names_in(stored, saved).filter(has_changed);
    changed.map(|name| (name, saved.get(name))).collect()
}

/// Returns whether the value that the handler's type has `written` has all that is `stored`, with
/// the same types and digits. It may have more, such as the default of a new field.
fn keeps(stored: &AttributeValue, written: &AttributeValue) -> bool {
    match (stored, written) {
        (M(stored), M(written)) => stored.iter().all(|(name, stored)| match written.get(name) {
            Some(written) => keeps(stored, written),
            None => is_empty(stored),
        }),
        (L(all_stored), L(all_written)) => {
            let mut pairs = all_stored.iter().zip(all_written);
            all_stored.len() == all_written.len()
                && (pairs.all(|(stored, written)| keeps(stored, written))
                    || is_equal_in_any_order(stored, written))
        }
        _ => is_empty(stored) || is_equal(stored, written),
    }
}
