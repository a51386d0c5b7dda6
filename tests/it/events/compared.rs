//! A key of the producer comes again: a correction is noticed, and a harmless repeat is a duplicate.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use lambda_idempotency::{
    Event, EventKey, EventService, HandlerError, Message, Outcome, Reason, Retention,
};
use serde::Deserialize;
use serde_json::{Value, json};
use tracing::Level;

use super::keys::paying;
use super::pipes::failures;
use super::{bank, file, invoke, notification, payment};
use crate::support::{Fault, Hold, Lab, Logs, Payment};

type End = (Outcome, Option<Reason>);

const PAID: End = (Outcome::Completed, None);
const DUPLICATE: End = (Outcome::Duplicate, None);
const FAILED: End = (Outcome::Failed, Some(Reason::PayloadMismatch));
const PASSED: End = (Outcome::Skipped, Some(Reason::PayloadMismatch));

/// Delivers one event, and returns how it has ended. Only a failure may make its sender retry.
async fn end_of<B: Send + 'static>(lab: &Lab, service: &EventService<B>, event: &Value) -> End {
    let response = invoke(lab, service, event).await;
    let is_retried = response.map_or(true, |response| {
        response["batchItemFailures"][0].is_object()
    });
    let report = lab.take_report();
    assert_eq!(is_retried, report.outcome == Outcome::Failed, "{event}");
    (report.outcome, report.reason)
}

/// Returns a service that reads all of a body, and has one key for all events.
fn with_one_key(lab: &Lab) -> EventService<Value> {
    paying(lab).key_by(|_| "p-1".to_owned())
}

fn over(amount: u64) -> Value {
    json!({ "id": "p-1", "account": "a", "amount": amount })
}

// Each of these wraps a payload as AWS does for the copy with this number.

fn direct(_: u64, payload: &Value) -> Value {
    payload.clone()
}

fn sns(copy: u64, payload: &Value) -> Value {
    let mut record = notification(&format!("n-{copy}"), "");
    record["Sns"]["Timestamp"] = format!("2026-01-0{copy}T00:00:00Z").into();
    record["Sns"]["Message"] = payload.to_string().into();
    json!({ "Records": [record] })
}

fn bridge(copy: u64, payload: &Value) -> Value {
    let mut event = file("event-bridge");
    event["id"] = format!("e-{copy}").into();
    event["time"] = format!("2026-01-0{copy}T00:00:00Z").into();
    if copy > 1 {
        event["replay-name"] = "again".into();
    }
    event["detail"] = payload.clone();
    event
}

fn queued(copy: u64, payload: &Value) -> Value {
    let mut batch = file("pipe-from-sqs");
    for name in ["messageId", "receiptHandle", "md5OfBody", "enriched_at"] {
        batch[0][name] = format!("m-{copy}").into();
    }
    batch[0]["attributes"]["SentTimestamp"] = copy.to_string().into();
    batch[0]["body"] = payload.to_string().into();
    batch
}

fn streamed(source: &str, copy: u64, payload: &Value) -> Value {
    let (id, data) = (copy.to_string(), STANDARD.encode(payload.to_string()));
    let mut record = match source {
        "aws:kinesis" => json!({ "eventID": id, "partitionKey": id, "data": data }),
        "aws:kafka" => json!({ "offset": copy, "key": id, "headers": [id], "value": data }),
        "aws:amq" => json!({ "messageID": id, "data": data }),
        "aws:rmq" => json!({ "basicProperties": { "timestamp": copy }, "data": data }),
        _ => json!({ "eventID": id, "dynamodb": { "SequenceNumber": id, "NewImage": payload } }),
    };
    record["eventSource"] = source.into();
    record["enriched_at"] = copy.into();
    json!([record])
}

fn without(mut batch: Value, names: &[&str]) -> Value {
    let record = batch[0].as_object_mut().unwrap();
    record.retain(|name, _| !names.contains(&name.as_str()));
    batch
}

/// Sends a payment over 10 twice, and then its correction to 90. The correction has to end as `end`.
async fn assert_story(event: impl Fn(u64, &Value) -> Value, end: End) {
    let (lab, logs) = (Lab::new().await, Logs::listen());
    for (copy, amount, expected) in [(1, 10, PAID), (2, 10, DUPLICATE), (3, 90, end)] {
        let event = event(copy, &over(amount));
        let service = match event.is_array() {
            true => with_one_key(&lab).pipe(),
            false => with_one_key(&lab),
        };
        assert!(!logs.levels().contains(&Level::ERROR), "{event}");
        assert_eq!(end_of(&lab, &service, &event).await, expected, "{event}");
    }
    assert!(logs.levels().contains(&Level::ERROR), "{}", logs.text());
    assert_eq!(lab.balance("a").await, 10);
}

