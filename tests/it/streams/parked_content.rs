//! Parked records whose data is not text, or whose data or headers are large.

use aws_sdk_dynamodb::primitives::Blob;
use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::stream::{KafkaRecord, KinesisRecord, StreamService, join_parked};
use lambda_idempotency::{ErrorKind, HandlerError, Message, Outcome, Reason, Source};
use serde_json::{Value, json};

use super::{base64, event, idempotency, kafka, record};
use crate::support::{CONSUMER, Item, Lab, Logs, hours, text};

async fn refuse<S: Source>(_: Message<(), S>) -> Result<(), HandlerError> {
    Err(HandlerError::permanent("never"))
}

fn refusing(lab: &Lab, parked: &str) -> StreamService<(), KinesisRecord> {
    let service = idempotency(lab).kinesis_with(|_| Ok(()), refuse);
    service.park_permanent(parked)
}

fn with_data(number: usize, data: &[u8]) -> Value {
    let mut record = record(number, "k", &Value::Null);
    record["kinesis"]["data"] = base64(data).into();
    event(&[record])
}

#[tokio::test]
async fn a_correction_of_binary_data_is_parked_and_a_second_sending_is_not() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let (wrong, corrected) = ([0xFF, 1], [0xFF, 2]);
    for (number, data, outcome) in [
        (0, wrong, Outcome::Completed),
        (1, wrong, Outcome::Duplicate),
        (2, corrected, Outcome::Completed),
        (2, corrected, Outcome::Duplicate),
    ] {
        // Each delivery goes to a new process.
        let service = refusing(&lab, &parked).key_by(|()| "p".to_owned());
        let event = with_data(number, &data);
        lab.stream(&service, &event).await.unwrap();
        let report = lab.take_report();
        assert_eq!(report.outcome, outcome, "{number}");
        assert_eq!(report.reason, Some(Reason::Parked));
        assert_eq!(report.record_id, Some(format!("{CONSUMER}#p")));
        let requests = lab.wire.take_operations();
        assert_eq!(usize::try_from(report.requests), Ok(requests.len()));
    }
    let items = lab.items(&parked).await;
    assert_eq!(items.len(), 2);
    for data in [wrong, corrected] {
        let payload = AttributeValue::B(Blob::new(data));
        let item = items.iter().find(|item| item["payload"] == payload);
        assert_eq!(item.unwrap()["redrive_key"], text("p#redrive"));
    }
}

/// Returns the parked items with their whole payloads, in the order of their records.
async fn joined(lab: &Lab, parked: &str) -> Vec<Item> {
    let mut items = Vec::new();
    for item in lab.items(parked).await {
        if !item.contains_key("part_of") {
            items.push(join_parked(&lab.direct, parked, item).await.unwrap());
        }
    }
    items.sort_by_key(|item| item["record"].as_s().unwrap().clone());
    items
}

