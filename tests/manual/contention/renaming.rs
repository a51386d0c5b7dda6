//! The renamed field of "If a save is refused" in `docs/contention.md`, and the changelog's row about
//! moving an attribute.

use lambda_idempotency::{
    HandlerError, Key, Message, Outcome, Snapshot, SqsService, Transaction, Update,
};
use lambda_idempotency_testing::{Sandbox, TestError, sqs};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::in_use::{Rollout, in_use};
use crate::support::text;

#[derive(Deserialize)]
struct Deposit {
    account: String,
    amount: u64,
}

#[derive(Deserialize, Serialize)]
struct Renamed {
    #[serde(rename = "amount")]
    balance: u64,
}

fn add_to_renamed(account: &mut Renamed, deposit: u64) -> Result<(), HandlerError> {
    account.balance += deposit;
    Ok(())
}

#[derive(Deserialize, Serialize)]
struct EitherName {
    #[serde(skip_serializing_if = "Option::is_none")]
    amount: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    balance: Option<u64>,
}

fn add_to_either(account: &mut EitherName, deposit: u64) -> Result<(), HandlerError> {
    let balance = account.amount.as_mut().xor(account.balance.as_mut());
    *balance.ok_or("the account has no balance, or two")? += deposit;
    Ok(())
}

/// The changelog warns of this handler.
fn move_and_add(account: &mut EitherName, deposit: u64) -> Result<(), HandlerError> {
    let balance = account.amount.take().or(account.balance);
    account.balance = Some(balance.unwrap_or_default() + deposit);
    Ok(())
}

fn service<Account: DeserializeOwned + Serialize + Send + 'static>(
    sandbox: &Sandbox,
    add: fn(&mut Account, u64) -> Result<(), HandlerError>,
) -> Result<SqsService<Deposit>, TestError> {
    let client = sandbox.client();
    let handler = move |message: Message<Deposit>| {
        let get = client.get_item().table_name("accounts");
        let get = get.key("id", text(&message.body.account));
        async move {
            let (account, snapshot) = Snapshot::<Account>::read(get).await?;
            let mut account = account.ok_or("no such account")?;
            add(&mut account, message.body.amount)?;
            Ok(Transaction::new().write(snapshot.save(&account)))
        }
    };
    let service = sandbox.idempotency().build()?.sqs(handler);
    Ok(service.key(Key::body("/amount")?))
}

/// Increments the attribute by its old name.
fn old_service(sandbox: &Sandbox) -> Result<SqsService<Deposit>, TestError> {
    let handler = async |message: Message<Deposit>| {
        let account = Update::of("accounts").key("id", message.body.account);
        Ok(Transaction::new().write(account.increment("amount", message.body.amount)))
    };
    let service = sandbox.idempotency().build()?.sqs(handler);
    Ok(service.key(Key::body("/amount")?))
}

fn deposit(amount: u64) -> Value {
    json!({ "account": "a", "amount": amount })
}

/// Returns the values that the account has under either name.
async fn balances(sandbox: &Sandbox) -> Result<Vec<u64>, TestError> {
    let account = sandbox.items::<EitherName>("accounts").await?.remove(0);
    Ok(account.amount.into_iter().chain(account.balance).collect())
}

async fn wrong_cases<Account: DeserializeOwned + Serialize + Send + 'static>(
    add: fn(&mut Account, u64) -> Result<(), HandlerError>,
) -> Result<usize, TestError> {
    let old = async |sandbox: &Sandbox| {
        let account = json!({ "id": "a", "amount": 100 });
        sandbox.seed("accounts", [account]).await?;
        old_service(sandbox)
    };
    let deploy = async |sandbox: &Sandbox| service(sandbox, add);
    let is_right = async |sandbox: &Sandbox, dead_letters| {
        Ok(dead_letters == 0 && balances(sandbox).await? == [113])
    };
    let bodies = [5, 8].map(deposit);
    let rollout = Rollout::Overlapping;
    let wrong = in_use(&["accounts"], &bodies, old, deploy, rollout, is_right);
    Ok(wrong.await?.len())
}

#[tokio::test]
async fn in_use_finds_that_moving_an_attribute_loses_its_value() -> Result<(), TestError> {
    assert_ne!(wrong_cases(move_and_add).await?, 0);
    Ok(())
}

#[tokio::test]
async fn a_field_that_keeps_its_stored_name_is_right_in_use() -> Result<(), TestError> {
    assert_eq!(wrong_cases(add_to_renamed).await?, 0);
    Ok(())
}

#[tokio::test]
async fn two_options_are_right_in_use() -> Result<(), TestError> {
    assert_eq!(wrong_cases(add_to_either).await?, 0);
    Ok(())
}

#[tokio::test]
async fn two_options_change_the_new_name_and_fail_for_an_item_with_both() -> Result<(), TestError> {
    let sandbox = Sandbox::builder().table("accounts", ["id"]).start().await?;
    let account = json!({ "id": "a", "balance": 100 });
    sandbox.seed("accounts", [account]).await?;
    let (old, either) = (old_service(&sandbox)?, service(&sandbox, add_to_either)?);
    for (service, amount, outcome) in [
        (&either, 5, Outcome::Completed),
        (&old, 8, Outcome::Completed),
        (&either, 1, Outcome::Failed),
    ] {
        let message = sqs::json(&deposit(amount));
        let delivered = sandbox.deliver(service, [&message]).await;
        delivered.assert_all(outcome);
    }
    assert_eq!(balances(&sandbox).await?, [8, 105]);
    Ok(())
}

#[tokio::test]
async fn code_that_moves_an_attribute_is_right_after_both_names_are_merged() -> Result<(), TestError>
{
    let sandbox = Sandbox::builder().table("accounts", ["id"]).start().await?;
    let account = json!({ "id": "a", "amount": 100 });
    sandbox.seed("accounts", [account]).await?;
    let moving = service(&sandbox, move_and_add)?;
    let deliver = async |service, amount| {
        let message = sqs::json(&deposit(amount));
        let delivered = sandbox.deliver(service, [&message]).await;
        delivered.assert_all(Outcome::Completed);
    };
    let old = old_service(&sandbox)?;
    deliver(&moving, 5).await;
    deliver(&old, 8).await;
    assert_eq!(balances(&sandbox).await?, [8, 105]);

    let merged: u64 = balances(&sandbox).await?.iter().sum();
    let account = json!({ "id": "a", "balance": merged });
    sandbox.seed("accounts", [account]).await?;

    deliver(&moving, 1).await;
    assert_eq!(balances(&sandbox).await?, [114]);
    Ok(())
}
