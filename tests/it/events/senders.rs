//! Senders as they are, where they differ from the documented shapes: directly, and through a queue.

use std::collections::BTreeMap;

use lambda_idempotency::{
    Envelope, ErrorKind, Event, EventKey, Key, Message, Outcome, Reason, Transaction,
};
use serde_json::{Value, json};

use super::{bank, file, invoke, notification, payment};
use crate::steps::faults::Calls;
use crate::support::{Lab, Logs, Payment, Record, Reported, batch, text};

type Object = BTreeMap<String, Value>;

/// Returns the event of a schedule without an input.
fn scheduled(id: &str) -> Value {
    json!({
        "version": "0", "id": id, "detail-type": "Scheduled Event", "source": "aws.scheduler",
        "account": "123456789012", "time": "2026-09-21T12:00:00Z", "region": "eu-central-1",
        "resources": ["arn:aws:scheduler:eu-central-1:123456789012:schedule/default/nightly"],
        "detail": "{}",
    })
}

/// Delivers a body through a queue to a handler that takes every object.
async fn queued(lab: &Lab, envelope: Envelope, key: Key, body: impl ToString) -> Reported {
    let service = lab.idempotency().sqs(async |_: Message<Object>| Ok(()));
    let service = service.envelope(envelope).key(key);
    lab.take_reports();
    let batch = batch([Record::new("m-1", body)]);
    lab.process(&service, batch).await.unwrap();
    lab.take_report()
}

#[tokio::test]
async fn a_blank_id_is_a_missing_key() {
    let lab = Lab::new().await;
    let service = lab
        .idempotency()
        .event(async |_: Message<Value, Event>| Ok(()));
    for blank in ["", " "] {
        let with_blank = |name, pointer| {
            let mut event = file(name);
            *event.pointer_mut(pointer).unwrap() = blank.into();
            event
        };
        let bridged = with_blank("event-bridge", "/id");
        let notified = with_blank("sns", "/Records/0/Sns/MessageId");
        let stored = with_blank("s3", "/Records/0/s3/object/sequencer");
        for event in [&bridged, &notified, &stored] {
            let error = invoke(&lab, &service, event).await.unwrap_err();
            assert_eq!(error.kind(), ErrorKind::MissingKey, "{event}");
        }
        for id in ["messageId", "eventID"] {
            let piped = json!([{ id: blank }]);
            invoke(&lab, &service.clone().pipe(), piped)
                .await
                .unwrap_err();
        }
        let prefixed = Key::from_fn(|delivery| {
            let id = delivery.event_bridge_id().or(delivery.sns_message_id());
            id.map(|id| format!("event-{id}"))
        });
        for (key, body) in [
            (Key::event_bridge_id(), &bridged),
            (Key::sns_message_id(), &notified["Records"][0]["Sns"]),
        ] {
            for key in [key, prefixed.clone()] {
                let error = queued(&lab, Envelope::Detect, key, body).await.error;
                assert!(error.unwrap().contains("no idempotency key"));
            }
        }
    }
    assert_eq!(lab.wire.count(), 0);
}

#[tokio::test]
async fn an_event_with_a_blank_id_can_have_a_key_in_its_detail() {
    let lab = Lab::new().await;
    let service = lab.idempotency().event(bank(&lab.tables));
    let service = service.key(EventKey::body("/id").unwrap());
    let mut event = file("event-bridge");
    event["id"] = "".into();
    assert_eq!(invoke(&lab, &service, event).await.unwrap(), "p-1");
}

