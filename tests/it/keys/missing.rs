//! Messages without a key: they fail or run unprotected, and never share a record.

use lambda_idempotency::{
    Delivery, Envelope, ErrorKind, HandlerError, Key, Message, MissingKey, SqsService, Transaction,
};
use serde_json::{Value, json};

use super::{pointer, sns};
use crate::support::{Bank, COMMIT, Fault, Lab, Payment, Record, TEXTS_FOR_NULL, batch};

/// Delivers two payments that differ in everything but the missing key.
async fn without_a_key(choose: impl Fn(SqsService<Payment>) -> SqsService<Payment>) {
    let lab = Lab::new().await;
    let both = || {
        batch([10, 20].map(|amount| {
            let id = format!("of {amount}");
            Record::new(
                &id,
                json!({ "id": id, "account": "a", "amount": amount, "key": null }),
            )
        }))
    };
    let strict = choose(lab.idempotency().sqs(Bank(lab.tables.clone())));
    assert_eq!(lab.failures(&strict, both()).await, ["of 10", "of 20"]);
    assert_eq!(
        lab.take_outcomes(),
        ["of 10 failed key", "of 20 failed key"]
    );
    assert!(lab.wire.take_operations().is_empty());

    let loose = strict.missing_key(MissingKey::RunUnprotected);
    // The second round runs again, because nothing records the first.
    for balance in [30, 60] {
        assert!(lab.failures(&loose, both()).await.is_empty());
        assert_eq!(
            lab.take_outcomes(),
            ["of 10 unprotected key", "of 20 unprotected key"]
        );
        assert_eq!(lab.wire.take_operations(), ["TransactWriteItems"; 2]);
        assert_eq!(lab.balance("a").await, balance);
    }
    assert_eq!(lab.records().await, 0);
}

#[tokio::test]
async fn a_missing_key_fails_or_runs_unprotected_and_is_never_shared() {
    without_a_key(|service| service.key(pointer("/key"))).await;
    without_a_key(|service| service.key(pointer("/nothing"))).await;
    without_a_key(|service| service.key(Key::attribute("key"))).await;
    without_a_key(|service| service.key(Key::sns_message_id())).await;
    without_a_key(|service| service.key(Key::event_bridge_id())).await;
    without_a_key(|service| service.key(Key::parts([Key::message_id(), pointer("/key")]))).await;
    without_a_key(|service| service.key(Key::from_fn(|_: &Delivery| None))).await;
    without_a_key(|service| service.key(Key::from_fn(|_: &Delivery| " \n".to_owned()))).await;
    without_a_key(|service| service.key_by(|_: &Payment| None)).await;
    without_a_key(|service| service.key_by(|_: &Payment| String::new())).await;
    for text in TEXTS_FOR_NULL {
        without_a_key(|service| service.key_by(move |_: &Payment| text.to_owned())).await;
    }
}

#[tokio::test]
async fn the_text_of_a_missing_value_is_no_key_but_may_be_a_part() {
    let lab = Lab::new().await;
    let part = || Key::parts([pointer("/id"), pointer("/key")]);
    for text in TEXTS_FOR_NULL {
        for (key, outcome) in [(pointer("/key"), "m failed key"), (part(), "m completed")] {
            let service = lab.idempotency().sqs(async |_: Message<Value>| Ok(()));
            let one = batch([Record::new("m", json!({ "id": "p", "key": text }))]);
            lab.failures(&service.key(key), one).await;
            assert_eq!(lab.take_outcomes(), [outcome], "{text}");
        }
    }
}

#[tokio::test]
async fn the_text_of_a_missing_value_fails_a_run() {
    let lab = Lab::new().await;
    for text in TEXTS_FOR_NULL {
        let work = async || Ok(Transaction::new().returning(String::new()));
        let done = lab.run_under(&lab.idempotency(), text, work).await;
        assert_eq!(done.unwrap_err().kind(), ErrorKind::MissingKey, "{text}");
    }
    assert_eq!(lab.wire.count(), 0);
}

#[tokio::test]
async fn a_real_nil_uuid_gets_another_text_and_the_other_keys_stay() {
    let nil = uuid::Uuid::nil().to_string();
    let lab = Lab::new().await;
    let both = || batch([Record::payment("nil", &nil), Record::payment("p", "p-1")]);
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    let by_id = service.clone().key(pointer("/id"));
    assert_eq!(lab.failures(&by_id, both()).await, ["nil"]);
    let mut errors = lab.take_reports().into_iter().filter_map(|one| one.error);
    assert!(errors.any(|error| error.contains("let `key_by` return a different string")));

    let real_id = nil.clone();
    let renamed = service.key_by(move |payment: &Payment| match &payment.id {
        id if *id == real_id => "the nil UUID".to_owned(),
        id => id.clone(),
    });
    lab.failures(&renamed, both()).await;
    assert_eq!(lab.take_outcomes(), ["nil completed", "p duplicate"]);
}

