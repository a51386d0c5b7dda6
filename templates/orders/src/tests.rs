//! Tests against an in-process DynamoDB emulator. They need no AWS account and no Docker.

use std::time::Duration;

use lambda_idempotency::{Outcome, SqsService};
use lambda_idempotency_testing::{Mode, Request, Sandbox, SqsMessage, TestError, sqs};
use serde_json::{Value, json};

use crate::orders::Order;
use crate::provider::{Answer, Charge, Provider, Status};
use crate::{orders_service, warehouse_service};

const SHIPPING_URL: &str = "http://localhost/123456789012/shipping";

#[tokio::test]
async fn of_two_orders_for_the_last_items_one_is_paid_and_one_is_sold_out() -> Result<(), TestError>
{
    let orders = [order("o-1", 5, "good"), order("o-2", 5, "good")];
    let expected = json!({
        "orders": ["confirmed", "sold out"], "stock": 0, "charges": [2250], "parcels": [5],
    });
    under_every_fault(&orders, expected).await
}

#[tokio::test]
async fn a_declined_order_gives_its_stock_back() -> Result<(), TestError> {
    let expected = json!({ "orders": ["declined"], "stock": 5, "charges": [], "parcels": [] });
    under_every_fault(&[order("o-1", 2, "expired")], expected).await
}

/// An admin adds ten packets at any moment. The order needs them, so it has two legitimate ends.
#[tokio::test]
async fn a_restock_beside_an_order_is_kept() -> Result<(), TestError> {
    let restock = async |sandbox: Sandbox| {
        let left = state(&sandbox).await?["stock"].as_u64().ok_or("no stock")?;
        let tea = json!({ "id": "tea", "quantity": left + 10 });
        sandbox.seed("stock", [tea]).await
    };
    let ends = [
        json!({ "orders": ["sold out"], "stock": 15, "charges": [], "parcels": [] }),
        json!({ "orders": ["confirmed"], "stock": 8, "charges": [3150], "parcels": [7] }),
    ];
    let invariant = async |sandbox: Sandbox| {
        let found = state(&sandbox).await?;
        assert!(ends.contains(&found), "found\n{found}");
        Ok(())
    };
    let orders = [order("o-1", 7, "good")];
    let faults = start().await?.every_fault().modes([Mode::ClaimFirst]);
    let faults = faults.meanwhile(restock);
    faults.run(orders_function, &orders, invariant).await?;
    Ok(())
}

#[tokio::test]
async fn two_orders_on_one_card_are_each_charged_and_shipped_once() -> Result<(), TestError> {
    let shop = start().await?;
    let orders = [order("o-1", 2, "good"), order("o-2", 2, "good")];
    let delivered = shop.deliver(&orders_function(shop.clone())?, &orders).await;
    delivered.assert_all(Outcome::Completed);
    let expected = json!({
        "orders": ["confirmed", "confirmed"], "stock": 1, "charges": [900, 900], "parcels": [2, 2],
    });
    assert_eq!(state(&shop).await?, expected);

    // The warehouse gets the messages that the first function sent, under every fault.
    let parcels = shop.sent_to(SHIPPING_URL);
    let function = |sandbox: Sandbox| Ok(warehouse_service(sandbox.idempotency())?);
    let invariant = async |sandbox: Sandbox| {
        let shipments = sandbox.items::<Value>("shipments").await?;
        assert_eq!(shipments, [json!({ "id": "tea", "quantity": 4 })]);
        Ok(())
    };
    let faults = start().await?.every_fault().modes([Mode::ClaimFirst]);
    faults.run(function, &parcels, invariant).await?;
    Ok(())
}

#[tokio::test]
async fn a_charge_in_doubt_is_not_repeated_once_the_provider_may_have_forgotten_its_key()
-> Result<(), TestError> {
    let (shop, orders) = (start().await?, [order("o-1", 2, "good")]);
    // The card is charged, but the function crashes before it saves the provider's response.
    shop.crash_before(Request::Step);
    let first = shop.deliver(&orders_function(shop.clone())?, &orders).await;
    assert!(first.has_crashed());

    shop.advance(lambda_idempotency_testing::Provider::REPEAT_WITHIN);
    let retry = shop.deliver(&orders_function(shop.clone())?, &orders).await;
    retry.assert_all(Outcome::Failed);
    let expected = json!({ "orders": ["reserved"], "stock": 3, "charges": [900], "parcels": [] });
    assert_eq!(state(&shop).await?, expected);
    Ok(())
}

