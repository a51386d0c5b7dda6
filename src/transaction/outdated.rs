//! Keeps the alternatives of an outdated message from undoing or repeating the work of others.
//!
//! An alternative may record a call, or be a second choice that was written for another condition. Nothing shows
//! which, and a put does not even show its key. So DynamoDB is asked to refuse each change of an existing item.

use super::Prepared;
use super::write::Write;

/// The most attributes of a put that are asked for, so that they fit into an expression.
const MOST_ATTRIBUTES: usize = 48;

impl Prepared {
    /// Lets this alternative and those after it only add items, after a version guard among these writes has failed.
    pub(crate) fn only_add_items(&mut self, refused: &[Write]) {
        // Then the alternative can only be meant for a guard.
        let may_update = refused
            .iter()
            .all(|write| write.is_version_guard() || !write.has_own_condition());
        let mut next = Some(self);
        while let Some(alternative) = next {
            for write in &mut alternative.writes {
                let is_free = match write.action() {
                    action if action.update.is_some() => may_update,
                    action => action.condition_check.is_some(),
                };
                if !is_free && !write.is_version_guard() && !write.needs_new_item() {
                    write.require_absent(possible_key(write));
                }
            }
            next = alternative.alternative.as_deref_mut();
        }
    }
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
