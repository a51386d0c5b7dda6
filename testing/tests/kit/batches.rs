//! Batches of a handler's own, which DynamoDB may process in part.

use std::collections::HashMap;

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::{
    AttributeValue, BatchStatementRequest, KeysAndAttributes, PutRequest, WriteRequest,
};
use lambda_idempotency::{Claim, HandlerError, Message};
use lambda_idempotency_testing::{Cases, Fault, Sandbox, TestError, sqs};
use serde_json::Value;

use self::Mistake::*;
use crate::boxed::RunBoxed as _;
use crate::shop::{fails_with, shop};

#[derive(Clone, Copy, PartialEq)]
enum Mistake {
    Correct,
    IgnoresKeys,
    KeepsLastAnswer,
    IgnoresItems,
    /// It gives up after two attempts, and takes any order as the sign that all are done.
    TrustsOneItem,
}

/// Orders each of these products that the stock knows.
async fn reorder(client: Client, skus: &[&str], mistake: Mistake) -> Result<(), HandlerError> {
    if mistake == TrustsOneItem && client.scan().table_name("orders").send().await?.count > 0 {
        return Ok(());
    }
    let key = |sku: &&str| [("sku".to_owned(), AttributeValue::S((*sku).into()))].into();
    let keys = KeysAndAttributes::builder().set_keys(Some(skus.iter().map(key).collect()));
    let mut keys = HashMap::from([("stock".to_owned(), keys.build()?)]);
    let mut writes: HashMap<String, Vec<_>> = HashMap::new();
    while !keys.is_empty() {
        let answer = client
            .batch_get_item()
            .set_request_items(Some(keys))
            .send()
            .await?;
        if mistake == KeepsLastAnswer {
            writes.clear();
        }
        for item in &answer.responses.unwrap()["stock"] {
            let put = PutRequest::builder().item("order_id", item["sku"].clone());
            let write = WriteRequest::builder().put_request(put.build()?).build();
            writes.entry("orders".into()).or_default().push(write);
        }
        keys = answer
            .unprocessed_keys
            .filter(|_| mistake != IgnoresKeys)
            .unwrap_or_default();
    }
    let mut tries = 0..2;
    while !writes.is_empty() {
        if mistake == TrustsOneItem && tries.next().is_none() {
            return Err("items are left".into());
        }
        let answer = client
            .batch_write_item()
            .set_request_items(Some(writes))
            .send()
            .await?;
        writes = answer
            .unprocessed_items
            .filter(|_| mistake != IgnoresItems)
            .unwrap_or_default();
    }
    Ok(())
}

