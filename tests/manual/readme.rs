//! The program of `README.md`.

use aws_config::BehaviorVersion;
use lambda_idempotency::{HandlerError, IdempotencyBuilder, Key, Message, Transaction};

#[derive(serde::Deserialize, serde::Serialize)]
struct Payment {
    payment_id: String,
    amount: u64,
}

async fn save(message: Message<Payment>) -> Result<Transaction, HandlerError> {
    Ok(Transaction::new().put("payments", &message.body)) // takes effect once
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), lambda_runtime::Error> {
    lambda_runtime::tracing::init_default_subscriber();
    let aws = aws_config::load_defaults(BehaviorVersion::latest()).await;
    let builder = IdempotencyBuilder::from_env(&aws)?; // reads IDEMPOTENCY_TABLE
    let idempotency = builder.consumer("payments").build()?;
    lambda_runtime::run(idempotency.sqs(save).key(Key::body("/payment_id")?)).await
}

#[tokio::test]
async fn a_payment_is_saved_once() -> Result<(), lambda_idempotency_testing::TestError> {
    use lambda_idempotency::Outcome;
    use lambda_idempotency_testing::{Sandbox, sqs};
    use serde_json::{Value, json};

    let sandbox = Sandbox::builder()
        .table("payments", ["payment_id"])
        .start()
        .await?;
    let idempotency = sandbox.idempotency().consumer("payments").build()?;
    let function = idempotency.sqs(save).key(Key::body("/payment_id")?);
    let body = json!({ "payment_id": "p-1", "amount": 4000 });

    for outcome in [Outcome::Completed, Outcome::Duplicate] {
        sandbox
            .deliver(&function, [&sqs::json(&body)])
            .await
            .assert_all(outcome);
    }
    assert_eq!(sandbox.items::<Value>("payments").await?, [body]);
    Ok(())
}
