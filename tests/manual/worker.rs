//! The snippets of `docs/worker.md`.

use std::time::Duration;

use lambda_idempotency::{
    Error, HandlerError, Key, Message, SqsService, Transaction, Update, Worker,
};
use lambda_idempotency_testing::{Sandbox, TestError, sqs};
use serde_json::{Value, json};

const QUEUE: &str = "https://sqs.eu-west-1.amazonaws.com/123456789012/payments";

async fn start(
    service: SqsService<Value>,
    aws: aws_config::SdkConfig,
    queue_url: String,
) -> Result<(), Error> {
    let sqs = aws_sdk_sqs::Client::new(&aws);
    service.worker(sqs, queue_url).pollers(4).run().await
}

fn supervised(worker: Worker<Value>) -> Worker<Value> {
    let worker = worker.give_up_after(Duration::from_mins(5));
    worker.pollers(4)
}

async fn deposit(_: Message<Value>) -> Result<Transaction, HandlerError> {
    let update = Update::of("accounts")
        .key("id", "a-1")
        .add("balance :amount");
    Ok(Transaction::new().write(update.value(":amount", 40)))
}

#[tokio::test]
async fn a_worker_takes_a_payment_that_is_sent_twice_once() -> Result<(), TestError> {
    let sandbox = Sandbox::builder().table("accounts", ["id"]).start().await?;
    let service = sandbox
        .idempotency()
        .build()?
        .sqs(deposit)
        .key(Key::body("/id")?);
    let payment = sqs::json(&json!({ "id": "p-1" }));

    sandbox.send_to(QUEUE, [&payment, &payment.sent_again()]);
    let worker = service.worker(sandbox.sqs(), QUEUE);
    worker.run_until(sandbox.drained(QUEUE)).await?;
    assert!(sandbox.left_in(QUEUE).is_empty());

    assert_eq!(sandbox.items::<Value>("accounts").await?[0]["balance"], 40);
    Ok(())
}
