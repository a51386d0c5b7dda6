//! Records that can never be done: put aside in the transaction that completes them.

use std::sync::Arc;
use std::time::Duration;

use lambda_idempotency::stream::{KafkaRecord, KinesisRecord};
use lambda_idempotency::{
    Attempt, CallKey, Clock as _, Done, ErrorKind, HandlerError, Message, Outcome, Reason,
};
use serde_json::{Value, json};

use super::{Entry, base64, entries, event, example, idempotency, kinesis, record, sequence};
use crate::support::{CONSUMER, Fault, Lab, Logs, number, text};

const YEAR: Duration = Duration::from_hours(365 * 24);

fn hopeless_body() -> Value {
    json!({ "id": "never", "fails": "always" })
}

fn hopeless(number: usize) -> Value {
    record(number, "k", &hopeless_body())
}

async fn charge_and_fail(message: Message<Value, KinesisRecord>) -> Result<(), HandlerError> {
    message
        .step("charge", async |_: String| Ok::<_, HandlerError>(7))
        .await?;
    Err("later".into())
}

#[tokio::test]
async fn a_permanent_error_parks_the_record_and_the_shard_goes_on() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let service = kinesis(&lab).park_permanent(&parked);
    let logs = Logs::listen();
    let mut records = entries(0..2);
    records.insert(1, hopeless(5));
    records.push(record(6, "k", &json!({ "id": "e-6" })));
    for _ in 0..2 {
        lab.stream(&service, &event(&records)).await.unwrap();
        lab.assert_counted(&["e-0", "e-1", "e-6"]).await;
        assert_eq!(lab.count(&parked).await, 1);
    }
    let key = format!("entries#shardId-000000000000#{}", sequence(5));
    let item = lab
        .item(&parked, &format!("{CONSUMER}#{key}"))
        .await
        .unwrap();
    assert_eq!(item["reason"], text("the handler failed: never"));
    assert_eq!(item["payload"], text(&hopeless_body().to_string()));
    assert_eq!(item["redrive_key"], text(&format!("{key}#redrive")));
    assert_eq!(item["consumer"], text(CONSUMER));
    assert_eq!(item["source"], text("kinesis"));
    assert_eq!(
        item["record"],
        text(&format!("shardId-000000000000:{}", sequence(5)))
    );
    assert_eq!(item["stream"], text(super::STREAM));
    assert_eq!(item["sent_at_ms"], number(1_790_000_000_500));
    assert_eq!(item["parked_at"], number(lab.clock.seconds()));
    let reports = lab.take_reports();
    let mut of_it = reports.iter().filter(|told| told.position == Some(1));
    let first = of_it.next().unwrap();
    assert_eq!(
        (first.outcome, first.reason),
        (Outcome::Completed, Some(Reason::Parked))
    );
    assert_eq!(first.error.as_deref(), Some("the handler failed: never"));
    // The first report is lost if the function dies after the commit.
    let again = of_it.next().unwrap();
    assert_eq!(
        (again.outcome, again.reason),
        (Outcome::Duplicate, Some(Reason::Parked))
    );
    assert!(logs.levels().contains(&tracing::Level::ERROR));
}

#[tokio::test]
async fn a_record_whose_step_has_no_readable_result_is_parked() {
    let lab = Lab::claiming_first().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let service = lab
        .builder()
        .strict_steps()
        .build()
        .unwrap()
        .kinesis(async |message: Message<Entry, KinesisRecord>| {
            let call = async |_| Ok::<_, HandlerError>("x".repeat(70_000));
            message.step("report", call).await?;
            Ok(())
        })
        .park_permanent(&parked);
    lab.stream(&service, &event(&entries(0..1))).await.unwrap();
    let told = lab.take_report();
    assert_eq!(told.reason, Some(Reason::Parked));
    assert!(told.error.unwrap().contains("larger than 64 KB"));
    assert_eq!(lab.count(&parked).await, 1);
}

#[tokio::test]
async fn without_a_table_a_permanent_error_fails_like_any_other() {
    let lab = Lab::new().await;
    let error = lab.stream(&kinesis(&lab), &event(&[hopeless(0)])).await;
    assert!(error.is_err());
    assert_eq!(lab.records().await, 0);
}

#[tokio::test]
async fn only_permanent_errors_are_parked() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let service = kinesis(&lab).park_permanent(&parked);
    let records = [record(0, "k", &json!({ "id": "never", "fails": "now" }))];
    assert!(lab.stream(&service, &event(&records)).await.is_err());
    assert_eq!(lab.count(&parked).await, 0);
}

