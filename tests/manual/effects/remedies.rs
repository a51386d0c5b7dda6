//! The remedies that the errors about failed conditions offer, and those that they withhold.

use aws_sdk_dynamodb::Client;
use lambda_idempotency::{
    Claim, HandlerError, Key, Message, Snapshot, SqsService, Transaction, Update,
};
use lambda_idempotency_testing::{Sandbox, TestError, sqs};
use serde_json::{Value, json};

use crate::in_use::{Rollout, in_use};
use crate::support::text;

fn service(
    sandbox: &Sandbox,
    write: fn(&Value) -> Transaction,
) -> Result<SqsService<Value>, TestError> {
    let handler = move |message: Message<Value>| async move { Ok(write(&message.body)) };
    let service = sandbox.idempotency().build()?.sqs(handler);
    Ok(service.key(Key::body("/id")?))
}

/// Returns the error of a transaction, on a table that holds the items `a` and `b` at version 5.
async fn error_of(claim: Claim, transaction: Transaction) -> Result<String, TestError> {
    let sandbox = Sandbox::builder().table("items", ["id"]).start().await?;
    let stored = ["a", "b"].map(|id| json!({ "id": id, "version": 5 }));
    sandbox.seed("items", stored).await?;
    let handler = move |_: Message<Value>| std::future::ready(Ok(transaction.clone()));
    let service = sandbox.idempotency().claim(claim).build()?.sqs(handler);
    let delivered = sandbox.deliver(&service, [&sqs::json(&json!({}))]).await;
    let error = delivered.reports()[0].error.as_ref();
    Ok(error.ok_or("the message has not failed")?.to_string())
}

fn add_if(id: &str, condition: &str) -> Update {
    let add = Update::of("items").key("id", id).increment("n", 1);
    add.when(condition)
}

#[tokio::test]
async fn or_else_is_offered_only_for_a_single_condition() -> Result<(), TestError> {
    let single = Transaction::new().write(add_if("a", "attribute_not_exists(id)"));
    let error = error_of(Claim::First, single.clone()).await?;
    assert!(error.contains("`or_else`"), "{error}");

    let two = single.clone().write(add_if("b", "attribute_exists(id)"));
    let error = error_of(Claim::First, two).await?;
    assert!(!error.contains("or_else"), "{error}");
    assert!(error.contains("`Snapshot`"), "{error}");

    let guarded = single.put_if_newer("items", json!({ "id": "b", "version": 6 }), "version");
    let error = error_of(Claim::ByVersion, guarded).await?;
    assert!(error.contains("nothing was written. More: "), "{error}");
    Ok(())
}

#[tokio::test]
async fn if_stale_is_offered_for_a_tie_only_with_a_single_guard() -> Result<(), TestError> {
    let tie = json!({ "id": "a", "version": 5, "note": "other" });
    let single = Transaction::new().put_if_newer("items", tie, "version");
    let error = error_of(Claim::First, single.clone()).await?;
    assert!(error.contains("if_stale"), "{error}");

    let two = single.put_if_newer("items", json!({ "id": "b", "version": 4 }), "version");
    let error = error_of(Claim::First, two).await?;
    assert!(error.contains("but with other contents"), "{error}");
    assert!(!error.contains("if_stale"), "{error}");
    Ok(())
}

/// Opens the account, or tops it up with a voucher that can be used once.
fn open_or_top_up(body: &Value) -> Transaction {
    let Some(voucher) = body["voucher"].as_str() else {
        return Transaction::new().write(add_if("account", "attribute_not_exists(id)"));
    };
    Transaction::new()
        .write(add_if(voucher, "attribute_not_exists(id)"))
        .write(add_if("account", "attribute_exists(id)"))
}

async fn ignore_a_used_voucher(client: Client, body: Value) -> Result<Transaction, HandlerError> {
    if let Some(voucher) = body["voucher"].as_str() {
        let get = client.get_item().table_name("items");
        let (used, _) = Snapshot::read_map(get.key("id", text(voucher)), &["n"]).await?;
        if used.is_some() {
            return Ok(Transaction::new());
        }
    }
    Ok(open_or_top_up(&body))
}

