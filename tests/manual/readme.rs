//! The program of `README.md`.

use aws_config::BehaviorVersion;
use lambda_idempotency::{HandlerError, IdempotencyBuilder, Key, Message, Transaction, Update};

#[derive(serde::Deserialize)]
struct Payment {
    account: String,
    amount: u64,
}

async fn pay(message: Message<Payment>) -> Result<Transaction, HandlerError> {
    let deposit = Update::of("accounts")
        .key("id", &message.body.account)
        .increment("balance", message.body.amount);
    Ok(Transaction::new().write(deposit)) // takes effect once
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), lambda_runtime::Error> {
    lambda_runtime::tracing::init_default_subscriber();
    let aws = aws_config::load_defaults(BehaviorVersion::latest()).await;
    let builder = IdempotencyBuilder::from_env(&aws)?; // reads IDEMPOTENCY_TABLE
    let idempotency = builder.consumer("payments").build()?;
    lambda_runtime::run(idempotency.sqs(pay).key(Key::body("/payment_id")?)).await
}

#[tokio::test]
async fn a_payment_is_added_once() -> Result<(), lambda_idempotency_testing::TestError> {
    use lambda_idempotency::Outcome;
    use lambda_idempotency_testing::{Sandbox, sqs};
    use serde_json::{Value, json};

    let sandbox = Sandbox::builder().table("accounts", ["id"]).start().await?;
    let idempotency = sandbox.idempotency().consumer("payments").build()?;
    let function = idempotency.sqs(pay).key(Key::body("/payment_id")?);

    for (amount, outcome) in [
        (40, Outcome::Completed),
        (40, Outcome::Duplicate),
        (50, Outcome::Failed),
    ] {
        let body = json!({ "payment_id": "p-1", "account": "alice", "amount": amount });
        sandbox
            .deliver(&function, [&sqs::json(&body)])
            .await
            .assert_all(outcome);
    }
    let accounts = sandbox.items::<Value>("accounts").await?;
    assert_eq!(accounts, [json!({ "id": "alice", "balance": 40 })]);
    Ok(())
}