#[tokio::test]
async fn a_correction_fails_and_another_envelope_is_a_duplicate() {
    for event in [direct, sns, bridge] {
        assert_story(event, FAILED).await;
    }
    assert_story(|copy, paid| sns(copy, &bridge(copy, paid)), FAILED).await;
}

#[tokio::test]
async fn a_pipe_from_sqs_fails_a_correction_whatever_is_left_of_its_record() {
    let signs = [
        "messageId",
        "eventSource",
        "eventSourceARN",
        "receiptHandle",
        "attributes",
    ];
    for count in 0..=signs.len() {
        let event = |copy, paid: &Value| without(queued(copy, paid), &signs[..count]);
        assert_story(event, FAILED).await;
    }
    let with_own_event_id = |copy, paid: &Value| {
        let mut batch = without(queued(copy, paid), &["messageId"]);
        batch[0]["eventID"] = "mine".into();
        batch
    };
    assert_story(with_own_event_id, FAILED).await;
}

#[tokio::test]
async fn an_envelope_inside_a_pipe_s_message_does_not_count() {
    let notified = |copy, paid: &Value| sns(copy, paid)["Records"][0]["Sns"].take();
    assert_story(|copy, paid| queued(copy, &notified(copy, paid)), FAILED).await;
    assert_story(|copy, paid| queued(copy, &bridge(copy, paid)), FAILED).await;
    let both = |copy, paid: &Value| queued(copy, &notified(copy, &bridge(copy, paid)));
    assert_story(both, FAILED).await;
}

#[tokio::test]
async fn a_pipe_from_a_stream_or_a_broker_goes_on_without_a_correction() {
    for source in [
        "aws:kinesis",
        "aws:dynamodb",
        "aws:kafka",
        "aws:amq",
        "aws:rmq",
    ] {
        assert_story(|copy, paid| streamed(source, copy, paid), PASSED).await;
    }
    let no_id = |copy, paid: &Value| without(streamed("aws:kinesis", copy, paid), &["eventID"]);
    assert_story(no_id, PASSED).await;
}

#[tokio::test]
async fn a_correction_holds_up_no_later_record_unless_a_stream_compares_chosen_fields() {
    for (source, pointer, undone, healthy) in [
        ("aws:sqs", None, &["2"][..], "3 completed"),
        ("aws:kinesis", None, &[], "3 completed"),
        (
            "aws:kinesis",
            Some("/payment"),
            &["2", "3"],
            "3 unprocessed group",
        ),
    ] {
        let lab = Lab::new().await;
        let service = lab
            .idempotency()
            .event(async |_: Message<Value, Event>| Ok(()));
        let mut service = service.pipe().key_by(|it| it["payment"]["id"].to_string());
        if let Some(pointer) = pointer {
            service = service.fingerprint_at(pointer).unwrap();
        }
        let batch = [("1", over(10)), ("2", over(90)), ("3", payment("p-2"))].map(|(id, paid)| {
            json!({
                "eventSource": source, "messageId": id, "eventID": id, "payment": paid,
                "attributes": { "MessageGroupId": "a", "SequenceNumber": id },
            })
        });
        let response = invoke(&lab, &service, json!(batch)).await.unwrap();
        assert_eq!(response, failures(undone), "{source}");
        assert_eq!(lab.take_outcomes()[2], healthy, "{source}");
    }
}

#[tokio::test]
async fn a_correction_holds_up_later_records_that_show_neither_a_source_nor_an_id() {
    let lab = Lab::new().await;
    let service = lab
        .idempotency()
        .event(async |_: Message<Value, Event>| Ok(()));
    let service = service.pipe().key_by(|it| it["id"].to_string());
    let batch = json!([over(10), over(90), payment("p-2")]);
    invoke(&lab, &service, batch).await.unwrap_err();
    let outcomes = Vec::from_iter(lab.take_reports().iter().map(|report| report.outcome));
    assert_eq!(
        outcomes,
        [Outcome::Completed, Outcome::Failed, Outcome::Unprocessed]
    );
}

