//! Results of steps belong to what the producer of an event sent (S13).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use lambda_idempotency::{
    Clock as _, ErrorKind, Event, EventJson, EventKey, EventService, HandlerError, Message,
    Outcome, Reason, Transaction,
};
use serde_json::{Value, json};

use crate::events::{file, invoke};
use crate::steps::faults::{Calls, lab};
use crate::support::{Hold, Lab, context};

fn failing_after_a_charge(lab: &Lab) -> EventService<Value> {
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let service = idempotency.event(async |message: Message<Value, Event>| {
        message
            .step("charge", Calls::default().returning(1))
            .await?;
        Err::<(), _>(HandlerError::from("after the charge"))
    });
    service.key_by(|_| "p".to_owned())
}

/// Deliveries by their number and amount. Only the last is another payment.
const DELIVERIES: [(u32, u32, Reason); 3] = [
    (1, 10, Reason::Handler),
    (2, 10, Reason::Handler),
    (3, 5_000, Reason::PayloadMismatch),
];

#[tokio::test]
async fn only_the_chosen_part_of_an_event_binds_the_results() {
    let lab = lab().await;
    let service = failing_after_a_charge(&lab)
        .fingerprint_at("/amount")
        .unwrap();
    for (time, amount, reason) in DELIVERIES {
        let event = json!({ "time": time, "amount": amount });
        invoke(&lab, &service, event).await.unwrap_err();
        assert_eq!(lab.take_report().reason, Some(reason));
    }
}

#[tokio::test]
async fn another_receipt_handle_in_a_pipe_is_no_other_payload() {
    let lab = lab().await;
    let service = failing_after_a_charge(&lab).pipe();
    for (receive, amount, reason) in DELIVERIES {
        let mut record = file("pipe-from-sqs")[0].take();
        record["receiptHandle"] = receive.to_string().into();
        record["body"] = amount.to_string().into();
        invoke(&lab, &service, json!([record])).await.unwrap();
        assert_eq!(lab.take_report().reason, Some(reason));
    }
}

#[tokio::test]
async fn all_of_a_transformed_record_is_payload_but_the_members_of_its_source() {
    let lab = lab().await;
    let service = failing_after_a_charge(&lab).pipe();
    for (number, amount, reason) in DELIVERIES {
        let (id, counts) = (
            number.to_string(),
            json!({ "ApproximateReceiveCount": number }),
        );
        let record = json!({ "messageId": id, "attributes": counts, "redelivered": number, "amount": amount, "body": "Your invoice" });
        invoke(&lab, &service, json!([record])).await.unwrap();
        assert_eq!(lab.take_report().reason, Some(reason));
    }
}

#[tokio::test]
async fn results_belong_to_what_an_enrichment_adds_and_to_the_detail_under_an_id() {
    let lab = lab().await;
    let pipe = failing_after_a_charge(&lab).pipe();
    let by_id = failing_after_a_charge(&lab).key(EventKey::default());
    for (_, amount, reason) in DELIVERIES {
        let (mut enriched, mut edited) = (file("pipe-from-sqs"), file("event-bridge"));
        enriched[0]["price"] = amount.into();
        edited["detail"]["amount"] = amount.into();
        for (service, event) in [(&pipe, enriched), (&by_id, edited)] {
            let _ = invoke(&lab, service, event).await;
            assert_eq!(lab.take_report().reason, Some(reason));
        }
    }
}

#[tokio::test]
async fn under_the_default_key_results_belong_to_the_payload_of_a_pipe_s_source() {
    for (name, member) in [("pipe-from-sqs", "body"), ("pipe-from-kinesis", "data")] {
        let lab = lab().await;
        let pipe = failing_after_a_charge(&lab).pipe();
        let pipe = pipe.key(EventKey::default());
        for (number, amount, reason) in DELIVERIES {
            let mut record = file(name)[0].take();
            record[member] = amount.to_string().into();
            record["ingested"] = number.into();
            invoke(&lab, &pipe, json!([record])).await.unwrap();
            assert_eq!(lab.take_report().reason, Some(reason), "{name}");
        }
    }
}

