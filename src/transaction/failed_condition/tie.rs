//! Decides whether a write would change an item that already has the write's version.
//!
//! Suppose that an order changes twice in one second, and that its version is the time in seconds.
//! The second change fails its guard, although it is not outdated. A repeat of the first change fails
//! the guard, too, but it would write what the item already has.

use aws_sdk_dynamodb::types::AttributeValue;

use super::FalseCondition;
use crate::transaction::equality::is_equal;
use crate::transaction::expression::Operation;
use crate::transaction::item::Item;
use crate::transaction::versions::is_same_or_later_time;
use crate::transaction::write::Kind;

impl FalseCondition<'_> {
    /// Returns whether the write would change the stored item. A value that DynamoDB computes, as in
    /// `ADD` or `if_not_exists`, does not count, because a repeat would compute another one, too.
    pub(super) fn would_change_the_item(&self) -> bool {
        if let Some((ours, stored)) = self.write.item().zip(self.evaluator.stored) {
            return changes_a_member(ours, stored);
        }
        let mut actions = self.actions.iter();
        self.write.kind() == Kind::Delete
            || actions.any(|action| {
                let stored = self.evaluator.stored_at(&action.target);
                match &action.operation {
                    Operation::Set(value) => self
                        .evaluator
                        .value(value)
                        .is_some_and(|ours| changes(Some(ours), stored)),
                    Operation::Remove => changes(None, stored),
                    Operation::Add(_) | Operation::Delete(_) => false,
                }
            })
    }
}

fn changes_a_member(ours: &Item, stored: &Item) -> bool {
    let dropped = stored.keys().filter(|name| !ours.contains_key(*name));
    let mut names = ours.keys().chain(dropped);
    names.any(|name| changes(ours.get(name), stored.get(name)))
}

/// Returns whether it is a change to replace `stored` with `ours`. NULL equals a missing value. A
/// later time is no change, because each repeat has a new `synced_at` or time to live.
fn changes(ours: Option<&AttributeValue>, stored: Option<&AttributeValue>) -> bool {
    use AttributeValue::{L, M};
    match [ours, stored].map(|value| value.filter(|value| !value.is_null())) {
        [None, None] => false,
        [None, Some(_)] | [Some(_), None] => true,
        [Some(M(ours)), Some(M(stored))] => changes_a_member(ours, stored),
        [Some(L(ours)), Some(L(stored))] => {
            let mut pairs = ours.iter().zip(stored);
            ours.len() != stored.len()
                || pairs.any(|(ours, stored)| changes(Some(ours), Some(stored)))
        }
        [Some(ours), Some(stored)] => {
            !is_equal(ours, stored) && !is_same_or_later_time(ours, stored)
        }
    }
}
