//! The snippets of `docs/cost.md`, and its numbers of requests and of concurrent messages.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use lambda_idempotency::{Claim, Error, HandlerError, Message, Outcome, SqsService, Transaction};
use lambda_idempotency_testing::{Sandbox, sqs};
use serde_json::{Value, json};
use tokio::sync::Barrier;

async fn save(message: Message<Value>) -> Result<Transaction, HandlerError> {
    Ok(Transaction::new().put("payments", &message.body))
}

async fn start() -> Sandbox {
    Sandbox::builder()
        .table("payments", ["payment_id"])
        .start()
        .await
        .unwrap()
}

async fn requests_of_ten(sandbox: &Sandbox, service: &SqsService<Value>) -> usize {
    let message = |number| sqs::json(&json!({ "payment_id": format!("p-{number}") }));
    let messages: Vec<_> = (0..10).map(message).collect();
    let deliveries = sandbox.deliver(service, &messages).await;
    deliveries.assert_all(Outcome::Completed);
    deliveries.requests().len()
}

#[tokio::test]
async fn each_setting_saves_requests() -> Result<(), Error> {
    let sandbox = start().await;
    let new = |claim| sandbox.idempotency().claim(claim);

    let service = new(Claim::First).build()?.sqs(save);
    assert_eq!(requests_of_ten(&sandbox, &service).await, 20);

    for (claim, requests) in [(Claim::First, 2), (Claim::AtCommit, 1)] {
        let builder = new(claim);
        let idempotency = builder
            .consumer("payments")
            .key_attributes("payments", ["payment_id"])
            .build()?;
        let service = idempotency.sqs(save).group(Duration::from_millis(20));
        assert_eq!(requests_of_ten(&sandbox, &service).await, requests);
    }

    let builder = new(Claim::First);
    let idempotency = builder
        .consumer("payments")
        .claim(Claim::AtCommit)
        .build()?;
    assert_eq!(requests_of_ten(&sandbox, &idempotency.sqs(save)).await, 10);
    Ok(())
}

#[tokio::test]
async fn a_cached_duplicate_needs_no_request() -> Result<(), Error> {
    let sandbox = start().await;
    let builder = sandbox.idempotency();
    let idempotency = builder
        .consumer("payments")
        .cache_completed(10_000)
        .build()?;
    let service = idempotency.sqs(save);
    let message = sqs::json(&json!({ "payment_id": "p-1" }));

    sandbox
        .deliver(&service, [&message])
        .await
        .assert_all(Outcome::Completed);
    let again = sandbox.deliver(&service, [&message]).await;
    again.assert_all(Outcome::Duplicate);
    assert_eq!(again.requests(), []);
    Ok(())
}

#[tokio::test]
async fn a_larger_batch_runs_more_messages_at_once_only_with_concurrency() -> Result<(), Error> {
    for (concurrency, expected) in [(None, 10), (Some(50), 50)] {
        let sandbox = start().await;
        let running = Arc::new(AtomicUsize::new(0));
        let most = Arc::new(AtomicUsize::new(0));
        // Each handler waits until as many run as the page promises.
        let shared = (running, most.clone(), Arc::new(Barrier::new(expected)));
        let mut service = sandbox.idempotency().build()?.sqs(move |message| {
            let (running, most, others) = shared.clone();
            async move {
                most.fetch_max(
                    running.fetch_add(1, Ordering::Relaxed) + 1,
                    Ordering::Relaxed,
                );
                others.wait().await;
                running.fetch_sub(1, Ordering::Relaxed);
                save(message).await
            }
        });
        if let Some(concurrency) = concurrency {
            service = service.concurrency(concurrency);
        }
        let message = |number| sqs::json(&json!({ "payment_id": format!("p-{number}") }));
        let messages: Vec<_> = (0..100).map(message).collect();
        let deliveries = sandbox.deliver(&service, &messages).await;
        deliveries.assert_all(Outcome::Completed);
        assert_eq!(most.load(Ordering::Relaxed), expected);
    }
    Ok(())
}