#[tokio::test]
async fn a_body_that_is_unreadable_or_has_no_key_is_parked_under_the_identity() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let service = kinesis(&lab)
        .key_by(|entry: &Entry| Some(entry.id.clone()).filter(|id| id != "none"))
        .park_permanent(&parked);
    let mut records = entries(0..4);
    records[0]["kinesis"]["data"] = base64(b"not JSON").into();
    records[1]["kinesis"]["data"] = base64(&[0xff, 0]).into();
    records[2] = record(2, "k-2", &json!({ "id": "none" }));
    lab.stream(&service, &event(&records)).await.unwrap();
    lab.assert_counted(&["e-3"]).await;
    let items = lab.items(&parked).await;
    assert_eq!(items.len(), 3);
    assert!(items.iter().any(|item| item["payload"] == text("not JSON")));
    assert!(items.iter().any(|item| item["payload"].is_b()));
    let ids = items.iter().map(|item| item["id"].as_s().unwrap());
    assert!(ids.clone().all(|id| id.contains("shardId-")), "{items:?}");
}

#[tokio::test]
async fn a_parked_record_without_an_ordering_key_lets_those_behind_it_run() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let service = kinesis(&lab).park_permanent(&parked);
    let mut records = entries(0..3);
    records[1]["kinesis"]["partitionKey"] = 7.into();
    lab.stream(&service, &event(&records)).await.unwrap();
    lab.assert_counted(&["e-0", "e-2"]).await;
    assert_eq!(lab.count(&parked).await, 1);
}

#[tokio::test]
async fn a_record_that_can_not_be_parked_is_not_completed() {
    let lab = Lab::new().await;
    let service = kinesis(&lab).park_permanent("no-such-table");
    let error = lab.stream(&service, &event(&[hopeless(0)])).await;
    assert!(error.is_err());
    let report = lab.take_report();
    assert_eq!(report.reason, Some(Reason::Store));
    let error = report.error.unwrap();
    for part in ["no-such-table", "while parking", "failed: never"] {
        assert!(error.contains(part), "{error}");
    }
    assert_eq!(lab.records().await, 0);
}

#[tokio::test]
async fn a_lost_reply_parks_the_record_once() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let service = kinesis(&lab).park_permanent(&parked);
    lab.wire.next(crate::support::COMMIT, Fault::LostReply);
    lab.stream(&service, &event(&[hopeless(0)])).await.unwrap();
    assert_eq!(lab.take_report().reason, Some(Reason::Parked));
    assert_eq!(lab.count(&parked).await, 1);
}

#[tokio::test]
async fn a_parked_change_has_both_images_and_its_place() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    // The handler takes another type than the items have.
    let service = idempotency(&lab)
        .dynamodb_stream(async |_: lambda_idempotency::stream::Changed<Vec<u8>>| Ok(()))
        .park_permanent(&parked);
    lab.stream(&service, &example("dynamodb")).await.unwrap();
    let items = lab.items(&parked).await;
    assert_eq!(items.len(), 4);
    let payloads = items.iter().map(|item| item["payload"].as_s().unwrap());
    let payloads: Vec<Value> = payloads
        .map(|text| serde_json::from_str(text).unwrap())
        .collect();
    let modified = payloads
        .iter()
        .find(|payload| payload["OldImage"].is_object() && payload["NewImage"].is_object());
    assert_eq!(modified.unwrap()["NewImage"]["amount"]["N"], "60");
    for name in ["key", "stream", "sequence_number", "is_expiry"] {
        assert!(items.iter().all(|item| item.contains_key(name)), "{name}");
    }
}

#[tokio::test]
async fn a_correction_of_a_parked_record_is_parked_with_the_same_redrive_key() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let service = kinesis(&lab)
        .key_by(|entry: &Entry| entry.id.clone())
        .park_permanent(&parked);
    // The correction is outside of the fingerprint.
    let service = service.fingerprint_at("/id").unwrap();
    let corrected = |number| record(number, "k", &json!({ "id": "never" }));
    // A second sending is a duplicate. A correction meets the key in its own batch, or in a later one.
    for (records, items) in [
        (vec![hopeless(0), hopeless(1), corrected(2)], 2),
        (vec![hopeless(1), corrected(2), corrected(3)], 3),
    ] {
        lab.stream(&service, &event(&records)).await.unwrap();
        assert_eq!(lab.count(&parked).await, items);
        let reports = lab.take_reports();
        assert_eq!(reports[1].outcome, Outcome::Duplicate);
        assert_eq!(reports[2].reason, Some(Reason::Parked));
        assert!(reports.iter().all(|report| report.result.is_none()));
    }
    for item in lab.items(&parked).await {
        assert_eq!(item["redrive_key"], text("never#redrive"));
        assert_eq!(item["key"], text("k"));
    }
}

