//! A tie or a partly outdated message fails again on each retry, so it holds up nothing.

use std::future::ready;

use lambda_idempotency::{Handler, Message, Source, Transaction};
use serde_json::{Value, json};

use crate::support::{Lab, Record, batch, number};

/// Returns four bodies. The second is a tie, the third is partly outdated, and the last one stores
/// the version 3 in the item `a`.
pub fn story() -> [Value; 4] {
    let item = |id, version, phase| json!({ "id": id, "version": version, "phase": phase });
    [
        json!({ "items": [item("a", 2, "open")] }),
        json!({ "items": [item("a", 2, "paid")] }),
        json!({ "items": [item("a", 1, "new"), item("b", 1, "new")] }),
        json!({ "items": [item("a", 3, "sent")] }),
    ]
}

/// Stores each item of a body with `put_if_newer`.
pub fn store(table: &str, body: &Value) -> Transaction {
    let put = |all: Transaction, item| all.put_if_newer(table, item, "version");
    let items = body["items"].as_array().unwrap();
    items.iter().fold(Transaction::new(), put)
}

pub fn storing<S: Source>(table: &str) -> impl Handler<Value, S> + use<S> {
    let table = table.to_owned();
    move |message: Message<Value, S>| ready(Ok(store(&table, &message.body)))
}

/// Asserts that the last message of the story is stored, and nothing of the third one.
pub async fn assert_gone_on(lab: &Lab) {
    let items = lab.items(&lab.tables.payments).await;
    assert!(
        matches!(&items[..], [item] if item["version"] == number(3)),
        "{items:?}"
    );
}

async fn fifo_failures(lab: &Lab, bodies: [Value; 4]) -> Vec<String> {
    let service = lab.idempotency().sqs(storing(&lab.tables.payments));
    let record = |(at, body)| Record::new(&format!("m-{at}"), body).in_group("g");
    let records = bodies.into_iter().enumerate().map(record);
    lab.failures(&service, batch(records)).await
}

#[tokio::test]
async fn a_fifo_group_goes_on() {
    let lab = Lab::new().await;
    assert_eq!(fifo_failures(&lab, story()).await, ["m-1", "m-2"]);
    assert_gone_on(&lab).await;
}

#[tokio::test]
async fn a_fifo_group_waits_for_a_guard_that_can_be_repaired() {
    let (lab, mut bodies) = (Lab::new().await, story());
    bodies[1]["items"][0]["version"] = "3".into();
    assert_eq!(fifo_failures(&lab, bodies).await, ["m-1", "m-2", "m-3"]);
}