#[tokio::test]
async fn a_reshaped_record_is_compared_as_it_is_read_and_its_redelivery_never_fails() {
    let reshaped = |copy, amount, rate: u64| {
        let mut batch = without(queued(copy, &over(0)), &["enriched_at", "receiptHandle"]);
        batch[0]["body"] = "Your invoice".into();
        batch[0]["payment"] = over(amount);
        batch[0]["rate"] = rate.into();
        batch
    };
    #[derive(Deserialize)]
    struct Reshaped {
        payment: Payment,
    }
    let lab = Lab::new().await;
    let reads_all = with_one_key(&lab).pipe();
    for (event, end) in [
        (reshaped(1, 10, 7), PAID),
        (reshaped(1, 10, 8), DUPLICATE),
        (reshaped(2, 10, 7), DUPLICATE),
        (reshaped(3, 90, 7), FAILED),
    ] {
        assert_eq!(end_of(&lab, &reads_all, &event).await, end, "{event}");
    }
    let typed = lab
        .idempotency()
        .event(async |_: Message<Reshaped, Event>| Ok(()));
    let typed = typed.pipe().key_by(|it| format!("typed {}", it.payment.id));
    for (copy, amount, end) in [(1, 10, PAID), (2, 10, DUPLICATE), (3, 90, FAILED)] {
        let event = reshaped(copy, amount, copy);
        assert_eq!(end_of(&lab, &typed, &event).await, end, "{event}");
    }
}

#[tokio::test]
async fn a_message_that_a_transformer_has_parsed_counts_without_the_enrichment() {
    let parsed = |copy, message: &Value| {
        let mut batch = queued(copy, message);
        batch[0]["body"] = message.clone();
        batch
    };
    assert_story(parsed, FAILED).await;
    assert_story(|copy, paid| parsed(copy, &bridge(copy, paid)), FAILED).await;

    #[derive(Deserialize)]
    struct Enriched {}
    let lab = Lab::new().await;
    let blind = lab
        .idempotency()
        .event(async |_: Message<Enriched, Event>| Ok(()));
    let blind = blind.pipe().key_by(|_| "p-1".to_owned());
    for (copy, amount, end) in [(1, 10, PAID), (2, 10, DUPLICATE), (3, 90, FAILED)] {
        assert_eq!(
            end_of(&lab, &blind, &parsed(copy, &over(amount))).await,
            end
        );
    }
}

#[tokio::test]
async fn a_redelivery_is_a_duplicate_whatever_an_enrichment_writes_into_the_message() {
    let enriched = |at: u64| json!({ "id": "p-1", "account": "a", "amount": 10, "at": at });
    for is_of_queue in [true, false] {
        let lab = Lab::new().await;
        let service = with_one_key(&lab).pipe();
        for (at, end) in [(1, PAID), (2, DUPLICATE)] {
            let event = match is_of_queue {
                true => queued(1, &enriched(at)),
                false => streamed("aws:kinesis", 1, &enriched(at)),
            };
            assert_eq!(end_of(&lab, &service, &event).await, end, "{event}");
        }
    }
}

#[tokio::test]
async fn the_parts_of_a_message_need_their_own_keys_and_then_survive_a_redelivery() {
    let parts = |stock: u64| {
        Value::from_iter(["l-1", "l-2"].map(|line| {
            let mut part = without(queued(1, &over(10)), &["body"])[0].take();
            (part["line"], part["stock"]) = (line.into(), stock.into());
            part
        }))
    };
    let lab = Lab::new().await;
    let ends = || Vec::from_iter(lab.take_reports().iter().map(|it| (it.outcome, it.reason)));
    invoke(&lab, &with_one_key(&lab).pipe(), parts(7))
        .await
        .unwrap();
    assert_eq!(ends(), [(Outcome::Failed, Some(Reason::Key)); 2]);
    let by_line = paying(&lab).pipe().key_by(|part| part["line"].to_string());
    for (stock, end) in [(7, PAID), (6, DUPLICATE)] {
        invoke(&lab, &by_line, parts(stock)).await.unwrap();
        assert_eq!(ends(), [end; 2]);
    }
    assert_eq!(lab.balance("a").await, 20);
}

#[tokio::test]
async fn a_pipe_from_a_stream_compares_with_any_retention() {
    let lab = Lab::new().await;
    let short = lab.builder().retention(Retention::days(2)).build().unwrap();
    let service = short.event(async |_: Message<Value, Event>| Ok(()));
    let service = service.pipe().key_by(|_| "p-1".to_owned());
    for (copy, amount, end) in [(1, 10, PAID), (2, 90, PASSED)] {
        let event = streamed("aws:kinesis", copy, &over(amount));
        assert_eq!(end_of(&lab, &service, &event).await, end);
    }
}

