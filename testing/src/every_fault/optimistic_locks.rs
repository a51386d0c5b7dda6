//! Recognizes commits with an optimistic lock. Such a commit fails after a stale read, so the read
//! need not be consistent.
//!
//! The kit sees only requests. It takes a condition for a lock if that condition compares an
//! attribute with one value, and the write changes this attribute or is only a check.

use serde_json::Value;

use crate::wire::{Request, Sent};

/// Returns whether each commit among these requests has a lock on an item of this table. A commit
/// without one, such as that of a declined payment, may have been decided by a stale read.
pub(super) fn cover<'s>(table: &str, requests: impl Iterator<Item = &'s Sent>) -> bool {
    let mut commits = (requests.filter(|sent| sent.request == Request::Commit)).peekable();
    let targets_table = |write: &Value| write["TableName"] == table;
    let is_locked = |commit: &Sent| match &commit.actions()[..] {
        // The condition on the idempotency record is no lock on the handler's items in that table.
        [record, writes @ ..] if !targets_table(record) => {
            (writes.iter()).any(|write| targets_table(write) && has_lock(write))
        }
        _ => false,
    };
    commits.peek().is_some() && commits.all(is_locked)
}

/// Returns whether the write's condition can only hold for the item as the handler has read it.
fn has_lock(write: &Value) -> bool {
    let Some(condition) = write["ConditionExpression"].as_str() else {
        return false;
    };
    let is_lock = |test: &str| match test.trim_matches(['(', ')', ' ']).split_once('=') {
        Some((name, value)) => changes(write, name.trim(), value.trim()),
        None => test.contains("attribute_not_exists"),
    };
    condition
        .split(" OR ")
        .all(|case| case.split(" AND ").any(is_lock))
}

/// Returns `false` if the write leaves the attribute `name` with this value. Both arguments
/// are the strings on each side of an `=` in the condition, which may be part of a `<=` or `>=`.
fn changes(write: &Value, name: &str, value: &str) -> bool {
    let names = &write["ExpressionAttributeNames"];
    let attribute = |word: &'_ str| names[word].as_str().unwrap_or(word).to_owned();
    if name.ends_with(['<', '>']) {
        false
    } else if let Some(update) = write["UpdateExpression"].as_str() {
        let mut words = update.split([' ', ',', '=']);
        words.any(|word| attribute(word) == attribute(name))
    } else {
        write["Item"][attribute(name)] != write["ExpressionAttributeValues"][value]
    }
}
