//! The producer's key comes again with another payload.

use std::collections::BTreeSet;

use lambda_idempotency::stream::{Change, Changed, KafkaRecord, KinesisRecord, StreamService};
use lambda_idempotency::{
    ErrorKind, HandlerError, Idempotency, Message, Outcome, Reason, Retention, Transaction, Update,
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{SHARD, event, example, idempotency, kafka, record, sequence};
use crate::support::{CONSUMER, Lab, number, text};

type End = (Outcome, Option<Reason>);

const COMPLETED: End = (Outcome::Completed, None);
const DUPLICATE: End = (Outcome::Duplicate, None);
const PARKED: End = (Outcome::Completed, Some(Reason::Parked));
const FAILED: End = (Outcome::Failed, Some(Reason::PayloadMismatch));

#[derive(Deserialize)]
struct Sale {
    id: String,
    amount: u64,
}

fn sale(id: &str, amount: u64) -> Value {
    json!({ "id": id, "amount": amount })
}

/// Returns a service that adds up sales, and refuses those of 0.
fn summing(lab: &Lab, idempotency: &Idempotency) -> StreamService<Sale, KinesisRecord> {
    let table = lab.tables.accounts.clone();
    let service = idempotency.kinesis(move |message: Message<Sale, KinesisRecord>| {
        let total = Update::of(&table).key("id", "total").add("amount :amount");
        std::future::ready(match message.body.amount {
            0 => Err(HandlerError::permanent("no amount")),
            amount => Ok(Transaction::new().write(total.value(":amount", amount))),
        })
    });
    service.key_by(|sale: &Sale| sale.id.clone())
}

fn sales(lab: &Lab) -> StreamService<Sale, KinesisRecord> {
    summing(lab, &idempotency(lab))
}

async fn parking<B, S>(lab: &Lab, service: StreamService<B, S>) -> StreamService<B, S> {
    service.park_permanent(lab.create_table("parked", &["id"]).await)
}

/// Returns records of one partition key, which are numbered from `first`.
fn batch(first: usize, bodies: &[Value]) -> Value {
    let records = (first..).zip(bodies);
    event(&Vec::from_iter(
        records.map(|(at, body)| record(at, "k", body)),
    ))
}

fn ends(lab: &Lab) -> Vec<End> {
    let reports = lab.take_reports().into_iter();
    Vec::from_iter(reports.map(|report| (report.outcome, report.reason)))
}

async fn assert_total(lab: &Lab, total: u64) {
    let item = lab.item(&lab.tables.accounts, "total").await.unwrap();
    assert_eq!(item["amount"], number(total));
}

#[tokio::test]
async fn a_mismatch_with_a_completed_key_is_parked_once_without_a_redrive_key() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let records = batch(0, &[sale("a", 100), sale("a", 110), sale("b", 1)]);
    let parked_before = (Outcome::Duplicate, PARKED.1);
    for expected in [
        [COMPLETED, PARKED, COMPLETED],
        [DUPLICATE, parked_before, DUPLICATE],
    ] {
        let service = sales(&lab).park_permanent(&parked);
        lab.stream(&service, &records).await.unwrap();
        assert_eq!(ends(&lab), expected);
    }
    assert_total(&lab, 101).await;
    let [item] = lab.items(&parked).await.try_into().unwrap();
    let id = format!("{CONSUMER}#entries#{SHARD}#{}", sequence(1));
    assert_eq!(item["id"], text(&id));
    assert_eq!(item["payload"], text(&sale("a", 110).to_string()));
    assert!(item["reason"].as_s().unwrap().contains("has taken effect"));
    assert!(!item.contains_key("redrive_key"));
}

#[tokio::test]
async fn the_correction_of_a_parked_key_keeps_its_redrive_key() {
    // A service that compares nothing stores no fingerprint with the parked key.
    for has_compared in [true, false] {
        let lab = Lab::new().await;
        let parked = lab.create_table("parked", &["id"]).await;
        let service = || sales(&lab).park_permanent(&parked);
        let first = if has_compared {
            service()
        } else {
            service().without_fingerprint()
        };
        lab.stream(&first, &batch(0, &[sale("a", 0)]))
            .await
            .unwrap();
        let later = batch(1, &[sale("a", 0), sale("a", 110)]);
        lab.stream(&service(), &later).await.unwrap();
        assert_eq!(ends(&lab), [PARKED, (Outcome::Duplicate, PARKED.1), PARKED]);
        let items = lab.items(&parked).await;
        let keys = Vec::from_iter(items.iter().map(|item| &item["redrive_key"]));
        assert_eq!(keys, [&text("a#redrive"); 2]);
    }
}

