//! The numbers of `serde_json` are numbers, however it is built. Any crate of a program can turn on its feature
//! `arbitrary_precision`, so `.ci/run numbers` runs these tests again with it. They are a program of their own
//! to keep that build small.

#![allow(clippy::indexing_slicing, clippy::unwrap_used)]

use std::collections::HashMap;
use std::time::Duration;

use aws_sdk_dynamodb::types::{AttributeValue, Put};
use lambda_idempotency::store::ResultFormat;
use lambda_idempotency::{
    Done, DynamoDbStore, HandlerError, Idempotency, Key, Message, Transaction, Update,
};
use lambda_idempotency_testing::{Sandbox, sqs};
use serde_json::{Value, json};

/// A number that `Value` rounds, unless the feature is on.
const LONG: &str = "1234567890.12345678901234567891";

fn parsed(json: &str) -> Value {
    serde_json::from_str(json).unwrap()
}

fn n(number: impl ToString) -> AttributeValue {
    AttributeValue::N(number.to_string())
}

async fn sandbox() -> Sandbox {
    let builder = Sandbox::builder().table("items", ["id"]);
    builder.records_table("records").start().await.unwrap()
}

async fn commit(sandbox: &Sandbox, key: &str, transaction: Transaction) -> Done<()> {
    let idempotency = sandbox.idempotency().consumer("tests").build().unwrap();
    let deadline = sandbox.now() + Duration::from_secs(30);
    let done = idempotency.run(key, &(), deadline, async |_| Ok(transaction));
    done.await.unwrap()
}

/// Returns the only item, past every conversion.
async fn stored(sandbox: &Sandbox) -> HashMap<String, AttributeValue> {
    let scan = sandbox.client().scan().table_name("items").send().await;
    scan.unwrap().items.unwrap().remove(0)
}

#[tokio::test]
async fn numbers_of_an_item_are_stored_as_numbers_and_read_with_every_digit() {
    let sandbox = sandbox().await;
    let item =
        json!({ "id": "a", "amount": 40, "lines": [{ "rate": -0.5 }], "long": parsed(LONG) });
    let put = Transaction::new().put("items", &item);
    assert_eq!(put.items::<Value>("items").unwrap()[0], item);
    commit(&sandbox, "k", put).await;
    let stored = stored(&sandbox).await;
    assert_eq!(stored["amount"], n(40));
    assert_eq!(stored["long"], n(&item["long"]));
    let line = &stored["lines"].as_l().unwrap()[0];
    assert_eq!(line.as_m().unwrap()["rate"], n(-0.5));
    assert_eq!(sandbox.items::<Value>("items").await.unwrap(), [item]);

    #[derive(serde::Deserialize)]
    struct Typed {
        amount: u64,
        long: f64,
    }
    let typed = &sandbox.items::<Typed>("items").await.unwrap()[0];
    assert_eq!((typed.amount, typed.long), (40, LONG.parse().unwrap()));
}

#[test]
fn long_numbers_in_lists_maps_and_sets_are_read_with_every_digit_next_to_integers() {
    #[derive(serde::Deserialize)]
    struct Typed {
        change: i64,
        count: u64,
        list: Value,
        map: Value,
        set: Value,
    }
    let long = parsed(LONG);
    let put = Put::builder()
        .table_name("items")
        .item("change", n(-5))
        .item("count", n(u64::MAX))
        .item("list", AttributeValue::L(vec![n(&long)]))
        .item("map", AttributeValue::M([("net".into(), n(&long))].into()))
        .item("set", AttributeValue::Ns(vec![long.to_string()]));
    let transaction = Transaction::new().write(put.build().unwrap());
    let typed = transaction.items::<Typed>("items").unwrap().remove(0);
    assert_eq!((typed.change, typed.count), (-5, u64::MAX));
    assert_eq!(typed.list, json!([long]));
    assert_eq!(typed.map, json!({ "net": long }));
    assert_eq!(typed.set, json!([long]));
}

