//! A `run` with a redrive key, against each kind of record that its message may have left.

use std::time::Duration;

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::stream::KinesisRecord;
use lambda_idempotency::{
    Attempt, Clock as _, Done, Error, ErrorKind, HandlerError, Message, Transaction,
};
use serde_json::Value;
use tracing::Level;

use super::{count, entries, event, idempotency};
use crate::support::{Lab, Logs, called, number, text};

const WARNINGS: &str = "lambda_idempotency::idempotency::redrive";

/// Reprocesses the message with this key: counts an entry, and returns the downstream key for a charge.
async fn redrive(lab: &Lab, key: &str) -> Result<Done<String>, Error> {
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let work = async |attempt: Attempt| -> Result<Transaction<String>, HandlerError> {
        Ok(count(&lab.tables.accounts, key).returning(attempt.downstream_key("charge")))
    };
    let key = format!("{key}#redrive");
    idempotency(lab).run(key, &(), deadline, work).await
}

/// Returns the downstream key for a charge that a stream record with this key gets, and leaves no record.
async fn downstream_key_of_message(lab: &Lab, key: &'static str) -> String {
    let (send, sent) = std::sync::mpsc::channel();
    let service = idempotency(lab).kinesis(move |message: Message<Value, KinesisRecord>| {
        send.send(message.downstream_key("charge")).unwrap();
        async { Err::<(), _>(HandlerError::from("later")) }
    });
    let service = service.key_by(move |_| key.to_owned());
    let failed = lab.stream(&service, &event(&entries(0..1))).await;
    failed.unwrap_err();
    sent.try_recv().unwrap()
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
        let error = redrive(&lab, key).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::InvalidKey, "{key}: {error}");
        assert!(error.to_string().contains("has already taken effect"));
        assert_eq!(lab.record(key).await, before);
        assert_eq!(lab.record(&called(&format!("{key}#redrive"))).await, None);
    }
    lab.assert_counted(&[]).await;
}

#[tokio::test]
async fn a_redrive_without_a_mark_has_the_message_s_downstream_keys_unless_steps_are_unfinished() {
    let lab = Lab::new().await;
    let abandoned = vec![
        ("status", text("INPROGRESS")),
        ("in_progress_expiration", number(1)),
    ];
    let with_steps = [abandoned.clone(), vec![saved_charge()]].concat();
    for (key, stored, is_same_work) in [
        // Stored format 1 parks a record by completing it with nothing else.
        ("format 1", vec![("status", text("COMPLETED"))], true),
        ("deleted", vec![], true),
        ("abandoned", abandoned, true),
        ("with steps", with_steps, false),
    ] {
        let of_message = downstream_key_of_message(&lab, key).await;
        if !stored.is_empty() {
            lab.put_record(key, &stored).await;
        }
        let (before, logs) = (lab.record(key).await, Logs::listen());
        let Done::Completed(of_redrive) = redrive(&lab, key).await.unwrap() else {
            panic!("{key} was not reprocessed");
        };
        assert_eq!(of_redrive == of_message, is_same_work, "{key}");
        let expected = match is_same_work {
            true => "its work may be repeated",
            false => "it runs as new work",
        };
        let warnings = logs.of_target(WARNINGS);
        assert!(
            matches!(&warnings[..], [only] if only.contains(expected)),
            "{key}: {warnings:?}"
        );
        assert_eq!(logs.levels(), [Level::WARN, Level::INFO]);
        let again = redrive(&lab, key).await.unwrap();
        assert_eq!(again, Done::Duplicate(Some(of_redrive)));
        assert_eq!(lab.record(key).await, before);
    }
    lab.assert_counted(&["format 1", "deleted", "abandoned", "with steps"])
        .await;
}
