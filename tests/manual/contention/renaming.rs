//! The renamed field of "If a save is refused" in `docs/contention.md`.

use aws_sdk_dynamodb::Client;
use lambda_idempotency::{HandlerError, Message, Outcome, Snapshot, Transaction};
use lambda_idempotency_testing::{Sandbox, TestError, sqs};
use serde_json::{Value, json};

use crate::support::text;

#[derive(serde::Deserialize, serde::Serialize)]
struct Account {
    #[serde(default)]
    balance: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    amount: Option<u64>,
}

async fn deposit(client: Client, message: Message<u64>) -> Result<Transaction, HandlerError> {
    let get = client.get_item().table_name("accounts");
    let (account, snapshot) = Snapshot::<Account>::read(get.key("id", text("a"))).await?;
    let mut account = account.ok_or("no such account")?;
    account.balance = account.amount.take().unwrap_or(account.balance);
    account.balance += message.body;
    Ok(Transaction::new().write(snapshot.save(&account)))
}

#[tokio::test]
async fn two_deposits_move_the_old_amount_once() -> Result<(), TestError> {
    let sandbox = Sandbox::builder().table("accounts", ["id"]).start().await?;
    sandbox
        .seed("accounts", [json!({ "id": "a", "amount": 100 })])
        .await?;
    let (idempotency, client) = (sandbox.idempotency().build()?, sandbox.client());
    let service = idempotency.sqs(move |message| deposit(client.clone(), message));
    let deposits = [sqs::json(&5), sqs::json(&7)];
    sandbox
        .deliver(&service, &deposits)
        .await
        .assert_all(Outcome::Completed);
    let accounts = sandbox.items::<Value>("accounts").await?;
    assert_eq!(accounts, [json!({ "id": "a", "balance": 112 })]);
    Ok(())
}
