//! Notifications of SNS in a queue.

use lambda_idempotency::{Delivery, Envelope, HandlerError, Key, Message, SqsService, Transaction};
use serde_json::{Value, json};

use crate::support::{Bank, Lab, Record, batch};

/// Returns a service for bodies as plain text, which are never decoded.
fn raw(lab: &Lab) -> SqsService<String> {
    lab.idempotency().sqs_with(
        |delivery: &Delivery| Ok(delivery.body().to_owned()),
        |message: Message<String>| async {
            Ok::<_, HandlerError>(Transaction::new().returning(message.body))
        },
    )
}

/// Returns an SNS notification in a queue, with `UnsubscribeURL`, where Lambda's own SNS event has
/// `UnsubscribeUrl`.
fn notification(message: &str) -> Value {
    json!({
        "Type": "Notification",
        "MessageId": "sns-1",
        "TopicArn": "arn:aws:sns:eu-west-1:123456789012:payments",
        "Message": message,
        "Timestamp": "2026-01-02T03:04:05.678Z",
        "SignatureVersion": "1",
        "Signature": "EXAMPLE",
        "SigningCertURL": "https://sns.eu-west-1.amazonaws.com/SimpleNotificationService.pem",
        "UnsubscribeURL": "https://sns.eu-west-1.amazonaws.com/?Action=Unsubscribe",
        "MessageAttributes": { "tenant": { "Type": "String", "Value": "t-1" } }
    })
}

// T40: ts#3510, ts#3266, ts#4411
#[tokio::test]
async fn t40_plain_text_is_a_message_with_and_without_an_envelope() {
    let lab = Lab::new().await;
    for (id, envelope, body) in [
        ("m-1", Envelope::None, "hello".to_owned()),
        ("m-2", Envelope::Detect, "hello".to_owned()),
        ("m-3", Envelope::Sns, notification("hello").to_string()),
        ("m-4", Envelope::Detect, notification("hello").to_string()),
    ] {
        let service = raw(&lab).envelope(envelope);
        let failures = lab.failures(&service, batch([Record::new(id, body)])).await;
        assert!(failures.is_empty(), "{id}");
        assert_eq!(lab.take_report().result.as_deref(), Some(r#""hello""#));
    }
}

// T41: py#265
#[tokio::test]
async fn t41_an_sns_envelope_is_read_with_any_of_its_optional_fields_missing() {
    let lab = Lab::new().await;
    let full = notification("hello");
    let optional = [
        "Timestamp",
        "SignatureVersion",
        "Signature",
        "SigningCertURL",
        "UnsubscribeURL",
        "MessageAttributes",
    ];
    for (at, missing) in optional.into_iter().enumerate() {
        for envelope in [Envelope::Sns, Envelope::Detect] {
            let mut body = full.clone();
            body.as_object_mut().unwrap().remove(missing);
            body["SequenceNumber"] = "10000000000000003000".into();
            body["Subject"] = Value::Null;
            let record = Record::new(&format!("m-{at}-{envelope:?}"), body);
            let service = raw(&lab).envelope(envelope);
            lab.process(&service, batch([record])).await.unwrap();
            let told = lab.take_report();
            assert_eq!(told.result.as_deref(), Some(r#""hello""#), "{missing}");
        }
    }
}

#[tokio::test]
async fn an_sns_notification_without_a_string_message_says_so() {
    let lab = Lab::new().await;
    let service = lab
        .idempotency()
        .sqs(Bank(lab.tables.clone()))
        .key(Key::body("/id").unwrap());
    let payment = json!({ "id": "p-1", "account": "a", "amount": 10 });
    for message in [payment.clone(), json!([payment]), json!(7)] {
        let body = json!({ "Type": "Notification", "MessageId": "n-1", "TopicArn": "t",
            "Message": message });
        for envelope in [Envelope::Sns, Envelope::Detect] {
            let service = service.clone().envelope(envelope);
            let one = batch([Record::new("m-1", &body)]);
            assert_eq!(lab.failures(&service, one).await, ["m-1"]);
            let report = lab.take_report();
            assert_eq!(report.reason.unwrap().as_str(), "decode", "{report:?}");
            let told = report.error.unwrap();
            assert!(
                told.contains("`Message`") && told.contains("not a string"),
                "{told}"
            );
        }
    }
    let half = r#"{"Type":"Notification","TopicArn":"t","Message":"\ud800"}"#;
    let one = batch([Record::new("m-1", half)]);
    lab.process(&service.envelope(Envelope::Detect), one)
        .await
        .unwrap();
    let told = lab.take_report().error.unwrap();
    assert!(told.contains("not valid Unicode"), "{told}");
}

#[tokio::test]
async fn an_error_of_decoder_or_key_names_an_envelope_that_was_not_taken_off() {
    let lab = Lab::new().await;
    let bank = lab.idempotency().sqs(Bank(lab.tables.clone()));
    let by_id = raw(&lab).key(Key::body("/order").unwrap());
    let payment = json!({ "id": "p-1", "account": "a", "amount": 10 });
    let event = json!({ "id": "e", "detail-type": "Paid", "source": "shop", "detail": payment });
    for (body, is_wrapped) in [
        (notification(&payment.to_string()), true),
        (event, true),
        (json!({}), false),
    ] {
        let event = || batch([Record::new("m-1", &body)]);
        lab.failures(&bank, event()).await;
        let undecoded = lab.take_report().error.unwrap();
        lab.failures(&by_id, event()).await;
        for error in [undecoded, lab.take_report().error.unwrap()] {
            assert_eq!(error.contains("`.envelope("), is_wrapped, "{error}");
        }
    }
}

#[tokio::test]
async fn a_decoder_of_the_user_gets_only_the_body_that_has_arrived() {
    let lab = Lab::new().await;
    let decode = |delivery: &Delivery| -> Result<String, HandlerError> {
        assert!(delivery.body().contains("TopicArn"));
        Err("the topic is unknown".into())
    };
    let handle = async |_: Message<String>| Ok(());
    let service = lab.idempotency().sqs_with(decode, handle);
    let event = batch([Record::new("m-1", notification("{}"))]);
    assert_eq!(lab.failures(&service, event).await, ["m-1"]);
    let error = lab.take_report().error.unwrap();
    assert!(error.contains("the topic is unknown"), "{error}");
}

#[tokio::test]
async fn an_error_advises_detecting_envelopes_only_if_the_service_does_not() {
    let lab = Lab::new().await;
    let once = notification("7").to_string();
    let twice = notification(&once).to_string();
    for (envelope, body, has_advice) in [
        (Envelope::None, once, true),
        (Envelope::Detect, twice, false),
    ] {
        let service = lab.idempotency().sqs(async |_: Message<u32>| Ok(()));
        let records = batch([Record::new("m-1", body)]);
        assert_eq!(
            lab.failures(&service.envelope(envelope), records).await,
            ["m-1"]
        );
        let error = lab.take_report().error.unwrap();
        assert_eq!(error.contains("Envelope::Detect"), has_advice, "{error}");
    }
}
