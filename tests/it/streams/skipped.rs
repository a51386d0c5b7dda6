//! A stream or a pipe saves a record before it skips it (G7).

use std::future::ready;
use std::time::Duration;

use futures_util::future::join_all;
use lambda_idempotency::stream::{Change, Changed, KafkaRecord, KinesisRecord, StreamService};
use lambda_idempotency::{
    Claim, Clock as _, Event, Idempotency, Message, Outcome, Reason, Retention, Transaction, Update,
};
use lambda_idempotency_testing::wire::Which;
use serde_json::{Value, json};

use super::{SHARD, STREAM, base64, event, example, idempotency, kafka, record, sequence};
use crate::conditions::failed::passing::{store, storing, story};
use crate::events::invoke;
use crate::support::{CONSUMER, Fault, Item, Lab, Logs, number};

const COMPLETED: (Outcome, Option<Reason>) = (Outcome::Completed, None);
const SKIPPED: (Outcome, Option<Reason>) = (Outcome::Skipped, Some(Reason::PayloadMismatch));

fn outcomes(lab: &Lab) -> Vec<(Outcome, Option<Reason>)> {
    let reports = lab.take_reports().into_iter();
    Vec::from_iter(reports.map(|report| (report.outcome, report.reason)))
}

async fn saved_records(lab: &Lab) -> Vec<Item> {
    let prefix = format!("{CONSUMER}#%run#skipped#");
    let mut records = lab.items(&lab.tables.records).await;
    records.retain(|record| record["id"].as_s().unwrap().starts_with(&prefix));
    records
}

async fn saved(lab: &Lab) -> Vec<Value> {
    let content = |record: Item| serde_json::from_str(record["data"].as_s().unwrap()).unwrap();
    saved_records(lab).await.into_iter().map(content).collect()
}

fn sale(id: &str, amount: u64) -> Value {
    json!({ "id": id, "amount": amount })
}

/// Returns a sale, its correction, and another sale.
fn corrected(correction: &Value) -> Value {
    event(&[
        record(0, "k", &sale("a", 100)),
        record(1, "k", correction),
        record(2, "k", &sale("b", 1)),
    ])
}

fn sales(lab: &Lab, idempotency: &Idempotency) -> StreamService<Value, KinesisRecord> {
    let table = lab.tables.accounts.clone();
    let service = idempotency.kinesis(move |message: Message<Value, KinesisRecord>| {
        let total = Update::of(&table).key("id", "total").add("amount :amount");
        let total = total.value(":amount", &message.body["amount"]);
        ready(Ok(Transaction::new().write(total)))
    });
    service.key_by(|sale: &Value| sale["id"].as_str().map(str::to_owned))
}

async fn assert_total(lab: &Lab, total: u64) {
    let item = lab.item(&lab.tables.accounts, "total").await.unwrap();
    assert_eq!(item["amount"], number(total));
}

fn saved_correction() -> Value {
    json!({
        "position": format!("{SHARD}:{}", sequence(1)),
        "stream": STREAM,
        "key": "k",
        "payload": sale("a", 110).to_string(),
    })
}

#[tokio::test]
async fn a_correction_is_saved_once_and_the_error_names_its_record() {
    let (lab, logs) = (Lab::new().await, Logs::listen());
    let service = sales(&lab, &idempotency(&lab));
    let batch = corrected(&sale("a", 110));
    lab.stream(&service, &batch).await.unwrap();
    assert_eq!(outcomes(&lab), [COMPLETED, SKIPPED, COMPLETED]);
    let records = saved_records(&lab).await;
    assert!(logs.text().contains(records[0]["id"].as_s().unwrap()));

    lab.clock.advance(Duration::from_mins(5));
    lab.stream(&service, &batch).await.unwrap();
    assert_eq!(outcomes(&lab)[1], SKIPPED);
    assert_eq!(saved_records(&lab).await, records);
    assert_eq!(saved(&lab).await, [saved_correction()]);
    assert_total(&lab, 101).await;
}

