//! Handlers that read and then put, and the waits behind which they race.

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::http::{HttpRequest, Scope};
use lambda_idempotency::stream::KinesisRecord;
use lambda_idempotency::{Event, EventKey, HandlerError, Message, Transaction};
use lambda_idempotency_testing::{Calls, Sandbox, Stream, TestError};
use serde_json::{Value, json};

use crate::boxed::RunBoxed as _;
use crate::shop::{Order, fails_with, first, left, order, shop, wire};

/// Asks a provider, then reads the stock and puts the new number.
async fn take_one(lab: Sandbox) -> Result<Transaction, HandlerError> {
    lab.fake::<Calls>().slow_reply().await;
    let read = lab
        .client()
        .get_item()
        .table_name("stock")
        .consistent_read(true);
    let stock = read
        .key("sku", AttributeValue::S("s-1".into()))
        .send()
        .await?;
    let quantity: u32 = stock.item.unwrap()["quantity"].as_n().unwrap().parse()?;
    Ok(Transaction::new().put("stock", json!({ "sku": "s-1", "quantity": quantity - 1 })))
}

async fn two_are_taken(lab: Sandbox) -> Result<(), TestError> {
    assert_eq!(left(&lab).await?, 3);
    Ok(())
}

#[tokio::test]
async fn messages_of_a_batch_lose_an_update_after_slow_replies() -> Result<(), TestError> {
    let wire = |lab: Sandbox| wire(&lab.clone(), move |_: Message<Order>| take_one(lab.clone()));
    let end = first(1, &shop().await?)
        .run_boxed(wire, &[order("o-1"), order("o-2")], two_are_taken)
        .await;
    fails_with(end, "(claim-first): no fault");
    Ok(())
}

#[tokio::test]
async fn requests_lose_an_update_after_slow_replies() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        let idempotency = lab.idempotency().build()?;
        let handler = move |_: HttpRequest<Value>| take_one(lab.clone());
        Ok(idempotency.http(handler).scope(Scope::anonymous()))
    };
    let request = |key| {
        http::Request::post("/")
            .header("idempotency-key", key)
            .body("{}".to_owned())
    };
    let end = first(1, &shop().await?)
        .run_requests_boxed(wire, [request("a")?, request("b")?], two_are_taken)
        .await;
    fails_with(end, "all at the same time): no fault");
    Ok(())
}

#[tokio::test]
async fn shards_lose_an_update_after_slow_replies() -> Result<(), TestError> {
    let lab = shop().await?;
    let mut stream = Stream::kinesis("orders", lab.clock()).shards(64);
    stream.put("a", &1);
    stream.put("b", &2);
    let wire = |lab: Sandbox| {
        let idempotency = lab.idempotency().build()?;
        Ok(idempotency.kinesis(move |_: Message<u32, KinesisRecord>| take_one(lab.clone())))
    };
    let end = first(1, &lab)
        .run_stream_boxed(wire, &stream, two_are_taken)
        .await;
    fails_with(end, "at the same time): no fault");
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn the_retry_of_another_event_during_a_stall_is_no_takeover() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        let idempotency = lab.idempotency().build()?;
        let handler = move |_: Message<Value, Event>| {
            let lab = lab.clone();
            async move {
                lab.fake::<Calls>().record_and_time_out_once("charge", "")?;
                take_one(lab).await
            }
        };
        Ok(idempotency.event(handler).key(EventKey::body("/id")?))
    };
    let events = [json!({ "id": 1 }), json!({ "id": 2 })];
    let end = first(usize::MAX, &shop().await?)
        .run_events_boxed(wire, events, two_are_taken)
        .await;
    fails_with(end, "and continues after the next delivery");
    Ok(())
}