#[tokio::test]
async fn a_parked_item_is_neither_taken_for_done_nor_replaced() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let service = kinesis(&lab)
        .key_by(|_| "p".to_owned())
        .park_permanent(&parked);
    let logs = Logs::listen();
    for number in 0..2 {
        lab.clock.advance(11 * YEAR);
        lab.stream(&service, &event(&[hopeless(number)]))
            .await
            .unwrap();
    }
    assert_eq!(lab.count(&parked).await, 2);
    let reasons: Vec<_> = lab.take_reports().iter().map(|one| one.reason).collect();
    assert_eq!(reasons, [Some(Reason::Parked); 2]);
    // The second record has found the first one's item, but no `or_else` was committed.
    assert!(!logs.text().contains("alternative"), "{}", logs.text());
    let (key, deadline) = (
        CallKey::of_message("p"),
        lab.clock.now() + Duration::from_secs(30),
    );
    let refused = idempotency(&lab)
        .run(key, &(), deadline, async |_| Ok(()))
        .await;
    let error = refused.unwrap_err().to_string();
    assert!(error.ends_with("of that parked item"), "{error}");
}

#[tokio::test]
async fn an_unreadable_record_and_its_second_sending_take_effect_once() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let service = kinesis(&lab)
        .key_by(|entry: &Entry| entry.id.clone())
        .park_permanent(&parked);
    let unreadable = record(0, "k", &json!({ "id": "e-1", "fails": 0 }));
    lab.stream(&service, &event(&[unreadable])).await.unwrap();
    assert!(!lab.items(&parked).await[0].contains_key("redrive_key"));
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let work = async |_| Ok(super::count(&lab.tables.accounts, "e-1"));
    idempotency(&lab)
        .run(CallKey::of_message("e-1"), &(), deadline, work)
        .await
        .unwrap();
    lab.stream(&service, &event(&entries(1..2))).await.unwrap();
    lab.assert_counted(&["e-1"]).await;
}

#[tokio::test]
async fn a_record_that_became_unreadable_is_parked_with_its_steps() {
    let lab = Lab::claiming_first().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let charging = idempotency.kinesis(charge_and_fail);
    let event = event(&entries(0..1));
    lab.stream(&charging, &event).await.unwrap_err();
    let stricter = idempotency.kinesis(async |_: Message<u32, KinesisRecord>| Ok(()));
    lab.stream(&stricter.park_permanent(&parked), &event)
        .await
        .unwrap();
    let item = lab.items(&parked).await.remove(0);
    assert!(item["reason"].as_s().unwrap().contains("had taken effect"));
}

#[tokio::test]
async fn a_correction_of_a_header_is_parked() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let service = idempotency(&lab)
        .kafka(async |_: Message<Value, KafkaRecord>| Err::<(), _>(HandlerError::permanent("no")))
        .key_by(|_| "p".to_owned())
        .park_permanent(&parked);
    let records = [(1, b"EURO".as_slice()), (2, b"EURO"), (3, b"EUR")].map(|(offset, currency)| {
        json!({
            "topic": "t", "partition": 0, "offset": offset, "timestamp": 1, "value": "e30=",
            "headers": [{ "currency": currency }],
        })
    });
    let event =
        json!({ "eventSource": "aws:kafka", "eventSourceArn": "a", "records": { "t-0": records } });
    lab.stream(&service, &event).await.unwrap();
    assert_eq!(lab.count(&parked).await, 2);
}

