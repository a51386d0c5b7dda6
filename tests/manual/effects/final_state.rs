//! "If a version guard proves nothing" in `docs/outcomes.md`, and the changelog's row about a marker.

use aws_sdk_dynamodb::Client;
use lambda_idempotency::{
    HandlerError, Key, Message, Outcome, Snapshot, SqsService, Transaction, Update,
};
use lambda_idempotency_testing::{Sandbox, TestError, sqs};
use serde_json::{Value, json};

use crate::in_use::{Rollout, in_use};
use crate::support::text;

#[derive(PartialEq, serde::Deserialize, serde::Serialize)]
struct Order {
    id: String,
    status: String,
    version: u64,
}

async fn save_unless_canceled(client: Client, order: Order) -> Result<Transaction, HandlerError> {
    let get = client.get_item().table_name("orders");
    let get = get.key("id", text(&order.id));
    let (stored, snapshot) = Snapshot::<Order>::read(get).await?;
    if let Some(stored) = stored {
        let is_canceled = stored.status == "canceled";
        if !is_canceled && stored.version == order.version && stored != order {
            return Err("two changes have the same version".into());
        }
        if is_canceled || stored.version >= order.version {
            // If your guard had an `if_stale`, return that transaction here.
            return Ok(Transaction::new());
        }
    }
    Ok(Transaction::new().write(snapshot.save(&order)))
}

fn save(order: &Order) -> Update {
    Update::of("orders")
        .key("id", &order.id)
        .set("status = :status, version = :version")
        .value(":status", &order.status)
        .value(":version", order.version)
}

fn guard_the_status(order: &Order) -> Update {
    save(order)
        .when("version < :version AND status <> :canceled")
        .value(":canceled", "canceled")
}

fn guard_a_marker(order: &Order) -> Update {
    let save = save(order).when("attribute_not_exists(canceled_at) AND version < :version");
    match order.status.as_str() {
        "canceled" => save.set("canceled_at = :version"),
        _ => save,
    }
}

fn keyed(service: SqsService<Order>) -> Result<SqsService<Order>, TestError> {
    Ok(service.key(Key::parts([Key::body("/id")?, Key::body("/version")?])))
}

fn guarded(sandbox: &Sandbox, guard: fn(&Order) -> Update) -> Result<SqsService<Order>, TestError> {
    let handler = move |message: Message<Order>| async move {
        Ok(Transaction::new().write(guard(&message.body).stale_if_condition_fails()))
    };
    keyed(sandbox.idempotency().build()?.sqs(handler))
}

fn order(id: &str, status: &str, version: u64) -> Value {
    json!({ "id": id, "status": status, "version": version })
}

async fn statuses(sandbox: &Sandbox) -> Result<Vec<String>, TestError> {
    let mut orders = sandbox.items::<Order>("orders").await?;
    orders.sort_by(|left, right| left.id.cmp(&right.id));
    Ok(orders.into_iter().map(|order| order.status).collect())
}

/// Counts the cases in which the canceled order `a` is reopened, the order `b` misses a change, or a
/// message keeps failing.
async fn wrong_cases(
    deploy: impl AsyncFn(&Sandbox) -> Result<SqsService<Order>, TestError>,
) -> Result<usize, TestError> {
    let old = async |sandbox: &Sandbox| {
        let stored = [order("a", "canceled", 2), order("b", "open", 1)];
        sandbox.seed("orders", stored).await?;
        guarded(sandbox, guard_the_status)
    };
    let bodies = [
        order("a", "paid", 3),
        order("b", "paid", 2),
        order("b", "canceled", 3),
    ];
    let is_right = async |sandbox: &Sandbox, dead_letters| {
        Ok(dead_letters == 0 && statuses(sandbox).await? == ["canceled", "canceled"])
    };
    let rollout = Rollout::Overlapping;
    let wrong = in_use(&["orders"], &bodies, old, deploy, rollout, is_right);
    Ok(wrong.await?.len())
}

#[tokio::test]
async fn a_guard_on_the_status_keeps_failing_in_each_of_the_49_cases() -> Result<(), TestError> {
    let deploy = async |sandbox: &Sandbox| guarded(sandbox, guard_the_status);
    assert_eq!(wrong_cases(deploy).await?, 49);
    Ok(())
}

#[tokio::test]
async fn in_use_finds_that_a_new_marker_lets_a_message_reopen_an_order() -> Result<(), TestError> {
    let deploy = async |sandbox: &Sandbox| guarded(sandbox, guard_a_marker);
    assert_ne!(wrong_cases(deploy).await?, 0);
    Ok(())
}

#[tokio::test]
async fn a_snapshot_keeps_an_order_canceled_in_use() -> Result<(), TestError> {
    let deploy = async |sandbox: &Sandbox| {
        let client = sandbox.client();
        let handler =
            move |message: Message<Order>| save_unless_canceled(client.clone(), message.body);
        keyed(sandbox.idempotency().build()?.sqs(handler))
    };
    assert_eq!(wrong_cases(deploy).await?, 0);
    Ok(())
}

#[tokio::test]
async fn with_a_snapshot_a_tie_still_fails() -> Result<(), TestError> {
    let sandbox = Sandbox::builder().table("orders", ["id"]).start().await?;
    sandbox.seed("orders", [order("a", "paid", 2)]).await?;
    let tie = serde_json::from_value(order("a", "canceled", 2))?;
    assert!(save_unless_canceled(sandbox.client(), tie).await.is_err());
    Ok(())
}

#[tokio::test]
async fn a_copy_is_no_tie_after_another_program_has_canceled_its_order() -> Result<(), TestError> {
    let sandbox = Sandbox::builder().table("orders", ["id"]).start().await?;
    sandbox.seed("orders", [order("a", "canceled", 2)]).await?;
    let copy = serde_json::from_value(order("a", "paid", 2))?;
    let transaction = save_unless_canceled(sandbox.client(), copy).await;
    assert!(transaction.unwrap().writes().is_empty());
    Ok(())
}

#[tokio::test]
async fn a_marker_works_once_every_writer_sets_it_and_each_final_item_has_it()
-> Result<(), TestError> {
    let sandbox = Sandbox::builder().table("orders", ["id"]).start().await?;
    let stored = [order("a", "canceled", 2), order("b", "open", 1)];
    sandbox.seed("orders", stored).await?;
    let service = guarded(&sandbox, guard_a_marker)?;

    for mut order in sandbox.items::<Value>("orders").await? {
        if order["status"] == "canceled" {
            order["canceled_at"] = json!(0);
            sandbox.seed("orders", [order]).await?;
        }
    }

    for (id, status, version) in [("b", "canceled", 2), ("a", "paid", 3), ("b", "paid", 3)] {
        let message = sqs::json(&order(id, status, version));
        let delivered = sandbox.deliver(&service, [&message]).await;
        delivered.assert_all(Outcome::Completed);
    }
    assert_eq!(statuses(&sandbox).await?, ["canceled", "canceled"]);
    Ok(())
}
