//! Parked records whose data is not text, or whose headers are large.

use aws_sdk_dynamodb::primitives::Blob;
use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::stream::{KafkaRecord, KinesisRecord, StreamService};
use lambda_idempotency::{HandlerError, Message, Outcome, Reason, Source};
use serde_json::{Value, json};

use super::{base64, event, idempotency, kafka, record};
use crate::support::{CONSUMER, Lab, text};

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

#[tokio::test]
async fn binary_data_is_left_out_if_it_is_larger_than_350_kib() {
    for (bytes, is_kept) in [(350 * 1024, true), (350 * 1024 + 1, false)] {
        let lab = Lab::new().await;
        let parked = lab.create_table("parked", &["id"]).await;
        let event = with_data(0, &vec![0xFF; bytes]);
        lab.stream(&refusing(&lab, &parked), &event).await.unwrap();
        let item = lab.items(&parked).await.remove(0);
        assert_eq!(item.contains_key("payload"), is_kept);
        let reason = item["reason"].as_s().unwrap();
        assert_ne!(reason.contains("`payload` is too large"), is_kept);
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
