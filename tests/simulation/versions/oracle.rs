//! The properties that hold whatever goes wrong: V1, V3 and V4 of docs/design.md, and that each
//! item ends at its highest version. Behind a FIFO queue, no version is skipped either.

use std::collections::{BTreeMap, BTreeSet};

use lambda_idempotency::internal::CommitRequest;
use lambda_idempotency::{Error, ErrorKind, Outcome, Reason, Report};
use memory_store::number;

use super::scene::{Break, Change, World};

pub const ITEMS: &str = "items";
pub const COUNTERS: &str = "counters";

#[derive(Default)]
pub struct Oracle {
    /// The delivery whose request has applied each change.
    applied: BTreeMap<Change, String>,
    /// The deliveries that have reported a failure, and whether it was a known failure.
    failed: BTreeMap<String, bool>,
}

/// Returns the name of one delivery of a message.
pub fn delivery(message_id: &str, receive_count: u32) -> String {
    format!("{message_id}_{receive_count}")
}

/// Returns the id of the item that counts how often a change was applied.
pub fn counter_id(change: &Change) -> String {
    format!("{} version {}", change.id, change.version)
}

/// Returns the delivery that has sent this commit. The guarded write comes last, and names it.
pub fn sender(commit: &CommitRequest) -> &str {
    let action = commit.writes.last().unwrap().action();
    match &action.update {
        Some(update) => update.update_expression.split_once(':').unwrap().1,
        None => {
            let mut attributes = action.put().unwrap().item.iter();
            attributes.find(|(_, value)| value.is_null()).unwrap().0
        }
    }
}

fn change_of(world: &World, delivery: &str) -> Change {
    let (id, _) = delivery.split_once('_').unwrap();
    let mut messages = world.queue.messages.iter();
    messages
        .find(|message| message.id == id)
        .unwrap()
        .body
        .clone()
}

/// Returns a number in an item, or 0 if the item does not exist.
fn stored(world: &World, table: &str, id: &str, attribute: &str) -> i64 {
    let item = world.memory.item(table, id);
    item.map_or(0, |item| number(&item[attribute]))
}

/// Checks a commit that the store has just applied.
pub fn applied(world: &mut World, commit: &CommitRequest) {
    let sender = sender(commit);
    let change = change_of(world, sender);
    let is_put = commit.writes.last().unwrap().action().put.is_some();
    let how = match (commit.is_plain_write, is_put) {
        (true, true) => "a plain put",
        (true, false) => "a plain update",
        (false, true) => "a put in a transaction",
        (false, false) => "an update in a transaction",
    };
    world.counts.add("applied", how);
    if let Some(first) = world
        .oracle
        .applied
        .insert(change.clone(), sender.to_owned())
    {
        world.violate(|| format!("V1: {first} and {sender} have both applied {change:?}"));
    }
    match world.oracle.failed.get(sender) {
        Some(true) => world.violate(|| format!("V4: {sender} is applied after a known failure")),
        Some(false) => world
            .counts
            .add("failures", "unknown, and applied afterward"),
        None => {}
    }
}

/// Checks what the service reports about a delivery.
pub fn reported(world: &mut World, report: &Report) {
    let id = report.message_id.as_deref().unwrap();
    let delivery = delivery(id, report.receive_count.unwrap());
    world.counts.add("outcomes", report.outcome.as_str());
    world.note("function", || {
        let reason = report.reason.map_or("", Reason::as_str);
        format!("{delivery} is {} {reason}", report.outcome)
    });
    let change = change_of(world, &delivery);
    let applied_by = world.oracle.applied.get(&change);
    let is_its_own = applied_by.map(|sender| *sender == delivery);
    let is_applied = is_its_own == Some(true);
    if report.outcome.is_acknowledged() {
        acknowledged(world, &change);
        if report.reason == Some(Reason::Stale) {
            let why = match is_its_own {
                Some(true) => "after its own write",
                Some(false) => "as a duplicate",
                None => "behind a newer version",
            };
            world.counts.add("stale", why);
        } else if report.outcome == Outcome::Completed && !is_applied {
            world.violate(|| format!("V3: {delivery} is completed, but neither stale nor applied"));
        }
        return;
    }
    let is_known = report.error.as_ref().map(Error::kind) != Some(ErrorKind::Unknown)
        || world.broken == Some(Break::NoUnknown);
    match (is_known, is_applied) {
        (true, true) => world.violate(|| format!("V4: {delivery} is applied, and a known failure")),
        (true, false) => world.counts.add("failures", "known"),
        (false, true) => world.counts.add("failures", "unknown, and applied before"),
        (false, false) => world.counts.add("failures", "unknown, and not yet applied"),
    }
    world.oracle.failed.insert(delivery, is_known);
}

/// Checks a change that a report or a response has acknowledged.
pub fn acknowledged(world: &mut World, change: &Change) {
    let version = stored(world, ITEMS, &change.id, "version");
    if version < change.version {
        world.violate(|| format!("V3: {change:?} is acknowledged at version {version}"));
    }
}

/// Checks the state at the end.
pub fn at_the_end(world: &mut World) {
    if !world.queue.is_done() {
        let left = world.queue.not_done().join(", ");
        world.violate(|| format!("{left} are not done, long after the last fault"));
    }
    let messages = world.queue.messages.iter();
    let changes: BTreeSet<Change> = messages.map(|message| message.body.clone()).collect();
    let mut highest = BTreeMap::new();
    for change in &changes {
        // The changes of an item are sorted by their versions.
        highest.insert(&change.id, change.version);
        let is_applied = world.oracle.applied.contains_key(change);
        if world.setup.is_fifo && !is_applied {
            world.violate(|| format!("{change:?} was overtaken in a FIFO queue"));
        }
        let count = stored(world, COUNTERS, &counter_id(change), "count");
        if count != i64::from(is_applied && change.is_counted) {
            world.violate(|| format!("V1: the counter of {change:?} is {count}"));
        }
    }
    for (id, highest) in highest {
        let version = stored(world, ITEMS, id, "version");
        if version != highest {
            world.violate(|| format!("{id} ends at version {version} instead of {highest}"));
        }
    }
}
