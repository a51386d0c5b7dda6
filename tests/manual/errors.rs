//! The snippets of `docs/errors.md`.

use std::time::Duration;

use lambda_idempotency::{Clock as _, HandlerError, Message, Outcome, SqsRetries, Transaction};
use lambda_idempotency_testing::{Queue, Sandbox, sqs};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

#[derive(Deserialize, Serialize)]
struct Payment {
    payment_id: String,
    amount: u64,
}

async fn check_account(payment: &Payment) -> std::io::Result<()> {
    match payment.payment_id.as_str() {
        "down" => Err(std::io::ErrorKind::TimedOut.into()),
        _ => Ok(()),
    }
}

async fn pay(message: Message<Payment>) -> Result<Transaction, HandlerError> {
    let payment = message.body;
    if payment.amount == 0 {
        return Err(HandlerError::permanent("the amount is zero"));
    }
    check_account(&payment).await?;
    Ok(Transaction::new().put("payments", &payment))
}

async fn pay_or_reject(message: Message<Payment>) -> Result<Transaction, HandlerError> {
    let payment = message.body;
    if payment.amount == 0 {
        return Ok(Transaction::new().put("rejected_payments", &payment));
    }
    Ok(Transaction::new().put("payments", &payment))
}

async fn wait_for_the_bank(_: Message<Payment>) -> Result<Transaction, HandlerError> {
    Err(HandlerError::retry_after(
        Duration::from_secs(3600),
        "the bank is closed",
    ))
}

async fn start() -> Sandbox {
    let builder = Sandbox::builder().table("payments", ["payment_id"]);
    builder
        .table("rejected_payments", ["payment_id"])
        .start()
        .await
        .unwrap()
}

fn queue_with(payment_id: &str, amount: u64) -> Queue {
    let mut queue = Queue::new();
    queue.send([&sqs::json(
        &json!({ "payment_id": payment_id, "amount": amount }),
    )]);
    queue
}

#[tokio::test]
async fn by_default_a_permanent_error_comes_back() {
    let sandbox = start().await;
    let service = sandbox
        .idempotency()
        .consumer("payments")
        .build()
        .unwrap()
        .sqs(pay);
    assert_eq!(
        queue_with("p-1", 0).drain(&sandbox, &service).await.len(),
        5
    );
}

#[tokio::test]
async fn a_permanent_error_is_logged_as_the_page_shows() {
    let sandbox = start().await;
    let service = sandbox.idempotency().build().unwrap().sqs(pay);
    let message = sqs::json(&json!({ "payment_id": "p-1", "amount": 0 }));
    let line = crate::logs::line_of_failure(&sandbox, &service, &message).await;
    let shown = crate::logs::line_on("errors.md");
    assert_eq!(line["level"], shown["level"]);
    for (name, value) in shown["fields"].as_object().unwrap() {
        assert_eq!(line["fields"][name], *value, "{line}");
    }
}

#[tokio::test]
async fn a_rejected_message_completes() {
    let sandbox = start().await;
    let service = sandbox
        .idempotency()
        .consumer("payments")
        .build()
        .unwrap()
        .sqs(pay_or_reject);
    queue_with("p-1", 0)
        .poll(&sandbox, &service)
        .await
        .unwrap()
        .assert_all(Outcome::Completed);
    assert_eq!(
        sandbox
            .items::<Value>("rejected_payments")
            .await
            .unwrap()
            .len(),
        1
    );
}

/// Returns how many of 200 payments are dead letters after the bank was down for ten minutes. The
/// queue is that of the templates.
async fn dead_letters_of_an_outage(retries: fn(aws_sdk_sqs::Client) -> SqsRetries) -> usize {
    let sandbox = start().await;
    let (clock, end) = (
        sandbox.clock().clone(),
        sandbox.now() + Duration::from_mins(10),
    );
    let service = sandbox
        .idempotency()
        .build()
        .unwrap()
        .sqs(move |_: Message<u32>| {
            let is_down = clock.now() < end;
            async move {
                if is_down {
                    Err("the bank is down".into())
                } else {
                    Ok(())
                }
            }
        });
    let mut queue = Queue::new().visibility_timeout(Duration::from_mins(3));
    queue.send(&Vec::from_iter(
        (0..200).map(|number| sqs::json(&number).with_id(format!("m-{number}"))),
    ));
    queue
        .drain(&sandbox, &service.retries(retries(sandbox.sqs())))
        .await;
    queue.dead_letters().len()
}

#[tokio::test]
async fn the_backoff_brings_nearly_all_messages_through_an_outage_of_ten_minutes() {
    assert_eq!(dead_letters_of_an_outage(SqsRetries::new).await, 0);
    let with_backoff =
        |sqs| SqsRetries::new(sqs).backoff(Duration::from_secs(300), Duration::from_secs(3600));
    let dead_letters = dead_letters_of_an_outage(with_backoff).await;
    assert!(dead_letters <= 10, "{dead_letters}");
    let short = |sqs| SqsRetries::new(sqs).backoff(Duration::from_secs(10), Duration::MAX);
    assert_eq!(dead_letters_of_an_outage(short).await, 200);
}

#[tokio::test]
async fn delays_follow_the_backoff_or_the_handler() {
    let sandbox = start().await;
    let idempotency = sandbox.idempotency().consumer("payments").build().unwrap();
    let sqs = sandbox.sqs();
    let retries = SqsRetries::new(sqs).backoff(Duration::from_secs(300), Duration::from_secs(3600));
    let service = idempotency.sqs(pay).retries(retries);

    let began = sandbox.now();
    assert_eq!(
        queue_with("down", 1).drain(&sandbox, &service).await.len(),
        5
    );
    assert!(sandbox.now() <= began + Duration::from_secs((5 + 10 + 20 + 40 + 60) * 60 + 5));

    let service = idempotency
        .sqs(wait_for_the_bank)
        .retries(SqsRetries::new(sandbox.sqs()));
    let began = sandbox.now();
    assert_eq!(
        queue_with("p-2", 1).drain(&sandbox, &service).await.len(),
        5
    );
    assert!(sandbox.now() >= began + Duration::from_hours(4));
}

#[tokio::test]
async fn a_permanent_error_goes_to_the_dead_letter_queue_at_once() {
    let sandbox = start().await;
    let idempotency = sandbox.idempotency().consumer("payments").build().unwrap();
    let service = idempotency.sqs(pay).retries(SqsRetries::new(sandbox.sqs()));
    let mut queue = Queue::new();
    queue.send([&sqs::json(&json!({ "payment_id": "p-1", "amount": 0 }))]);

    let invocations = queue.drain(&sandbox, &service).await;

    assert_eq!(invocations.len(), 1);
    assert_eq!(queue.dead_letters().len(), 1);
}