#[tokio::test]
async fn a_short_retention_is_logged_once_and_not_for_an_id_of_aws_or_a_stream() {
    let lab = Lab::new().await;
    let short = lab.builder().retention(Retention::days(7)).build().unwrap();
    let by_id = short.event(async |_: Message<Value, Event>| Ok(()));
    let by_key = by_id.clone().key_by(|_| "p-1".to_owned());
    let pipe = by_id.clone().pipe().key_by(|_| "p-2".to_owned());
    let logs = Logs::listen();
    for (service, event, end, warnings) in [
        (&by_id, sns(1, &over(10)), PAID, 0),
        (&pipe, streamed("aws:kinesis", 1, &over(10)), PAID, 0),
        (&by_key, sns(2, &over(10)), PAID, 1),
        (&by_key, sns(3, &over(90)), DUPLICATE, 1),
    ] {
        assert_eq!(end_of(&lab, service, &event).await, end);
        let text = logs.text();
        assert_eq!(text.matches("below 14 days").count(), warnings, "{text}");
    }
}

#[tokio::test]
async fn an_exception_with_a_short_retention_refuses_all_events_but_those_of_a_stream() {
    let lab = Lab::new().await;
    let short = lab
        .builder()
        .retention(Retention::days(13))
        .build()
        .unwrap();
    let by_id = short.event(async |_: Message<Value, Event>| Ok(()));
    let by_id = by_id.fingerprint_except("/sent_at").unwrap();
    let service = by_id.clone().key_by(|_| "p-1".to_owned());
    let pipe = service.clone().pipe();
    for (service, event) in [(&service, sns(1, &over(10))), (&pipe, queued(1, &over(10)))] {
        let error = invoke(&lab, service, event).await.unwrap_err();
        assert_eq!(error.kind(), lambda_idempotency::ErrorKind::Configuration);
        assert!(error.to_string().contains("below 14 days"), "{error}");
        assert!(lab.take_reports().is_empty());
    }
    assert_eq!(end_of(&lab, &by_id, &sns(1, &over(10))).await, PAID);
    for (copy, amount, end) in [(1, 10, PAID), (2, 10, DUPLICATE), (3, 90, PASSED)] {
        let mut paid = over(amount);
        paid["sent_at"] = copy.into();
        let event = streamed("aws:kinesis", copy, &paid);
        assert_eq!(end_of(&lab, &pipe, &event).await, end);
    }
}

#[tokio::test]
async fn a_new_input_transformer_fails_no_repeat() {
    let lab = Lab::new().await;
    let service = with_one_key(&lab).pipe();
    let mut reshaped = queued(2, &over(10));
    reshaped[0]["body"] = over(10);
    assert_eq!(end_of(&lab, &service, &queued(1, &over(10))).await, PAID);
    assert_eq!(end_of(&lab, &service, &reshaped).await, DUPLICATE);
}

#[tokio::test]
async fn the_type_of_an_event_and_added_fields_count() {
    let lab = Lab::new().await;
    let service = lab.idempotency().event(bank(&lab.tables));
    let service = service.key(EventKey::body("/id").unwrap());
    for (copy, kind, tenant, end) in [
        (1, "Captured", "acme", PAID),
        (2, "Captured", "acme", DUPLICATE),
        (3, "Refunded", "acme", FAILED),
        (4, "Captured", "globex", FAILED),
    ] {
        let mut event = bridge(copy, &over(10));
        (event["detail-type"], event["tenant"]) = (kind.into(), tenant.into());
        assert_eq!(end_of(&lab, &service, &event).await, end, "{event}");
    }
    let error = invoke(&lab, &service, bridge(5, &over(90)))
        .await
        .unwrap_err();
    assert!(!error.to_string().contains("added"), "{error}");
    let mut forwarded = bridge(6, &over(10));
    forwarded["forwarded_at"] = 6.into();
    let error = invoke(&lab, &service, &forwarded).await.unwrap_err();
    let advice =
        "`fingerprint_at`, after which the keys that are already used are no longer compared";
    assert!(error.to_string().contains(advice), "{error}");
    lab.take_reports();
    let advised = service.fingerprint_at("/amount").unwrap();
    assert_eq!(end_of(&lab, &advised, &forwarded).await, DUPLICATE);
}

