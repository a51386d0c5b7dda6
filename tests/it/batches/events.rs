//! SQS events that are large, or that were written by hand.

use lambda_idempotency::{ErrorKind, SqsBatch};
use serde_json::json;

use crate::support::{Bank, Lab, Record, batch};

#[tokio::test]
async fn the_other_fields_of_an_event_are_ignored() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    let [paid, other] = ["1", "2"].map(|id| Record::payment(id, id));
    let event = format!(r#"{{"records":[{other}],"Records":[{paid}],"\ud83d":1}}"#);
    let event: SqsBatch = serde_json::from_str(&event).unwrap();
    lab.process(&service, event).await.unwrap();
    assert_eq!(lab.take_outcomes(), ["1 completed"]);
}

#[tokio::test]
async fn a_large_batch_from_another_source_is_refused_by_its_name() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    let records = batch(vec![json!({ "eventSource": "aws:kinesis" }); 100]);
    let error = lab.process(&service, records).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Event);
    assert!(error.to_string().contains("aws:kinesis"), "{error}");
    assert!(lab.take_reports().is_empty());
}

#[tokio::test]
async fn no_message_of_a_large_fifo_batch_overtakes_a_failure() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    let ids: Vec<_> = (0..30).map(|at| format!("m-{at}")).collect();
    let mut records: Vec<_> = (ids.iter())
        .map(|id| Record::payment(id, id).in_group("a"))
        .collect();
    records[1].0["body"] = "poison".into();
    assert_eq!(lab.failures(&service, batch(records)).await, ids[1..]);
    assert_eq!(lab.balance("a").await, 10);
}

#[tokio::test]
async fn the_error_counts_only_the_failures_that_have_no_id() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    let named = Record::new("m-1", "poison");
    let nameless = named.clone().without("messageId");
    let records = batch([&nameless, &named, &nameless]);
    let error = lab.process(&service, records).await.unwrap_err();
    assert!(error.to_string().starts_with("2 of the"), "{error}");
}

#[tokio::test]
async fn no_record_runs_that_has_one_of_its_fields_twice() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    let record = Record::payment("m-1", "p-1").with("messageAttributes", json!({}));
    for field in [
        "body",
        "attributes",
        "messageAttributes",
        "receiptHandle",
        "eventSource",
        "eventSourceARN",
    ] {
        let again = format!(r#"{{"{field}":{},"#, record.0[field]);
        let twice = record.to_string().replacen('{', &again, 1);
        assert_eq!(lab.failures(&service, batch([twice])).await, ["m-1"]);
        let error = lab.take_report().error.unwrap();
        assert!(error.contains("a field twice"), "{field}: {error}");
    }
    assert_eq!(lab.wire.take_operations(), [""; 0]);
}
