//! The two places for options that `docs/options.md` names.

use lambda_idempotency::{Error, HandlerError, Key, Message, Outcome, Retention};
use lambda_idempotency_testing::{Sandbox, sqs};
use serde_json::{Value, json};

async fn pay(_: Message<Value>) -> Result<(), HandlerError> {
    Ok(())
}

#[tokio::test]
async fn options_go_on_the_builder_and_on_the_service() -> Result<(), Error> {
    let sandbox = Sandbox::builder().start().await.unwrap();
    let builder = sandbox.idempotency();
    let idempotency = builder
        .consumer("payments")
        .retention(Retention::days(90))
        .build()?;
    let service = idempotency
        .sqs(pay)
        .key(Key::body("/payment_id")?)
        .concurrency(5);

    let message = sqs::json(&json!({ "payment_id": "p-1" }));
    sandbox
        .deliver(&service, [&message])
        .await
        .assert_all(Outcome::Completed);
    Ok(())
}