#[tokio::test]
async fn of_s3_only_the_event_s_name_and_the_object_count_whether_they_are_read_or_not() {
    #[derive(Deserialize)]
    struct Nothing {}
    let uploaded = |copy: u64| {
        let mut event = file("s3");
        let record = &mut event["Records"][0];
        record["eventTime"] = copy.to_string().into();
        record["responseElements"]["x-amz-request-id"] = copy.to_string().into();
        record["s3"]["configurationId"] = copy.to_string().into();
        record["s3"]["object"]["sequencer"] = copy.to_string().into();
        record["s3"]["object"]["versionId"] = copy.to_string().into();
        event
    };
    for route in [direct, sns] {
        let lab = Lab::new().await;
        let blind = lab
            .idempotency()
            .event(async |_: Message<Nothing, Event>| Ok(()));
        let blind = blind.key_by(|_| "p-1".to_owned());
        assert_eq!(end_of(&lab, &blind, &route(1, &uploaded(1))).await, PAID);
        let again = route(2, &uploaded(2));
        assert_eq!(end_of(&lab, &with_one_key(&lab), &again).await, DUPLICATE);
        for field in [
            "eventName",
            "s3/bucket/name",
            "s3/object/key",
            "s3/object/size",
            "s3/object/eTag",
        ] {
            let mut other = uploaded(3);
            *other.pointer_mut(&format!("/Records/0/{field}")).unwrap() = "other".into();
            assert_eq!(
                end_of(&lab, &blind, &route(3, &other)).await,
                FAILED,
                "{field}"
            );
        }
    }
    let bridged = |copy, paid: &Value| {
        let object = json!({ "key": "k", "etag": paid["amount"], "sequencer": copy });
        let detail = json!({
            "bucket": { "name": "b" }, "object": object, "request-id": copy, "requester": "r",
        });
        bridge(copy, &detail)
    };
    assert_story(bridged, FAILED).await;
}

#[tokio::test]
async fn the_options_say_whether_a_timestamp_counts() {
    type Choose = fn(EventService<Payment>) -> EventService<Payment>;
    let choices: [(Choose, [End; 2]); 4] = [
        (|service| service, [DUPLICATE, FAILED]),
        (EventService::fingerprint_body, [FAILED, FAILED]),
        (EventService::without_fingerprint, [DUPLICATE, DUPLICATE]),
        (
            |it| it.fingerprint_except("/amount").unwrap(),
            [DUPLICATE, DUPLICATE],
        ),
    ];
    for (choose, [of_repeat, of_correction]) in choices {
        let lab = Lab::new().await;
        let service = lab.idempotency().event(bank(&lab.tables));
        let service = choose(service.key(EventKey::body("/id").unwrap()));
        for (copy, amount, end) in [(1, 10, PAID), (2, 10, of_repeat), (3, 90, of_correction)] {
            let mut paid = over(amount);
            paid["sent_at"] = copy.into();
            assert_eq!(end_of(&lab, &service, &sns(copy, &paid)).await, end);
        }
        assert_eq!(lab.balance("a").await, 10);
    }
}

#[tokio::test]
async fn an_unread_field_of_a_message_in_a_pipe_counts_and_the_error_says_so() {
    let lab = Lab::new().await;
    let service = with_one_key(&lab).pipe();
    let [first, second] = [1, 2].map(|copy| queued(copy, &json!({ "sent_at": copy })));
    assert_eq!(end_of(&lab, &service, &first).await, PAID);
    let logs = Logs::listen();
    assert_eq!(end_of(&lab, &service, &second).await, FAILED);
    for told in ["does not read count", "out with `fingerprint_except`"] {
        assert!(logs.text().contains(told), "{}", logs.text());
    }
    assert_eq!(lab.balance("a").await, 10);
}

#[tokio::test]
async fn an_exception_of_a_pipe_starts_at_the_producer_s_message() {
    let of_kafka = |copy, paid: &Value| streamed("aws:kafka", copy, paid);
    for (event, end) in [
        (queued as fn(u64, &Value) -> Value, FAILED),
        (of_kafka, PASSED),
    ] {
        let (lab, logs) = (Lab::new().await, Logs::listen());
        let service = with_one_key(&lab).pipe();
        let service = service.fingerprint_except("/sent_at").unwrap();
        for (copy, amount, end) in [(1, 10, PAID), (2, 10, DUPLICATE), (3, 90, end)] {
            let mut paid = over(amount);
            paid["sent_at"] = copy.into();
            assert_eq!(end_of(&lab, &service, &event(copy, &paid)).await, end);
        }
        assert!(logs.text().contains("starts at the producer's message"));
    }
}

