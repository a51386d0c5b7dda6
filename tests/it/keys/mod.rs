//! Key sources, each from the event to the record, and the fingerprints that compare payloads under one key.

#[cfg(feature = "powertools")]
mod consumers;
pub mod fingerprints;
mod identity;
#[cfg(feature = "jmespath")]
mod jmespath;
mod missing;
#[cfg(feature = "powertools")]
mod powertools;
mod unprotected;

use std::fmt;
use std::str::FromStr;

use lambda_idempotency::{Delivery, Envelope, HandlerError, Key, Message};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::support::{Bank, Lab, Payment, Record, batch};

/// Delivers the record with this key, and returns the resulting key.
async fn key_of(key: Key, envelope: Envelope, record: Record) -> String {
    let lab = Lab::new().await;
    let service = lab
        .idempotency()
        .sqs_with(
            |_: &Delivery| Ok(()),
            |_: Message<()>| async { Ok::<(), HandlerError>(()) },
        )
        .key(key)
        .envelope(envelope);
    lab.process(&service, batch([record.clone()]))
        .await
        .unwrap();
    let report = lab.take_report();
    assert_eq!(report.outcome.as_str(), "completed", "{:?}", report.error);
    let id = report.record_id.unwrap();
    let key = id.strip_prefix("tests#").unwrap().to_owned();
    assert!(lab.record(&key).await.is_some());
    // The same message is then a duplicate under that key.
    lab.process(&service, batch([record])).await.unwrap();
    assert_eq!(lab.take_report().outcome.as_str(), "duplicate");
    key
}

async fn plain(key: Key, record: Record) -> String {
    key_of(key, Envelope::None, record).await
}

fn pointer(pointer: &str) -> Key {
    Key::body(pointer).unwrap()
}

fn attributed(data_type: &str, value: Value) -> Record {
    let field = match data_type {
        "Binary" => "binaryValue",
        _ => "stringValue",
    };
    let mut attribute = json!({ "dataType": data_type });
    attribute[field] = value;
    Record::new("m-1", "{}").message_attribute("key", attribute)
}

#[tokio::test]
async fn the_message_id_is_the_key_unless_told_otherwise() {
    let record = Record::new("059f36b4-87a3-44ab-83d2-661975830a7d", "{}");
    let id = "059f36b4-87a3-44ab-83d2-661975830a7d";
    assert_eq!(plain(Key::default(), record.clone()).await, id);
    assert_eq!(plain(Key::message_id(), record).await, id);
}

#[tokio::test]
async fn an_attribute_is_a_key_by_its_value_whatever_its_type() {
    let key = || Key::attribute("key");
    for (data_type, value, expected) in [
        ("String", "order 7", "order 7"),
        ("String", "10.0", "10.0"),
        ("Number", "10.0", "10"),
        ("Number.int64", "1e1", "10"),
        ("Number", "0.50", "0.5"),
        ("Number", "+12.50", "12.5"),
        (
            "Number",
            "12345678901234567890123456789012345678",
            "12345678901234567890123456789012345678",
        ),
        ("Binary", "AP8Q", "AP8Q"),
        ("Binary", "-_-_", "+/+/"),
    ] {
        let record = attributed(data_type, value.into());
        assert_eq!(plain(key(), record).await, expected, "{data_type} {value}");
    }
}