#[tokio::test]
async fn the_detail_of_a_schedule_is_an_object() {
    let lab = Lab::new().await;
    let echo =
        async |message: Message<Value, Event>| Ok(Transaction::new().returning(message.body));
    let service = lab.idempotency().event(echo);
    assert_eq!(
        invoke(&lab, &service, scheduled("e-1")).await.unwrap(),
        json!({})
    );
    for (envelope, id) in [(Envelope::EventBridge, "e-2"), (Envelope::Detect, "e-3")] {
        let report = queued(&lab, envelope, Key::event_bridge_id(), scheduled(id)).await;
        assert_eq!(report.outcome, Outcome::Completed, "{:?}", report.error);
    }
    // Other text stays text.
    for (member, text, body) in [("source", "shop", "{}"), ("detail", "{7", "{7")] {
        let mut event = scheduled(member);
        event[member] = text.into();
        assert_eq!(invoke(&lab, &service, event).await.unwrap(), body);
    }
}

#[tokio::test]
async fn a_confirmation_of_sns_fails_and_says_what_to_do() {
    let lab = Lab::new().await;
    let logs = Logs::listen();
    for kind in ["SubscriptionConfirmation", "UnsubscribeConfirmation"] {
        let body = json!({
            "Type": kind, "MessageId": "n-1", "Token": "secret-token",
            "TopicArn": "arn:aws:sns:eu-central-1:210987654321:payments",
            "Message": "You have chosen to subscribe to the topic.",
            "SubscribeURL": "https://sns.example/?Action=ConfirmSubscription&Token=secret-token",
        });
        for (envelope, key) in [
            (Envelope::Detect, Key::message_id()),
            (Envelope::Sns, Key::message_id()),
            (Envelope::None, Key::sns_message_id()),
        ] {
            let report = queued(&lab, envelope, key, &body).await;
            assert_eq!(report.outcome, Outcome::Failed);
            let error = report.error.unwrap();
            assert!(
                error.contains(kind) && error.contains("`SubscribeURL`"),
                "{error}"
            );
        }
    }
    assert!(!logs.text().contains("secret-token"));
}

#[tokio::test]
async fn a_byte_order_mark_before_json_is_skipped() {
    let lab = Lab::new().await;
    let marked = |json: Value| format!("\u{feff}{json}");
    let mut record = notification("n-1", "p-1");
    record["Sns"]["Message"] = marked(payment("p-1")).into();
    let event = json!({ "Records": [record] });
    let service = lab.idempotency().event(bank(&lab.tables));
    let service = service.key(EventKey::body("/id").unwrap());
    assert_eq!(invoke(&lab, &service, &event).await.unwrap(), "p-1");
    for (envelope, body) in [
        (Envelope::None, marked(payment("p-1"))),
        (Envelope::Sns, record["Sns"].to_string()),
        (Envelope::Detect, marked(file("event-bridge"))),
    ] {
        let report = queued(&lab, envelope, Key::body("/id").unwrap(), body).await;
        assert_eq!(report.outcome, Outcome::Duplicate, "{:?}", report.error);
    }
    // A decoder gets the body as it was sent.
    let decode = |event: &Event| Ok(serde_json::from_str::<Payment>(event.body())?);
    let service = lab.idempotency().event_with(decode, bank(&lab.tables));
    let error = invoke(&lab, &service, event).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Decode, "{error}");
}

#[tokio::test]
async fn the_detail_of_a_schedule_is_text_for_a_string_and_for_the_fingerprint() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(async |_: Message<String>| Ok(()));
    let service = service
        .envelope(Envelope::EventBridge)
        .key(Key::message_id())
        .fingerprint_body();
    let mut text = scheduled("e-1");
    text["source"] = "shop".into();
    for (event, outcome) in [
        (text, Outcome::Completed),
        (scheduled("e-1"), Outcome::Duplicate),
    ] {
        lab.process(&service, batch([Record::new("m-1", event)]))
            .await
            .unwrap();
        assert_eq!(lab.take_report().outcome, outcome);
    }
}

#[tokio::test]
async fn an_expression_finds_a_key_behind_a_byte_order_mark() {
    let lab = Lab::new().await;
    let key = Key::jmespath("powertools_json(body).id").unwrap();
    queued(
        &lab,
        Envelope::None,
        key,
        format!("\u{feff}{}", payment("p-1")),
    )
    .await;
    assert!(lab.record("p-1").await.is_some());
}