#[tokio::test]
async fn nothing_is_compared_with_an_older_record_an_id_of_aws_or_a_short_retention() {
    let lab = Lab::new().await;
    let short = lab.builder().retention(Retention::days(1)).build().unwrap();
    let short = short.event(async |_: Message<Value, Event>| Ok(()));
    let short = short.key_by(|_| "short".to_owned());
    let by_id = lab
        .idempotency()
        .event(async |_: Message<Value, Event>| Ok(()));
    // A record of older code has no fingerprint.
    let older = with_one_key(&lab).without_fingerprint();
    for (first, second) in [
        (&older, &with_one_key(&lab)),
        (&by_id, &by_id),
        (&short, &short),
    ] {
        assert_eq!(end_of(&lab, first, &sns(1, &over(10))).await, PAID);
        assert_eq!(end_of(&lab, second, &sns(1, &over(90))).await, DUPLICATE);
    }
}

#[tokio::test]
async fn two_pointers_to_a_payload_in_s3_are_not_compared() {
    let lab = Lab::new().await;
    let service = with_one_key(&lab).pipe();
    for (copy, end) in [(1, PAID), (2, DUPLICATE)] {
        let class = "software.amazon.payloadoffloading.PayloadS3Pointer";
        let pointer = json!([class, { "s3BucketName": "b", "s3Key": copy }]);
        assert_eq!(end_of(&lab, &service, &queued(copy, &pointer)).await, end);
    }
}

#[tokio::test]
async fn a_stream_does_not_go_on_past_a_mere_claim_of_another_payload() {
    let (lab, hold) = (Lab::claiming_first().await, Hold::default());
    let held = hold.clone();
    let failing = lab.idempotency().event(move |_: Message<Value, Event>| {
        let hold = held.clone();
        async move {
            hold.here().await;
            Err::<(), _>(HandlerError::from("declined"))
        }
    });
    let failing = failing.pipe().key_by(|_| "p-1".to_owned());
    let correction = streamed("aws:kinesis", 2, &over(90));
    let paying = with_one_key(&lab).pipe();
    let meanwhile = async {
        hold.reached().await;
        // The wait ends with its first read, which fails.
        lab.wire
            .always("GetItem", Fault::code("AccessDeniedException"));
        assert_eq!(end_of(&lab, &paying, &correction).await, FAILED);
        lab.wire.heal();
        hold.let_go();
    };
    let first = invoke(&lab, &failing, streamed("aws:kinesis", 1, &over(10)));
    assert_eq!(tokio::join!(first, meanwhile).0.unwrap(), failures(&["1"]));
    lab.take_reports();
    assert_eq!(end_of(&lab, &paying, &correction).await, PAID);
}

#[tokio::test]
async fn stored_fingerprints_of_events_never_change() {
    let mut added = bridge(1, &over(10));
    added["tenant"] = "acme".into();
    let mut reshaped = without(queued(1, &over(10)), &["body"]);
    reshaped[0]["payment"] = over(10);
    let mut stored = Vec::new();
    for event in [
        added,
        file("s3"),
        queued(1, &over(10)),
        streamed("aws:dynamodb", 1, &over(10)),
        reshaped,
    ] {
        let lab = Lab::new().await;
        let service = match event.is_array() {
            true => with_one_key(&lab).pipe(),
            false => with_one_key(&lab),
        };
        assert_eq!(end_of(&lab, &service, &event).await, PAID);
        let record = lab.record("p-1").await.unwrap();
        let fingerprint = record["validation"].as_s().unwrap();
        // The first hash may be of the bytes, which depend on how `serde_json` orders members.
        let (scheme, hashes) = fingerprint.rsplit_once(':').unwrap();
        stored.push(format!("{scheme} {}", &hashes[32..]));
    }
    assert_eq!(
        stored,
        [
            "1:read:detail-type 6c5daedc470994e5ee80cb3608c1f26a",
            "1:read:s3 82628c237ff1faf693f3c9fb136b9987",
            "1:read:pipe:message f8032fde98c1f34994643338bdfed625",
            "1:read:pipe:object ce09f493c1cb1479ccd417e96f442b38",
            "1:read:pipe:record 18b9a2f34320b32cc893de15a718f2ae"
        ]
    );
}