#[tokio::test]
async fn a_saved_correction_is_skipped_again_unless_it_gets_a_new_key() {
    let lab = Lab::new().await;
    let service = sales(&lab, &idempotency(&lab));
    let batch = corrected(&sale("a", 110));
    lab.stream(&service, &batch).await.unwrap();
    lab.take_reports();

    lab.clock.advance(Duration::from_hours(30 * 24));
    let content = saved(&lab).await.remove(0);
    let mut body: Value = serde_json::from_str(content["payload"].as_str().unwrap()).unwrap();
    let as_it_is = record(3, "k", &body);
    body["id"] = "a-corrected".into();
    let batch = event(&[as_it_is, record(4, "k", &body)]);
    lab.stream(&service, &batch).await.unwrap();
    assert_eq!(outcomes(&lab), [SKIPPED, COMPLETED]);
}

#[tokio::test]
async fn it_is_kept_for_the_retention_but_for_at_least_60_days() {
    for (retention, kept) in [(1, 60), (90, 90)] {
        let lab = Lab::new().await;
        let builder = lab.builder().retention(Retention::days(retention));
        let service = sales(&lab, &builder.build().unwrap());
        let batch = corrected(&sale("a", 110));
        lab.stream(&service, &batch).await.unwrap();
        let now = lab.clock.now().duration_since(std::time::UNIX_EPOCH);
        let expiration = now.unwrap().as_secs() + Retention::days(kept).as_secs();
        assert_eq!(
            saved_records(&lab).await[0]["expiration"],
            number(expiration)
        );
    }
}

#[tokio::test]
async fn no_failed_request_lets_a_batch_succeed_without_its_saved_record() {
    let batch = corrected(&sale("a", 110));
    let lab = Lab::new().await;
    let service = sales(&lab, &idempotency(&lab));
    lab.stream(&service, &batch).await.unwrap();
    let requests = lab.wire.count();
    let reported = lab.take_reports().into_iter().map(|report| report.requests);
    assert_eq!(reported.sum::<u32>() as usize, requests);

    let denied = Fault::code("AccessDeniedException");
    for fault in [Fault::LostReply, Fault::Reset, denied] {
        for request in 0..requests {
            let lab = Lab::new().await;
            let service = sales(&lab, &idempotency(&lab));
            lab.wire.next(Which::Number(request), fault.clone());
            if lab.stream(&service, &batch).await.is_err() {
                lab.clock.advance(Duration::from_mins(1));
                lab.stream(&service, &batch).await.unwrap();
            }
            assert_eq!(
                saved(&lab).await,
                [saved_correction()],
                "{fault:?} {request}"
            );
            assert_total(&lab, 101).await;
        }
    }
}

#[tokio::test]
async fn many_invocations_at_once_save_it_once() {
    let lab = Lab::new().await;
    let first = event(&[record(0, "k", &sale("a", 100))]);
    let services = Vec::from_iter((0..8).map(|_| sales(&lab, &idempotency(&lab))));
    lab.stream(&services[0], &first).await.unwrap();
    let correction = event(&[record(1, "k", &sale("a", 110))]);
    let invocations = services
        .iter()
        .map(|service| lab.stream(service, &correction));
    assert!(join_all(invocations).await.iter().all(Result::is_ok));
    assert_eq!(saved(&lab).await, [saved_correction()]);
}

