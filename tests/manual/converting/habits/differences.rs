//! Differences that the page's comparison has to find: in sent messages, failures and types.

use aws_lambda_events::sqs::{SqsBatchResponse, SqsEvent};
use aws_sdk_dynamodb::primitives::Blob;
use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::Transaction;
use lambda_idempotency_testing::{Sandbox, TestError};
use lambda_runtime::LambdaEvent;
use serde_json::json;

use super::versions::{effects, in_a_loop};
use super::{Handled, JOBS, Job, by_id, function, job, put_item, start};
use crate::converting::comparison::compare;
use crate::support::{number, text};

async fn old_forward(
    sandbox: &Sandbox,
    event: LambdaEvent<SqsEvent>,
) -> Result<SqsBatchResponse, TestError> {
    let mut response = SqsBatchResponse::default();
    for record in event.payload.records {
        let job: Job = serde_json::from_str(&record.body.unwrap())?;
        if job.id == "invalid" {
            response.add_failure(record.message_id.unwrap());
        } else {
            let send = sandbox.sqs().send_message().queue_url(JOBS);
            send.message_body(json!(job).to_string()).send().await?;
        }
    }
    Ok(response)
}

fn forward(job: Job) -> Handled {
    match job.id.as_str() {
        "invalid" => Err("the job is invalid".into()),
        _ => Ok(Transaction::new().send("jobs", job)),
    }
}

async fn compare_forwarding(forward: fn(Job) -> Handled, ids: &[&str]) {
    let new = |sandbox| {
        Ok(function(&sandbox, by_id(), move |_, message| async move {
            forward(message.body)
        }))
    };
    let messages = Vec::from_iter(ids.iter().copied().map(job));
    compare(start, old_forward, new, effects("items", &[]), &messages)
        .await
        .unwrap();
}

#[tokio::test]
async fn it_passes_for_a_batch_response_and_the_outbox() {
    compare_forwarding(forward, &["j-1", "invalid", "j-2"]).await;
}

#[tokio::test]
#[should_panic(expected = "message 0, new from 0 on")]
async fn it_fails_for_a_missing_sqs_message() {
    let send_nothing = |job| forward(job).map(|_| Transaction::new());
    compare_forwarding(send_nothing, &["j-1", "invalid"]).await;
}

#[tokio::test]
#[should_panic(expected = "message 1, new from 1 on")]
async fn it_fails_for_a_dropped_failed_message() {
    let ignore_errors = |job| forward(job).or(Ok(Transaction::new()));
    compare_forwarding(ignore_errors, &["j-1", "invalid"]).await;
}

#[tokio::test]
#[should_panic(expected = "every message fails")]
async fn it_fails_if_no_message_succeeds() {
    compare_forwarding(forward, &["invalid"]).await;
}

/// The old function stores a set in an item that also has binary data and a long number.
async fn compare_with_a_set(colors: fn() -> AttributeValue) {
    let put = |sandbox: &Sandbox, colors| {
        put_item(sandbox, "items", "t-1")
            .item("logo", AttributeValue::B(Blob::new([255, 0])))
            .item("funds", number("1234.123456789012345678"))
            .item("colors", colors)
    };
    let old = in_a_loop(async |sandbox, _| Ok(put(&sandbox, blue_set()).send().await.map(drop)?));
    let handle =
        move |sandbox, _| async move { Ok(Transaction::new().write(put(&sandbox, colors()))) };
    let new = |sandbox| Ok(function(&sandbox, by_id(), handle));
    compare(start, old, new, effects("items", &[]), &[job("j-1")])
        .await
        .unwrap();
}

fn blue_set() -> AttributeValue {
    AttributeValue::Ss(vec!["blue".to_owned()])
}

#[tokio::test]
async fn it_reads_the_types_that_json_lacks() {
    compare_with_a_set(blue_set).await;
}

#[tokio::test]
#[should_panic(expected = "message 0, new from 0 on")]
async fn it_tells_a_list_from_a_set() {
    compare_with_a_set(|| AttributeValue::L(vec![text("blue")])).await;
}