#[tokio::test]
async fn a_pointer_finds_strings_numbers_and_booleans_in_the_body_exactly() {
    for (body, path, expected) in [
        (r#"{"id":"p-1"}"#, "/id", "p-1"),
        (r#"{"a":{"b":[{"id":"x"}]}}"#, "/a/b/0/id", "x"),
        (r#"{"id":7}"#, "/id", "7"),
        (r#"{"id":7.0}"#, "/id", "7"),
        (r#"{"id":70e-1}"#, "/id", "7"),
        (r#"{"id":true}"#, "/id", "true"),
        (r#"{"id":"\u0070-1"}"#, "/id", "p-1"),
        (r#"{"a/b":{"~":"x"}}"#, "/a~1b/~0", "x"),
        (r#"{"id":"first","id":"last"}"#, "/id", "last"),
        (r#""the whole body""#, "", "the whole body"),
        (
            r#"{"id":12345678901234567890123456789012345678}"#,
            "/id",
            "12345678901234567890123456789012345678",
        ),
        (r#"{"id":9007199254740993}"#, "/id", "9007199254740993"),
    ] {
        let record = Record::new("m-1", body);
        assert_eq!(plain(pointer(path), record).await, expected, "{body}");
    }
}

#[tokio::test]
async fn parts_form_one_key_and_never_run_into_each_other() {
    let parts = || Key::parts([pointer("/a"), pointer("/b")]);
    let body = |a: &str, b: &str| Record::new("m-1", json!({ "a": a, "b": b }));
    assert_eq!(plain(parts(), body("t", "7")).await, "t#7");
    let one = plain(parts(), body("a", "b#c")).await;
    let other = plain(parts(), body("a#b", "c")).await;
    assert_ne!(one, other);
    let mixed = Key::parts([Key::message_id(), Key::attribute("key"), pointer("/a")]);
    let record = body("x", "y")
        .message_attribute("key", json!({ "dataType": "Number", "stringValue": "1.0" }));
    assert_eq!(plain(mixed, record).await, "m-1#1#x");
}

fn sns(message: &str) -> String {
    json!({ "Type": "Notification", "MessageId": "sns-1", "TopicArn": "arn:aws:sns:eu-west-1:1:t",
        "Message": message,
        "MessageAttributes": { "tenant": { "Type": "String", "Value": "t-1" },
            "raw": { "Type": "Binary", "Value": "AP8Q" } } })
    .to_string()
}

fn event(detail: &Value) -> String {
    json!({ "id": "eb-1", "detail-type": "Paid", "source": "shop", "detail": detail }).to_string()
}

#[tokio::test]
async fn envelope_ids_are_keys_whether_or_not_the_envelope_is_removed() {
    let body = sns(r#"{"id":"p-1"}"#);
    for envelope in [Envelope::None, Envelope::Sns, Envelope::Detect] {
        let record = Record::new("m-1", &body);
        let key = key_of(Key::sns_message_id(), envelope, record).await;
        assert_eq!(key, "sns-1");
    }
    let body = event(&json!({ "id": "p-1" }));
    for envelope in [Envelope::None, Envelope::EventBridge, Envelope::Detect] {
        let record = Record::new("m-1", &body);
        let key = key_of(Key::event_bridge_id(), envelope, record).await;
        assert_eq!(key, "eb-1");
    }
}

#[tokio::test]
async fn a_pointer_looks_inside_a_removed_envelope_and_into_one_that_stays() {
    let detail = json!({ "id": "p-1" });
    for (envelope, body, path, expected) in [
        (Envelope::Sns, sns(r#"{"id":"p-1"}"#), "/id", "p-1"),
        (Envelope::None, sns("{}"), "/MessageId", "sns-1"),
        (Envelope::EventBridge, event(&detail), "/id", "p-1"),
        (Envelope::None, event(&detail), "/id", "eb-1"),
        (Envelope::None, event(&detail), "/detail/id", "p-1"),
        // EventBridge to SNS to SQS; and SNS with raw delivery, which adds nothing.
        (Envelope::Detect, sns(&event(&detail)), "/id", "p-1"),
        (Envelope::Detect, detail.to_string(), "/id", "p-1"),
    ] {
        let record = Record::new("m-1", &body);
        let key = key_of(pointer(path), envelope, record).await;
        assert_eq!(key, expected, "{envelope:?} {body}");
    }
}

#[tokio::test]
async fn attributes_of_an_envelope_are_keys_once_it_is_removed() {
    let tenant = || Key::attribute("tenant");
    let record = Record::new("m-1", sns("{}"));
    assert_eq!(
        key_of(tenant(), Envelope::Detect, record.clone()).await,
        "t-1"
    );
    assert_eq!(
        key_of(Key::attribute("raw"), Envelope::Detect, record.clone()).await,
        "AP8Q"
    );
    // SQS's own attribute takes precedence.
    let own = record.message_attribute(
        "tenant",
        json!({ "dataType": "String", "stringValue": "t-2" }),
    );
    assert_eq!(key_of(tenant(), Envelope::Detect, own).await, "t-2");
}

#[tokio::test]
async fn a_function_of_the_delivery_is_a_key() {
    let day = |delivery: &Delivery| {
        let sent = delivery.system_attribute("SentTimestamp")?;
        Some(format!("sent {sent}"))
    };
    let record = Record::new("m-1", "{}");
    assert_eq!(
        plain(Key::from_fn(day), record.clone()).await,
        "sent 1545082649183"
    );
    let always = |delivery: &Delivery| delivery.body().len().to_string();
    assert_eq!(plain(Key::from_fn(always), record).await, "2");
}

#[tokio::test]
async fn a_function_of_the_decoded_body_is_a_key() {
    let lab = Lab::new().await;
    let service = lab
        .idempotency()
        .sqs(Bank(lab.tables.clone()))
        .envelope(Envelope::Detect)
        .key_by(|payment: &Payment| format!("{}/{}", payment.account, payment.id));
    let body = r#"{"id":"p-1","account":"a","amount":10}"#;
    let records = [Record::new("m-1", body), Record::new("m-2", sns(body))];
    lab.process(&service.concurrency(1), batch(records))
        .await
        .unwrap();
    assert!(lab.record("a/p-1").await.is_some());
    assert_eq!(lab.take_outcomes(), ["m-1 completed", "m-2 duplicate"]);
    assert_eq!(lab.balance("a").await, 10);
}

/// A calendar day, like many key types: its only text is its `Display`.
struct Day(u16, u8, u8);

impl fmt::Display for Day {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:04}-{:02}-{:02}", self.0, self.1, self.2)
    }
}

// Reported in: py#8065
#[tokio::test]
async fn keys_can_have_any_type_with_a_text_form() {
    let lab = Lab::new().await;
    let id = "6f1ed002-ab5b-4f3b-9a0b-6a1f0b0f4a55";
    let by_id = lab
        .idempotency()
        .sqs(Bank(lab.tables.clone()))
        .key_by(|payment: &Payment| Uuid::from_str(&payment.id).ok().map(|id| id.to_string()))
        .fingerprint_except("/id")
        .unwrap();
    // Two spellings of one id are one key, because the type defines it so.
    lab.process(&by_id, batch([Record::payment("m-1", id)]))
        .await
        .unwrap();
    lab.process(&by_id, batch([Record::payment("m-2", &id.to_uppercase())]))
        .await
        .unwrap();
    lab.process(&by_id, batch([Record::payment("m-3", "no id")]))
        .await
        .unwrap();
    assert_eq!(
        lab.take_outcomes(),
        ["m-1 completed", "m-2 duplicate", "m-3 failed key"]
    );

    let by_day = lab
        .idempotency()
        .sqs(Bank(lab.tables.clone()))
        .key_by(|payment: &Payment| format!("{}/{}", payment.account, Day(2026, 2, 3)));
    lab.process(&by_day, batch([Record::payment("m-4", "p-4")]))
        .await
        .unwrap();
    assert!(lab.record("a/2026-02-03").await.is_some());
    assert_eq!(lab.balance("a").await, 20);
}
