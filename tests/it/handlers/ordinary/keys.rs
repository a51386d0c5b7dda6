//! Keys, envelopes and fingerprints.

use lambda_idempotency::{Envelope, Key, Message};
use lambda_idempotency_testing::sqs;
use serde_json::{Value, json};

use super::{Shop, count, put};

#[tokio::test]
async fn the_retry_of_a_producer_is_a_duplicate() {
    let shop = Shop::empty().await;
    let service = shop
        .plain()
        .sqs(async |_: Message<Value>| Ok(count()))
        .key(Key::body("/id").unwrap());
    shop.receive(&service, json!({ "id": "p-1" })).await;
    shop.deliver_once(&service, &sqs::json(&json!({ "id": "p-1" })))
        .await;
    shop.expect(json!([{ "id": "count", "n": 1 }])).await;
}

#[tokio::test]
async fn a_key_function_names_the_message() {
    let shop = Shop::empty().await;
    let service = shop
        .plain()
        .sqs(async |_: Message<u32>| Ok(count()))
        .key_by(|number| format!("invoice-{number}"));
    shop.receive(&service, json!(7)).await;
    shop.receive(&service, json!(8)).await;
    shop.deliver_once(&service, &sqs::json(&7)).await;
    shop.expect(json!([{ "id": "count", "n": 2 }])).await;
}

#[tokio::test]
async fn the_nil_uuid_is_one_part_of_a_key() {
    let shop = Shop::empty().await;
    let key = Key::parts(["/tenant", "/id"].map(|part| Key::body(part).unwrap()));
    let service = shop
        .plain()
        .sqs(async |_: Message<Value>| Ok(count()))
        .key(key);
    shop.receive(
        &service,
        json!({ "tenant": uuid::Uuid::nil().to_string(), "id": "p-1" }),
    )
    .await;
    shop.expect(json!([{ "id": "count", "n": 1 }])).await;
}

#[tokio::test]
async fn an_attribute_is_the_key() {
    let shop = Shop::empty().await;
    let service = shop
        .plain()
        .sqs(async |_: Message<Value>| Ok(count()))
        .key(Key::attribute("id"));
    shop.receive_message(&service, sqs::json(&1).attribute("id", "p-1"))
        .await;
    shop.deliver_once(&service, &sqs::json(&1).attribute("id", "p-1"))
        .await;
    shop.expect(json!([{ "id": "count", "n": 1 }])).await;
}

#[tokio::test]
async fn a_retry_may_have_a_new_timestamp() {
    let shop = Shop::empty().await;
    let service = shop
        .plain()
        .sqs(async |_: Message<Value>| Ok(count()))
        .key(Key::body("/id").unwrap())
        .fingerprint_at("/cents")
        .unwrap();
    shop.receive(&service, json!({ "id": "p-1", "cents": 40, "sent": 1 }))
        .await;
    shop.deliver_once(
        &service,
        &sqs::json(&json!({ "id": "p-1", "cents": 40, "sent": 2 })),
    )
    .await;
    shop.expect(json!([{ "id": "count", "n": 1 }])).await;
}

#[tokio::test]
async fn a_retry_may_lack_the_byte_order_mark() {
    let shop = Shop::empty().await;
    let service = shop
        .plain()
        .sqs(async |_: Message<Value>| Ok(count()))
        .key(Key::body("/id").unwrap())
        .fingerprint_body();
    shop.receive_message(&service, sqs::text("\u{feff}{\"id\": 1}"))
        .await;
    shop.deliver_once(&service, &sqs::text("{\"id\":1}")).await;
    shop.expect(json!([{ "id": "count", "n": 1 }])).await;
}

#[tokio::test]
async fn a_notification_of_sns_is_unwrapped() {
    let shop = Shop::empty().await;
    let service = shop
        .plain()
        .sqs(async |message: Message<Value>| Ok(put(&message.body)))
        .envelope(Envelope::Sns)
        .key(Key::message_id());
    shop.receive_message(&service, sqs::json(&json!({ "id": "a" })).sns("n-1"))
        .await;
    shop.expect(json!([{ "id": "a" }])).await;
}

#[tokio::test]
async fn a_message_of_a_fifo_queue_runs_once() {
    let shop = Shop::empty().await;
    let service = shop.plain().sqs(async |_: Message<Value>| Ok(count()));
    shop.receive_message(&service, sqs::json(&1).fifo("account-7"))
        .await;
    shop.expect(json!([{ "id": "count", "n": 1 }])).await;
}

#[tokio::test]
async fn a_test_event_is_skipped_at_each_delivery() {
    let shop = Shop::empty().await;
    let service = shop
        .plain()
        .sqs(async |_: Message<Value>| Ok(count()))
        .skip_if(|delivery| delivery.body() == "test");
    shop.deliver_once(&service, &sqs::text("test").receive_count(2))
        .await;
    shop.expect(json!([])).await;
}
