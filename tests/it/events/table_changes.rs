//! A pipe reads the changes that a DynamoDB table sends to Kinesis.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use lambda_idempotency::{Claim, ErrorKind, Event, EventKey, Message, Outcome};
use serde_json::{Value, json};

use super::keys::paying;
use super::pipes::failures;
use super::{file, invoke};
use crate::support::Lab;

/// Returns one of the copies that DynamoDB has written of the same change.
fn change(copy: u64) -> Value {
    json!({
        "eventID": format!("change-{copy}"),
        "eventSource": "aws:dynamodb",
        "tableName": "sales",
        "dynamodb": {
            "ApproximateCreationDateTime": 1_790_000_000_000_000_u64,
            "Keys": { "id": { "S": "s-1" } },
        },
    })
}

fn encoded(data: Value) -> Value {
    STANDARD.encode(data.to_string()).into()
}

fn record(number: u64, data: Value) -> Value {
    let mut record = file("pipe-from-kinesis")[0].take();
    record["eventID"] = format!("shardId-0:{number}").into();
    record["data"] = data;
    record
}

fn change_key(record: &Value) -> String {
    let change: Value = match record["data"].as_str() {
        Some(text) => serde_json::from_slice(&STANDARD.decode(text).unwrap()).unwrap(),
        None => record["data"].clone(),
    };
    let time = &change["dynamodb"]["ApproximateCreationDateTime"];
    json!([change["tableName"], change["dynamodb"]["Keys"], time]).to_string()
}

#[tokio::test]
async fn a_pipe_refuses_changes_without_a_key_and_counts_them_once_with_the_advised_key() {
    for (form, pointer) in [
        (encoded as fn(Value) -> Value, "/eventID"),
        (std::convert::identity, "/data/eventID"),
    ] {
        let lab = Lab::new().await;
        let batch = json!([1, 2].map(|copy| record(copy, form(change(copy)))));
        let service = paying(&lab).pipe();
        let error = invoke(&lab, &service, &batch).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Configuration);
        for advice in ["`key_by`", "`fingerprint_except`", "docs/upgrading.md"] {
            assert!(error.to_string().contains(advice), "{error}");
        }
        assert!(lab.take_reports().is_empty());

        let advised = service
            .key_by(change_key)
            .fingerprint_except(pointer)
            .unwrap();
        assert_eq!(invoke(&lab, &advised, &batch).await.unwrap(), failures(&[]));
        let reports = lab.take_reports();
        let outcomes: Vec<_> = reports.iter().map(|report| report.outcome).collect();
        assert_eq!(outcomes, [Outcome::Completed, Outcome::Duplicate]);
        assert_eq!(lab.balance("a").await, 10);
    }
}

#[tokio::test]
async fn a_pipe_accepts_changes_with_a_chosen_message_id_or_without_records() {
    let lab = Lab::new().await;
    let batch = json!([record(1, encoded(change(1)))]);
    let by_version = lab.builder().claim(Claim::ByVersion).build().unwrap();
    for service in [
        paying(&lab).key(EventKey::message_id()),
        by_version.event(async |_: Message<Value, Event>| Ok(())),
    ] {
        let response = invoke(&lab, &service.pipe(), &batch).await;
        assert_eq!(response.unwrap(), failures(&[]));
        assert_eq!(lab.take_report().outcome, Outcome::Completed);
    }
}

#[tokio::test]
async fn a_pipe_is_refused_only_for_a_change_in_the_first_record_of_a_stream() {
    let lab = Lab::new().await;
    let lookalike = encoded(json!({ "eventSource": "aws:dynamodb" }));
    let streamed = json!([record(1, lookalike), record(2, encoded(change(2)))]);
    let mut queued = file("pipe-from-sqs");
    queued[0]["data"] = change(3);
    for batch in [streamed, queued] {
        let response = invoke(&lab, &paying(&lab).pipe(), &batch).await;
        assert_eq!(response.unwrap(), failures(&[]));
    }
    assert_eq!(lab.balance("a").await, 30);
}
