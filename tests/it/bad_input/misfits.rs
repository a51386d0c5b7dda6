//! Bodies with a member of the wrong type: the error names its path and type, and never its value.

#![allow(dead_code, reason = "only the decoding of these types is looked at")]

use std::collections::HashMap;
use std::net::Ipv4Addr;

use lambda_idempotency::Message;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::support::{Lab, Record, batch};

#[derive(Deserialize)]
struct Order {
    account: Option<String>,
    lines: Option<Vec<Line>>,
    by_customer: Option<HashMap<String, Line>>,
    event: Option<Event>,
}

/// An address stands for any type that parses a string and has its own error, such as a time.
#[derive(Deserialize)]
struct Line {
    from: Ipv4Addr,
}

#[derive(Deserialize)]
#[serde(tag = "type")]
enum Event {
    Paid { amount: u64 },
}

async fn error_of<B: DeserializeOwned + Send + 'static>(body: Value) -> String {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(async |_: Message<B>| Ok(()));
    assert_eq!(
        lab.failures(&service, batch([Record::new("m", body)]))
            .await,
        ["m"]
    );
    let error = lab.take_report().error.unwrap();
    assert!(!error.contains("4111"), "{error}");
    error
}

#[tokio::test]
async fn the_member_and_its_type_are_named() {
    for (body, said) in [
        (
            json!({ "account": 4111 }),
            "/account can't be read as `Option<String>`: invalid type: integer",
        ),
        (
            json!({ "lines": [{ "from": "127.0.0.1" }, { "from": "4111" }] }),
            "/lines/1/from can't be read as `Ipv4Addr`",
        ),
        (
            json!({ "by_customer": { "4111": { "from": "x" } } }),
            "/by_customer/*/from can't be read as `Ipv4Addr`",
        ),
        (
            json!({ "event": { "type": "Paid", "amount": "4111" } }),
            "/event can't be read as `Option<Event>`: invalid type: string, expected u64",
        ),
    ] {
        let error = error_of::<Order>(body).await;
        assert!(error.contains(said), "{error}");
    }
}

#[tokio::test]
async fn a_tagged_enum_at_the_top_is_named_with_the_expected_type() {
    let error = error_of::<Event>(json!({ "type": "Paid", "amount": "4111" })).await;
    assert!(
        error.contains("as `Event`: invalid type: string, expected u64"),
        "{error}"
    );
}
