//! Handlers with `if_stale`, steps and the outbox, tested with the kit.

use std::sync::Arc;

use lambda_idempotency::{HandlerError, Key, Message, Outcome, SqsService, Transaction};
use lambda_idempotency_testing::{Calls, Mode, Request, Sandbox, SqsMessage, TestError, sqs};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const REFUNDS: &str = "https://sqs.eu-west-1.amazonaws.com/123456789012/refunds";
const LEDGER: &str = "https://sqs.eu-west-1.amazonaws.com/123456789012/ledger.fifo";

#[derive(Deserialize, Serialize)]
struct Order {
    id: String,
    version: u32,
}

async fn sandbox() -> Result<Sandbox, TestError> {
    let lab = Sandbox::builder().table("orders", ["id"]).start().await?;
    let stored = json!({ "id": "o-1", "version": 2 });
    lab.seed("orders", [stored]).await?;
    Ok(lab)
}

/// Charges for a version of an order. If a newer version is stored already, it asks for a refund.
fn shop(lab: Sandbox) -> Result<SqsService<Order>, TestError> {
    let outbox = lab.outbox().queue("refunds", REFUNDS);
    let builder = lab.idempotency().outbox(outbox.queue("ledger", LEDGER));
    let provider = lab.fake::<Calls>();
    let handler = move |message: Message<Order>| {
        let provider = Arc::clone(&provider);
        async move {
            let charge = async |key: String| provider.record_and_time_out_once("charge", key);
            message.step("charge", charge).await?;
            let order = &message.body;
            let refund = Transaction::new().send("refunds", &order.id);
            Ok::<_, HandlerError>(
                Transaction::new()
                    .put_if_newer("orders", order, "version")
                    .send_in_group("ledger", &order.id, "debit")
                    .send_in_group("ledger", &order.id, "credit")
                    .if_stale(refund),
            )
        }
    };
    let key = Key::parts([Key::body("/id")?, Key::body("/version")?]);
    Ok(builder.steps().build()?.sqs(handler).key(key))
}

fn version(version: u32) -> SqsMessage {
    sqs::json(&json!({ "id": "o-1", "version": version }))
}

#[tokio::test]
async fn an_outdated_order_is_charged_and_refunded_once_under_every_fault() -> Result<(), TestError>
{
    let is_refunded = async |lab: Sandbox| {
        assert_eq!(lab.fake::<Calls>().keys("charge"), 1);
        assert_eq!(lab.sent::<String>(REFUNDS)?, ["o-1"]);
        assert_eq!(lab.sent_to(LEDGER), []);
        assert_eq!(lab.items::<Value>("orders").await?[0]["version"], 2);
        Ok(())
    };
    let faults = sandbox().await?.every_fault().modes([Mode::ClaimFirst]);
    faults.run(shop, [&version(1)], is_refunded).await?;
    Ok(())
}

#[tokio::test]
async fn the_relay_sends_in_order_what_a_crash_has_left() -> Result<(), TestError> {
    let lab = sandbox().await?;
    let (shop, order) = (shop(lab.clone())?, version(3));
    let timed_out = lab.deliver(&shop, [&order]).await;
    timed_out.assert_all(Outcome::Failed);
    lab.crash_after(Request::Commit);
    assert!(lab.deliver(&shop, [&order]).await.has_crashed());
    assert_eq!(lab.sent_to(LEDGER), []);

    assert_eq!(lab.relay().await?, 2);
    let again = lab.deliver(&shop, [&order]).await;
    again.assert_all(Outcome::Duplicate);
    assert_eq!(lab.sent::<String>(LEDGER)?, ["debit", "credit"]);
    assert_eq!(lab.sent_to(REFUNDS), []);
    assert_eq!(lab.items::<Value>("orders").await?[0]["version"], 3);
    let provider = lab.fake::<Calls>();
    assert_eq!((provider.count("charge"), provider.keys("charge")), (2, 1));
    Ok(())
}
