//! The response to a batch: it lists each failure, and Lambda deletes the rest.

use lambda_idempotency::{ErrorKind, Key, SqsBatch};
use serde_json::Value;

use crate::support::{Bank, Lab, Picky, Record, batch};

/// Returns the messages that Lambda's event source mapping, with `ReportBatchItemFailures`, deletes
/// after the function returned this text, or an error. This follows the documentation, because no
/// emulator is right here.
fn deleted<'b>(batch: &[&'b str], returned: Result<&str, ()>) -> Vec<&'b str> {
    let complete_failure = Vec::new();
    let complete_success = batch.to_vec();
    let Ok(text) = returned else {
        return complete_failure;
    };
    let Ok(response) = serde_json::from_str::<Value>(text) else {
        return complete_failure;
    };
    let Some(Value::Array(failures)) = response.get("batchItemFailures") else {
        return complete_success;
    };
    let ids: Option<Vec<&str>> = failures
        .iter()
        .map(|failure| {
            let id = failure.get("itemIdentifier")?.as_str()?;
            batch.contains(&id).then_some(id)
        })
        .collect();
    let Some(ids) = ids else {
        return complete_failure;
    };
    batch
        .iter()
        .copied()
        .filter(|id| !ids.contains(id))
        .collect()
}

// Reported in: floci-io/floci#3152, ministackorg/ministack#287
#[test]
fn the_rules_for_responses_match_the_documentation() {
    let batch = ["m-1", "m-2"];
    for (returned, left) in [
        (Ok("null"), 2),
        (Ok("{}"), 2),
        (Ok(r#"{"batchItemFailures":null}"#), 2),
        (Ok(r#"{"batchItemFailures":[]}"#), 2),
        // Lambda sees no list here: everything is deleted.
        (Ok(r#"{"BatchItemFailures":[{"itemIdentifier":"m-1"}]}"#), 2),
        (Ok(r#"{"batchItemFailures":[{"itemIdentifier":"m-1"}]}"#), 1),
        (Ok(r#"{"batchItemFailures":[{"ItemIdentifier":"m-1"}]}"#), 0),
        (Ok(r#"{"batchItemFailures":[{"itemIdentifier":""}]}"#), 0),
        (Ok(r#"{"batchItemFailures":[{"itemIdentifier":null}]}"#), 0),
        (Ok(r#"{"batchItemFailures":[{"itemIdentifier":"m-9"}]}"#), 0),
        (Ok("not json"), 0),
        (Err(()), 0),
    ] {
        assert_eq!(deleted(&batch, returned).len(), left, "{returned:?}");
    }
}

// Reported in: awsdocs/aws-lambda-developer-guide#320
#[tokio::test]
async fn exactly_the_messages_that_are_done_are_deleted() {
    let lab = Lab::new().await;
    let service = lab
        .idempotency()
        .sqs(Bank(lab.tables.clone()))
        .key(Key::body("/id").unwrap());
    let good = |id: &str| Record::payment(id, &format!("of {id}"));
    let bad = |id: &str| Record::new(id, "not json");
    let nameless = || bad("x").without("messageId");
    for (records, ids, done) in [
        (vec![good("m-1"), good("m-2")], vec!["m-1", "m-2"], 2),
        (vec![good("m-1"), bad("m-3")], vec!["m-1", "m-3"], 1),
        (vec![bad("m-3"), bad("m-4")], vec!["m-3", "m-4"], 0),
        (vec![bad("m-3"), bad("m-3")], vec!["m-3", "m-3"], 0),
        // A message without an id can only return together with all the others.
        (vec![good("m-5"), nameless()], vec!["m-5"], 0),
        (vec![], vec![], 0),
    ] {
        let answer = lab.process(&service, batch(records)).await;
        let text = answer.map(|response| serde_json::to_string(&response).unwrap());
        let returned = text.as_deref().map_err(|_| ());
        assert_eq!(deleted(&ids, returned).len(), done, "{text:?}");
        let acknowledged = lab
            .take_reports()
            .iter()
            .filter(|told| told.outcome.is_acknowledged())
            .count();
        assert!(done <= acknowledged, "{text:?}");
    }
}

#[tokio::test]
async fn the_response_has_lambda_s_own_spelling_to_the_letter() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    let records = [Record::payment("m-1", "p-1"), Record::new("m-2", "{")];
    assert_eq!(
        lab.respond(&service, batch(records)).await,
        r#"{"batchItemFailures":[{"itemIdentifier":"m-2"}]}"#
    );
    assert_eq!(
        lab.respond(&service, batch(Vec::<Record>::new())).await,
        r#"{"batchItemFailures":[]}"#
    );
}

// Reported in: py#8273
#[tokio::test]
async fn a_failure_without_an_id_fails_the_invocation_and_never_reports_an_empty_id() {
    let lab = Lab::new().await;
    let by_body = lab
        .idempotency()
        .sqs(Picky::new(&lab))
        .key(Key::body("/id").unwrap());
    for id in [
        None,
        Some(serde_json::Value::Null),
        Some("".into()),
        Some(7.into()),
    ] {
        let mut nameless = Record::payment("x", "bad-1").without("messageId");
        if let Some(id) = id {
            nameless = nameless.with("messageId", id);
        }
        let both = batch([Record::payment("m-1", "p-1"), nameless]);
        let error = lab.process(&by_body, both).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Event);
        assert!(error.to_string().contains("no `messageId`"), "{error}");
    }
    // Completed work stays completed.
    assert_eq!(lab.balance("a").await, 10);
}

#[tokio::test]
async fn a_success_without_an_id_is_a_success() {
    let lab = Lab::new().await;
    let service = lab
        .idempotency()
        .sqs(Picky::new(&lab))
        .key(Key::body("/id").unwrap());
    for outcome in ["- completed", "- duplicate"] {
        let nameless = Record::payment("x", "p-1").without("messageId");
        let response = lab.respond(&service, batch([nameless])).await;
        assert_eq!(response, r#"{"batchItemFailures":[]}"#);
        assert_eq!(lab.take_outcomes(), [outcome]);
    }
    assert_eq!(lab.balance("a").await, 10);
}

fn payments(ids: &[(&str, &str)]) -> SqsBatch {
    batch(ids.iter().map(|(id, payment)| Record::payment(id, payment)))
}

// Reported in: py#1021, py#3716, ts#5624
#[tokio::test]
async fn a_batch_of_failures_is_the_whole_list_each_time() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(Picky::new(&lab));
    let all = payments(&[("m-1", "bad-1"), ("m-2", "bad-2"), ("m-3", "bad-3")]);
    let first = lab.respond(&service, all.clone()).await;
    assert_eq!(
        first,
        concat!(
            r#"{"batchItemFailures":[{"itemIdentifier":"m-1"},"#,
            r#"{"itemIdentifier":"m-2"},{"itemIdentifier":"m-3"}]}"#
        )
    );
    // Warm, and by a service that was made from the same parts.
    assert_eq!(lab.respond(&service, all.clone()).await, first);
    let other = lab.idempotency().sqs(Picky::new(&lab));
    assert_eq!(lab.respond(&other, all).await, first);
}

// Reported in: py#7596
#[tokio::test]
async fn a_fifo_batch_of_one_failure_is_a_list_of_one() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(Picky::new(&lab));
    let response = lab
        .respond(
            &service,
            batch([Record::payment("m-1", "bad").in_group("a")]),
        )
        .await;
    assert_eq!(
        response,
        r#"{"batchItemFailures":[{"itemIdentifier":"m-1"}]}"#
    );
}

// Reported in: LeanerCloud/CUDly#1574
#[tokio::test]
async fn a_failure_returns_only_its_own_message() {
    let lab = Lab::new().await;
    let picky = Picky::new(&lab);
    let service = lab.idempotency().sqs(picky.clone());
    let three = [("m-1", "p-1"), ("m-2", "bad"), ("m-3", "p-3")]
        .map(|(id, payment)| Record::payment(id, payment));
    assert_eq!(lab.failures(&service, batch(three.clone())).await, ["m-2"]);
    picky.ran();
    // If Lambda delivers all of them again, the others are not run again.
    let again = three.map(|record| record.attribute("ApproximateReceiveCount", "2"));
    assert_eq!(lab.failures(&service, batch(again)).await, ["m-2"]);
    assert_eq!(picky.ran(), ["bad"]);
    assert_eq!(lab.balance("a").await, 20);
}
