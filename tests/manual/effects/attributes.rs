//! The program of "If messages set different attributes" in `docs/effects.md`.

use std::collections::HashMap;

use aws_sdk_dynamodb::Client;
use lambda_idempotency::{
    Claim, HandlerError, Key, Message, Outcome, Reason, Snapshot, SqsService, Transaction, Update,
};
use lambda_idempotency_testing::{Queue, Sandbox, TestError, sqs};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::in_use::{Rollout, in_use, permutations};
use crate::support::text;

#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Serialize)]
enum Kind {
    Quantity,
    Address,
    WholeState,
    Deletion,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
struct Change {
    id: String,
    version: u64,
    kind: Kind,
    quantity: Option<u32>,
    address: Option<String>,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
struct Order {
    #[serde(skip_serializing_if = "Option::is_none")]
    quantity: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    address: Option<String>,
    is_deleted: bool,
    versions: HashMap<String, u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<u64>, // only old items have it
}

async fn apply(client: Client, message: Message<Change>) -> Result<Transaction, HandlerError> {
    let change = message.body;
    let get = client.get_item().table_name("orders");
    let get = get.key("id", text(&change.id));
    let (order, snapshot) = Snapshot::<Order>::read(get).await?;
    let mut order = order.unwrap_or_default();
    let mut raise_version = |attribute: &str| {
        let stored = order.versions.get(attribute).copied().or(order.version);
        let is_newer = stored.is_none_or(|stored| stored < change.version);
        if is_newer {
            order.versions.insert(attribute.to_owned(), change.version);
        }
        is_newer
    };
    let sets_all = matches!(change.kind, Kind::WholeState | Kind::Deletion);
    if (sets_all || change.kind == Kind::Quantity) && raise_version("quantity") {
        order.quantity = change.quantity;
    }
    if (sets_all || change.kind == Kind::Address) && raise_version("address") {
        order.address = change.address;
    }
    if sets_all && raise_version("is_deleted") {
        order.is_deleted = change.kind == Kind::Deletion;
    }
    Ok(Transaction::new().write(snapshot.save(&order)))
}

/// The handler that the page warns of: one guard for all attributes.
async fn apply_with_a_guard(message: Message<Change>) -> Result<Transaction, HandlerError> {
    let change = message.body;
    let order = Update::of("orders")
        .key("id", change.id)
        .set("version = :version")
        .when("attribute_not_exists(version) OR version < :version")
        .value(":version", change.version);
    let order = match change.kind {
        Kind::Quantity => order.set("quantity = :new").value(":new", change.quantity),
        _ => order.set("address = :new").value(":new", change.address),
    };
    Ok(Transaction::new().write(order.stale_if_condition_fails()))
}

fn change(version: u64, kind: Kind, quantity: Option<u32>, address: Option<&str>) -> Change {
    Change {
        id: "o-1".to_owned(),
        version,
        kind,
        quantity,
        address: address.map(str::to_owned),
    }
}

fn quantity(version: u64, quantity: u32) -> Change {
    change(version, Kind::Quantity, Some(quantity), None)
}

fn address(version: u64, address: &str) -> Change {
    change(version, Kind::Address, None, Some(address))
}

fn whole_state(version: u64, quantity: u32, address: Option<&str>) -> Change {
    change(version, Kind::WholeState, Some(quantity), address)
}

fn deletion(version: u64) -> Change {
    change(version, Kind::Deletion, None, None)
}

fn service(sandbox: &Sandbox) -> Result<SqsService<Change>, TestError> {
    let (client, idempotency) = (sandbox.client(), sandbox.idempotency().build()?);
    let service = idempotency.sqs(move |message| apply(client.clone(), message));
    Ok(service.key(Key::parts([Key::body("/id")?, Key::body("/version")?])))
}

async fn start() -> Result<(Sandbox, SqsService<Change>), TestError> {
    let sandbox = Sandbox::builder().table("orders", ["id"]).start().await?;
    let service = service(&sandbox)?;
    Ok((sandbox, service))
}

async fn deliver_in_turn(sandbox: &Sandbox, service: &SqsService<Change>, changes: &[Change]) {
    for change in changes {
        let delivered = sandbox.deliver(service, [&sqs::json(change)]).await;
        delivered.assert_all(Outcome::Completed);
    }
}

/// Returns the quantity, the address and the mark of a deletion for each stored order.
async fn states(sandbox: &Sandbox) -> Result<Vec<Value>, TestError> {
    let orders = sandbox.items::<Order>("orders").await?;
    let state = |order: Order| json!([order.quantity, order.address, order.is_deleted]);
    Ok(orders.into_iter().map(state).collect())
}

/// Plays each order of arrival on its own item, which starts as `old` if that is given.
async fn assert_in_every_order(
    old: Option<Value>,
    changes: &[Change],
    expected: Value,
) -> Result<(), TestError> {
    let (sandbox, service) = start().await?;
    let permutations = permutations(changes);
    let count = permutations.len();
    for (number, mut arrivals) in permutations.into_iter().enumerate() {
        let id = format!("o-{number}");
        if let Some(mut old) = old.clone() {
            old["id"] = json!(id);
            sandbox.seed("orders", [old]).await?;
        }
        for change in &mut arrivals {
            change.id.clone_from(&id);
        }
        deliver_in_turn(&sandbox, &service, &arrivals).await;
    }
    assert_eq!(states(&sandbox).await?, vec![expected; count]);
    Ok(())
}

#[tokio::test]
async fn one_guard_loses_a_quantity_that_a_new_address_has_overtaken() -> Result<(), TestError> {
    let (sandbox, _) = start().await?;
    let guarded = sandbox.idempotency().build()?.sqs(apply_with_a_guard);
    let arrivals = [quantity(1, 1), address(3, "Oslo"), quantity(2, 5)];
    deliver_in_turn(&sandbox, &guarded, &arrivals).await;
    assert_eq!(states(&sandbox).await?, [json!([1, "Oslo", false])]);

    assert_in_every_order(None, &arrivals, json!([5, "Oslo", false])).await
}

#[tokio::test]
async fn version_0_is_stored_until_a_newer_version_sets_the_attribute() -> Result<(), TestError> {
    let changes = [whole_state(0, 1, Some("Rome")), quantity(1, 5)];
    assert_in_every_order(None, &changes, json!([5, "Rome", false])).await
}

#[tokio::test]
async fn a_whole_state_also_sets_the_attribute_that_it_lacks() -> Result<(), TestError> {
    let changes = [address(1, "Rome"), whole_state(2, 1, None), quantity(3, 5)];
    assert_in_every_order(None, &changes, json!([5, null, false])).await
}

#[tokio::test]
async fn no_late_change_undoes_a_deletion() -> Result<(), TestError> {
    let changes = [whole_state(0, 1, Some("Rome")), quantity(1, 5), deletion(2)];
    assert_in_every_order(None, &changes, json!([null, null, true])).await
}

#[tokio::test]
async fn a_late_deletion_spares_an_order_that_was_created_again() -> Result<(), TestError> {
    let changes = [
        address(1, "Rome"),
        deletion(2),
        whole_state(3, 1, None),
        quantity(4, 5),
    ];
    assert_in_every_order(None, &changes, json!([5, null, false])).await
}

#[tokio::test]
async fn an_old_items_version_protects_each_of_its_attributes() -> Result<(), TestError> {
    let old = json!({ "quantity": 7, "address": "Rome", "version": 7 });
    let changes = [
        quantity(3, 3),
        deletion(5),
        address(8, "Oslo"),
        address(9, "Bern"),
    ];
    assert_in_every_order(Some(old), &changes, json!([7, "Bern", false])).await
}

#[tokio::test]
async fn an_old_item_without_a_version_takes_every_change() -> Result<(), TestError> {
    let old = json!({ "quantity": 7, "address": "Rome" });
    let changes = [quantity(0, 1), quantity(1, 5)];
    assert_in_every_order(Some(old), &changes, json!([5, "Rome", false])).await
}

#[tokio::test]
async fn three_invocations_at_once_keep_the_newest_value_of_each_attribute() -> Result<(), TestError>
{
    let (sandbox, service) = start().await?;
    let message = |version: u32| match version % 2 {
        0 => sqs::json(&quantity(version.into(), version)),
        _ => sqs::json(&address(version.into(), &format!("Street {version}"))),
    };
    let batches = [[8, 1, 4], [3, 7, 0], [6, 2, 5]].map(|versions| versions.map(message));
    let invocations = batches.iter().map(|batch| sandbox.deliver(&service, batch));
    for delivered in futures_util::future::join_all(invocations).await {
        delivered.assert_all(Outcome::Completed);
    }
    assert_eq!(states(&sandbox).await?, [json!([8, "Street 7", false])]);
    Ok(())
}

#[tokio::test]
async fn a_version_for_each_attribute_is_right_in_use_once_the_old_function_has_stopped()
-> Result<(), TestError> {
    let changes = [quantity(1, 1), quantity(2, 5), address(3, "Oslo")];
    let bodies = changes.map(|change| json!(change));
    let old = async |sandbox: &Sandbox| Ok(sandbox.idempotency().build()?.sqs(apply_with_a_guard));
    let deploy = async |sandbox: &Sandbox| service(sandbox);
    let is_right = async |sandbox: &Sandbox, dead_letters| {
        let order = sandbox.items::<Order>("orders").await?.remove(0);
        // The old function's version still drops the changes that it has overtaken.
        let has_quantity = order.quantity == Some(5) || order.version == Some(3);
        Ok(dead_letters == 0 && has_quantity && order.address.as_deref() == Some("Oslo"))
    };
    let rollout = Rollout::Stopped;
    let wrong = in_use(&["orders"], &bodies, old, deploy, rollout, is_right).await?;
    assert!(wrong.is_empty(), "{wrong:?}");
    Ok(())
}

/// The page forbids this: the old function does not raise the versions of the attributes.
#[tokio::test]
async fn a_late_change_overwrites_what_the_old_function_still_writes() -> Result<(), TestError> {
    let (sandbox, service) = start().await?;
    let old_function = sandbox.idempotency().build()?.sqs(apply_with_a_guard);
    deliver_in_turn(&sandbox, &service, &[quantity(1, 1)]).await;
    deliver_in_turn(&sandbox, &old_function, &[quantity(7, 7)]).await;
    deliver_in_turn(&sandbox, &service, &[quantity(3, 3)]).await;
    assert_eq!(states(&sandbox).await?, [json!([3, null, false])]);
    Ok(())
}

#[tokio::test]
async fn without_records_the_snapshot_is_refused() -> Result<(), TestError> {
    let (sandbox, _) = start().await?;
    let client = sandbox.client();
    let idempotency = sandbox.idempotency().claim(Claim::ByVersion).build()?;
    let service = idempotency.sqs(move |message| apply(client.clone(), message));
    let mut queue = Queue::new().max_receive_count(1);
    queue.send([&sqs::json(&quantity(1, 1))]);
    let invocations = queue.drain(&sandbox, &service).await;
    assert_eq!(invocations[0].reports()[0].reason, Some(Reason::Commit));
    assert_eq!(queue.dead_letters().len(), 1);
    assert!(states(&sandbox).await?.is_empty());
    Ok(())
}

#[tokio::test]
async fn put_if_newer_erases_what_another_program_writes_and_a_snapshot_keeps_it()
-> Result<(), TestError> {
    let (sandbox, with_a_snapshot) = start().await?;
    let with_a_put = sandbox
        .idempotency()
        .build()?
        .sqs(async |message: Message<Change>| {
            Ok(Transaction::new().put_if_newer("orders", &message.body, "version"))
        });
    for (service, stock) in [(with_a_put, Value::Null), (with_a_snapshot, json!(7))] {
        let stored = json!({ "id": "o-1", "quantity": 1, "version": 1, "stock": 7 });
        sandbox.seed("orders", [stored]).await?;
        let changes = [whole_state(3, 30, None), whole_state(2, 20, None)];
        deliver_in_turn(&sandbox, &service, &changes).await;
        let order = &sandbox.items::<Value>("orders").await?[0];
        assert_eq!((&order["quantity"], &order["stock"]), (&json!(30), &stock));
    }
    Ok(())
}
