//! Payloads that are no event for the service, and events that can't be used.

use lambda_idempotency::{ErrorKind, Event, EventKey, Message};
use serde_json::{Value, json};

use super::{bank, file, invoke, notification, payment};
use crate::support::{Lab, Logs, Record};

/// A part of a body, which must appear in no error and no log.
const SECRET: &str = "4111-1111";

#[tokio::test]
async fn a_payload_for_another_service_is_refused_as_a_whole() {
    let lab = Lab::new().await;
    let service = lab.idempotency().event(bank(&lab.tables));
    let message = Record::payment("m-1", "p-1").0;
    let streamed = json!({ "eventSource": "aws:kinesis", "kinesis": {} });
    let twice = format!(r#"{{"Records": [{message}], "Records": []}}"#);
    for (payload, told) in [
        (
            json!({ "Records": [message] }).to_string(),
            "`Idempotency::sqs`",
        ),
        (
            json!({ "Records": [notification("n", "p"), streamed] }).to_string(),
            "aws:kinesis",
        ),
        (file("pipe-from-sqs").to_string(), "`.pipe()`"),
        ("[]".to_owned(), "`.pipe()`"),
        (twice, "can't be read"),
    ] {
        let error = invoke(&lab, &service, payload).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Event, "{error}");
        assert!(error.to_string().contains(told), "{error}");
    }
    let error = invoke(&lab, &service.pipe(), file("sns"))
        .await
        .unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Event, "{error}");
    assert!(error.to_string().contains("always an array"), "{error}");
    assert!(lab.take_reports().is_empty());
    assert_eq!(lab.wire.take_operations(), [""; 0]);
}

#[tokio::test]
async fn an_event_that_can_not_be_used_fails_before_the_store_is_asked() {
    let lab = Lab::new().await;
    let changed = |name: &str, pointer: &str, value: Value| {
        let mut event = file(name);
        *event.pointer_mut(pointer).unwrap() = value;
        event
    };
    let (own, pointer) = (EventKey::default, || EventKey::body("/id").unwrap());
    let sns = "/Records/0/Sns";
    for (event, key, kind, told) in [
        (payment(SECRET), own(), ErrorKind::MissingKey, "`key_by`"),
        (json!(SECRET), pointer(), ErrorKind::Decode, "not the JSON"),
        (json!({}), pointer(), ErrorKind::Decode, "missing field"),
        (json!({}), own(), ErrorKind::Decode, "missing field `id`"),
        (
            json!({ "Records": [] }),
            own(),
            ErrorKind::Decode,
            "missing field",
        ),
        (
            changed("sns", sns, SECRET.into()),
            own(),
            ErrorKind::Decode,
            "`Message`",
        ),
        (
            changed("sns", "/Records/0/Sns/Message", json!(7)),
            own(),
            ErrorKind::Decode,
            "`Message`",
        ),
        (
            changed("sns", "/Records/0/Sns/Message", SECRET.into()),
            own(),
            ErrorKind::Decode,
            "JSON",
        ),
        (
            changed("sns", "/Records/0/Sns/MessageId", Value::Null),
            own(),
            ErrorKind::MissingKey,
            "id",
        ),
        (
            changed("event-bridge", "/detail/id", json!([SECRET])),
            own(),
            ErrorKind::Decode,
            "JSON",
        ),
    ] {
        let logs = Logs::listen();
        let service = lab.idempotency().event(bank(&lab.tables)).key(key);
        let error = invoke(&lab, &service, &event).await.unwrap_err();
        assert_eq!(error.kind(), kind, "{event} {error}");
        assert!(error.to_string().contains(told), "{error}");
        let all = format!("{error} {error:?} {}", logs.text());
        assert!(!all.contains(SECRET), "{all}");
    }
    assert_eq!(lab.wire.take_operations(), [""; 0]);
}

#[tokio::test]
async fn only_an_error_about_the_body_says_which_part_of_the_event_that_is() {
    let lab = Lab::new().await;
    let idempotency = lab.idempotency();
    let any = || idempotency.event(async |_: Message<Value, Event>| Ok(()));
    let number = async |_: Message<u8, Event>| Ok(());
    let of_whole_event = |event: &Event| Ok(serde_json::from_str(event.json())?);
    for (event, part, foreign_key) in [
        (
            file("event-bridge"),
            Some("`detail`"),
            EventKey::sns_message_id(),
        ),
        (file("sns"), Some("`Message`"), EventKey::event_bridge_id()),
        (payment("p"), None, EventKey::default()),
    ] {
        let by_type = any().key(EventKey::body("/detail-type").unwrap());
        let by_id = any().key_by(|_| "p".to_owned());
        let compared = by_id.fingerprint_at("/detail-type").unwrap();
        let own_decoder = idempotency.event_with(of_whole_event, number);
        for (result, part) in [
            (invoke(&lab, &idempotency.event(number), &event).await, part),
            (invoke(&lab, &by_type, &event).await, part),
            (invoke(&lab, &compared, &event).await, part),
            (invoke(&lab, &own_decoder, &event).await, None),
            (invoke(&lab, &any().key(foreign_key), &event).await, None),
        ] {
            let error = result.unwrap_err().to_string();
            let told = error.split_once("is only its ");
            let told = told.and_then(|(_, rest)| rest.split(',').next());
            assert_eq!(told, part, "{error}");
        }
    }
}

#[tokio::test]
async fn an_object_without_a_sequencer_has_no_key() {
    let lab = Lab::new().await;
    let nothing = async |_: Message<Value, Event>| Ok(());
    let service = lab.idempotency().event(nothing);
    let mut event = file("s3");
    let object = event.pointer_mut("/Records/0/s3/object").unwrap();
    object["key"] = SECRET.into();
    let logs = Logs::listen();
    invoke(&lab, &service, &event).await.unwrap();
    assert!(!logs.text().contains(SECRET), "{}", logs.text());
    lab.wire.take_operations();
    event.pointer_mut("/Records/0/s3/object").unwrap()["sequencer"] = Value::Null;
    let error = invoke(&lab, &service, event).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::MissingKey);
    assert!(
        error.to_string().contains("/s3/object/sequencer"),
        "{error}"
    );
    assert_eq!(lab.wire.take_operations(), [""; 0]);
}

#[test]
fn an_invalid_pointer_is_refused_when_the_key_is_made() {
    let error = EventKey::body("id").unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Configuration);
}

#[tokio::test]
async fn an_id_that_stands_for_none_is_no_key() {
    let lab = Lab::new().await;
    let service = lab
        .idempotency()
        .event(async |_: Message<Value, Event>| Ok(()));
    let event = json!({ "id": "None", "detail-type": "Paid", "source": "shop", "detail": {} });
    invoke(&lab, &service, &event).await.unwrap_err();
    assert!(
        lab.take_report()
            .error
            .unwrap()
            .contains("the string `None`")
    );
}
