//! The program of "Delete everything under a partition key" in `docs/run.md`.

use std::ops::Range;

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::{
    Done, HandlerError, Idempotency, Key, Message, Outcome, SqsService, Transaction,
};
use lambda_idempotency_testing::{Fault, Gap, Request, Sandbox, SqsMessage, TestError, sqs};
use serde_json::{Value, json};

use crate::support::{MINUTE, text};

#[derive(serde::Deserialize)]
struct Erasure {
    user_id: String,
}

async fn erase(
    idempotency: Idempotency,
    client: Client,
    message: Message<Erasure>,
) -> Result<(), HandlerError> {
    let user_id = &message.body.user_id;
    for number in 0.. {
        let delete_some = async |_| {
            let query = client.query().table_name("users").consistent_read(true);
            let query = query
                .key_condition_expression("user_id = :id")
                .expression_attribute_values(":id", AttributeValue::S(user_id.clone()))
                .projection_expression("user_id, kind");
            let mut pages = query.limit(99).into_paginator().send();
            let mut keys = Vec::new();
            // A page can be empty although more items follow.
            while let Some(page) = pages.try_next().await? {
                keys = page.items.unwrap_or_default();
                if !keys.is_empty() {
                    break;
                }
            }
            let count = keys.len();
            let delete = |key| client.delete_item().table_name("users").set_key(Some(key));
            let deletes: Transaction = keys.into_iter().map(delete).collect();
            Ok(deletes.returning(count))
        };
        let key = message.downstream_key(&format!("part-{number}"));
        let done = idempotency.run(key, user_id, message.deadline(), delete_some);
        if done.await? == Done::Completed(0) {
            break;
        }
    }
    Ok(())
}

fn function(sandbox: Sandbox) -> Result<SqsService<Erasure>, TestError> {
    let (idempotency, client) = (sandbox.idempotency().build()?, sandbox.client());
    let for_handler = idempotency.clone();
    let handler = move |message| erase(for_handler.clone(), client.clone(), message);
    Ok(idempotency.sqs(handler).key(Key::body("/request_id")?))
}

fn erasure(request_id: &str) -> SqsMessage {
    sqs::json(&json!({ "request_id": request_id, "user_id": "ana" }))
}

fn bystander() -> Value {
    json!({ "user_id": "bo", "kind": 0 })
}

async fn start() -> Result<Sandbox, TestError> {
    let tables = Sandbox::builder().table("users", ["user_id", "kind"]);
    let sandbox = tables.number_key("users", "kind").start().await?;
    sandbox.seed("users", [bystander()]).await?;
    Ok(sandbox)
}

async fn add_items(sandbox: &Sandbox, kinds: Range<u32>, bytes: usize) -> Result<(), TestError> {
    let item = |kind| json!({ "user_id": "ana", "kind": kind, "notes": "x".repeat(bytes) });
    sandbox.seed("users", kinds.map(item)).await
}

async fn assert_erased(sandbox: Sandbox) -> Result<(), TestError> {
    assert_eq!(sandbox.items::<Value>("users").await?, [bystander()]);
    Ok(())
}

/// A query reads at most 1 MB, so a part of large items has fewer than 99 although more remain.
#[tokio::test]
async fn all_items_of_the_user_are_deleted_and_no_others() -> Result<(), TestError> {
    for (items, bytes) in [(0, 1), (99, 1), (200, 1), (6, 300_000)] {
        let sandbox = start().await?;
        add_items(&sandbox, 0..items, bytes).await?;
        let service = function(sandbox.clone())?;
        let delivered = sandbox.deliver(&service, [&erasure("r-1")]).await;
        delivered.assert_all(Outcome::Completed);
        assert_erased(sandbox).await?;
    }
    Ok(())
}

