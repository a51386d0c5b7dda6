//! Bodies whose shape differs from the handler's type.

use std::collections::BTreeMap;

use aws_lambda_events::sqs::SqsEvent;
use lambda_idempotency::{Delivery, Envelope, HandlerError, Message};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::support::{Bank, Lab, Record, batch};

fn s3_test_event() -> Record {
    Record::new(
        "m-test",
        json!({
            "Service": "Amazon S3",
            "Event": "s3:TestEvent",
            "Time": "2026-01-02T03:04:05.678Z",
            "Bucket": "payments",
            "RequestId": "5582815E1AEA5ADF",
            "HostId": "8cLeGAmw098X5cv4Zkwcmo8vvZa3eH3eKxsPzbB9wrR"
        }),
    )
}

// Reported in: buoyant-data/oxbow#8
#[tokio::test]
async fn a_test_event_of_s3_fails_alone_or_is_skipped_by_a_rule() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    let both = || batch([s3_test_event(), Record::payment("m-1", "p-1")]);
    assert_eq!(lab.failures(&service, both()).await, ["m-test"]);
    assert_eq!(
        lab.take_outcomes(),
        ["m-1 completed", "m-test failed decode"]
    );

    let skipping =
        service.skip_if(|delivery: &Delivery| delivery.body().contains("\"s3:TestEvent\""));
    assert!(lab.failures(&skipping, both()).await.is_empty());
    assert_eq!(lab.take_outcomes(), ["m-1 duplicate", "m-test skipped"]);
    assert_eq!(lab.balance("a").await, 10);
    assert_eq!(lab.records().await, 1);
}

// Reported in: aws/aws-lambda-rust-runtime#710, PR#520
#[tokio::test]
async fn a_parsed_event_with_one_bad_body_fails_for_that_one_only() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    let records = [
        Record::payment("m-1", "p-1").0,
        Record::new("m-2", "not json").0,
        Record::new("m-3", "x").without("body").0,
        Record::payment("m-4", "p-4").0,
    ];
    let event: SqsEvent = serde_json::from_value(json!({ "Records": records })).unwrap();
    // It is written again with nulls for its missing fields.
    assert_eq!(lab.failures(&service, event.into()).await, ["m-2", "m-3"]);
    assert_eq!(lab.balance("a").await, 20);
}

#[derive(Deserialize)]
struct Order {
    id: String,
    #[serde(rename = "details")]
    _details: Value,
}

/// A type that accepts any array.
#[derive(Deserialize)]
#[serde(untagged)]
enum Untagged {
    _Order(#[expect(dead_code, reason = "only its decoding is looked at")] Order),
}

fn pointer(class: &str, key: usize) -> Record {
    let place = json!({ "s3BucketName": "b", "s3Key": key.to_string() });
    Record::new(&format!("m-{key}"), json!([class, place]))
}

// Reported in: serde#1587, serde-rs/json#1059, amazon-sqs-java-extended-client-lib#31
#[tokio::test]
async fn an_array_never_fills_a_struct() {
    let lab = Lab::new().await;
    let service = lab
        .idempotency()
        .sqs(async |_: Message<Order>| Ok::<(), HandlerError>(()))
        .key_by(|order: &Order| order.id.clone());
    let arrays = [0, 1, 2].map(|key| pointer("com.example.Pointer", key));
    let failures = lab.failures(&service, batch(arrays)).await;
    assert_eq!(failures, ["m-0", "m-1", "m-2"]);
    for report in lab.take_reports() {
        let told = report.error.unwrap();
        assert!(told.contains("invalid type: a JSON array"), "{told}");
        assert!(!told.contains("com.example"), "{told}");
    }
    assert!(lab.wire.take_operations().is_empty());
}

#[tokio::test]
async fn an_array_never_fills_a_struct_within_the_body() {
    let lab = Lab::new().await;
    let order = json!(["o-1", {}]);
    let orders = lab
        .idempotency()
        .sqs(async |_: Message<Vec<Order>>| Ok::<(), HandlerError>(()));
    let by_name = lab
        .idempotency()
        .sqs(async |_: Message<BTreeMap<String, Option<Order>>>| Ok::<(), HandlerError>(()));
    let one = batch([Record::new("m-1", json!([order]))]);
    assert_eq!(lab.failures(&orders, one).await, ["m-1"]);
    let one = batch([Record::new("m-2", json!({ "a": order }))]);
    assert_eq!(lab.failures(&by_name, one).await, ["m-2"]);
    assert_eq!(
        lab.take_outcomes(),
        ["m-1 failed decode", "m-2 failed decode"]
    );
    let order = json!({ "id": "o-1", "details": [] });
    let one = batch([Record::new("m-3", json!([order]))]);
    assert!(lab.failures(&orders, one).await.is_empty());
}

#[tokio::test]
async fn a_pointer_of_the_extended_client_fails_for_every_type() {
    let lab = Lab::new().await;
    let idempotency = lab.idempotency();
    let body = pointer("software.amazon.payloadoffloading.PayloadS3Pointer", 1);
    let notification = json!({ "Type": "Notification", "MessageId": "n", "TopicArn": "t",
        "Message": body.0["body"] });
    let plain = idempotency.sqs(async |_: Message<Order>| Ok::<(), HandlerError>(()));
    let untagged = idempotency.sqs(async |_: Message<Untagged>| Ok::<(), HandlerError>(()));
    let value = idempotency.sqs(async |_: Message<Value>| Ok::<(), HandlerError>(()));
    let pair = idempotency.sqs(async |_: Message<(String, Value)>| Ok::<(), HandlerError>(()));
    let one = || batch([body.clone()]);
    lab.process(&plain, one()).await.unwrap();
    lab.process(&untagged, one()).await.unwrap();
    lab.process(&pair, one()).await.unwrap();
    lab.process(&value, one()).await.unwrap();
    let in_sns = value
        .envelope(Envelope::Sns)
        .key(lambda_idempotency::Key::message_id());
    let published = batch([Record::new("m-2", notification)]);
    lab.process(&in_sns, published).await.unwrap();
    let reports = lab.take_reports();
    assert_eq!(reports.len(), 5);
    for report in reports {
        assert_eq!(report.outcome.as_str(), "failed");
        let told = report.error.unwrap();
        assert!(
            told.contains("the body is a pointer to its payload"),
            "{told}"
        );
        assert!(
            told.contains("SQS extended client") && told.contains("sqs_with"),
            "{told}"
        );
    }
    // A consumer that wants pointers can read them.
    let reading = idempotency.sqs_with(
        |delivery: &Delivery| Ok(serde_json::from_str(delivery.body())?),
        async |_: Message<(String, Value)>| Ok::<(), HandlerError>(()),
    );
    assert!(lab.failures(&reading, one()).await.is_empty());
}
