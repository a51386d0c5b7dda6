//! A `run` with a redrive key, against each kind of record that its message may have left.

use std::time::Duration;

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::stream::KinesisRecord;
use lambda_idempotency::{
    Attempt, Clock as _, Done, Error, ErrorKind, HandlerError, Message, Transaction,
};
use serde_json::Value;

use super::{count, entries, event, idempotency};
use crate::support::{Lab, called, is_child_with, number, text};

const PLAIN: &str = "#redrive";
const UNMARKED: &str = "#redrive#unmarked";

/// Reprocesses the message with this key: counts an entry, and returns the downstream key for a charge.
async fn redrive(lab: &Lab, key: &str, suffix: &str) -> Result<Done<String>, Error> {
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let work = async |attempt: Attempt| -> Result<Transaction<String>, HandlerError> {
        Ok(count(&lab.tables.accounts, key).returning(attempt.downstream_key("charge")))
    };
    let key = format!("{key}{suffix}");
    idempotency(lab).run(key, &(), deadline, work).await
}

/// Returns the downstream key for a charge that a stream record with this key gets, and leaves no record.
async fn downstream_key_of_message(lab: &Lab, key: &'static str) -> String {
    let (send, sent) = std::sync::mpsc::channel();
    let service = idempotency(lab).kinesis(move |message: Message<Value, KinesisRecord>| {
        send.send(message.downstream_key("charge")).unwrap();
        async { Err::<(), _>(HandlerError::from("later")) }
    });
    let service = service
        .key_by(move |_| key.to_owned())
        .park_permanent("parked");
    let failed = lab.stream(&service, &event(&entries(0..1))).await;
    failed.unwrap_err();
    sent.try_recv().unwrap()
}

async fn assert_refused(lab: &Lab, key: &str, suffixes: &[&str], told: &str) {
    for suffix in suffixes {
        let error = redrive(lab, key, suffix).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::InvalidKey, "{key}: {error}");
        assert!(error.to_string().contains(told), "{key}: {error}");
        assert_eq!(lab.record(&called(&format!("{key}#redrive"))).await, None);
    }
}

fn abandoned() -> Vec<(&'static str, AttributeValue)> {
    vec![
        ("status", text("INPROGRESS")),
        ("in_progress_expiration", number(1)),
    ]
}

fn saved_charge() -> (&'static str, AttributeValue) {
    let results = [("charge".to_owned(), text("7"))];
    ("steps", AttributeValue::M(results.into()))
}

#[tokio::test]
async fn a_message_that_has_taken_effect_is_not_reprocessed() {
    let lab = Lab::new().await;
    let (result, fingerprint) = (("data", text("7")), ("validation", text("1:body:0a")));
    for trace in [result, fingerprint, saved_charge()] {
        let key = trace.0;
        lab.put_record(key, &[("status", text("COMPLETED")), trace])
            .await;
        let before = lab.record(key).await;
        assert_refused(&lab, key, &[PLAIN, UNMARKED], "has already taken effect").await;
        assert_eq!(lab.record(key).await, before);
    }
    lab.assert_counted(&[]).await;
}

#[tokio::test]
async fn an_unfinished_message_is_not_reprocessed() {
    let lab = Lab::new().await;
    let with_steps = [abandoned(), vec![saved_charge()]].concat();
    for (key, stored) in [("abandoned", abandoned()), ("with steps", with_steps)] {
        lab.put_record(key, &stored).await;
        assert_refused(&lab, key, &[PLAIN, UNMARKED], "is unfinished").await;
    }
    lab.assert_counted(&[]).await;
}

#[tokio::test]
async fn a_key_without_a_mark_runs_once_as_unmarked_and_has_the_message_s_downstream_keys() {
    let lab = Lab::new().await;
    let expired = [abandoned(), vec![("expiration", number(1))]].concat();
    for (key, stored) in [
        // Stored format 1 parks a record by completing it with nothing else.
        ("format 1", vec![("status", text("COMPLETED"))]),
        ("deleted", vec![]),
        ("expired", expired),
    ] {
        let of_message = downstream_key_of_message(&lab, key).await;
        if !stored.is_empty() {
            lab.put_record(key, &stored).await;
        }
        let before = lab.record(key).await;
        assert_refused(&lab, key, &[PLAIN], "append `#unmarked`").await;
        let done = redrive(&lab, key, UNMARKED).await.unwrap();
        assert_eq!(done, Done::Completed(of_message.clone()));
        let again = redrive(&lab, key, UNMARKED).await.unwrap();
        assert_eq!(again, Done::Duplicate(Some(of_message)));
        assert!(
            lab.record(&called(&format!("{key}#redrive")))
                .await
                .is_some()
        );
        assert_eq!(lab.record(key).await, before);
    }
    lab.assert_counted(&["format 1", "deleted", "expired"])
        .await;
}

#[tokio::test]
async fn with_protection_off_an_item_is_reprocessed_without_any_record() {
    if !is_child_with(&[("IDEMPOTENCY_DISABLED", "true")]) {
        return;
    }
    let lab = Lab::new().await;
    let (idempotency, parked) = (idempotency(&lab), lab.create_table("parked", &["id"]).await);
    let service = idempotency.kinesis(async |_: Message<Value, KinesisRecord>| {
        Err::<(), _>(HandlerError::permanent("a bug"))
    });
    let service = service.park_permanent(&parked);
    lab.stream(&service, &event(&entries(0..1))).await.unwrap();

    let item = lab.items(&parked).await.remove(0);
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let work = async |_| {
        let inner = async |_| Ok(count(&lab.tables.accounts, "inner"));
        idempotency.run("inner", &(), deadline, inner).await?;
        Ok(count(&lab.tables.accounts, "own"))
    };
    let done = idempotency.run(item["redrive_key"].as_s().unwrap(), &(), deadline, work);
    assert_eq!(done.await.unwrap(), Done::Completed(()));
    lab.assert_counted(&["inner", "own"]).await;
    assert_eq!(lab.count(&lab.tables.records).await, 0);
}