#[tokio::test]
async fn a_run_under_the_key_of_a_message_continues_only_its_own_results() {
    let lab = Lab::claiming_first().await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let service = idempotency
        .kinesis(charge_and_fail)
        .key_by(|_| "charged".to_owned());
    let service = service.fingerprint_at("/id").unwrap();
    lab.stream(&service, &event(&entries(0..1)))
        .await
        .unwrap_err();
    for (key, kind) in [
        ("charged", ErrorKind::PayloadMismatch),
        ("charged", ErrorKind::PayloadMismatch),
        ("new", ErrorKind::Handler),
        ("new", ErrorKind::Handler),
    ] {
        let work = async |attempt: Attempt| {
            attempt
                .step("charge", async |_: String| Ok::<_, HandlerError>(900))
                .await?;
            Err::<(), _>(HandlerError::from("later"))
        };
        let deadline = lab.clock.now() + Duration::from_secs(30);
        let run = idempotency.run(CallKey::of_message(key), &900, deadline, work);
        let error = run.await.unwrap_err();
        assert_eq!(error.kind(), kind);
    }
    // The refused runs have left the results with their payload.
    lab.take_reports();
    lab.stream(&service, &event(&entries(1..2)))
        .await
        .unwrap_err();
    assert_eq!(lab.take_report().reason, Some(Reason::PayloadMismatch));
}

#[tokio::test]
async fn a_correction_of_how_a_number_is_written_is_parked() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let service = kinesis(&lab).key_by(|_| "p".to_owned());
    let records = [(0, json!(4.0)), (1, json!(4))].map(|(number, amount)| {
        let mut body = hopeless_body();
        body["amount"] = amount;
        record(number, "k", &body)
    });
    lab.stream(&service.park_permanent(&parked), &event(&records))
        .await
        .unwrap();
    assert_eq!(lab.count(&parked).await, 2);
}

#[tokio::test]
async fn a_parked_key_takes_effect_once_however_long_its_item_waits() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let service = kinesis(&lab)
        .key_by(|entry: &Entry| entry.id.clone())
        .park_permanent(&parked);
    lab.stream(&service, &event(&[hopeless(0)])).await.unwrap();
    let correction = event(&[record(1, "k", &json!({ "id": "never" }))]);
    for _ in 0..2 {
        lab.clock.advance(YEAR);
        lab.stream(&service, &correction).await.unwrap();
        let deadline = lab.clock.now() + Duration::from_secs(30);
        let work = async |_| Ok(super::count(&lab.tables.accounts, "never"));
        idempotency(&lab)
            .run("never#redrive", &(), deadline, work)
            .await
            .unwrap();
    }
    lab.assert_counted(&["never"]).await;
}

#[tokio::test]
async fn a_record_that_was_parked_as_unreadable_does_not_run_after_a_fix() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let event = event(&entries(0..1));
    let broken = kinesis(&lab).key_by(|_| None).park_permanent(&parked);
    lab.stream(&broken, &event).await.unwrap();
    let fixed = broken.key_by(|entry: &Entry| entry.id.clone());
    lab.stream(&fixed, &event).await.unwrap();
    lab.wire.always("BatchGetItem", Fault::Throttled);
    lab.wire.next("GetItem", Fault::Throttled);
    lab.stream(&fixed, &event).await.unwrap();
    lab.wire.always("GetItem", Fault::Throttled);
    lab.stream(&fixed, &event).await.unwrap_err();
    lab.assert_counted(&[]).await;
}

#[tokio::test]
async fn a_message_of_a_queue_under_a_parked_key_is_no_duplicate() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let key = |entry: &super::Entry| entry.id.clone();
    let service = kinesis(&lab).key_by(key).park_permanent(&parked);
    let never = record(0, "k", &json!({"id": "a", "fails": "always"}));
    lab.stream(&service, &event(&[never])).await.unwrap();
    lab.take_report();

    let service = super::idempotency(&lab)
        .sqs(super::counting(&lab))
        .key_by(key);
    let corrected = crate::support::Record::new("m", json!({"id": "a"}));
    lab.failures(&service, crate::support::batch([corrected]))
        .await;
    assert_eq!(lab.take_report().reason, Some(Reason::PayloadMismatch));
}

#[tokio::test]
async fn a_value_that_is_not_base64_is_parked_as_it_was_written() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let kafka = idempotency(&lab)
        .kafka(super::counting(&lab))
        .park_permanent(&parked);
    let kinesis = kinesis(&lab).park_permanent(&parked);
    for (number, value) in [(0, json!("{}")), (1, json!({}))] {
        let record = json!({ "topic": "t", "partition": 0, "offset": number, "timestamp": 1, "value": value });
        let of_kafka = json!({ "eventSourceArn": "a", "records": { "t-0": [record] } });
        lab.stream(&kafka, &of_kafka).await.unwrap();
        let mut record = hopeless(number);
        record["kinesis"]["data"] = value;
        lab.stream(&kinesis, &event(&[record])).await.unwrap();
    }
    let items = lab.items(&parked).await;
    let payloads: Vec<_> = items.iter().map(|item| &item["payload"]).collect();
    assert_eq!(payloads, [&text("{}"); 4]);
}