#[tokio::test]
async fn events_of_s3_that_repeat_the_sequencer_of_the_upload_are_no_duplicates() {
    let lab = Lab::new().await;
    let service = lab
        .idempotency()
        .event(async |_: Message<Value, Event>| Ok(()));
    for (name, day) in [
        ("ObjectCreated:Put", 1),
        ("ObjectRestore:Post", 2),
        ("ObjectRestore:Completed", 2),
        ("ObjectRestore:Post", 3),
    ] {
        let mut event = file("s3");
        event["Records"][0]["eventName"] = name.into();
        event["Records"][0]["eventTime"] = format!("2026-01-0{day}T00:00:00Z").into();
        for outcome in [Outcome::Completed, Outcome::Duplicate] {
            invoke(&lab, &service, &event).await.unwrap();
            assert_eq!(lab.take_report().outcome, outcome);
        }
    }
}

#[tokio::test]
async fn an_event_that_is_passed_on_with_other_members_is_no_duplicate() {
    for name in ["event-bridge", "s3", "sns"] {
        let (lab, logs) = (Lab::new().await, Logs::listen());
        let service = lab
            .idempotency()
            .event(async |_: Message<Value, Event>| Ok(()));
        let with_payout = |amount: u64| {
            let mut event = file(name);
            event["payout"] = amount.into();
            event
        };
        for event in [with_payout(10), with_payout(10), file(name)] {
            invoke(&lab, &service, event).await.unwrap();
        }
        let other = invoke(&lab, &service, with_payout(90)).await;
        assert!(other.unwrap_err().is_payload_mismatch(), "{name}");
        assert_eq!(logs.text().matches("had to guess").count(), 1);

        let by_payout = service.key(EventKey::body("/payout").unwrap());
        let error = invoke(&lab, &by_payout, with_payout(90)).await.unwrap_err();
        assert!(error.to_string().contains("were added to it"), "{error}");
    }
}

#[tokio::test]
async fn added_members_count_under_each_name_of_the_id_unless_a_pointer_is_set() {
    let handler = async |_: Message<Value, Event>| Ok(());
    for (name, place, key) in [
        ("event-bridge", "", EventKey::event_bridge_id()),
        ("sns", "/Records/0", EventKey::sns_message_id()),
        ("s3", "", EventKey::s3_object()),
    ] {
        let lab = Lab::new().await;
        let service = lab.idempotency().event(handler).key(key);
        let [first, second] = [1, 2].map(|number| {
            let mut event = file(name);
            event.pointer_mut(place).unwrap()["forwarded_at"] = number.into();
            event
        });
        invoke(&lab, &service, first).await.unwrap();
        let other = invoke(&lab, &service, &second).await;
        assert!(other.unwrap_err().is_payload_mismatch(), "{name}");
        let advised = service.fingerprint_at("").unwrap();
        invoke(&lab, &advised, second).await.unwrap();
    }
}

#[tokio::test]
async fn results_of_steps_belong_to_the_members_that_were_added_to_an_event() {
    let lab = Lab::claiming_first().await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let service = idempotency.event(async |message: Message<Value, Event>| {
        let charge = Calls::default().returning(1);
        message.step("charge", charge).await?;
        Err::<(), _>("later".into())
    });
    let service = service.key_by(|_| "order".to_owned());
    for (payout, is_other) in [(10, false), (5_000, true), (10, false)] {
        let mut event = file("event-bridge");
        event["payout"] = payout.into();
        let error = invoke(&lab, &service, event).await.unwrap_err();
        assert_eq!(error.is_payload_mismatch(), is_other);
    }
}

