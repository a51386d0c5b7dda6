//! A loop over "create if new" that ignores each failure. A job's id lists the items to create.

use std::collections::BTreeSet;

use aws_sdk_dynamodb::operation::put_item::builders::PutItemFluentBuilder;
use lambda_idempotency::{Message, Snapshot, Transaction};
use lambda_idempotency_testing::{Sandbox, TestError};
use serde::{Deserialize, Serialize};

use super::versions::{Sent, converted, effects, in_a_loop, old};
use super::{Handled, Job, by_id, function, get_item, job, put_item, start};
use crate::converting::comparison::compare;
use crate::support::text;

const OVERLAPPING: [&str; 2] = ["a b c", "c d e f"];

#[derive(Deserialize, Serialize)]
struct Item {
    created_by: String,
}

fn create_if_new(sandbox: &Sandbox, job: &Job) -> impl Iterator<Item = PutItemFluentBuilder> {
    job.id.split(' ').map(|id| {
        put_item(sandbox, "items", id)
            .item("created_by", text(&job.id))
            .condition_expression("attribute_not_exists(id)")
    })
}

async fn old_loop(sandbox: Sandbox, job: Job) -> Sent {
    for put in create_if_new(&sandbox, &job) {
        if let Err(error) = put.send().await.map_err(|error| error.into_service_error())
            && !error.is_conditional_check_failed_exception()
        {
            return Err(error.into());
        }
    }
    Ok(())
}

async fn with_or_else(sandbox: Sandbox, message: Message<Job>) -> Handled {
    let puts: Transaction = create_if_new(&sandbox, &message.body).collect();
    Ok(puts.or_else(Transaction::new()))
}

async fn with_snapshots(sandbox: Sandbox, message: Message<Job>) -> Handled {
    let mut transaction = Transaction::new();
    for id in BTreeSet::from_iter(message.body.id.split(' ')) {
        let (item, snapshot) = Snapshot::<Item>::read(get_item(&sandbox, "items", id)).await?;
        if item.is_none() {
            let created_by = message.body.id.clone();
            transaction.push(snapshot.save(&Item { created_by }));
        }
    }
    Ok(transaction)
}

#[tokio::test]
async fn an_alternative_loses_the_new_items_next_to_a_known_one() -> Result<(), TestError> {
    for (version, items) in [
        (old(old_loop).await, 6),
        (converted(with_or_else).await, 3),
        (converted(with_snapshots).await, 6),
    ] {
        for message in OVERLAPPING.map(job) {
            assert!(version.finishes(&message).await);
        }
        assert_eq!(version.sandbox.items::<Item>("items").await?.len(), items);
    }
    Ok(())
}

#[tokio::test]
#[should_panic(expected = "message 1, new from 1 on")]
async fn the_comparison_fails_for_the_alternative() {
    let new = |sandbox| Ok(function(&sandbox, by_id(), with_or_else));
    compare(
        start,
        in_a_loop(old_loop),
        new,
        effects("items", &[]),
        &OVERLAPPING.map(job),
    )
    .await
    .unwrap();
}

/// The last list repeats an item, and the two functions create its items in different orders.
#[tokio::test]
async fn the_comparison_passes_for_snapshots() -> Result<(), TestError> {
    let new = |sandbox| Ok(function(&sandbox, by_id(), with_snapshots));
    let messages = ["a b c", "c d e f", "a f", "z y z x"].map(job);
    compare(
        start,
        in_a_loop(old_loop),
        new,
        effects("items", &[]),
        &messages,
    )
    .await
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn snapshots_create_each_item_under_every_fault() -> Result<(), TestError> {
    let new = |sandbox| Ok(function(&sandbox, by_id(), with_snapshots));
    let all_exist = async |sandbox: Sandbox| {
        let items = sandbox.items::<Item>("items").await?;
        assert_eq!(items.len(), 3);
        assert_eq!([&items[0].created_by, &items[2].created_by], ["a b", "b c"]);
        Ok(())
    };
    start()
        .await?
        .under_every_fault(new, &["a b", "b c"].map(job), all_exist)
        .await?;
    Ok(())
}