async fn tried(skus: &'static [&'static str], mistake: Mistake) -> Result<Cases, TestError> {
    let wire = |lab: Sandbox| {
        let idempotency = lab.idempotency().claim(Claim::First).build()?;
        Ok(idempotency.sqs(move |_: Message<u32>| reorder(lab.client(), skus, mistake)))
    };
    let all_are_ordered = async |lab: Sandbox| {
        assert_eq!(lab.items::<Value>("orders").await?.len(), skus.len());
        Ok(())
    };
    shop()
        .await?
        .every_fault()
        .run_boxed(wire, [&sqs::json(&1)], all_are_ordered)
        .await
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn a_handler_that_loses_entries_of_a_batch_is_caught() {
    let partly = "processes only its first entry\nthe invariant is broken";
    fails_with(tried(&["s-1", "s-2"], KeepsLastAnswer).await, partly);
    fails_with(tried(&["s-1", "s-2"], IgnoresItems).await, partly);
    fails_with(
        tried(&["s-1", "s-2"], TrustsOneItem).await,
        "entry 1 unprocessed (its retries fail, too)",
    );
    fails_with(
        tried(&["s-1"], IgnoresKeys).await,
        "entries unprocessed\nthe invariant is broken",
    );
}

#[tokio::test]
async fn a_handler_that_sends_unprocessed_entries_again_loses_none() -> Result<(), TestError> {
    let lab = shop().await?;
    for operation in ["BatchGetItem", "BatchWriteItem"] {
        lab.fail(operation, Fault::Unprocessed);
        lab.wire().always(operation, Fault::PartlyProcessed);
    }
    reorder(lab.client(), &["s-1", "s-2"], Correct)
        .await
        .unwrap();
    assert_eq!(lab.wire().count(), 6);
    assert_eq!(lab.items::<Value>("orders").await?.len(), 2);
    Ok(())
}

/// Marks both products in one batch, and returns for each whether it has failed.
async fn mark(client: Client) -> Result<Vec<bool>, HandlerError> {
    let mut batch = client.batch_execute_statement();
    for sku in ["s-1", "s-2"] {
        let text = format!("UPDATE stock SET marked = 1 WHERE sku = '{sku}'");
        batch = batch.statements(BatchStatementRequest::builder().statement(text).build()?);
    }
    let responses = Box::pin(batch.send()).await?.responses.unwrap();
    Ok(responses.iter().map(|one| one.error.is_some()).collect())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn a_handler_that_checks_only_its_first_statement_is_caught() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        Ok(lab.idempotency().build()?.sqs(move |_: Message<u32>| {
            let failed = mark(lab.client());
            async {
                match failed.await?[0] {
                    true => Err(HandlerError::from("not marked")),
                    false => Ok(()),
                }
            }
        }))
    };
    let is_marked = async |lab: Sandbox| {
        assert_eq!(lab.items::<Value>("stock").await?[1]["marked"], 1);
        Ok(())
    };
    let lab = shop().await?;
    let end = lab
        .every_fault()
        .run_boxed(wire, [&sqs::json(&1)], is_marked)
        .await;
    fails_with(end, "processes only its first entry");

    lab.fail("BatchExecuteStatement", Fault::Unprocessed);
    lab.fail("BatchExecuteStatement", Fault::PartlyProcessed);
    assert_eq!(mark(lab.client()).await.unwrap(), [true, true]);
    assert_eq!(mark(lab.client()).await.unwrap(), [false, true]);
    lab.fail("BatchExecuteStatement", Fault::UnprocessedEntry(0));
    assert_eq!(mark(lab.client()).await.unwrap(), [true, false]);
    Ok(())
}

#[cfg(feature = "sqs-visibility")]
#[tokio::test]
async fn a_partly_sent_batch_also_names_its_rejected_entry() -> Result<(), TestError> {
    let lab = Sandbox::builder().start().await?;
    let mut batch = lab.sqs().send_message_batch();
    for (id, body) in [("empty", ""), ("sound", "1")] {
        let entry = aws_sdk_sqs::types::SendMessageBatchRequestEntry::builder();
        batch = batch.entries(entry.id(id).message_body(body).build()?);
    }
    lab.fail("SendMessageBatch", Fault::PartlyProcessed);
    let answer = batch.queue_url("http://127.0.0.1/1/mail").send().await?;
    assert_eq!(answer.failed.len(), 2);
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn a_handler_that_takes_one_entry_for_its_whole_batch_is_caught() -> Result<(), TestError> {
    async fn write(lab: Sandbox) -> Result<(), HandlerError> {
        let mut batch = lab.client().batch_write_item();
        let stock = lab
            .client()
            .get_item()
            .table_name("stock")
            .key("sku", AttributeValue::S("mark".into()));
        if stock.consistent_read(true).send().await?.item.is_some() {
            return Ok(());
        }
        for (table, key) in [("orders", "order_id"), ("stock", "sku")] {
            let put = PutRequest::builder().item(key, AttributeValue::S("mark".into()));
            batch = batch.request_items(
                table,
                vec![WriteRequest::builder().put_request(put.build()?).build()],
            );
        }
        match batch
            .send()
            .await?
            .unprocessed_items
            .unwrap_or_default()
            .len()
        {
            0 => Ok(()),
            _ => Err("unprocessed".into()),
        }
    }
    let wire = |lab: Sandbox| {
        Ok(lab
            .idempotency()
            .build()?
            .sqs(move |_: Message<u32>| write(lab.clone())))
    };
    let is_ordered = async |lab: Sandbox| {
        assert_eq!(lab.items::<Value>("orders").await?.len(), 1);
        Ok(())
    };
    let end = shop()
        .await?
        .every_fault()
        .run_boxed(wire, [&sqs::json(&1)], is_ordered)
        .await;
    fails_with(end, "leaves its entry 1 unprocessed");
    Ok(())
}