/// Returns data that is not UTF-8, and in which no two parts are equal.
fn binary(bytes: usize) -> Vec<u8> {
    (5..=255).rev().cycle().take(bytes).collect()
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_large_payload_is_parked_in_further_items_of_one_transaction() {
    const KIB: usize = 1024;
    let of_bytes = |bytes| (binary(bytes), AttributeValue::B(Blob::new(binary(bytes))));
    // The end of the first part falls inside a character.
    let euros = "€".repeat(150_000);
    for ((data, payload), items) in [
        (of_bytes(350 * KIB), 1),
        (of_bytes(350 * KIB + 1), 3),
        ((euros.clone().into_bytes(), text(&euros)), 3),
        (of_bytes(3_500 * KIB), 11),
    ] {
        let lab = Lab::new().await;
        let parked = lab.create_table("parked", &["id"]).await;
        lab.stream(&refusing(&lab, &parked), &with_data(0, &data))
            .await
            .unwrap();
        let mut operations = lab.wire.take_operations();
        operations.retain(|name| *name == "TransactWriteItems");
        assert_eq!((operations.len(), lab.count(&parked).await), (1, items));
        let [item] = joined(&lab, &parked).await.try_into().unwrap();
        assert!(item["payload"] == payload, "{items}");
        assert_eq!(item["reason"], text("the handler failed: never"));
    }
}

#[tokio::test]
async fn a_payload_that_fits_into_no_transaction_is_left_out_with_an_error() {
    let (lab, logs) = (Lab::new().await, Logs::listen());
    let parked = lab.create_table("parked", &["id"]).await;
    let event = with_data(0, &binary(3_500 * 1024 + 1));
    lab.stream(&refusing(&lab, &parked), &event).await.unwrap();
    let [item] = lab.items(&parked).await.try_into().unwrap();
    assert!(!item.contains_key("payload") && !item.contains_key("payload_parts"));
    assert!(
        item["reason"]
            .as_s()
            .unwrap()
            .contains("`payload` is too large")
    );
    assert!(logs.levels().contains(&tracing::Level::ERROR));
}

#[tokio::test]
async fn large_payloads_under_one_key_keep_their_own_parts() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let payloads = ["a", "b", "c"].map(|letter| letter.repeat(360_000));
    // The second is a correction. The third finds the first item after its key has expired.
    for (number, years) in [0, 0, 11].into_iter().enumerate() {
        lab.clock.advance(hours(years * 365 * 24));
        let service = refusing(&lab, &parked).key_by(|()| "p".to_owned());
        let event = with_data(number, payloads[number].as_bytes());
        lab.stream(&service, &event).await.unwrap();
    }
    let items = joined(&lab, &parked).await;
    let found = Vec::from_iter(items.iter().map(|item| item["payload"].as_s().unwrap()));
    assert!(found == payloads.each_ref());
    assert_eq!(lab.count(&parked).await, 9);
}

#[tokio::test]
async fn large_payloads_that_exceed_one_transaction_together_are_all_parked() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let idempotency = lab
        .builder()
        .key_attributes(&parked, ["id"])
        .build()
        .unwrap();
    let service = idempotency.kinesis(refuse).park_permanent(&parked);
    let body = json!("x".repeat(2_150_000));
    let records = event(&[record(0, "k", &body), record(1, "other", &body)]);
    lab.stream(&service, &records).await.unwrap();
    let items = joined(&lab, &parked).await;
    assert_eq!(items.len(), 2);
    assert!(
        items
            .iter()
            .all(|item| item["payload"] == text(&body.to_string()))
    );
}

#[tokio::test]
async fn no_piece_of_a_payload_passes_for_the_whole() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let event = with_data(0, &binary(360_000));
    lab.stream(&refusing(&lab, &parked), &event).await.unwrap();
    let mut items = lab.items(&parked).await;
    items.sort_by_key(|item| item.contains_key("part_of"));
    let [item, part, _] = items.try_into().unwrap();
    assert!(!item.contains_key("payload"));
    assert_eq!(part["part_of"], item["id"]);
    let delete = lab.direct.delete_item().table_name(&parked);
    delete.key("id", part["id"].clone()).send().await.unwrap();
    for (item, table, kind, said) in [
        (&part, &*parked, ErrorKind::Decode, "only a part"),
        (&item, &*parked, ErrorKind::Decode, "incomplete"),
        (&item, "no-such-table", ErrorKind::Store, "can't be read"),
    ] {
        let error = join_parked(&lab.direct, table, item.clone())
            .await
            .unwrap_err();
        assert_eq!(error.kind(), kind);
        assert!(error.to_string().contains(said), "{error}");
    }
}

#[tokio::test]
async fn headers_are_parked_unless_they_could_crowd_out_the_payload() {
    for (bytes, is_kept) in [(3_000, true), (52_000, false)] {
        let lab = Lab::new().await;
        let parked = lab.create_table("parked", &["id"]).await;
        let service = idempotency(&lab).kafka_with(|_: &KafkaRecord| Ok(()), refuse);
        let mut entry = kafka::entry(0, Some("k"), &json!(7));
        entry["headers"] = json!([{ "signature": vec![b'a'; bytes] }]);
        let event = kafka::event(&json!({ "entries-0": [entry] }));
        let service = service.park_permanent(&parked);
        lab.stream(&service, &event).await.unwrap();
        let item = lab.items(&parked).await.remove(0);
        assert_eq!(item["payload"], text("7"));
        assert_eq!(item.contains_key("headers"), is_kept);
        let reason = item["reason"].as_s().unwrap();
        assert_ne!(reason.contains("`headers` is too large"), is_kept);
    }
}