#[tokio::test]
async fn a_record_that_is_too_large_to_save_blocks_its_shard_until_parking_is_on() {
    let (lab, logs) = (Lab::new().await, Logs::listen());
    let mut correction = sale("a", 110);
    correction["note"] = "n".repeat(450_000).into();
    let batch = corrected(&correction);
    let service = sales(&lab, &idempotency(&lab));
    lab.stream(&service, &batch).await.unwrap_err();
    let ends = Vec::from_iter(outcomes(&lab).into_iter().map(|(outcome, _)| outcome));
    assert_eq!(
        ends,
        [Outcome::Completed, Outcome::Failed, Outcome::Unprocessed]
    );
    let text = logs.text();
    for part in [
        "while saving the record",
        "size",
        "turn on parking",
        "fingerprint_except",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
    assert!(saved(&lab).await.is_empty());

    let parked = lab.create_table("parked", &["id"]).await;
    let service = service.park_permanent(&parked);
    lab.stream(&service, &batch).await.unwrap();
    assert_ne!(lab.count(&parked).await, 0);
    assert_total(&lab, 101).await;
}

#[tokio::test]
async fn a_tie_in_kafka_is_saved_with_its_binary_data_in_base64() {
    let lab = Lab::new().await;
    let table = lab.tables.payments.clone();
    let service = idempotency(&lab)
        .kafka(move |message: Message<Value, KafkaRecord>| ready(Ok(store(&table, &message.body))));
    let [first, tie, ..] = story();
    let mut entries = [kafka::entry(0, None, &first), kafka::entry(1, None, &tie)];
    entries[1]["headers"] = json!([{ "trace": [255, 0] }]);
    let batch = kafka::event(&json!({ "entries-0": entries }));
    for _ in 0..2 {
        lab.stream(&service, &batch).await.unwrap();
    }
    let expected = json!({
        "position": "entries-0:1",
        "key": null,
        "headers": [["trace", { "base64": base64(&[255, 0]) }]],
        "payload": tie.to_string(),
    });
    assert_eq!(saved(&lab).await, [expected]);
}

#[tokio::test]
async fn a_change_of_an_item_is_saved_once_whatever_the_order_of_its_attributes() {
    let lab = Lab::new().await;
    let service = idempotency(&lab).dynamodb_stream(|_: Changed<Value>| ready(Ok(())));
    let service = service.key_by(|_: &Change<Value>| "one key".to_owned());
    let mut batch = example("dynamodb");
    batch["Records"].as_array_mut().unwrap().truncate(2);
    batch["Records"][1]["dynamodb"]["NewImage"] = "IMAGE".into();
    let service = service.in_order();
    for image in [
        r#"{"a":{"N":"10"},"b":{"S":"x"}}"#,
        r#"{"b":{"S":"x"},"a":{"N":"10"}}"#,
    ] {
        let text = batch.to_string().replace("\"IMAGE\"", image);
        let event: lambda_idempotency::stream::StreamEvent = serde_json::from_str(&text).unwrap();
        let context = crate::support::context(lab.clock.now() + Duration::from_secs(30));
        service.process(event, &context).await.unwrap();
        assert_eq!(outcomes(&lab)[1], SKIPPED);
    }
    let [content] = saved(&lab).await.try_into().unwrap();
    let payload: Value = serde_json::from_str(content["payload"].as_str().unwrap()).unwrap();
    assert_eq!(payload["NewImage"]["a"], json!({ "N": "10" }));
}

#[tokio::test]
async fn a_pipe_saves_its_whole_record_once_although_a_broker_marks_each_delivery() {
    for source in ["aws:kinesis", "aws:kafka", "aws:amq", "aws:rmq"] {
        let lab = Lab::new().await;
        let service = idempotency(&lab).event(|_: Message<Value, Event>| ready(Ok(())));
        let service = service.key_by(|_| "a".to_owned()).pipe();
        let piped = |number: u64, amount, delivery: u64| {
            let data = base64(sale("a", amount).to_string().as_bytes());
            let mut record = match source {
                "aws:kinesis" => json!({ "eventID": number.to_string(), "data": data }),
                "aws:kafka" => json!({ "offset": number, "value": data }),
                "aws:amq" => json!({
                    "messageID": number.to_string(), "data": data,
                    "redelivered": delivery > 1, "brokerOutTime": delivery,
                }),
                _ => json!({
                    "data": data, "redelivered": delivery > 1,
                    "basicProperties": { "headers": { "x-delivery-count": delivery } },
                }),
            };
            record["eventSource"] = source.into();
            record["enriched"] = 4000.into();
            record
        };
        for record in [piped(1, 100, 1), piped(2, 110, 1), piped(2, 110, 2)] {
            invoke(&lab, &service, json!([record])).await.unwrap();
        }
        assert_eq!(outcomes(&lab), [COMPLETED, SKIPPED, SKIPPED], "{source}");
        assert_eq!(saved(&lab).await, [piped(2, 110, 1)], "{source}");
    }
}

#[tokio::test]
async fn without_records_a_tie_is_skipped_and_not_saved() {
    let (lab, logs) = (Lab::new().await, Logs::listen());
    let idempotency = lab.builder().claim(Claim::ByVersion).build().unwrap();
    let service = idempotency.kinesis(storing(&lab.tables.payments));
    let [first, tie, ..] = story();
    let batch = event(&[record(0, "k", &first), record(1, "k", &tie)]);
    lab.stream(&service, &batch).await.unwrap();
    assert_eq!(
        outcomes(&lab)[1],
        (Outcome::Skipped, Some(Reason::Condition))
    );
    assert_eq!(lab.count(&lab.tables.records).await, 0);
    assert!(logs.text().contains("read it from the stream"));
}