#[tokio::test]
async fn results_of_steps_belong_to_the_body_of_an_event_with_a_doubtful_id() {
    let passed_on: fn(u64) -> Value = |amount| {
        let mut event = file("event-bridge");
        event["detail"] = json!({ "amount": amount });
        event["tenant"] = "acme".into();
        event
    };
    let with_two_ids: fn(u64) -> Value =
        |amount| json!([{ "messageId": "m-1", "eventID": "e-1", "body": amount.to_string() }]);
    for (event, is_piped) in [(passed_on, false), (with_two_ids, true)] {
        let lab = Lab::claiming_first().await;
        let (idempotency, calls) = (
            lab.builder().strict_steps().build().unwrap(),
            Calls::default(),
        );
        let provider = calls.clone();
        let mut service = idempotency.event(move |message: Message<Value, Event>| {
            let charge = provider.returning(1);
            async move {
                message.step("charge", charge).await?;
                Err::<(), _>("later".into())
            }
        });
        if is_piped {
            service = service.pipe().key(EventKey::message_id());
        }
        for (amount, is_other) in [(10, false), (5_000, true), (10, false)] {
            let _ = invoke(&lab, &service, event(amount)).await;
            let error = lab.take_report().error.unwrap();
            assert_eq!(error.contains("a different payload"), is_other, "{error}");
        }
        assert_eq!(calls.made(), 1);
    }
}

#[tokio::test]
async fn only_the_chosen_fields_bind_the_results_of_a_record_with_two_ids() {
    let lab = Lab::claiming_first().await;
    let (idempotency, calls) = (
        lab.builder().strict_steps().build().unwrap(),
        Calls::default(),
    );
    let provider = calls.clone();
    let service = idempotency.event(move |message: Message<Value, Event>| {
        let charge = provider.returning(1);
        async move {
            message.step("charge", charge).await?;
            Err::<(), _>("later".into())
        }
    });
    let service = service.pipe().key(EventKey::message_id());
    let service = service.fingerprint_at("/payee").unwrap();
    for (id, payee, time, reason) in [
        ("e-1", "ann", 1, Reason::Handler),
        ("e-1", "ann", 2, Reason::Handler),
        ("e-1", "bob", 2, Reason::PayloadMismatch),
        ("e-2", "ann", 1, Reason::PayloadMismatch),
    ] {
        let event = json!([{ "messageId": "m-1", "eventID": id, "payee": payee, "time": time }]);
        let _ = invoke(&lab, &service, &event).await;
        assert_eq!(lab.take_report().reason, Some(reason), "{event}");
    }
    assert_eq!(calls.made(), 1);
}

#[tokio::test]
async fn a_stored_fingerprint_of_a_record_with_two_ids_is_still_compared() {
    let lab = Lab::new().await;
    // The fingerprint of the event `e-1` and the payee `ann`. Records outlive a deployment, so it must not change.
    let stored =
        "1:event-id:1:at:/payee::16e18d221c10b54ac0c70e6135ba0aed4d3681bd93581837afa74d3b82d30bdd";
    let record = [("status", text("COMPLETED")), ("validation", text(stored))];
    lab.put_record("-#m-1", &record).await;
    let service = lab
        .idempotency()
        .event(async |_: Message<Value, Event>| Ok(()));
    let service = service.pipe().fingerprint_at("/payee").unwrap();
    for (id, payee, expected) in [
        ("e-1", "ann", (Outcome::Duplicate, None)),
        (
            "e-2",
            "ann",
            (Outcome::Failed, Some(Reason::PayloadMismatch)),
        ),
        (
            "e-1",
            "bob",
            (Outcome::Failed, Some(Reason::PayloadMismatch)),
        ),
    ] {
        let event = json!([{ "messageId": "m-1", "eventID": id, "payee": payee }]);
        let _ = invoke(&lab, &service, &event).await;
        let report = lab.take_report();
        assert_eq!((report.outcome, report.reason), expected, "{report:?}");
    }
}
