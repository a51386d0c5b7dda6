//! "Add a guard to existing items" in `docs/effects.md`, and the errors that name that section.

use lambda_idempotency::{Key, Message, SqsService, Transaction};
use lambda_idempotency_testing::{Sandbox, TestError};
use serde_json::{Value, json};

use crate::in_use::{Rollout, in_use};

/// A message has the whole state of an order. The plan `none` deletes the order.
#[derive(serde::Deserialize)]
struct Change {
    version: u64,
    plan: String,
}

/// Stores no version.
fn overwrite(change: &Change) -> Transaction {
    match change.plan.as_str() {
        "none" => Transaction::new().delete("orders", json!({ "id": "o-1" })),
        plan => Transaction::new().put("orders", json!({ "id": "o-1", "plan": plan })),
    }
}

fn guard_a_string(change: &Change) -> Transaction {
    let text = change.version.to_string();
    let order = json!({ "id": "o-1", "plan": change.plan, "text": text });
    Transaction::new().put_if_newer("orders", order, "text")
}

fn guard_a_number(change: &Change) -> Transaction {
    let order = json!({ "id": "o-1", "plan": change.plan, "version": change.version });
    Transaction::new().put_if_newer("orders", order, "version")
}

/// Each commit also stores its version in `applied`, which stands for what the developer finds out.
fn service(
    sandbox: &Sandbox,
    write: fn(&Change) -> Transaction,
) -> Result<SqsService<Change>, TestError> {
    let handler = move |message: Message<Change>| async move {
        let applied = json!({ "id": "o-1", "version": message.body.version });
        Ok(write(&message.body).put("applied", applied))
    };
    let service = sandbox.idempotency().build()?.sqs(handler);
    Ok(service.key(Key::body("/version")?))
}

/// Gives the order the version of its last applied message, or a tombstone if it was deleted.
async fn add_the_version(sandbox: &Sandbox) -> Result<(), TestError> {
    let Some(applied) = sandbox.items::<Value>("applied").await?.pop() else {
        return Ok(());
    };
    let tombstone = json!({ "id": "o-1", "plan": "none" });
    let stored = sandbox.items::<Value>("orders").await?.pop();
    let mut order = stored.unwrap_or(tombstone);
    order["version"] = applied["version"].clone();
    sandbox.seed("orders", [order]).await
}

async fn wrong_cases(
    old: fn(&Change) -> Transaction,
    last_plan: &str,
    adds_the_version: bool,
    rollout: Rollout,
) -> Result<usize, TestError> {
    let changes = [(8, "silver"), (9, "gold"), (10, last_plan)];
    let bodies = changes.map(|(version, plan)| json!({ "version": version, "plan": plan }));
    let old = async |sandbox: &Sandbox| service(sandbox, old);
    let deploy = async |sandbox: &Sandbox| {
        if adds_the_version {
            add_the_version(sandbox).await?;
        }
        service(sandbox, guard_a_number)
    };
    let is_right = async |sandbox: &Sandbox, dead_letters| {
        let order = sandbox.items::<Value>("orders").await?.pop();
        let plan = order.map_or(json!("none"), |mut order| order["plan"].take());
        Ok(dead_letters == 0 && plan == last_plan)
    };
    let tables = ["orders", "applied"];
    let wrong = in_use(&tables, &bodies, old, deploy, rollout, is_right);
    Ok(wrong.await?.len())
}

#[tokio::test]
async fn in_use_finds_that_a_new_guard_lets_an_old_message_overwrite_an_item()
-> Result<(), TestError> {
    for old in [overwrite, guard_a_string] {
        assert_ne!(wrong_cases(old, "free", false, Rollout::Stopped).await?, 0);
    }
    Ok(())
}

#[tokio::test]
async fn the_old_handler_erases_an_added_version_unless_it_is_stopped() -> Result<(), TestError> {
    let wrong = wrong_cases(overwrite, "free", true, Rollout::Overlapping);
    assert_ne!(wrong.await?, 0);
    Ok(())
}

#[tokio::test]
async fn a_guard_is_right_in_use_once_each_item_has_its_version() -> Result<(), TestError> {
    for last_plan in ["free", "none"] {
        let wrong = wrong_cases(overwrite, last_plan, true, Rollout::Stopped);
        assert_eq!(wrong.await?, 0, "{last_plan}");
    }
    Ok(())
}

#[tokio::test]
async fn a_version_moves_to_a_new_attribute_by_the_same_steps() -> Result<(), TestError> {
    let wrong = wrong_cases(guard_a_string, "free", true, Rollout::Stopped);
    assert_eq!(wrong.await?, 0);
    Ok(())
}
