//! A message leaves its queue only if it is done or the dead-letter queue has it.

use lambda_idempotency::{Delivery, HandlerError, Message, SqsRetries, SqsService};
use lambda_idempotency_testing::{Queue, Sandbox, SqsMessage, sqs};
use serde_json::json;
use tracing::Level;

use super::{HOUR, lab, service, to_sqs};
use crate::support::{Fault, Logs};

const SEND: &str = "SendMessageBatch";

/// Returns a function that accepts the body `fine`, and refuses every other for good.
fn refusing(lab: &Sandbox) -> SqsService<bool> {
    let is_fine = |delivery: &Delivery| Ok(delivery.body() == "fine");
    let handler = async |message: Message<bool>| match message.body {
        true => Ok(()),
        false => Err(HandlerError::permanent("no such account")),
    };
    let service = lab.idempotency().build().unwrap();
    let service = service.sqs_with(is_fine, handler);
    service.retries(SqsRetries::new(lab.sqs()))
}

/// Delivers these failures in one batch, around a message that succeeds. Checks that each either
/// comes back or is a dead letter, once and unchanged. Returns the number that come back, and the
/// number of requests that have sent dead letters.
async fn deliver(lab: &Sandbox, failures: &[SqsMessage]) -> (usize, usize) {
    let mut queue = Queue::new().batch_size(failures.len() + 1);
    let fine = sqs::text("fine");
    queue.send([&failures[0], &fine].into_iter().chain(&failures[1..]));
    let deliveries = queue.poll(lab, &refusing(lab)).await.unwrap();
    let (back, letters) = (deliveries.coming_back(), queue.dead_letters());
    for failure in failures {
        let is_its = |letter: &&SqsMessage| {
            letter.message_attribute("OriginalMessageId") == Some(failure.id())
                && letter.body() == failure.body()
                && letter.message_attribute("note") == failure.message_attribute("note")
        };
        let expected = usize::from(!back.contains(&failure.id()));
        assert_eq!(letters.iter().filter(is_its).count(), expected);
    }
    assert_eq!(back.len() + letters.len(), failures.len());
    // The first request reads the queue's attributes.
    (back.len(), to_sqs(&deliveries) - 1)
}

fn failures(count: usize) -> Vec<SqsMessage> {
    let failure = |at: usize| sqs::json(&at).attribute("note", "n".repeat(5_000 * (at % 2) + 1));
    (0..count).map(failure).collect()
}

#[tokio::test]
async fn ten_dead_letters_share_a_request() {
    let (lab, logs) = (lab().await, Logs::listen());
    assert_eq!(deliver(&lab, &failures(25)).await, (0, 3));
    assert_eq!(deliver(&lab, &failures(10)).await, (0, 1));
    assert_eq!(deliver(&lab, &failures(11)).await, (0, 2));
    let line = "25 poison messages were sent";
    assert!(logs.text().contains(line));
}

#[tokio::test]
async fn a_failure_reason_has_up_to_1_000_characters() {
    let (lab, start) = (lab().await, "the handler failed: ");
    let text = move |characters: usize| "é".repeat(characters - start.len());
    let refuse = move |message: Message<usize>| {
        std::future::ready(Err::<(), _>(HandlerError::permanent(text(message.body))))
    };
    let service = lab.idempotency().build().unwrap().sqs(refuse);
    let service = service.retries(SqsRetries::new(lab.sqs()));
    for characters in [1_000, 1_001] {
        let mut queue = Queue::new();
        queue.send([&sqs::json(&characters)]);
        let deliveries = queue.poll(&lab, &service).await.unwrap();
        assert!(deliveries.coming_back().is_empty());
        let reason = queue.dead_letters()[0].message_attribute("FailureReason");
        assert_eq!(reason.unwrap(), format!("{start}{}", text(1_000)));
    }
}

#[tokio::test]
async fn only_the_dead_letters_of_a_failed_request_come_back() {
    let (lab, logs) = (lab().await, Logs::listen());
    lab.fail(SEND, Fault::ServerError);
    assert_eq!(deliver(&lab, &failures(12)).await, (10, 2));
    for line in ["were sent", "could not be sent"] {
        assert_eq!(logs.text().matches(line).count(), 1, "{line}");
    }
    assert!(logs.text().contains("messages=10 "));
}

#[tokio::test]
async fn dead_letters_that_exceed_a_request_together_all_arrive() {
    // Five of these are more than the 1 MiB that SQS accepts in a request.
    let large = "x".repeat(210_000);
    let by_body = sqs::text(&*large);
    let by_attribute = sqs::json(&1).attribute("note", &*large);
    for message in [by_body, by_attribute] {
        let failures: Vec<_> = (0..5).map(|_| message.sent_again()).collect();
        assert_eq!(deliver(&lab().await, &failures).await.0, 0);
    }
}

#[tokio::test]
async fn the_warning_about_a_retried_entry_has_the_last_reason_that_sqs_gave() {
    let failed = |code| {
        let entry = json!({ "Id": "0", "SenderFault": false, "Code": code });
        Fault::Answer(200, json!({ "Successful": [], "Failed": [entry] }))
    };
    for (retry, reason) in [
        (failed("Second"), "Second"),
        (Fault::Silence(HOUR), "First"),
    ] {
        let (lab, logs) = (lab().await, Logs::listen());
        lab.fail(SEND, failed("First"));
        lab.fail(SEND, retry);
        assert_eq!(deliver(&lab, &failures(1)).await, (1, 2));
        assert_eq!(logs.levels().last(), Some(&Level::WARN));
        assert!(logs.text().contains(reason), "{}", logs.text());
    }
}

#[tokio::test]
async fn the_messages_of_an_unknown_queue_come_back_without_a_request() {
    let lab = lab().await;
    for arn in [
        "arn:aws:sqs:eu-west-1:1:",
        "arn:aws:sqs::1:orders",
        "orders",
    ] {
        let logs = Logs::listen();
        let messages = ["permanent", "in an hour"];
        let messages = messages.map(|body| sqs::json(body).field("eventSourceARN", arn));
        let deliveries = lab.deliver(&service(&lab), &messages).await;
        let back = deliveries.coming_back().len();
        assert_eq!((back, to_sqs(&deliveries)), (2, 0), "{arn}");
        let warnings = logs.text().matches("is not the ARN of a queue").count();
        assert_eq!(warnings, 2, "{arn}");
    }
}
