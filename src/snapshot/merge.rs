//! Applies the handler's change to the stored item, and keeps everything else in that item (N4,
//! N5).
//!
//! The merge has three inputs. `stored` is what the table has. `before` is what the handler's type
//! writes for it, which may be less, or more. `after` is what the type writes after the handler's
//! change.

use aws_sdk_dynamodb::types::AttributeValue::{self, L, M, S};

use super::compare::{is_empty, is_equal, is_equal_in_any_order, names_in};
use super::error::Mistake;
use crate::transaction::item::Item;

/// A top-level attribute and its new value, or `None` if it is removed.
pub(super) type Change<'a> = (&'a str, Option<&'a AttributeValue>);

/// Returns `stored` with the differences between `before` and `after`.
pub(super) fn merge(stored: &Item, before: &Item, after: &Item) -> Result<Item, Mistake> {
    // The error names only the top-level attribute, because the keys of a nested map may be the
    // user's data.
    merge_members(stored, before, after).map_err(|name| Mistake::WouldLose(name.to_owned()))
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

/// Merges one map, or returns the name of the member that would lose data.
fn merge_members<'a>(stored: &Item, before: &'a Item, after: &'a Item) -> Result<Item, &'a str> {
    let mut merged = stored.clone();
    for name in names_in(before, after) {
        let Some(after) = after.get(name) else {
            merged.remove(name);
            continue;
        };
        let value = match (stored.get(name), before.get(name), after) {
            (Some(M(stored)), Some(M(before)), M(after)) => {
                M(merge_members(stored, before, after).map_err(|_| name)?)
            }
            (Some(_), Some(before), _) if is_equal(before, after) => continue,
            (None, Some(before), _) if is_equal(before, after) && is_empty(after) => continue,
            // A type may spell a string in its own way, as it does with a time. That loses nothing
            // if the handler gives this very string a new value.
            (Some(S(_)), ..) => after.clone(),
            (Some(stored), Some(before), _) if !keeps(stored, before) => return Err(name),
            _ => after.clone(),
        };
        merged.insert(name.to_owned(), value);
    }
    Ok(merged)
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