/// Fails if a change would repeat or strand the work of a deployed version. Record each change in
/// its pull request, as the README describes.
#[tokio::test]
async fn the_work_of_deployed_versions_is_continued() -> Result<(), TestError> {
    let paid = order("o-1", 2, "good");
    let declined = order("o-2", 1, "expired");
    let sold_out = order("o-3", 9, "good");
    let orders = [paid, declined, sold_out];
    let recordings = start().await?.recordings("recordings/orders");
    recordings.run(orders_function, &orders).await?;

    let parcel = sqs::json(&json!({ "order_id": "o-1", "sku": "tea", "quantity": 2 }));
    let warehouse = |sandbox: Sandbox| Ok(warehouse_service(sandbox.idempotency())?);
    let recordings = start().await?.recordings("recordings/warehouse");
    recordings.run(warehouse, [&parcel]).await
}

fn order(id: &str, quantity: u32, card: &str) -> SqsMessage {
    sqs::json(&json!({
        "order_id": id, "sku": "tea", "quantity": quantity, "amount": 450 * quantity, "card_token": card,
    }))
}

/// Starts a sandbox with your tables, and five packets of tea in stock.
async fn start() -> Result<Sandbox, TestError> {
    let sandbox = Sandbox::builder()
        .table("stock", ["id"])
        .table("orders", ["id"])
        .table("shipments", ["id"])
        .start()
        .await?;
    let tea = json!({ "id": "tea", "quantity": 5 });
    sandbox.seed("stock", [tea]).await?;
    Ok(sandbox)
}

/// Reads everything that the first function changes.
async fn state(sandbox: &Sandbox) -> Result<Value, TestError> {
    let mut calls = sandbox.provider().answers::<(Value, Charge)>("charge");
    calls.retain(|(_, charge)| charge.status != Status::Declined);
    let charges = calls.into_iter().map(|(sent, _)| sent);
    Ok(json!({
        "orders": column(sandbox.items("orders").await?, "status"),
        "stock": sandbox.items::<Value>("stock").await?[0]["quantity"],
        "charges": column(charges.collect(), "amount"),
        "parcels": column(sandbox.sent(SHIPPING_URL)?, "quantity"),
    }))
}

/// Returns one field of each item. The values are sorted, because either order can come first.
fn column(items: Vec<Value>, field: &str) -> Vec<Value> {
    let mut values: Vec<Value> = items.iter().map(|item| item[field].clone()).collect();
    values.sort_by_key(|value| (value.as_i64(), value.to_string()));
    values
}

/// Delivers the orders once for each fault that the test kit injects, such as a crash or a provider
/// timeout, and checks that the state is always as expected.
async fn under_every_fault(orders: &[SqsMessage], expected: Value) -> Result<(), TestError> {
    let invariant = async |sandbox: Sandbox| {
        let found = state(&sandbox).await?;
        assert!(found == expected, "found\n{found}\ninstead of\n{expected}");
        Ok(())
    };
    // This is the mode that the function is deployed with. Skipping the others saves time.
    let faults = start().await?.every_fault().modes([Mode::ClaimFirst]);
    faults.run(orders_function, orders, invariant).await?;
    Ok(())
}

fn orders_function(sandbox: Sandbox) -> Result<SqsService<Order>, TestError> {
    let outbox = sandbox.outbox().queue("shipping", SHIPPING_URL);
    let builder = sandbox.idempotency().outbox(outbox);
    Ok(orders_service(builder, sandbox.provider())?)
}

/// The test kit's provider stores one response per key. It also makes each call fail before the
/// charge, and time out after the charge.
impl Provider for lambda_idempotency_testing::Provider {
    const REPEAT_WITHIN: Duration = Duration::from_secs(23 * 60 * 60);

    /// A real search can lag behind for longer than the retries of these tests take.
    async fn find(&self, _reference: &str) -> Answer<Option<Charge>> {
        Ok(None)
    }

    async fn charge(&self, key: &str, card: &str, amount: u64) -> Answer<Charge> {
        let charge_id = format!("ch-{key}");
        let status = match card {
            "expired" => Status::Declined,
            _ => Status::Succeeded { charge_id },
        };
        // Recordings compare the numbers and strings in the answer. So put into it what your real
        // client sends, and change both together. Take a time from `sandbox.now()`.
        let sent = json!({
            "provider": "stand-in", "currency": "USD", "card": card, "amount": amount,
        });
        let answer = (sent, Charge { amount, status });
        let (_, charge) = self.call("charge", key, answer).await?;
        Ok(charge)
    }
}