async fn wrong_top_ups(
    deploy: impl AsyncFn(&Sandbox) -> Result<SqsService<Value>, TestError>,
) -> Result<usize, TestError> {
    let bodies = [
        json!({ "id": "open" }),
        json!({ "id": "first", "voucher": "v-1" }),
        json!({ "id": "second", "voucher": "v-1" }),
    ];
    let old = async |sandbox: &Sandbox| service(sandbox, open_or_top_up);
    let is_right = async |sandbox: &Sandbox, dead_letters| {
        let items = sandbox.items::<Value>("items").await?;
        Ok(dead_letters == 0 && items.contains(&json!({ "id": "account", "n": 2 })))
    };
    let rollout = Rollout::Overlapping;
    let wrong = in_use(&["items"], &bodies, old, deploy, rollout, is_right);
    Ok(wrong.await?.len())
}

#[tokio::test]
async fn with_two_conditions_or_else_loses_an_early_top_up() -> Result<(), TestError> {
    let deploy = async |sandbox: &Sandbox| {
        service(sandbox, |body| {
            open_or_top_up(body).or_else(Transaction::new())
        })
    };
    assert_ne!(wrong_top_ups(deploy).await?, 0);
    Ok(())
}

#[tokio::test]
async fn with_two_conditions_a_snapshot_is_right_in_use() -> Result<(), TestError> {
    let deploy = async |sandbox: &Sandbox| {
        let client = sandbox.client();
        let handler =
            move |message: Message<Value>| ignore_a_used_voucher(client.clone(), message.body);
        let service = sandbox.idempotency().build()?.sqs(handler);
        Ok(service.key(Key::body("/id")?))
    };
    assert_eq!(wrong_top_ups(deploy).await?, 0);
    Ok(())
}

/// Adds a change to the sum, in the order of the versions. The message's `id` is its version.
fn apply_in_order(change: &Value, may_create: bool) -> Transaction {
    let version = change["id"].as_u64().unwrap();
    let guard = match may_create {
        true => "attribute_not_exists(id) OR version = :previous",
        false => "version = :previous",
    };
    let update = add_if("sum", guard)
        .set("version = :version")
        .value(":version", version)
        .value(":previous", version - 1);
    Transaction::new().write(update.stale_if_condition_fails())
}

async fn wrong_sums(new: fn(&Value) -> Transaction) -> Result<usize, TestError> {
    let bodies = [1, 2, 3].map(|version| json!({ "id": version }));
    let old = async |sandbox: &Sandbox| service(sandbox, |change| apply_in_order(change, false));
    let deploy = async |sandbox: &Sandbox| service(sandbox, new);
    let is_right = async |sandbox: &Sandbox, dead_letters| {
        Ok(dead_letters == 0 && sandbox.items::<Value>("items").await?[0]["n"] == 3)
    };
    let rollout = Rollout::Overlapping;
    let wrong = in_use(&["items"], &bodies, old, deploy, rollout, is_right);
    Ok(wrong.await?.len())
}

#[tokio::test]
async fn a_guard_on_the_previous_version_may_create_its_item_only_for_the_first()
-> Result<(), TestError> {
    assert_ne!(wrong_sums(|change| apply_in_order(change, true)).await?, 0);
    let only_first = |change: &Value| apply_in_order(change, change["id"] == 1);
    assert_eq!(wrong_sums(only_first).await?, 0);
    Ok(())
}

#[tokio::test]
async fn a_guard_that_may_create_its_item_still_fails_on_an_item_without_a_version()
-> Result<(), TestError> {
    let sandbox = Sandbox::builder().table("items", ["id"]).start().await?;
    let stored = [json!({ "id": "sum", "n": 7 })];
    sandbox.seed("items", &stored).await?;
    let service = service(&sandbox, |change| apply_in_order(change, true))?;
    let late = sqs::json(&json!({ "id": 1 }));
    let delivered = sandbox.deliver(&service, [&late]).await;
    assert_eq!(delivered.coming_back().len(), 1);
    assert_eq!(sandbox.items::<Value>("items").await?, stored);
    Ok(())
}
