//! A daily quota that messages use with a chain of alternatives, beside a program without the crate
//! that only uses it up. All messages come on one day, and the item begins with the day before.

use std::collections::BTreeSet;

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::{Transaction, Update, Write};
use memory_store::{Item, number};

use super::order::{Tables, Work, text};
use super::scene::{Event, World};
use crate::world::MILLI;

const QUOTA: i64 = 4;
const ID: &str = "q0";
const YESTERDAY: &str = "2026-03-02";
const TODAY: &str = "2026-03-03";

/// Returns the write sets of the chain: add below the quota, begin a new day, or reject.
pub fn write_sets(tables: &Tables) -> Vec<(&'static str, Transaction)> {
    let quota = || {
        Update::of(tables.quotas())
            .key("id", ID)
            .value(":today", TODAY)
    };
    let add = quota().increment("hits", 1).value(":quota", QUOTA);
    let add = add.when("period = :today AND hits < :quota");
    let reset = quota().set("period = :today, hits = :one").value(":one", 1);
    let reset = reset.when("period < :today");
    // A group sums this write, so the positions of the conditions change.
    let tries = Update::of(tables.accounts()).key("id", "tries");
    let counted = || Transaction::new().write(tries.clone().increment("balance", 1));
    vec![
        ("admitted", counted().write(add)),
        ("admitted", counted().write(reset)),
        ("rejected", counted()),
    ]
}

fn item(period: &str, hits: i64) -> Item {
    Item::from([
        ("id".to_owned(), text(ID)),
        ("period".to_owned(), text(period)),
        ("hits".to_owned(), AttributeValue::N(hits.to_string())),
    ])
}

/// Returns the item before any message has come.
pub fn initial_item() -> Item {
    item(YESTERDAY, 500)
}

fn hits_of_today(world: &World) -> i64 {
    let stored = world.memory.item(&world.tables.quotas(), ID).unwrap();
    match stored["period"] == text(TODAY) {
        true => number(&stored["hits"]),
        false => 0,
    }
}

/// Lets the other program come between two write sets of a chain, at random.
pub fn condition_failed(world: &mut World, write: &Write) {
    if write.table() != world.tables.quotas() {
        return;
    }
    let update = write.action().update().unwrap();
    if update.update_expression.contains("period") && hits_of_today(world) < QUOTA {
        world.counts.add("quota", "reset too late");
    }
    if world.rng.percent(30) {
        let soon = world.rng.between(MILLI, 30 * MILLI);
        world.in_time(soon, Event::Hit);
    }
}

/// Uses one unit as the other program does, if one is left.
pub fn hit(world: &mut World) {
    let hits = hits_of_today(world) + 1;
    if hits <= QUOTA {
        let table = world.tables.quotas();
        world.memory.put(&table, item(TODAY, hits));
        world.hits_of_strangers += 1;
        world.counts.add("quota", "used by a stranger");
        world.note("stranger", || format!("raises the hits to {hits}"));
    }
}

/// Checks that each admitted message has counted, that the quota is not exceeded, and that no
/// message was rejected while it had room.
pub fn check(world: &World) -> Result<(), String> {
    let orders = world.queue.messages.iter().map(|message| &message.body);
    let orders = orders.filter(|order| order.work == Work::Quota);
    let keys: BTreeSet<_> = orders.map(|order| &order.key).collect();
    let entries = world.tables.entries();
    let count = |body: &str| {
        let entries = keys
            .iter()
            .filter_map(|key| world.memory.item(&entries, key));
        i64::try_from(entries.filter(|entry| entry["body"] == text(body)).count()).unwrap()
    };
    let (hits, admitted) = (
        hits_of_today(world),
        count("admitted") + world.hits_of_strangers,
    );
    if hits != admitted || hits > QUOTA {
        Err(format!(
            "the quota of {QUOTA} shows {hits} hits, and {admitted} were admitted"
        ))
    } else if count("rejected") > 0 && hits < QUOTA {
        Err(format!("a message was rejected at {hits} hits of {QUOTA}"))
    } else {
        Ok(())
    }
}