#[tokio::test]
async fn a_mismatch_with_a_claim_is_neither_parked_nor_skipped() {
    for parks in [true, false] {
        let lab = Lab::new().await;
        let parked = lab.create_table("parked", &["id"]).await;
        let service = || {
            if parks {
                sales(&lab).park_permanent(&parked)
            } else {
                sales(&lab).fingerprint_body()
            }
        };
        // The record of the first payload is turned back into a claim that outlasts the invocation.
        lab.stream(&service(), &batch(0, &[sale("a", 100)]))
            .await
            .unwrap();
        let in_an_hour = lab.clock.seconds() + 3_600;
        let claim = [
            ("status", text("INPROGRESS")),
            (
                "validation",
                lab.record("a").await.unwrap()["validation"].clone(),
            ),
            ("expiration", number(in_an_hour * 2)),
            ("in_progress_expiration", number(in_an_hour * 1_000)),
        ];
        lab.put_record("a", &claim).await;
        let other = batch(1, &[sale("a", 11)]);
        lab.stream(&service(), &other).await.unwrap_err();
        assert_eq!(ends(&lab), [COMPLETED, FAILED]);

        lab.clock.advance(crate::support::hours(2));
        lab.stream(&service(), &other).await.unwrap();
        assert_eq!(ends(&lab), [COMPLETED]);
        assert_total(&lab, 111).await;
        assert_eq!(lab.count(&parked).await, 0);
    }
}

#[tokio::test]
async fn each_option_decides_what_a_repeat_is() {
    type Service = StreamService<Sale, KinesisRecord>;
    type Case = (fn(Service) -> Service, [End; 2]);
    let unread = json!({ "sent_at": 7, "amount": 100, "id": "a" });
    let cases: [Case; 5] = [
        (|service| service, [DUPLICATE, PARKED]),
        (
            |service| service.fingerprint_except("/amount").unwrap(),
            [DUPLICATE; 2],
        ),
        (Service::without_fingerprint, [DUPLICATE; 2]),
        (
            |service| service.fingerprint_at("/amount").unwrap(),
            [DUPLICATE, PARKED],
        ),
        (Service::fingerprint_body, [PARKED; 2]),
    ];
    for (option, expected) in cases {
        let lab = Lab::new().await;
        let service = option(parking(&lab, sales(&lab)).await);
        for (at, body) in [sale("a", 100), unread.clone(), sale("a", 110)]
            .into_iter()
            .enumerate()
        {
            lab.stream(&service, &batch(at, &[body])).await.unwrap();
            let end = if at == 0 { COMPLETED } else { expected[at - 1] };
            assert_eq!(ends(&lab), [end]);
        }
        assert_total(&lab, 100).await;
    }
}

#[tokio::test]
async fn a_short_retention_does_not_turn_the_comparison_off() {
    let lab = Lab::new().await;
    let short = lab
        .builder()
        .retention(Retention::days(13))
        .build()
        .unwrap();
    let records = batch(0, &[sale("a", 100), sale("a", 110)]);
    lab.stream(&parking(&lab, summing(&lab, &short)).await, &records)
        .await
        .unwrap();
    assert_eq!(ends(&lab), [COMPLETED, PARKED]);
}

#[tokio::test]
async fn a_record_of_older_code_is_not_compared() {
    let lab = Lab::new().await;
    let records = batch(0, &[sale("a", 100), sale("a", 110)]);
    let older = sales(&lab).without_fingerprint();
    lab.stream(&older, &records).await.unwrap();
    assert_eq!(ends(&lab), [COMPLETED, DUPLICATE]);
    lab.stream(&parking(&lab, sales(&lab)).await, &records)
        .await
        .unwrap();
    assert_eq!(ends(&lab), [DUPLICATE; 2]);
}

#[tokio::test]
async fn a_mismatch_is_parked_without_a_claim_that_a_crash_could_leave_behind() {
    let lab = Lab::claiming_first().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let service = summing(&lab, &lab.idempotency()).park_permanent(&parked);
    lab.stream(&service, &batch(0, &[sale("a", 100)]))
        .await
        .unwrap();
    lab.wire.take_operations();
    lab.stream(&service, &batch(1, &[sale("a", 110)]))
        .await
        .unwrap();
    assert_eq!(ends(&lab), [COMPLETED, PARKED]);
    let mut writes = lab.wire.take_operations();
    writes.retain(|operation| !operation.contains("GetItem"));
    // The first is the refused claim of the producer's key.
    assert_eq!(writes, ["PutItem", "TransactWriteItems"]);
}

