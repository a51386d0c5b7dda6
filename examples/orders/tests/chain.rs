//! Both functions in a chain, each under every fault. `tests/chaos/run.sh --chain` kills their real processes.

// A missing item fails the test.
#![allow(clippy::indexing_slicing)]

use lambda_idempotency::{Outcome, SqsService};
use lambda_idempotency_testing::{Fault, Gap, Mode, Queue, Sandbox, SqsMessage, TestError, sqs};
use orders::provider::Provider;
use orders::shop::{self, Order, Tables};
use orders::warehouse::{self, Parcel};
use serde_json::{Value, json};

const SHIPPING: &str = "https://sqs.eu-west-1.amazonaws.com/123456789012/shipping";
const EVENTS: &str = "https://sqs.eu-west-1.amazonaws.com/123456789012/events";

/// Starts a shop that has five packets of tea.
async fn sandbox() -> Result<Sandbox, TestError> {
    let lab = Sandbox::builder()
        .table("orders", ["id"])
        .table("stock", ["id"])
        .table("charges", ["id"])
        .table("shipments", ["id"])
        .start()
        .await?;
    let tea = json!({ "id": "tea", "quantity": 5 });
    lab.seed("stock", [tea]).await?;
    Ok(lab)
}

fn shop(lab: &Sandbox) -> Result<SqsService<Order>, TestError> {
    let outbox = lab
        .outbox()
        .queue("shipping", SHIPPING)
        .queue("events", EVENTS);
    let provider = Provider {
        client: lab.client(),
        ledger: "charges".into(),
    };
    let tables = Tables {
        orders: "orders".into(),
        stock: "stock".into(),
    };
    let idempotency = shop::idempotency(lab.idempotency().outbox(outbox))?;
    Ok(shop::service(&idempotency, provider, tables)?)
}

fn warehouse(lab: &Sandbox) -> Result<SqsService<Parcel>, TestError> {
    let idempotency = warehouse::idempotency(lab.idempotency())?;
    Ok(warehouse::service(&idempotency, "shipments".into()))
}

fn order(quantity: u32, card: &str) -> SqsMessage {
    sqs::json(&json!({
        "order_id": "o-1", "sku": "tea", "quantity": quantity, "amount": 900, "card_token": card,
    }))
}

async fn expect_shop(
    lab: &Sandbox,
    status: &str,
    left: u32,
    charges: usize,
) -> Result<(), TestError> {
    assert_eq!(lab.items::<Value>("orders").await?[0]["status"], status);
    assert_eq!(lab.items::<Value>("stock").await?[0]["quantity"], left);
    assert_eq!(lab.items::<Value>("charges").await?.len(), charges);
    Ok(())
}

async fn expect_one_parcel(lab: Sandbox) -> Result<(), TestError> {
    let parcel = json!({ "order_id": "o-1", "sku": "tea", "quantity": 2 });
    let shipment = json!({ "id": "o-1", "parcels": [parcel] });
    assert_eq!(lab.items::<Value>("shipments").await?, [shipment]);
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn an_order_has_one_charge_and_one_parcel_under_every_fault_of_the_shop()
-> Result<(), TestError> {
    let invariant = async |lab: Sandbox| {
        expect_shop(&lab, "confirmed", 3, 1).await?;
        let event = json!({ "order_id": "o-1", "amount": 900 });
        assert_eq!(lab.sent::<Value>(EVENTS)?, [event]);

        // The warehouse gets every copy that its queue has accepted.
        let mut shipping = Queue::new();
        shipping.send(&lab.sent_to(SHIPPING));
        shipping.drain(&lab, &warehouse(&lab)?).await;
        expect_one_parcel(lab).await
    };
    // Grouped requests would double the cases, and these functions do not group.
    let faults = sandbox().await?.every_fault().modes([Mode::ClaimFirst]);
    // The step calls no fake, because the provider's ledger is a table of the sandbox.
    faults
        .accept(Gap::UnseenCalls)
        .run(|lab| shop(&lab), [&order(2, "good")], invariant)
        .await?;
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn two_copies_are_one_parcel_under_every_fault_of_the_warehouse() -> Result<(), TestError> {
    let lab = sandbox().await?;
    // The shop has sent its messages, and crashes before it removes them.
    lab.fail("BatchWriteItem", Fault::CrashBefore);
    let delivered = lab.deliver(&shop(&lab)?, [&order(2, "good")]).await;
    assert!(delivered.has_crashed());
    lab.relay().await?;
    let copies = lab.sent_to(SHIPPING);
    assert_eq!(copies.len(), 2);

    let faults = sandbox().await?.every_fault().modes([Mode::AtCommit]);
    faults
        .run(|lab| warehouse(&lab), &copies, expect_one_parcel)
        .await?;
    Ok(())
}

#[tokio::test]
async fn a_refused_order_takes_nothing_and_sends_nothing() -> Result<(), TestError> {
    for (order, status) in [
        (order(2, "expired"), "declined"),
        (order(6, "good"), "sold out"),
    ] {
        let lab = sandbox().await?;
        let delivered = lab.deliver(&shop(&lab)?, [&order]).await;
        delivered.assert_all(Outcome::Completed);
        lab.relay().await?;
        expect_shop(&lab, status, 5, 0).await?;
        assert_eq!(lab.sent_to(SHIPPING), []);
        assert_eq!(lab.sent_to(EVENTS), []);
    }
    Ok(())
}
