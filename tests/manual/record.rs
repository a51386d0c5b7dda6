//! The items that `docs/record.md` shows.

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::{HandlerError, Key, Message, Outcome, Transaction};
use lambda_idempotency_testing::{Request, Sandbox, sqs};
use serde_json::{Value, json};

fn plain(value: &AttributeValue) -> Value {
    match value {
        AttributeValue::S(text) => json!(text),
        AttributeValue::N(number) => json!(number.parse::<u64>().unwrap()),
        AttributeValue::M(map) => map
            .iter()
            .map(|(name, value)| (name, plain(value)))
            .collect(),
        other => panic!("the page shows no {other:?}"),
    }
}

/// Replaces the times, the random tokens and the hashes with their shapes.
fn shape(item: &Value) -> String {
    let mut shape = String::new();
    for word in item
        .to_string()
        .split_inclusive(|c: char| !c.is_ascii_hexdigit() && c != '-')
    {
        match word.char_indices().last() {
            Some((length, end)) if length >= 10 => shape += &format!("<{length}>{end}"),
            _ => shape += word,
        }
    }
    shape
}

async fn assert_shown(sandbox: &Sandbox) {
    let record = sandbox.records().await.unwrap().remove(0);
    let record = plain(&AttributeValue::M(record));
    let page = include_str!("../../docs/record.md");
    let blocks = page.split("```json").skip(1);
    let mut items =
        blocks.map(|block| serde_json::from_str(block.split("```").next().unwrap()).unwrap());
    assert!(
        items.any(|item: Value| shape(&sorted(item)) == shape(&sorted(record.clone()))),
        "the page lacks {record:#}"
    );
}

fn sorted(mut item: Value) -> Value {
    item.sort_all_objects();
    item
}

#[tokio::test]
async fn a_record_is_in_progress_and_then_completed() {
    let sandbox = Sandbox::builder().start().await.unwrap();
    let idempotency = sandbox.idempotency().consumer("payments").build().unwrap();
    let handler =
        async |_: Message<Value>| Ok::<_, HandlerError>(Transaction::new().returning("accepted"));
    let service = idempotency
        .sqs(handler)
        .key(Key::body("/payment_id").unwrap());
    let message = sqs::json(&json!({ "payment_id": "p-1", "amount": 4000 }));

    sandbox.crash_after(Request::Claim);
    assert!(sandbox.deliver(&service, [&message]).await.has_crashed());
    assert_shown(&sandbox).await;

    sandbox.advance(std::time::Duration::from_mins(3));
    sandbox
        .deliver(&service, [&message])
        .await
        .assert_all(Outcome::Completed);
    assert_shown(&sandbox).await;
}

#[tokio::test]
async fn a_record_holds_the_result_of_a_step() {
    let sandbox = Sandbox::builder().start().await.unwrap();
    let idempotency = sandbox
        .idempotency()
        .consumer("orders")
        .strict_steps()
        .build()
        .unwrap();
    let handler = async |message: Message<Value>| {
        let charge = |_| async { Ok::<_, HandlerError>("ch_42".to_owned()) };
        message.step("charge", charge).await?;
        Ok::<_, HandlerError>(())
    };
    let service = idempotency
        .sqs(handler)
        .key(Key::body("/order_id").unwrap());

    sandbox.crash_before(Request::Commit);
    let message = sqs::json(&json!({ "order_id": "o-1" }));
    assert!(sandbox.deliver(&service, [&message]).await.has_crashed());
    assert_shown(&sandbox).await;
}