#[tokio::test]
async fn an_enrichment_does_not_hide_a_member_of_the_body() {
    let lab = lab().await;
    let pipe = failing_after_a_charge(&lab)
        .pipe()
        .fingerprint_at("/customer")
        .unwrap();
    for (balance, mark) in [(100, ""), (90, ""), (80, "\u{feff}")] {
        let mut enriched = file("pipe-from-sqs");
        enriched[0]["body"] = format!(r#"{mark}{{"customer": "c-1"}}"#).into();
        enriched[0]["customer"]["balance"] = balance.into();
        invoke(&lab, &pipe, enriched).await.unwrap();
        assert_eq!(lab.take_report().reason, Some(Reason::Handler));
    }
}

#[tokio::test]
async fn the_place_and_the_headers_of_a_piped_record_are_no_payload() {
    let of_kafka = "offset partition timestamp headers key bootstrapServers eventSourceKey";
    let of_mq = "messageID timestamp expiration brokerInTime brokerOutTime connectionId properties";
    for (source, payload, members) in [
        ("aws:kafka", "value", of_kafka),
        ("aws:amq", "data", of_mq),
        ("aws:rmq", "data", "basicProperties redelivered"),
        ("aws:kinesis", "data", "sequenceNumber partitionKey"),
        (
            "aws:dynamodb",
            "dynamodb/NewImage",
            "dynamodb/SequenceNumber dynamodb/ApproximateCreationDateTime",
        ),
    ] {
        let lab = lab().await;
        let service = failing_after_a_charge(&lab).pipe();
        for (number, amount, reason) in DELIVERIES {
            let mut record = json!({ "eventSource": source });
            for (path, value) in members
                .split(' ')
                .map(|path| (path, number))
                .chain([(payload, amount)])
            {
                *path
                    .split('/')
                    .fold(&mut record, |object, name| &mut object[name]) = value.into();
            }
            invoke(&lab, &service, json!([record])).await.unwrap_err();
            assert_eq!(lab.take_report().reason, Some(reason), "{source}");
        }
    }
}

#[tokio::test]
async fn a_transformed_record_may_have_payload_under_the_name_of_a_header() {
    for member in ["expiration", "headers", "key"] {
        let lab = lab().await;
        let service = failing_after_a_charge(&lab).pipe();
        for (_, amount, reason) in DELIVERIES {
            let record = json!({ "eventSource": "aws:kafka", member: amount });
            invoke(&lab, &service, json!([record])).await.unwrap_err();
            assert_eq!(lab.take_report().reason, Some(reason), "{member}");
        }
    }
}

#[tokio::test]
async fn the_fingerprint_of_an_event_is_compared_with_that_of_another_sender() {
    let lab = lab().await;
    let service = failing_after_a_charge(&lab)
        .fingerprint_at("/amount")
        .unwrap();
    let mut event = file("event-bridge");
    event["detail"]["amount"] = 10.into();
    for (payload, reason) in [
        (event, Reason::Handler),
        (json!({ "amount": 5_000 }), Reason::PayloadMismatch),
        (json!({ "amount": 10 }), Reason::Handler),
    ] {
        invoke(&lab, &service, payload).await.unwrap_err();
        assert_eq!(lab.take_report().reason, Some(reason));
    }
}

#[tokio::test]
async fn results_belong_to_the_detail_type_unless_the_user_names_what_counts() {
    for (pointer, of_refund) in [
        (None, Reason::PayloadMismatch),
        (Some("/amount"), Reason::Handler),
    ] {
        let lab = lab().await;
        let mut service = failing_after_a_charge(&lab);
        if let Some(pointer) = pointer {
            service = service.fingerprint_at(pointer).unwrap();
        }
        for (id, kind, reason) in [
            ("1", "Captured", Reason::Handler),
            ("2", "Refunded", of_refund),
            ("3", "Captured", Reason::Handler),
        ] {
            let event = json!({ "id": id, "detail-type": kind, "source": "shop", "detail": { "amount": 10 } });
            invoke(&lab, &service, event).await.unwrap_err();
            assert_eq!(lab.take_report().reason, Some(reason), "{id}");
        }
    }
}

#[tokio::test]
async fn results_that_come_after_a_takeover_are_saved_only_for_the_same_detail_type() {
    let event = |kind| json!({ "id": kind, "detail-type": kind, "source": "shop", "detail": {} });
    for kind in ["Captured", "Refunded"] {
        let (lab, calls) = (lab().await, Calls::default());
        let holds = [Hold::default(), Hold::default()];
        let held = holds.clone();
        let idempotency = lab.builder().strict_steps().build().unwrap();
        let slow = idempotency.event(move |message: Message<Value, Event>| {
            let [card, points] = [("card", &held[0]), ("points", &held[1])].map(|(name, hold)| {
                let hold = hold.clone();
                message.step(name, async move |_| {
                    hold.here().await;
                    Ok::<_, HandlerError>("Captured".to_owned())
                })
            });
            async { tokio::try_join!(card, points).map(drop) }
        });
        // The default comparison would refuse the refund before it takes the key over.
        let slow = slow.key_by(|_| "p".to_owned()).without_fingerprint();

        // A function whose clock is past the lease takes the key over, and fails the first time.
        let later = lab.builder().clock(lab.clock.skewed(60));
        let (provider, is_again) = (calls.clone(), Arc::new(AtomicBool::new(false)));
        let later = later.strict_steps().build().unwrap();
        let later = later.event(move |message: Message<Value, Event>| {
            let provider = provider.clone();
            let is_first = !is_again.swap(true, Ordering::Relaxed);
            async move {
                let step = |name| message.step(name, provider.returning(kind.to_owned()));
                if is_first {
                    return Err(HandlerError::from("later"));
                }
                let results = [step("card").await?, step("points").await?];
                Ok(Transaction::new().returning(results))
            }
        });
        let later = later.key_by(|_| "p".to_owned()).without_fingerprint();
        let deliver_later = async || {
            let event: EventJson = serde_json::from_str(&event(kind).to_string()).unwrap();
            let deadline = lab.clock.now() + Duration::from_secs(90);
            later.process(event, &context(deadline)).await
        };
        let takeover = async {
            tokio::join!(holds[0].reached(), holds[1].reached());
            deliver_later().await.unwrap_err();
            holds.iter().for_each(Hold::let_go);
        };
        let (ended, ()) = tokio::join!(invoke(&lab, &slow, event("Captured")), takeover);
        ended.unwrap_err();

        lab.take_reports();

        let results = deliver_later().await;
        if kind == "Captured" {
            assert_eq!(
                serde_json::to_value(results.unwrap()).unwrap(),
                json!([kind, kind])
            );
        } else {
            assert_eq!(lab.take_report().reason, Some(Reason::PayloadMismatch));
        }
        assert_eq!(calls.made(), 0);
    }
}

fn with_steps(lab: &Lab) -> EventService<Value> {
    let idempotency = lab.builder().strict_steps().build().unwrap();
    idempotency.event(async |_: Message<Value, Event>| Ok(()))
}

#[tokio::test]
async fn a_pipe_from_a_queue_needs_a_chosen_key_for_steps() {
    let lab = lab().await;
    let pipe = with_steps(&lab).pipe();
    let refused = invoke(&lab, &pipe, file("pipe-from-sqs")).await;
    let error = refused.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Configuration);
    for part in ["`key_by`", "`EventKey::message_id()`"] {
        assert!(error.to_string().contains(part), "{error}");
    }
    assert_eq!(lab.wire.count(), 0);

    let pipe = pipe.key_by(|_| "own".to_owned());
    invoke(&lab, &pipe, file("pipe-from-sqs")).await.unwrap();
    assert_eq!(lab.take_report().outcome, Outcome::Completed);
}

