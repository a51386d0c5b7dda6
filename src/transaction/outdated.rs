//! Chooses what an outdated message commits: one whose version guard has failed.
//!
//! Without `if_stale`, the last alternative may record a call, or be a second choice that was written for another
//! condition. Nothing shows which, and a put does not even show its key. So DynamoDB is asked to refuse each change of
//! an existing item. A counter is not tried at all: it would count the first message for its item, and no later one.
//!
//! Unchecked, a second choice would replace newer data, or take stock twice. If the alternative is refused, the
//! message is `stale`, because no retry would help.

use super::Prepared;
use super::item_id::{KeyAttributes, touched};
use super::tokens::tokens;
use super::write::Write;

/// The most attributes of a put that are asked for, so that they fit into an expression.
const MOST_ATTRIBUTES: usize = 48;

impl Prepared {
    /// Returns the first write set of this chain that is wanted, or else its last one. Also returns whether one that
    /// it has passed has a condition that is no guard.
    pub(crate) fn first_or_last(mut self, is_wanted: impl Fn(&Self) -> bool) -> (Self, bool) {
        let mut has_passed_condition = false;
        while !is_wanted(&self)
            && let Some(next) = self.alternative.take()
        {
            has_passed_condition |= has_other_condition(&self.writes);
            self = *next;
        }
        (self, has_passed_condition)
    }

    /// Lets this alternative only add items, after a version guard among these writes has failed. Returns nothing if
    /// it counts, and may be meant for another condition.
    pub(crate) fn only_adding_items(
        mut self,
        refused: &[Write],
        has_passed_condition: bool,
        keys: &KeyAttributes,
    ) -> Option<Self> {
        // Then the alternative can only be meant for a guard.
        let may_update = !has_passed_condition && !has_other_condition(refused);
        if !may_update && self.writes.iter().any(counts) {
            return None;
        }
        let guards = || refused.iter().filter(|write| write.is_version_guard());
        for write in &mut self.writes {
            // A guard may have failed because its item was deleted.
            let is_guarded = guards().any(|guard| are_of_one_item(write, guard, keys));
            let is_free = match write.action() {
                action if action.update.is_some() => may_update && !is_guarded,
                action => action.condition_check.is_some(),
            };
            if !is_free {
                write.require_absent(possible_key(write), is_guarded);
            }
        }
        Some(self)
    }
}

fn has_other_condition(writes: &[Write]) -> bool {
    writes
        .iter()
        .any(|write| !write.is_version_guard() && write.has_condition())
}

/// Returns whether a write adds to what its item holds.
fn counts(write: &Write) -> bool {
    let mut words = tokens(write.expressions().update.unwrap_or_default());
    words.any(|word| matches!(word, "+" | "-" | "list_append") || word.eq_ignore_ascii_case("ADD"))
}

/// Returns `false` for two puts on a table whose key attributes are unknown.
fn are_of_one_item(one: &Write, other: &Write, keys: &KeyAttributes) -> bool {
    let writes = [one.clone(), other.clone()];
    matches!(touched(&writes, keys).as_slice(), [Some(one), Some(other)] if one == other)
}

/// Returns the attributes that may be the key. Each item has its key, so only a missing one lacks them all.
fn possible_key(write: &Write) -> Vec<String> {
    let attributes = write.item().or(write.key()).into_iter().flatten();
    let scalars = attributes.filter(|(_, value)| value.is_s() || value.is_n() || value.is_b());
    let mut names: Vec<String> = scalars.map(|(name, _)| name.clone()).collect();
    // Keys have short names.
    names.sort_unstable_by(|one, other| (one.len(), one).cmp(&(other.len(), other)));
    names.truncate(MOST_ATTRIBUTES);
    names
}
