//! The programs of `docs/effects.md`, and those of other pages that add a call to its orders.

mod attributes;
mod daily;
mod existing_items;
mod final_state;
mod followers;
mod guards;
mod proof;
mod remedies;

use lambda_idempotency::{
    HandlerError, Key, Message, Outcome, Reason, SqsService, Transaction, Update,
};
use lambda_idempotency_testing::{Mode, Sandbox, TestError, sqs};
use serde_json::{Value, json};

use crate::shown;

#[derive(serde::Deserialize, serde::Serialize)]
struct Order {
    order_id: String,
    sku: String,
    quantity: u32,
    #[serde(default)]
    version: u64,
}

fn take_from_stock(order: &Order) -> Update {
    Update::of("stock")
        .key("sku", &order.sku)
        .set("quantity = quantity - :n")
        .when("quantity >= :n")
        .value(":n", order.quantity)
}

async fn reserve(message: Message<Order>) -> Result<Transaction, HandlerError> {
    let order = &message.body;
    Ok(Transaction::new()
        .put("orders", order)
        .write(take_from_stock(order)))
}

async fn reserve_or_reject(message: Message<Order>) -> Result<Transaction, HandlerError> {
    let order = &message.body;
    let accept = Transaction::new()
        .put("orders", order)
        .write(take_from_stock(order));
    let reject = Transaction::new().put("rejected_orders", order);
    Ok(accept.or_else(reject))
}

async fn reserve_and_tell(message: Message<Order>) -> Result<Transaction, HandlerError> {
    let order = &message.body;
    let accept = Transaction::new()
        .write(take_from_stock(order))
        .send("confirmations", &order.order_id);
    let reject = Transaction::new().send("rejections", &order.order_id);
    Ok(accept.or_else(reject))
}

async fn save_newest(message: Message<Order>) -> Result<Transaction, HandlerError> {
    Ok(Transaction::new().put_if_newer("orders", &message.body, "version"))
}

async fn change_quantity(message: Message<Order>) -> Result<Transaction, HandlerError> {
    let order = &message.body;
    let change = Update::of("orders")
        .key("order_id", &order.order_id)
        .set("quantity = :quantity, version = :version")
        .when("attribute_not_exists(version) OR version < :version")
        .value(":quantity", order.quantity)
        .value(":version", order.version)
        .stale_if_condition_fails();
    Ok(Transaction::new().write(change))
}

async fn charge_card(_order: &Order, _key: String) -> std::io::Result<String> {
    Ok("ch_42".to_owned())
}

async fn pay(message: Message<Order>) -> Result<Transaction, HandlerError> {
    let order = &message.body;
    let charge_id = message
        .step("charge", |key| charge_card(order, key))
        .await?;

    let review = Transaction::new().put("reviews", json!({ "charge_id": charge_id }));
    Ok(Transaction::new()
        .put_if_newer("orders", order, "version")
        .if_stale(review))
}

async fn shop() -> Result<Sandbox, TestError> {
    let tables = Sandbox::builder()
        .table("orders", ["order_id"])
        .table("rejected_orders", ["order_id"])
        .table("reviews", ["charge_id"])
        .table("stock", ["sku"]);
    let sandbox = tables.start().await?;
    sandbox
        .seed("stock", [json!({ "sku": "tea", "quantity": 5 })])
        .await?;
    Ok(sandbox)
}

async fn deliver(
    sandbox: &Sandbox,
    service: &SqsService<Order>,
    quantity: u32,
    version: u64,
) -> (Outcome, Option<Reason>) {
    let body = json!({ "order_id": "o-1", "sku": "tea", "quantity": quantity, "version": version });
    let deliveries = sandbox.deliver(service, [&sqs::json(&body)]).await;
    let report = &deliveries.reports()[0];
    (report.outcome, report.reason)
}

const COMPLETED: (Outcome, Option<Reason>) = (Outcome::Completed, None);
const ALTERNATIVE: (Outcome, Option<Reason>) = (Outcome::Completed, Some(Reason::Alternative));

#[tokio::test]
async fn a_failed_condition_fails_the_message_or_commits_the_alternative() -> Result<(), TestError>
{
    let sandbox = shop().await?;
    let idempotency = sandbox.idempotency().build()?;
    let ended = deliver(&sandbox, &idempotency.sqs(reserve), 6, 1).await;
    assert_eq!(ended, (Outcome::Failed, Some(Reason::Condition)));
    let ended = deliver(&sandbox, &idempotency.sqs(reserve_or_reject), 6, 1).await;
    assert_eq!(ended, ALTERNATIVE);
    assert!(sandbox.items::<Value>("orders").await?.is_empty());
    assert_eq!(sandbox.items::<Value>("rejected_orders").await?.len(), 1);
    Ok(())
}

#[tokio::test]
async fn a_sold_out_order_ends_as_the_page_shows() -> Result<(), TestError> {
    let sandbox = shop().await?;
    let idempotency = sandbox.idempotency().build()?;
    let mut rows = shown::table("effects.md", "five packets");
    shown::assert_stored(
        &sandbox,
        &idempotency.sqs(reserve),
        &rows,
        ("stock", "/quantity"),
    )
    .await?;

    crate::page_has(
        "effects.md",
        "`o-2` now ends as `completed`, with the reason `alternative`",
    );
    rows[1][1] = vec!["completed".to_owned(), "alternative".to_owned()];
    shown::deliver(&sandbox, &idempotency.sqs(reserve_or_reject), &rows[1]).await;
    for (table, id) in [("orders", "o-1"), ("rejected_orders", "o-2")] {
        let orders = sandbox.items::<Order>(table).await?;
        assert_eq!(
            Vec::from_iter(orders.iter().map(|order| &order.order_id)),
            [id]
        );
    }
    Ok(())
}