#[tokio::test]
async fn an_empty_page_does_not_end_the_erasure_and_neither_does_an_error() -> Result<(), TestError>
{
    for next_page_fails in [false, true] {
        let sandbox = start().await?;
        add_items(&sandbox, 1..4, 1).await?;
        let (service, request) = (function(sandbox.clone())?, erasure("r-1"));
        let last_key = json!({ "user_id": { "S": "ana" }, "kind": { "N": "0" } });
        let empty_page = json!({ "Items": [], "LastEvaluatedKey": last_key });
        sandbox.fail("Query", Fault::Answer(200, empty_page));
        if next_page_fails {
            sandbox.fail("Query", Fault::code("AccessDeniedException"));
            let delivered = sandbox.deliver(&service, [&request]).await;
            delivered.assert_all(Outcome::Failed);
        }
        let delivered = sandbox.deliver(&service, [&request]).await;
        delivered.assert_all(Outcome::Completed);
        assert_eq!(sandbox.wire().unused_faults(), 0);
        assert_erased(sandbox).await?;
    }
    Ok(())
}

/// The first commit deletes a part, or saves a 0 if the user has no items yet.
#[tokio::test]
async fn a_retry_also_deletes_what_was_written_after_a_crash() -> Result<(), TestError> {
    for items in [0, 120] {
        let sandbox = start().await?;
        add_items(&sandbox, 10..10 + items, 1).await?;
        let (service, request) = (function(sandbox.clone())?, erasure("r-1"));
        sandbox.crash_after(Request::Commit);
        assert!(sandbox.deliver(&service, [&request]).await.has_crashed());

        add_items(&sandbox, 0..3, 1).await?;
        sandbox.advance(MINUTE);
        let delivered = sandbox.deliver(&service, [&request.sent_again()]).await;
        delivered.assert_all(Outcome::Completed);
        assert_erased(sandbox).await?;
    }
    Ok(())
}

#[tokio::test]
async fn two_requests_for_one_user_both_complete() -> Result<(), TestError> {
    let sandbox = start().await?;
    add_items(&sandbox, 0..120, 1).await?;
    let (service, requests) = (function(sandbox.clone())?, ["r-1", "r-2"].map(erasure));
    let delivered = sandbox.deliver(&service, &requests).await;
    delivered.assert_all(Outcome::Completed);
    assert_erased(sandbox).await
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_user_is_erased_under_every_fault() -> Result<(), TestError> {
    let (sandbox, request) = (start().await?, erasure("r-1"));
    add_items(&sandbox, 0..3, 1).await?;
    // The function only deletes, so two erasures that race can't undo each other.
    let test = sandbox.every_fault().accept(Gap::NoRace);
    let cases = test.run(function, [&request], assert_erased);
    cases.await.map(drop)
}

/// The page warns of this handler.
#[tokio::test]
async fn a_query_in_a_step_misses_what_was_written_after_a_crash() -> Result<(), TestError> {
    let sandbox = start().await?;
    add_items(&sandbox, 0..2, 1).await?;
    let (idempotency, client) = (sandbox.idempotency().strict_steps(), sandbox.client());
    let service = idempotency.build()?.sqs(move |message: Message<Value>| {
        let query = client.query().table_name("users").consistent_read(true);
        let query = query
            .key_condition_expression("user_id = :id")
            .expression_attribute_values(":id", text("ana"))
            .projection_expression("user_id, kind");
        async move {
            let find = async |_| {
                let keys = query.send().await?.items.unwrap_or_default();
                Ok::<Vec<Value>, HandlerError>(serde_dynamo::from_items(keys)?)
            };
            let keys = message.step("find", find).await?;
            let delete = |all: Transaction, key| all.delete("users", key);
            Ok(keys.iter().fold(Transaction::new(), delete))
        }
    });
    let (service, request) = (service.key(Key::message_id()), erasure("r-1"));
    sandbox.crash_before(Request::Commit);
    assert!(sandbox.deliver(&service, [&request]).await.has_crashed());

    add_items(&sandbox, 2..5, 1).await?;
    sandbox.advance(MINUTE);
    let delivered = sandbox.deliver(&service, [&request]).await;
    delivered.assert_all(Outcome::Completed);
    assert_eq!(sandbox.items::<Value>("users").await?.len(), 3 + 1);
    Ok(())
}