#[tokio::test]
async fn an_error_in_place_of_a_refused_step_parks_nothing() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let declining = async |message: Message<Value, KinesisRecord>| {
        let charge = charge_and_fail(message).await;
        charge.map_err(|_| HandlerError::permanent("declined"))
    };
    let service = idempotency(&lab).kinesis(declining).park_permanent(&parked);
    lab.stream(&service, &event(&entries(0..1)))
        .await
        .unwrap_err();
    assert_eq!(lab.count(&parked).await, 0);
    assert!(
        lab.take_report()
            .error
            .unwrap()
            .contains("`.strict_steps()`")
    );
}

#[tokio::test]
async fn a_run_is_not_advised_to_continue_the_steps_of_another_run() {
    let lab = Lab::claiming_first().await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let work = async |attempt: Attempt| {
        attempt
            .step("charge", async |_| Ok::<_, HandlerError>(7))
            .await?;
        Err::<(), _>(HandlerError::from("later"))
    };
    let deadline = lab.clock.now() + Duration::from_secs(30);
    for (amount, kind) in [(10, ErrorKind::Handler), (500, ErrorKind::PayloadMismatch)] {
        let key = CallKey::of_message("p");
        let error = idempotency
            .run(key, &amount, deadline, work)
            .await
            .unwrap_err();
        assert_eq!(error.kind(), kind);
        assert!(!error.to_string().contains("pass `&()`"), "{error}");
    }
}

#[tokio::test]
async fn a_record_with_a_huge_key_is_parked() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let service = kinesis(&lab)
        .key_by(|entry| entry.id.clone())
        .park_permanent(&parked);
    let body = json!({ "id": "x".repeat(210_000), "fails": "always" });
    lab.stream(&service, &event(&[record(0, "k", &body)]))
        .await
        .unwrap();
    assert_eq!(lab.count(&parked).await, 1);
}

#[tokio::test]
async fn parking_in_the_table_of_records_is_refused_at_once() {
    let lab = Lab::new().await;
    for builder in [lab.builder(), lab.builder_on(Arc::new(lab.store()))] {
        let service = builder.build().unwrap().kinesis(super::counting(&lab));
        let service = service.park_permanent(&lab.tables.records);
        let refused = lab.stream(&service, &event(&entries(0..1))).await;
        assert_eq!(refused.unwrap_err().kind(), ErrorKind::Configuration);
    }
    assert!(lab.wire.take_operations().is_empty());
}

#[tokio::test]
async fn parking_does_not_advise_undoing_a_call_that_the_redrive_continues() {
    let lab = Lab::claiming_first().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let records = event(&entries(0..1));
    lab.stream(&idempotency.kinesis(charge_and_fail), &records)
        .await
        .unwrap_err();
    let frozen =
        async |_: Message<Value, KinesisRecord>| Err::<(), _>(HandlerError::permanent("frozen"));
    let logs = Logs::listen();
    lab.stream(
        &idempotency.kinesis(frozen).park_permanent(&parked),
        &records,
    )
    .await
    .unwrap();
    let log = logs.text();
    assert!(
        log.contains("had taken effect") && !log.contains("undone"),
        "{log}"
    );
}

#[tokio::test]
async fn a_redrive_key_has_one_record_in_both_of_its_forms() {
    let lab = Lab::new().await;
    let (idempotency, deadline) = (lab.idempotency(), lab.clock.now() + Duration::from_secs(30));
    for (key, done) in [
        (
            CallKey::of_message("p#redrive#unmarked"),
            Done::Completed(()),
        ),
        ("p#redrive#unmarked".into(), Done::Duplicate(Some(()))),
    ] {
        assert_eq!(
            idempotency
                .run(key, &(), deadline, async |_| Ok(()))
                .await
                .unwrap(),
            done
        );
    }
}

#[cfg(feature = "sqs-visibility")]
#[tokio::test]
async fn a_decoder_that_asks_for_a_retry_parks_nothing() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let later = |_: &KinesisRecord| Err(HandlerError::retry_after(YEAR, "no schema yet"));
    let service = idempotency(&lab).kinesis_with(later, super::counting(&lab));
    let service = service.park_permanent(&parked);
    for service in [service.clone(), service.key_by(|entry| entry.id.clone())] {
        for records in [entries(0..1), entries(0..3)] {
            lab.stream(&service, &event(&records)).await.unwrap_err();
        }
    }
    assert_eq!(lab.count(&parked).await, 0);
}