#[tokio::test]
async fn other_events_keep_their_default_key_with_steps() {
    let lab = lab().await;
    for (name, service) in [
        ("sns", with_steps(&lab)),
        ("s3", with_steps(&lab)),
        ("event-bridge", with_steps(&lab)),
        ("pipe-from-kinesis", with_steps(&lab).pipe()),
    ] {
        invoke(&lab, &service, file(name)).await.unwrap();
        assert_eq!(lab.take_report().outcome, Outcome::Completed, "{name}");
    }
}

#[tokio::test]
async fn the_message_id_of_a_pipe_is_the_default_key_with_the_arn_of_its_source() {
    let lab = lab().await;
    let deployed = lab.idempotency();
    let deployed = deployed.event(async |_: Message<Value, Event>| Ok(()));
    let chosen = with_steps(&lab).key(EventKey::message_id());
    let mut of_other_queue = file("pipe-from-sqs");
    of_other_queue[0]["eventSourceARN"] = "arn:aws:sqs:eu-central-1:123456789012:other".into();
    for (service, event, outcome) in [
        (&deployed, file("pipe-from-sqs"), Outcome::Completed),
        (&chosen, file("pipe-from-sqs"), Outcome::Duplicate),
        (&chosen, of_other_queue, Outcome::Completed),
    ] {
        invoke(&lab, &service.clone().pipe(), event).await.unwrap();
        assert_eq!(lab.take_report().outcome, outcome);
    }
}

#[tokio::test]
async fn the_message_id_of_a_pipe_is_no_key_for_the_parts_of_a_split_message() {
    let lab = lab().await;
    let pipe = with_steps(&lab).key(EventKey::message_id()).pipe();
    let parts = ["1", "2"].map(|part| {
        let mut record = file("pipe-from-sqs")[0].take();
        record["body"] = part.into();
        record
    });
    let _ = invoke(&lab, &pipe, json!(parts)).await;
    let errors = lab.take_reports().into_iter().filter_map(|one| one.error);
    let split = errors.filter(|error| error.contains("has split a message"));
    assert_eq!((split.count(), lab.records().await), (2, 0));
}