#[tokio::test]
async fn a_decoder_of_the_user_counts_as_reading_everything() {
    let lab = Lab::new().await;
    let nothing = async |_: Message<(), KinesisRecord>| Ok(());
    let service = idempotency(&lab).kinesis_with(|_| Ok(()), nothing);
    let records = batch(0, &[sale("a", 1), sale("a", 1), sale("a", 2)]);
    let service = parking(&lab, service.key_by(|()| "a".to_owned())).await;
    lab.stream(&service, &records).await.unwrap();
    assert_eq!(ends(&lab), [COMPLETED, DUPLICATE, PARKED]);
}

#[tokio::test]
async fn of_kafka_the_value_counts_and_so_does_a_tombstone() {
    let lab = Lab::new().await;
    let service = idempotency(&lab).kafka(async |_: Message<Option<Sale>, KafkaRecord>| Ok(()));
    let service = parking(&lab, service.key_by(|_| "a".to_owned()).in_order()).await;
    let mut records = [(0, "k", 1), (1, "other", 1), (2, "k", 2), (3, "k", 1)]
        .map(|(offset, key, amount)| kafka::entry(offset, Some(key), &sale("a", amount)));
    records[1]["headers"] = json!([{ "attempt": [2] }]);
    records[3]["value"] = Value::Null;
    let event = kafka::event(&json!({ "entries-0": records }));
    lab.stream(&service, &event).await.unwrap();
    assert_eq!(ends(&lab), [COMPLETED, DUPLICATE, PARKED, PARKED]);
}

#[derive(Deserialize)]
#[expect(dead_code, reason = "the fields are read only to be compared")]
struct Order {
    tags: BTreeSet<String>,
    lines: Vec<Line>,
}

#[derive(Deserialize)]
#[expect(dead_code, reason = "the field is read only to be compared")]
struct Line {
    amount: u64,
}

fn change(number: usize, name: &str, [amount, unread]: [&str; 2], tags: [&str; 2]) -> Value {
    let mut record = example("dynamodb")["Records"][0].take();
    let line = json!({ "M": { "amount": { "N": amount }, "seen_at": { "N": unread } } });
    let image = if name == "REMOVE" {
        "OldImage"
    } else {
        "NewImage"
    };
    record["dynamodb"]["NewImage"] = Value::Null;
    record["dynamodb"][image] =
        json!({ "tags": { "SS": tags }, "lines": { "L": [line] }, "sent_at": { "N": unread } });
    (record["eventID"], record["eventName"]) = (format!("e-{number}").into(), name.into());
    record
}

#[tokio::test]
async fn of_a_change_the_attributes_count_that_the_type_reads() {
    let lab = Lab::new().await;
    let service = idempotency(&lab).dynamodb_stream(async |_: Changed<Order>| Ok(()));
    let service = parking(&lab, service.key_by(|_: &Change<Order>| "a".to_owned())).await;
    let changes = [
        change(0, "INSERT", ["100", "1"], ["x", "y"]),
        change(1, "INSERT", ["100", "2"], ["y", "x"]),
        change(2, "INSERT", ["110", "1"], ["x", "y"]),
        change(3, "INSERT", ["100", "1"], ["x", "z"]),
        change(4, "REMOVE", ["100", "1"], ["x", "y"]),
    ];
    lab.stream(&service, &event(&changes)).await.unwrap();
    assert_eq!(ends(&lab), [COMPLETED, DUPLICATE, PARKED, PARKED, PARKED]);

    // A deployment that reads more attributes still knows the completed change.
    let wider = idempotency(&lab).dynamodb_stream(async |_: Changed<Value>| Ok(()));
    let wider = wider.key_by(|_| "a".to_owned()).park_permanent("parked");
    lab.stream(&wider, &event(&changes[..1])).await.unwrap();
    assert_eq!(ends(&lab), [DUPLICATE]);

    let refused = service.clone().fingerprint_except("/lines").unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::Configuration);
    let lenient = service.fingerprint_except("/NewImage/lines").unwrap();
    let repeats = event(
        &[(5, "100"), (6, "110")]
            .map(|(at, amount)| change(at, "INSERT", [amount, "1"], ["x", "y"])),
    );
    lab.stream(&lenient.key_by(|_| "b".to_owned()), &repeats)
        .await
        .unwrap();
    assert_eq!(ends(&lab), [COMPLETED, DUPLICATE]);
}