#[tokio::test]
async fn a_restock_before_the_alternative_restarts_the_order() -> Result<(), TestError> {
    let reserve_or_reorder = async |message: Message<Order>| {
        let reorder = Update::of("stock").key("sku", "tea");
        let reorder = reorder.set("status = :status").value(":status", "reorder");
        let accept = reserve(message).await?;
        Ok(accept.or_else(Transaction::new().write(reorder)))
    };
    let function = |sandbox: Sandbox| {
        let service = sandbox.idempotency().build()?.sqs(reserve_or_reorder);
        Ok(service.key(Key::body("/order_id")?))
    };
    // A restock clears the mark, so a mark at the end was set although there was enough.
    let restock = async |sandbox: Sandbox| {
        let tea = json!({ "sku": "tea", "quantity": 20 });
        sandbox.seed("stock", [tea]).await
    };
    let is_not_marked = async |sandbox: Sandbox| {
        let left = 20 - 6 * sandbox.items::<Value>("orders").await?.len();
        let tea = json!({ "sku": "tea", "quantity": left });
        assert_eq!(sandbox.items::<Value>("stock").await?, [tea]);
        Ok(())
    };
    let order = sqs::json(&json!({ "order_id": "o-1", "sku": "tea", "quantity": 6 }));
    let test = shop().await?.every_fault().modes([Mode::ClaimFirst]);
    let test = test.meanwhile(restock);
    test.run(function, [&order], is_not_marked).await?;
    Ok(())
}

#[tokio::test]
async fn a_late_version_ends_as_the_page_shows() -> Result<(), TestError> {
    let sandbox = shop().await?;
    let key = Key::parts([Key::body("/order_id")?, Key::body("/version")?]);
    let service = sandbox.idempotency().build()?.sqs(save_newest).key(key);
    let rows = shown::table("effects.md", "arrives before version 1");
    shown::assert_stored(&sandbox, &service, &rows, ("orders", "/quantity")).await
}

#[tokio::test]
async fn only_the_messages_of_the_committed_transaction_are_sent() -> Result<(), TestError> {
    const CONFIRMATIONS: &str = "https://sqs.example/1/confirmations";
    const REJECTIONS: &str = "https://sqs.example/1/rejections";
    let sandbox = shop().await?;
    let outbox = sandbox
        .outbox()
        .queue("confirmations", CONFIRMATIONS)
        .queue("rejections", REJECTIONS);
    let service = sandbox
        .idempotency()
        .outbox(outbox)
        .build()?
        .sqs(reserve_and_tell);
    assert_eq!(deliver(&sandbox, &service, 6, 1).await, ALTERNATIVE);
    assert!(sandbox.sent::<String>(CONFIRMATIONS)?.is_empty());
    assert_eq!(sandbox.sent::<String>(REJECTIONS)?, ["o-1"]);
    Ok(())
}

#[tokio::test]
async fn an_older_version_is_stale() -> Result<(), TestError> {
    for is_update in [false, true] {
        let sandbox = shop().await?;
        let idempotency = sandbox.idempotency().build()?;
        let service = match is_update {
            true => idempotency.sqs(change_quantity),
            false => idempotency.sqs(save_newest),
        };
        assert_eq!(deliver(&sandbox, &service, 3, 2).await, COMPLETED);
        assert_eq!(
            deliver(&sandbox, &service, 1, 1).await,
            (Outcome::Completed, Some(Reason::Stale))
        );
        assert_eq!(sandbox.items::<Value>("orders").await?[0]["quantity"], 3);
    }
    Ok(())
}

#[tokio::test]
async fn an_outdated_message_stores_its_charge_for_a_review() -> Result<(), TestError> {
    let sandbox = shop().await?;
    let service = sandbox.idempotency().strict_steps().build()?.sqs(pay);
    let service = service.key(Key::message_id());
    assert_eq!(deliver(&sandbox, &service, 1, 2).await, COMPLETED);
    assert_eq!(deliver(&sandbox, &service, 1, 1).await, ALTERNATIVE);
    assert_eq!(
        sandbox.items::<Value>("reviews").await?,
        [json!({ "charge_id": "ch_42" })]
    );
    Ok(())
}

#[tokio::test]
async fn a_second_change_with_the_same_timestamp_fails_and_a_repeat_is_stale()
-> Result<(), TestError> {
    let sandbox = shop().await?;
    let service = sandbox.idempotency().build()?.sqs(save_newest);
    let second = 1_767_603_600;
    assert_eq!(deliver(&sandbox, &service, 1, second).await, COMPLETED);
    let change = deliver(&sandbox, &service, 2, second).await;
    assert_eq!(change, (Outcome::Failed, Some(Reason::Condition)));
    let repeat = deliver(&sandbox, &service, 1, second).await;
    assert_eq!(repeat, (Outcome::Completed, Some(Reason::Stale)));
    assert_eq!(sandbox.items::<Value>("orders").await?[0]["quantity"], 1);
    Ok(())
}