#[tokio::test]
async fn an_unusable_key_fails_even_if_missing_keys_run_unprotected() {
    let attribute = json!({ "dataType": "Binary", "binaryValue": "%%" });
    let record = |body: &str| Record::new("m-1", body).message_attribute("key", attribute.clone());
    for (key, body) in [
        (pointer("/key"), r#"{"key": {"id": 1}}"#),
        (pointer("/key"), r#"{"key": {}}"#),
        (pointer("/key"), r#"{"key": [1]}"#),
        (pointer("/key"), r#"{"key": 1"#),
        (Key::attribute("key"), "1"),
        (Key::parts([]), "1"),
        (Key::parts([Key::message_id(), Key::attribute("key")]), "1"),
    ] {
        let lab = Lab::new().await;
        let text = |delivery: &Delivery| Ok(delivery.body().to_owned());
        let service = lab
            .idempotency()
            .sqs_with(text, async |_: Message<String>| Ok(()))
            .key(key)
            .missing_key(MissingKey::RunUnprotected);
        assert_eq!(lab.failures(&service, batch([record(body)])).await, ["m-1"]);
        assert_eq!(lab.take_outcomes(), ["m-1 failed key"], "{body}");
    }
}

#[tokio::test]
async fn an_unprotected_message_without_writes_sends_no_request() {
    let lab = Lab::new().await;
    let service = lab
        .idempotency()
        .sqs(|_: Message<Value>| async { Ok::<(), HandlerError>(()) })
        .key(pointer("/key"))
        .missing_key(MissingKey::RunUnprotected);
    let one = batch([Record::new("m-1", "{}")]);
    assert!(lab.failures(&service, one).await.is_empty());
    assert_eq!(lab.take_outcomes(), ["m-1 unprotected key"]);
    assert!(lab.wire.take_operations().is_empty());
}

#[tokio::test]
async fn an_unprotected_commit_that_may_land_late_gets_no_alternative() {
    for refusal in [
        Fault::canceled(&["ConditionalCheckFailed"]),
        Fault::canceled(&["ValidationError"]),
        Fault::code("ValidationException"),
    ] {
        let lab = Lab::new().await;
        let table = lab.tables.payments.clone();
        let service = lab
            .idempotency()
            .sqs(move |_: Message<Value>| {
                let writes = Transaction::new().put(&table, json!({ "id": "first" }));
                let instead = Transaction::new().put(&table, json!({ "id": "instead" }));
                async { Ok::<_, HandlerError>(writes.or_else(instead)) }
            })
            .key(pointer("/key"))
            .missing_key(MissingKey::RunUnprotected);
        lab.wire.next(COMMIT, Fault::Late);
        lab.wire.next(COMMIT, Fault::code("ThrottlingException"));
        lab.wire.next(COMMIT, refusal.clone());
        let one = batch([Record::new("m-1", "{}")]);
        assert_eq!(lab.failures(&service, one).await, ["m-1"], "{refusal:?}");
        let told = lab.take_report().error.unwrap();
        assert!(told.contains("it is not known"), "{refusal:?}: {told}");
        assert_eq!(lab.wire.take_operations(), [COMMIT; 3], "{refusal:?}");
        assert_eq!(lab.wire.deliver_late().await, [200]);
        assert_eq!(lab.count(&lab.tables.payments).await, 1);
    }
}

#[tokio::test]
async fn a_message_that_fails_without_protection_is_reported_and_writes_nothing() {
    let lab = Lab::new().await;
    let tables = lab.tables.clone();
    let service = lab
        .idempotency()
        .sqs(move |_: Message<Value>| {
            let item = json!({ "id": "x" });
            let twice = Transaction::new()
                .put(&tables.payments, &item)
                .put(&tables.payments, &item);
            async { Ok::<_, HandlerError>(twice) }
        })
        .key(pointer("/key"))
        .missing_key(MissingKey::RunUnprotected);
    let one = batch([Record::new("m-1", "{}")]);
    assert_eq!(lab.failures(&service, one).await, ["m-1"]);
    assert_eq!(lab.take_outcomes(), ["m-1 failed commit"]);
    assert_eq!(lab.count(&lab.tables.payments).await, 0);
}

#[tokio::test]
async fn a_rule_skips_messages_before_they_are_decoded_and_before_they_need_a_key() {
    let lab = Lab::new().await;
    let service = lab
        .idempotency()
        .sqs(Bank(lab.tables.clone()))
        .envelope(Envelope::Detect)
        .key(pointer("/id"))
        .skip_if(|delivery: &Delivery| delivery.body() == "ping")
        .skip_if(|delivery: &Delivery| delivery.body() == "test");
    let records = [
        Record::new("m-1", "ping"),
        Record::new("m-2", sns("ping")),
        Record::payment("m-3", "p-3"),
        Record::new("m-4", "pong"),
        Record::new("m-5", "test"),
    ];
    assert_eq!(lab.failures(&service, batch(records)).await, ["m-4"]);
    assert_eq!(
        lab.take_outcomes(),
        [
            "m-1 skipped",
            "m-2 skipped",
            "m-3 completed",
            "m-4 failed decode",
            "m-5 skipped",
        ]
    );
    assert_eq!(lab.records().await, 1);
}

/// Returns two payments to one account that have everything but keys: `key` is merged into each
/// body.
fn two_without_keys(key: &Value) -> [Record; 2] {
    [("m-1", 10), ("m-2", 20)].map(|(id, amount)| {
        let mut body = json!({ "id": format!("of {id}"), "account": "a", "amount": amount });
        for (name, value) in key.as_object().unwrap() {
            body[name] = value.clone();
        }
        Record::new(id, body)
    })
}

async fn never_share(key: fn() -> Key, absent: &[Value]) {
    let lab = Lab::new().await;
    let strict = lab.idempotency().sqs(Bank(lab.tables.clone())).key(key());
    let loose = strict.clone().missing_key(MissingKey::RunUnprotected);
    let mut balance = 0;
    for absent in absent {
        let both = batch(two_without_keys(absent));
        lab.process(&strict, both.clone()).await.unwrap();
        assert_eq!(
            lab.take_outcomes(),
            ["m-1 failed key", "m-2 failed key"],
            "{absent}"
        );
        assert_eq!(lab.balance("a").await, balance);

        lab.process(&loose, both).await.unwrap();
        assert_eq!(
            lab.take_outcomes(),
            ["m-1 unprotected key", "m-2 unprotected key"]
        );
        balance += 30;
        assert_eq!(lab.balance("a").await, balance);
    }
    assert_eq!(lab.records().await, 0);
}

// Reported in: py#2465, java#1200, ts#1501
#[tokio::test]
async fn messages_without_a_key_never_share_one() {
    never_share(
        || Key::body("/key").unwrap(),
        &[json!({}), json!({ "key": null }), json!({ "key": "" })],
    )
    .await;
}

#[tokio::test]
async fn messages_without_the_parts_of_a_key_never_share_one() {
    never_share(
        || Key::parts([Key::body("/x").unwrap(), Key::body("/y").unwrap()]),
        &[
            json!({}),
            json!({ "x": null, "y": null }),
            json!({ "x": "", "y": "" }),
            // One part alone is not a key either: all messages with that part would share it.
            json!({ "x": "tenant" }),
            json!({ "x": "tenant", "y": " " }),
        ],
    )
    .await;
    // `{}` exists but is not a key: it fails even if missing keys run unprotected.
    let lab = Lab::new().await;
    let service = lab
        .idempotency()
        .sqs(Bank(lab.tables.clone()))
        .key(Key::parts([
            Key::body("/x").unwrap(),
            Key::body("/y").unwrap(),
        ]))
        .missing_key(MissingKey::RunUnprotected);
    let objects = two_without_keys(&json!({ "x": {}, "y": {} }));
    lab.process(&service, batch(objects)).await.unwrap();
    assert_eq!(lab.take_outcomes(), ["m-1 failed key", "m-2 failed key"]);
}

// Reported in: kombu#1181
#[tokio::test]
async fn a_missing_key_in_a_body_that_is_not_json_mentions_key_by() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs_with(
        |delivery: &Delivery| Ok(delivery.body().to_owned()),
        async |_: Message<String>| Ok::<(), HandlerError>(()),
    );
    let one = || batch([Record::new("m-1", "eyJpZCI6MX0=")]);
    let by_pointer = service.clone().key(Key::body("/id").unwrap());
    lab.process(&by_pointer, one()).await.unwrap();
    let told = lab.take_report().error.unwrap();
    assert!(
        told.contains("not JSON") && told.contains("`key_by`"),
        "{told}"
    );
    let compared = service.fingerprint_at("/id").unwrap();
    lab.process(&compared, one()).await.unwrap();
    let told = lab.take_report().error.unwrap();
    assert!(
        told.contains("not JSON") && told.contains("`fingerprint_body`"),
        "{told}"
    );
}

#[tokio::test]
async fn an_unreadable_attribute_of_sns_is_not_a_missing_key() {
    let lab = Lab::new().await;
    let service = lab
        .idempotency()
        .sqs(async |_: Message<Value>| Ok::<(), HandlerError>(()))
        .envelope(Envelope::Sns)
        .key(Key::attribute("tenant"))
        .missing_key(lambda_idempotency::MissingKey::RunUnprotected);
    for attribute in [
        json!(["String", "t-1"]),
        json!({ "Type": "String" }),
        json!(7),
    ] {
        let body = json!({ "Type": "Notification", "MessageId": "n-1", "TopicArn": "t",
            "Message": "{}", "MessageAttributes": { "tenant": attribute } });
        let one = batch([Record::new("m-1", body)]);
        assert_eq!(lab.failures(&service, one).await, ["m-1"]);
        assert_eq!(lab.take_outcomes(), ["m-1 failed key"]);
    }
}
