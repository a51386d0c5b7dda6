//! Why "If your commit fails after the call" in `docs/steps.md` leaves a refund to a person.

use lambda_idempotency::{HandlerError, Message, Outcome, SqsService, Transaction, Update};
use lambda_idempotency_testing::{Queue, Sandbox, TestError};
use serde_json::{Value, json};

use super::{Bank, Order, order, with_steps};
use crate::bank::{self, Fate, Rules};
use crate::in_use::{Rollout, in_use};
use crate::support::DAY;

#[derive(Clone, Copy)]
struct Design {
    sends_downstream_key: bool,
    has_version_guard: bool,
    requests_refunds: bool,
}

async fn pay(
    bank: Bank,
    design: Design,
    message: Message<Order>,
) -> Result<Transaction, HandlerError> {
    let order = &message.body;
    let charge = |key| match design.sends_downstream_key {
        true => bank.charge(order.amount, key),
        false => bank.charge(order.amount, order.order_id.clone()),
    };
    let charge_id = message.step("charge", charge).await?;

    if design.has_version_guard {
        let item = json!({ "id": order.order_id, "charge_id": charge_id, "version": 1 });
        let save = Transaction::new().put_if_newer("orders", item, "version");
        let refund = Transaction::new().put("refunds", json!({ "id": charge_id }));
        return Ok(match design.requests_refunds {
            true => save.if_stale(refund),
            false => save,
        });
    }
    let create_order = Update::of("orders")
        .key("id", &order.order_id)
        .set("charge_id = :id")
        .when("attribute_not_exists(id)")
        .value(":id", &charge_id);
    if !design.requests_refunds {
        return Ok(Transaction::new().write(create_order));
    }
    let refund = Transaction::new().put("refunds", json!({ "id": charge_id }));
    Ok(Transaction::new().write(create_order).or_else(refund))
}

fn service(sandbox: &Sandbox, design: Design) -> Result<SqsService<Order>, TestError> {
    let bank = bank::Bank::of(sandbox).client(Rules::All);
    let handler = move |message| pay(bank.clone(), design, message);
    Ok(with_steps(sandbox, handler)?)
}

/// Returns whether the order's charge is the only one that remains after the requested refunds.
async fn is_paid_once(sandbox: &Sandbox) -> Result<bool, TestError> {
    let refunds = sandbox.items::<Value>("refunds").await?;
    let mut kept = bank::Bank::of(sandbox).paid_ids();
    kept.retain(|id| !refunds.contains(&json!({ "id": id })));
    let orders = sandbox.items::<Value>("orders").await?;
    Ok(json!(kept) == json!([orders[0]["charge_id"]]))
}

#[tokio::test]
async fn a_refund_after_a_resend_is_right_only_with_the_downstream_key() -> Result<(), TestError> {
    let order = json!({ "order_id": "o-1", "amount": 40 });
    for has_version_guard in [false, true] {
        for sends_downstream_key in [true, false] {
            let design = |requests_refunds| Design {
                sends_downstream_key,
                has_version_guard,
                requests_refunds,
            };
            let wrong = in_use(
                &["orders", "refunds"],
                &[order.clone(), order.clone()],
                async |sandbox| service(sandbox, design(false)),
                async |sandbox| service(sandbox, design(true)),
                Rollout::Overlapping,
                async |sandbox, failed| Ok(failed == 0 && is_paid_once(sandbox).await?),
            )
            .await?;
            assert_eq!(wrong.is_empty(), sends_downstream_key, "{wrong:?}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_copy_that_outlasts_its_record_refunds_the_orders_charge() -> Result<(), TestError> {
    let tables = Sandbox::builder().table("orders", ["id"]);
    let sandbox = tables.table("refunds", ["id"]).start().await?;
    let design = Design {
        sends_downstream_key: true,
        has_version_guard: false,
        requests_refunds: true,
    };
    let (function, order) = (service(&sandbox, design)?, order(40));
    for (days, outcome, is_paid) in [
        (0, Outcome::Completed, true),
        (59, Outcome::Duplicate, true),
        (3, Outcome::Completed, false),
    ] {
        sandbox.advance(days * DAY);
        let delivered = sandbox.deliver(&function, [&order]).await;
        delivered.assert_all(outcome);
        assert_eq!(is_paid_once(&sandbox).await?, is_paid);
    }
    Ok(())
}

/// The charge times out, and the provider's webhook stores the order before the retry.
#[tokio::test]
async fn after_a_webhook_the_alternative_names_the_paying_charge_or_the_message_is_a_dead_letter()
-> Result<(), TestError> {
    for (requests_refunds, dead_letters) in [(true, 0), (false, 1)] {
        let tables = Sandbox::builder().table("orders", ["id"]);
        let sandbox = tables.table("refunds", ["id"]).start().await?;
        bank::Bank::of(&sandbox).begin_with(&[Fate::LosesItsAnswer]);
        let design = Design {
            sends_downstream_key: true,
            has_version_guard: false,
            requests_refunds,
        };
        let (function, mut queue) = (service(&sandbox, design)?, Queue::new());
        queue.send([&order(40)]);
        queue
            .poll(&sandbox, &function)
            .await
            .unwrap()
            .assert_all(Outcome::Failed);
        sandbox
            .seed("orders", [json!({ "id": "o-1", "charge_id": "ch_42" })])
            .await?;
        queue.drain(&sandbox, &function).await;
        assert_eq!(queue.dead_letters().len(), dead_letters);
        assert_eq!(bank::Bank::of(&sandbox).paid_ids(), ["ch_42"]);
        assert_eq!(is_paid_once(&sandbox).await?, !requests_refunds);
    }
    Ok(())
}
