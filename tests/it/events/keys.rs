//! Which copies of an event are one event, under each kind of key.

use lambda_idempotency::{ErrorKind, Event, EventKey, EventService, Message, Outcome};
use serde_json::{Value, json};

use super::{file, invoke, notification, payment};
use crate::support::{Lab, pay};

/// Returns a service that pays 10 into the account `a`, whatever the event is.
pub(super) fn paying(lab: &Lab) -> EventService<Value> {
    let (tables, payment) = (lab.tables.clone(), lab.payment());
    let handler = move |_: Message<Value, Event>| std::future::ready(Ok(pay(&tables, &payment)));
    lab.idempotency().event(handler)
}

async fn assert_paid_once(lab: &Lab, service: &EventService<Value>, copies: [Value; 2]) {
    for (copy, outcome) in copies.iter().zip([Outcome::Completed, Outcome::Duplicate]) {
        invoke(lab, service, copy).await.unwrap();
        assert_eq!(lab.take_report().outcome, outcome, "{copy}");
    }
    assert_eq!(lab.balance("a").await, 10);
}

#[tokio::test]
async fn an_event_that_event_bridge_publishes_twice_to_sns_is_known_by_its_own_id() {
    let lab = Lab::new().await;
    let copies = ["n-1", "n-2"].map(|id| {
        let mut record = notification(id, "p");
        record["Sns"]["Message"] = file("event-bridge").to_string().into();
        json!({ "Records": [record] })
    });
    let service = paying(&lab).key(EventKey::event_bridge_id());
    assert_paid_once(&lab, &service, copies).await;
}

#[tokio::test]
async fn a_record_that_is_passed_on_alone_has_the_key_that_it_has_at_its_source() {
    for (name, place, key) in [
        ("sns", "/Records/0/Sns", EventKey::sns_message_id()),
        ("s3", "/Records/0", EventKey::s3_object()),
    ] {
        let lab = Lab::new().await;
        let alone = file(name).pointer(place).unwrap().clone();
        assert_paid_once(&lab, &paying(&lab).key(key), [alone, file(name)]).await;
    }
}

#[tokio::test]
async fn added_fields_do_not_count_next_to_chosen_fields() {
    for key in [EventKey::body("/id").unwrap(), EventKey::default()] {
        let lab = Lab::new().await;
        let service = paying(&lab).key(key).fingerprint_at("/amount").unwrap();
        let copies = [1, 2].map(|number| {
            let mut event = file("event-bridge");
            event["forwarded_at"] = number.into();
            event
        });
        assert_paid_once(&lab, &service, copies).await;
    }
}

#[tokio::test]
async fn the_ids_of_a_piped_record_do_not_count_under_a_key_of_the_body() {
    let lab = Lab::new().await;
    let service = paying(&lab).key(EventKey::body("/payment/id").unwrap());
    let copies = ["e-1", "e-2"]
        .map(|id| json!([{ "eventID": id, "messageId": "m-1", "payment": payment("p") }]));
    assert_paid_once(&lab, &service.pipe(), copies).await;
}

#[tokio::test]
async fn copies_of_a_message_in_one_batch_may_differ_in_what_their_source_has_added() {
    for (source, added, event_id) in [
        ("aws:amq", "brokerOutTime", Some("added by an enrichment")),
        ("aws:kinesis", "sequenceNumber", None),
    ] {
        let lab = Lab::new().await;
        let copies = [1, 2].map(|number| {
            let mut copy =
                json!({ "eventSource": source, "messageId": "m-1", "data": "e30=", added: number });
            if let Some(id) = event_id {
                copy["eventID"] = id.into();
            }
            copy
        });
        let response = invoke(&lab, &paying(&lab).pipe(), json!(copies)).await;
        assert_eq!(response.unwrap(), json!({ "batchItemFailures": [] }));
        assert_eq!(lab.balance("a").await, 10, "{source}");
    }
}

#[tokio::test]
async fn a_missing_key_is_not_blamed_on_added_fields_if_there_are_none() {
    let lab = Lab::new().await;
    let service = paying(&lab).key(EventKey::body("/none").unwrap());
    let error = invoke(&lab, &service, file("sns")).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::MissingKey);
    assert!(!error.to_string().contains("added"), "{error}");
    assert_eq!(lab.balance("a").await, 0);
}

#[tokio::test]
async fn a_schedule_with_a_constant_input_is_advised_to_use_its_name_and_the_time() {
    let lab = Lab::new().await;
    let constant = json!({ "job": "invoices" });
    let error = invoke(&lab, &paying(&lab), constant).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::MissingKey);
    let advice = "the schedule's name and the scheduled time";
    assert!(error.to_string().contains(advice), "{error}");

    let advised = paying(&lab).key(EventKey::body("/job").unwrap());
    for month in ["01", "01", "02"] {
        let input = json!({ "job": format!("invoices/2027-{month}-01T00:00:00Z") });
        invoke(&lab, &advised, input).await.unwrap();
    }
    assert_eq!(lab.balance("a").await, 20);
}