#[tokio::test]
async fn an_update_compares_and_adds_to_a_seeded_number() {
    let sandbox = sandbox().await;
    let item = json!({ "id": "a", "amount": 40 });
    sandbox.seed("items", [item]).await.unwrap();
    let update = Update::of("items").key("id", "a").add("amount :n");
    let update = update.when("amount > :n").value(":n", json!(2.5));
    commit(&sandbox, "k", Transaction::new().write(update)).await;
    assert_eq!(stored(&sandbox).await["amount"], n(42.5));
}

#[test]
fn a_number_can_be_the_key_of_an_item_and_is_held_to_the_limits() {
    let update = Update::of("items").key("id", json!(7)).remove("a");
    Transaction::new().write(update).validate().unwrap();
    let put = Transaction::new().put("items", json!({ "id": "a", "amount": 1e200 }));
    let error = put.validate().unwrap_err().to_string();
    assert!(error.contains("too large a number"), "{error}");
}

#[tokio::test]
async fn versions_are_compared_as_numbers() {
    let sandbox = sandbox().await;
    for (version, is_stale) in [(9, false), (10, false), (8, true)] {
        let item = json!({ "id": "a", "version": version });
        let put = Transaction::new().put_if_newer("items", item, "version");
        let done = commit(&sandbox, &version.to_string(), put).await;
        assert_eq!(done == Done::Stale, is_stale, "{version}");
    }
}

#[test]
fn a_number_that_a_write_of_the_sdk_holds_as_a_map_becomes_a_number() {
    let name = "$serde_json::private::Number".to_owned();
    let map = AttributeValue::M([(name, AttributeValue::S("40".into()))].into());
    let put = Put::builder().table_name("items").item("amount", map);
    let transaction = Transaction::new().write(put.build().unwrap());
    let sent = transaction.writes()[0].action().put().unwrap();
    assert_eq!(sent.item["amount"], AttributeValue::N("40".into()));
}

#[tokio::test]
async fn payloads_count_by_their_value_and_results_keep_every_digit() {
    for format in [ResultFormat::Json, ResultFormat::Native] {
        let sandbox = sandbox().await;
        let store = DynamoDbStore::new(sandbox.client(), "records").result_format(format);
        let builder = Idempotency::builder(store.attempt_timeout(Duration::from_mins(1)));
        let builder = builder.consumer("tests").clock(sandbox.clock().clone());
        let idempotency = builder.build().unwrap();
        let result = json!({ "amount": 40, "long": parsed(LONG) });
        let call = async |payload: &str| {
            let deadline = sandbox.now() + Duration::from_secs(30);
            let transaction = Transaction::new().returning(result.clone());
            let work = async |_| Ok(transaction);
            idempotency.run("k", &parsed(payload), deadline, work).await
        };
        assert_eq!(
            call("[12.50]").await.unwrap(),
            Done::Completed(result.clone())
        );
        let again = call("[125e-1]").await.unwrap();
        assert_eq!(again, Done::Duplicate(Some(result.clone())));
        assert!(call("[12.51]").await.unwrap_err().is_payload_mismatch());
    }
}

#[tokio::test]
async fn keys_and_fingerprints_of_messages_count_by_their_value() {
    async fn book(message: Message<Value>) -> Result<Transaction, HandlerError> {
        let update = Update::of("items").key("id", "a").add("amount :n");
        Ok(Transaction::new().write(update.value(":n", &message.body["n"])))
    }
    let sandbox = sandbox().await;
    let idempotency = sandbox.idempotency().consumer("tests").build().unwrap();
    let service = idempotency.sqs(book).key(Key::body("/n").unwrap());
    let service = service.fingerprint_body();
    for number in ["12.50", "125e-1"] {
        let message = sqs::json(&json!({ "n": parsed(number) }));
        let delivered = sandbox.deliver(&service, [&message]).await;
        assert!(delivered.coming_back().is_empty());
    }
    assert_eq!(stored(&sandbox).await["amount"], n(12.5));
    let records = sandbox.records().await.unwrap();
    assert_eq!(records[0]["id"].as_s().unwrap(), "tests#12.5");
}
