//! Attributes of a message, as Lambda, emulators and local runners write them.

use lambda_idempotency::{Delivery, HandlerError, Message, SqsBatch};
use serde_json::{Value, json};

use crate::support::{Bank, Lab, Payment, Record, batch};

/// Returns a record with every field that a batching window, attributes of all types, a trace and a
/// redrive add.
fn full_record() -> Record {
    Record::payment("m-full", "p-1")
        .attribute("AWSTraceHeader", "Root=1-5759e988-bd862e3fe1be46a994272793")
        .attribute("DeadLetterQueueSourceArn", "arn:aws:sqs:eu-west-1:1:source")
        .attribute("SequenceNumber", "18849496460467696128")
        .message_attribute(
            "text",
            json!({ "stringValue": "t-1", "stringListValues": [],
            "binaryListValues": [], "dataType": "String" }),
        )
        .message_attribute(
            "number",
            json!({ "stringValue": "123.0", "stringListValues": null,
            "binaryListValues": null, "dataType": "Number.int64" }),
        )
        .message_attribute(
            "bytes",
            json!({ "stringValue": null, "binaryValue": "AQID", "dataType": "Binary.png" }),
        )
        .message_attribute(
            "both",
            json!({ "stringValue": "AQI", "binaryValue": "AQI", "dataType": "Binary" }),
        )
        .message_attribute(
            "text in both",
            json!({ "stringValue": "AQI", "binaryValue": "AQI", "dataType": "String" }),
        )
        .message_attribute("odd", json!(7))
}

// Reported in: aws/aws-lambda-dotnet#1339
#[tokio::test]
async fn attributes_of_every_kind_leave_the_record_readable() {
    let lab = Lab::new().await;
    let seen = |message: Message<Payment>| async move {
        let delivery = message.delivery();
        let text = |name| delivery.message_attribute(name).and_then(|a| a.as_str());
        let bytes = |name| delivery.message_attribute(name).and_then(|a| a.as_bytes());
        assert_eq!(text("text"), Some("t-1"));
        assert_eq!(text("number"), Some("123.0"));
        assert_eq!(bytes("bytes"), Some(&[1, 2, 3][..]));
        assert_eq!(bytes("both"), Some(&[1, 2][..]));
        assert_eq!(text("text in both"), Some("AQI"));
        assert_eq!((text("odd"), bytes("odd")), (None, None));
        assert_eq!(
            delivery.dead_letter_source_arn(),
            Some("arn:aws:sqs:eu-west-1:1:source")
        );
        Ok::<(), HandlerError>(())
    };
    let service = lab.idempotency().sqs(seen);
    let bare = Record(
        json!({ "messageId": "m-bare", "body": "{\"id\":\"p\",\"account\":\"a\",\"amount\":1}" }),
    );
    let odd = [
        full_record(),
        full_record()
            .with("messageId", "m-number")
            .attribute("ApproximateReceiveCount", 3)
            .attribute("SentTimestamp", Value::Null),
        full_record()
            .with("messageId", "m-more")
            .with("somethingNew", json!({ "a": [1] })),
    ];
    assert!(lab.failures(&service, batch(odd)).await.is_empty());
    assert_eq!(
        lab.take_outcomes(),
        ["m-full completed", "m-more completed", "m-number completed"]
    );
    let plain = lab.idempotency().sqs(Bank(lab.tables.clone()));
    assert!(lab.failures(&plain, batch([bare])).await.is_empty());
}

#[test]
fn an_attribute_that_is_a_number_is_read_as_its_text() {
    let record = full_record()
        .attribute("ApproximateReceiveCount", 3)
        .attribute("SentTimestamp", -1.5)
        .attribute("SenderId", Value::Null);
    let delivery = Delivery::from_json(&record.0.to_string()).unwrap();
    assert_eq!(delivery.receive_count(), Some(3));
    assert_eq!(delivery.system_attribute("SentTimestamp"), Some("-1.5"));
    assert_eq!(delivery.system_attribute("SenderId"), None);
}

#[test]
fn the_same_event_as_lambda_writes_it_is_read_whole() {
    let event = json!({ "Records": [full_record().0, full_record().0] });
    let read: SqsBatch = serde_json::from_value(event).unwrap();
    assert_eq!(read.len(), 2);
}

// Reported in: ministack#1059, localstack#2255
#[test]
fn message_attributes_in_the_spelling_of_the_sqs_api_are_read_too() {
    let record = Record::new("m-1", "{}")
        .message_attribute("text", json!({ "StringValue": "x", "DataType": "String" }))
        .message_attribute(
            "bytes",
            json!({ "BinaryValue": "AQID", "DataType": "Binary" }),
        )
        .message_attribute(
            "both",
            json!({ "StringValue": "api", "stringValue": "event", "dataType": "String",
                "DataType": "Number" }),
        )
        .message_attribute(
            "nulls",
            json!({ "stringValue": null, "StringValue": "y", "dataType": "String" }),
        )
        .message_attribute("array", json!(["String", "x"]));
    let delivery = Delivery::from_json(&record.0.to_string()).unwrap();
    let attribute = |name| delivery.message_attribute(name).unwrap();
    assert_eq!(attribute("text").as_str(), Some("x"));
    assert_eq!(attribute("text").data_type(), "String");
    assert_eq!(attribute("bytes").as_bytes(), Some(&[1, 2, 3][..]));
    assert_eq!(attribute("both").as_str(), Some("event"));
    assert_eq!(attribute("both").data_type(), "String");
    assert_eq!(attribute("nulls").as_str(), Some("y"));
    // An array is not an attribute.
    assert_eq!(attribute("array").as_str(), None);
    assert_eq!(attribute("array").data_type(), "");
}
