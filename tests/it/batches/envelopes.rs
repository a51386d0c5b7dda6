//! Notifications of SNS in a queue.

use lambda_idempotency::{
    Delivery, Envelope, ErrorKind, HandlerError, Key, Message, SqsService, Transaction,
};
use serde_json::{Value, json};

use crate::support::{Bank, Lab, Record, batch, text};

/// Returns a service for bodies as plain text, which are never decoded.
fn raw(lab: &Lab) -> SqsService<String> {
    lab.idempotency()
        .sqs_with(
            |delivery: &Delivery| Ok(delivery.body().to_owned()),
            |message: Message<String>| async {
                Ok::<_, HandlerError>(Transaction::new().returning(message.body))
            },
        )
        .key(Key::message_id())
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

// Reported in: ts#3510, ts#3266, ts#4411
#[tokio::test]
async fn plain_text_is_a_message_with_and_without_an_envelope() {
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

// Reported in: py#265
#[tokio::test]
async fn an_sns_envelope_is_read_with_any_of_its_optional_fields_missing() {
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
        let service = service.key(Key::message_id());
        let records = batch([Record::new("m-1", body)]);
        assert_eq!(
            lab.failures(&service.envelope(envelope), records).await,
            ["m-1"]
        );
        let error = lab.take_report().error.unwrap();
        assert_eq!(error.contains("Envelope::Detect"), has_advice, "{error}");
    }
}

#[tokio::test]
async fn a_request_to_confirm_a_subscription_has_no_key_and_says_what_to_do() {
    let lab = Lab::new().await;
    let mut body = notification("You have chosen to subscribe");
    body["Type"] = json!("SubscriptionConfirmation");
    for envelope in [Envelope::None, Envelope::Sns, Envelope::Detect] {
        let service = raw(&lab).key(Key::sns_message_id()).envelope(envelope);
        let records = batch([Record::new("m-1", &body)]);
        assert_eq!(lab.failures(&service, records).await, ["m-1"]);
        let error = lab.take_report().error.unwrap();
        assert!(error.contains("open its `SubscribeURL`"), "{error}");
    }
    assert_eq!(lab.records().await, 0);
}

#[tokio::test]
async fn the_id_of_an_unknown_type_of_sns_message_is_no_key() {
    let lab = Lab::new().await;
    let mut body = notification("hello");
    body["Type"] = json!("Receipt");
    let service = raw(&lab).key(Key::sns_message_id());
    lab.failures(&service, batch([Record::new("m-1", body)]))
        .await;
    assert_eq!(lab.take_outcomes(), ["m-1 failed key"]);
}

#[tokio::test]
async fn a_binary_attribute_of_a_notification_reaches_the_handler_as_bytes() {
    let lab = Lab::new().await;
    let bytes_of_attributes = async |message: Message<Value>| {
        let bytes = ["raw", "tenant"].map(|name| {
            let attribute = message.delivery().message_attribute(name).unwrap();
            attribute.as_bytes().map(<[u8]>::to_vec)
        });
        Ok(Transaction::new().returning(bytes))
    };
    let service = lab.idempotency().sqs(bytes_of_attributes);
    let service = service.key(Key::sns_message_id());
    let mut body = notification("{}");
    body["MessageAttributes"]["raw"] = json!({ "Type": "Binary", "Value": "AP8Q" });
    let records = batch([Record::new("m-1", body)]);
    lab.failures(&service.envelope(Envelope::Sns), records)
        .await;
    assert_eq!(lab.take_report().result.unwrap(), "[[0,255,16],null]");
}

/// Records live for weeks, and a later version has to find the same texts for their messages.
#[tokio::test]
async fn a_stored_fingerprint_names_the_envelope_and_hashes_the_message_inside() {
    const OF_BODY: &str = "497fe5cc88cdcfa008b1d73dc6799768259471ba2603b2fb960790c7351e08dd";
    const OF_ID: &str = "c916daa30cd38a105d1d286d960c3a528c6758a9491ffcacf3c428fb12a1e2c3";
    let lab = Lab::new().await;
    // A long list of objects does not count as deeply nested.
    let order = json!({ "id": "p-1", "lines": vec![json!({ "sku": "a" }); 200] });
    let sent = notification(&format!("{order:#}"));
    let event = json!({ "id": "e", "detail-type": "Paid", "source": "shop", "detail": order });
    for (envelope, body, scheme) in [
        (Envelope::None, &order, "1"),
        (Envelope::Sns, &sent, "1:sns"),
        (Envelope::EventBridge, &event, "1:event-bridge"),
        (Envelope::Detect, &sent, "1:detect"),
    ] {
        let service = raw(&lab).envelope(envelope);
        let by_id = service.clone().fingerprint_at("/id").unwrap();
        for (service, stored) in [
            (
                service.fingerprint_body(),
                format!("{scheme}:body:{OF_BODY}"),
            ),
            (by_id, format!("{scheme}:at:/id:{OF_ID}")),
        ] {
            let records = batch([Record::new("m-1", body)]);
            assert!(lab.failures(&service, records).await.is_empty());
            assert_eq!(
                lab.record("m-1").await.unwrap()["validation"],
                text(&stored)
            );
            lab.delete_record("m-1").await;
        }
    }
}

#[tokio::test]
async fn an_envelope_without_a_key_is_refused_and_each_named_key_is_accepted() {
    let payment = json!({ "id": "p-1", "account": "a", "amount": 10 });
    let published = notification(&payment.to_string());
    let event = json!({ "id": "e-1", "detail-type": "Paid", "source": "shop", "detail": payment });
    for (envelope, body, of_envelope) in [
        (Envelope::Sns, &published, Some(Key::sns_message_id())),
        (Envelope::EventBridge, &event, Some(Key::event_bridge_id())),
        (Envelope::Detect, &published, None),
    ] {
        let lab = Lab::new().await;
        let service = lab.idempotency().sqs(async |_: Message<Value>| Ok(()));
        let service = service.envelope(envelope);
        let delivery = |id| batch([Record::new(id, body)]);
        let error = lab.process(&service, delivery("m-1")).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Configuration);
        assert_eq!(lab.wire.count(), 0);
        let error = error.to_string();
        assert!(error.contains("`Key::body(") && error.contains("`Key::message_id()`"));
        assert_eq!(error.contains("the envelope's id"), of_envelope.is_some());
        assert!(
            of_envelope
                .iter()
                .all(|key| error.contains(&format!("{key:?}()")))
        );

        let by_producer = service
            .clone()
            .key_by(|body: &Value| body["id"].to_string());
        let by_envelope = of_envelope.map(|key| (service.clone().key(key), "m-2"));
        let deployed = (service.key(Key::message_id()), "m-1");
        for (service, again) in by_envelope
            .into_iter()
            .chain([(by_producer, "m-2"), deployed])
        {
            lab.failures(&service, delivery("m-1")).await;
            assert_eq!(lab.take_outcomes(), ["m-1 completed"]);
            lab.failures(&service, delivery(again)).await;
            assert_eq!(lab.take_outcomes(), [format!("{again} duplicate")]);
        }
    }
}

#[tokio::test]
async fn an_envelope_needs_no_key_where_no_records_are_kept() {
    let lab = Lab::new().await;
    let builder = lab.builder().claim(lambda_idempotency::Claim::ByVersion);
    let service = builder
        .build()
        .unwrap()
        .sqs(async |_: Message<Value>| Ok(()));
    let one = batch([Record::new("m", notification("{}"))]);
    assert!(
        lab.process(&service.envelope(Envelope::Sns), one)
            .await
            .is_ok()
    );
}
