//! What the handler, the observer and the log learn about a stream record.

use std::sync::mpsc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use lambda_idempotency::stream::{Changed, KafkaRecord, KinesisRecord};
use lambda_idempotency::{Clock as _, Message, Outcome, Report};
use serde_json::{Value, json};

use super::{Entry, SHARD, entries, event, example, idempotency, kinesis, record, sequence};
use crate::support::{Lab, Logs};

fn at(millis: u64) -> Option<SystemTime> {
    UNIX_EPOCH.checked_add(Duration::from_millis(millis))
}

#[tokio::test]
async fn a_record_of_kinesis_tells_its_place_and_its_time() {
    let (lab, (tell, seen)) = (Lab::new().await, mpsc::channel());
    let service = idempotency(&lab).kinesis(move |message: Message<Value, KinesisRecord>| {
        tell.send(message).unwrap();
        async { Ok(()) }
    });
    lab.stream(&service, &event(&entries(7..8))).await.unwrap();
    let message = seen.try_recv().unwrap();
    let record = message.source();
    assert_eq!(record.stream_name(), Some("entries"));
    assert_eq!(record.shard_id(), Some(SHARD));
    assert_eq!(record.sequence_number(), Some(&*sequence(7)));
    assert_eq!(record.partition_key(), Some("k-7"));
    assert_eq!(record.arrived_at(), at(1_790_000_000_500));
    assert_eq!(message.origin().sent_at, record.arrived_at());
}

#[tokio::test]
async fn a_record_of_kafka_tells_its_place_and_its_time() {
    let (lab, (tell, seen)) = (Lab::new().await, mpsc::channel());
    let service = idempotency(&lab).kafka(move |message: Message<Value, KafkaRecord>| {
        tell.send(message).unwrap();
        async { Ok(()) }
    });
    let mut entry = super::kafka::entry(41, Some("k"), &json!({}));
    entry["partition"] = 7.into();
    let event = super::kafka::event(&json!({ "entries-7": [entry] }));
    lab.stream(&service, &event).await.unwrap();
    let message = seen.try_recv().unwrap();
    let record = message.source();
    assert_eq!(record.topic(), Some("entries"));
    assert_eq!((record.partition(), record.offset()), (Some(7), Some(41)));
    assert_eq!(record.sent_at(), at(1_790_000_000_000));
    assert_eq!(message.origin().sent_at, record.sent_at());
}

#[tokio::test]
async fn a_change_tells_its_place_and_its_time() {
    let (lab, (tell, seen)) = (Lab::new().await, mpsc::channel());
    let service = idempotency(&lab).dynamodb_stream(move |message: Changed<Value>| {
        tell.send(message).unwrap();
        async { Ok(()) }
    });
    let insert = example("dynamodb")["Records"][0].take();
    lab.stream(&service, &event(&[insert])).await.unwrap();
    let message = seen.try_recv().unwrap();
    let record = message.source();
    assert_eq!(record.table(), Some("orders"));
    assert_eq!(record.event_id(), Some("cfcd208495d565ef66e7dff9f98764da"));
    let number = "4421584500000000017450439091";
    assert_eq!(record.sequence_number(), Some(number));
    assert_eq!(record.changed_at(), at(1_767_603_781_000));
    assert_eq!(message.origin().sent_at, record.changed_at());
}

#[tokio::test]
async fn the_age_of_a_record_counts_from_its_arrival_in_the_stream() {
    let (lab, (tell, ages)) = (Lab::new().await, mpsc::channel());
    let observer = move |report: &Report| tell.send((report.outcome, report.age)).unwrap();
    let idempotency = lab.builder().observer(observer).build().unwrap();
    let service = idempotency.kinesis(super::counting(&lab));
    let (mut records, arrived) = (entries(0..1), lab.clock.seconds() - 90);
    records[0]["kinesis"]["approximateArrivalTimestamp"] = arrived.into();
    for outcome in [Outcome::Completed, Outcome::Duplicate] {
        lab.clock.advance(Duration::from_secs(5));
        let age = lab.clock.now().duration_since(at(arrived * 1_000).unwrap());
        lab.stream(&service, &event(&records)).await.unwrap();
        assert_eq!(ages.try_recv(), Ok((outcome, Some(age.unwrap()))));
    }
}

#[tokio::test]
async fn the_log_shows_the_default_key_of_a_record_but_no_key_from_its_body() {
    let lab = Lab::new().await;
    let body = json!({ "id": "alice@example.org", "fails": "now" });
    let by_body = kinesis(&lab)
        .key_by(|entry: &Entry| entry.id.clone())
        .park_permanent("parked");
    let default_key = format!("entries#{SHARD}#{}", sequence(0));
    for (service, is_shown) in [(kinesis(&lab), true), (by_body, false)] {
        let logs = Logs::listen();
        let event = event(&[record(0, "k", &body)]);
        lab.stream(&service, &event).await.unwrap_err();
        let log = logs.text() + &logs.debug_lines().concat();
        assert!(log.contains("record_id="), "{log}");
        assert_eq!(log.contains(&default_key), is_shown, "{log}");
        assert!(!log.contains("alice"), "{log}");
        // A stream carries no trace.
        assert!(!log.contains("aws_trace_header"), "{log}");
    }
}
