//! The function: the real service, and a handler that fails now and then.

use std::time::Duration;

use aws_sdk_dynamodb::types::{AttributeValue, Put, Update};
use lambda_idempotency::{
    Claim, HandlerError, Idempotency, Message, Report, SqsBatch, Transaction, Write,
};
use lambda_idempotency_testing::sqs;
use memory_store::ExchangeStore;
use serde_json::json;

use super::oracle::{self, COUNTERS, ITEMS};
use super::scene::{Break, Change, Shared};
use super::store::SimStore;
use crate::clock::{SimClock, shown, sleep};
use crate::world::{MILLI, lock};

const GUARD: &str = "attribute_not_exists(#version) OR #version < ";

/// Processes a batch, and returns the ids of the failed messages.
pub async fn function(shared: Shared, batch: SqsBatch) -> Vec<String> {
    let (setup, broken, now) = {
        let world = lock(&shared);
        (world.setup, world.broken, world.now)
    };
    let clock = SimClock {
        shared: shared.clone(),
        skew: 0,
    };
    let observed = shared.clone();
    let service = Idempotency::builder(ExchangeStore(SimStore(shared.clone())))
        .consumer("sim")
        .clock(clock)
        .claim(Claim::ByVersion)
        .max_retry_time(Duration::from_micros(setup.max_retry_time))
        .observer(move |report: &Report| oracle::reported(&mut lock(&observed), report))
        .build()
        .unwrap()
        .sqs(move |message| handle(shared.clone(), message))
        .concurrency(setup.concurrency);
    let context = sqs::context(shown(now + setup.timeout, 0));
    let response = service.process(batch, &context).await.unwrap();
    if broken == Some(Break::HidesFailures) {
        return Vec::new();
    }
    let failures = response.batch_item_failures.into_iter();
    failures.map(|failure| failure.item_identifier).collect()
}

async fn handle(shared: Shared, message: Message<Change>) -> Result<Transaction, HandlerError> {
    let (fails, time, broken) = {
        let mut world = lock(&shared);
        let (chance, timeout) = (world.setup.handler_faults, world.setup.timeout);
        let has_fault = !world.faults_ended && world.rng.percent(chance);
        let fails = has_fault && world.rng.percent(50);
        if has_fault {
            let fault = if fails { "fails" } else { "is slow" };
            world.counts.add("faults of handlers", fault);
        }
        let longest = if has_fault && !fails {
            timeout
        } else {
            20 * MILLI
        };
        (fails, world.rng.below(longest), world.broken)
    };
    sleep(&shared, time).await;
    if fails {
        return Err("simulated".into());
    }
    let delivery = message.delivery();
    let (id, receives) = (delivery.message_id(), delivery.receive_count());
    let sender = oracle::delivery(id.unwrap(), receives.unwrap());
    Ok(transaction(&message.body, &sender, broken))
}

/// Returns the writes of a change. The guarded write names the delivery that sends it, so that the
/// oracle can tell the requests of duplicates apart. The counter comes first, so that the guard is
/// not always the first write.
fn transaction(change: &Change, sender: &str, broken: Option<Break>) -> Transaction {
    let mut transaction = Transaction::new();
    if change.is_counted {
        let count = Update::builder()
            .table_name(COUNTERS)
            .key("id", AttributeValue::S(oracle::counter_id(change)))
            .update_expression("ADD #count :one")
            .expression_attribute_names("#count", "count")
            .expression_attribute_values(":one", number(1));
        transaction = transaction.write(count.build().unwrap());
    }
    if broken == Some(Break::SameVersion) {
        transaction.write(put_unless_older(change, sender))
    } else if change.version == 1 {
        transaction.write(first_version(change, sender))
    } else {
        // An attribute with the sender as its value would make each duplicate a tie (G2).
        let item = json!({ "id": change.id, "version": change.version, sender: null });
        transaction.put_if_newer(ITEMS, item, "version")
    }
}

/// Returns a guarded update. The store in memory has no `SET`, and `ADD` stores the right version
/// only in a new item, so only version 1 is an update. Its placeholder names the sender.
fn first_version(change: &Change, sender: &str) -> Write {
    let update = Update::builder()
        .table_name(ITEMS)
        .key("id", AttributeValue::S(change.id.clone()))
        .update_expression(format!("ADD #version :{sender}"))
        .condition_expression(format!("{GUARD}:{sender}"))
        .expression_attribute_names("#version", "version")
        .expression_attribute_values(format!(":{sender}"), number(1));
    Write::from(update.build().unwrap()).stale_if_condition_fails()
}

/// Returns a put whose guard is wrong, because it holds for a duplicate.
fn put_unless_older(change: &Change, sender: &str) -> Write {
    let put = Put::builder()
        .table_name(ITEMS)
        .item("id", AttributeValue::S(change.id.clone()))
        .item("version", number(change.version))
        .item(sender, AttributeValue::Null(true))
        .condition_expression(format!("{GUARD}:next"))
        .expression_attribute_names("#version", "version")
        .expression_attribute_values(":next", number(change.version + 1));
    Write::from(put.build().unwrap()).stale_if_condition_fails()
}

fn number(value: i64) -> AttributeValue {
    AttributeValue::N(value.to_string())
}
