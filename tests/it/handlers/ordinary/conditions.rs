//! Conditions, alternatives and version guards.

use lambda_idempotency::{Key, Message, Transaction, Update};
use serde_json::{Value, json};

use super::{Handled, ITEMS, Shop, item, put, update};

fn take_tea(quantity: u32) -> Update {
    item("tea")
        .set("stock = stock - :n")
        .when("stock >= :n")
        .value(":n", quantity)
}

async fn sell_or_backorder(message: Message<u32>) -> Handled {
    Ok(update(take_tea(message.body)).or_else(put(json!({ "id": "backorder" }))))
}

fn if_newer(order: &Value) -> Transaction {
    Transaction::new().put_if_newer(ITEMS, order, "version")
}

async fn extend_hold(message: Message<u32>) -> Handled {
    let hold = item("hold").set("expires = :later").when("expires > :now");
    Ok(update(
        hold.value(":now", message.body)
            .value(":later", message.body + 60)
            .stale_if_condition_fails(),
    ))
}

#[tokio::test]
async fn stock_is_taken_while_it_lasts() {
    let shop = Shop::with(json!([{ "id": "tea", "stock": 5 }])).await;
    let service = shop.plain().sqs(sell_or_backorder);
    shop.receive(&service, json!(2)).await;
    shop.expect(json!([{ "id": "tea", "stock": 3 }])).await;
}

#[tokio::test]
async fn the_alternative_is_written_once_the_stock_is_gone() {
    let shop = Shop::with(json!([{ "id": "tea", "stock": 1 }])).await;
    let service = shop.plain().sqs(sell_or_backorder);
    shop.receive(&service, json!(2)).await;
    shop.expect(json!([{ "id": "backorder" }, { "id": "tea", "stock": 1 }]))
        .await;
}

#[tokio::test]
async fn an_existing_item_is_left_alone() {
    let shop = Shop::with(json!([{ "id": "a", "n": 1 }])).await;
    let service = shop.plain().sqs(async |message: Message<u32>| {
        let create = item("a").set("n = :n").when("attribute_not_exists(id)");
        Ok(update(create.value(":n", message.body)).or_else(Transaction::new()))
    });
    shop.receive(&service, json!(2)).await;
    shop.expect(json!([{ "id": "a", "n": 1 }])).await;
}

#[tokio::test]
async fn a_status_moves_on_from_the_listed_ones() {
    let shop = Shop::with(json!([{ "id": "a", "status": "OPEN" }])).await;
    let service = shop.plain().sqs(async |_: Message<Value>| {
        let pay = item("a")
            .set("status = :paid")
            .when("status IN (:open, :due)");
        Ok(update(
            pay.value(":paid", "PAID")
                .value(":open", "OPEN")
                .value(":due", "DUE"),
        ))
    });
    shop.receive(&service, json!({})).await;
    shop.expect(json!([{ "id": "a", "status": "PAID" }])).await;
}

#[tokio::test]
async fn the_newest_version_stays() {
    let shop = Shop::empty().await;
    let service = shop
        .plain()
        .sqs(async |message: Message<Value>| Ok(if_newer(&message.body)));
    shop.receive(&service, json!({ "id": "a", "version": 1 }))
        .await;
    shop.receive(&service, json!({ "id": "a", "version": 3 }))
        .await;
    shop.receive(&service, json!({ "id": "a", "version": 2 }))
        .await;
    shop.expect(json!([{ "id": "a", "version": 3 }])).await;
}

#[tokio::test]
async fn an_outdated_order_takes_no_stock_and_is_no_backorder() {
    let shop = Shop::with(json!([{ "id": "a", "version": 2 }, { "id": "tea", "stock": 50 }])).await;
    let service = shop.plain().sqs(async |message: Message<Value>| {
        Ok(if_newer(&message.body)
            .write(take_tea(1))
            .or_else(put(json!({ "id": "backorder" }))))
    });
    shop.receive(&service, json!({ "id": "a", "version": 1 }))
        .await;
    shop.expect(json!([{ "id": "a", "version": 2 }, { "id": "tea", "stock": 50 }]))
        .await;
}

#[tokio::test]
async fn an_outdated_message_is_stale_with_steps_on_and_no_call() {
    let shop = Shop::with(json!([{ "id": "a", "version": 2 }])).await;
    let service = shop
        .with_steps()
        .sqs(async |message: Message<Value>| {
            Ok(if_newer(&message.body).or_else(put(json!({ "id": "other" }))))
        })
        .key(Key::message_id());
    shop.receive(&service, json!({ "id": "a", "version": 1 }))
        .await;
    shop.expect(json!([{ "id": "a", "version": 2 }])).await;
}

#[tokio::test]
async fn a_charge_for_an_outdated_order_is_booked_as_a_refund() {
    let shop = Shop::with(json!([{ "id": "a", "version": 2 }])).await;
    let service = shop
        .with_steps()
        .sqs(async |message: Message<Value>| {
            let charge = message
                .step("charge", async |_| Ok::<_, std::io::Error>(7))
                .await?;
            Ok(if_newer(&message.body).if_stale(put(json!({ "id": "refund", "charge": charge }))))
        })
        .key(Key::message_id());
    shop.receive(&service, json!({ "id": "a", "version": 1 }))
        .await;
    shop.expect(json!([{ "id": "a", "version": 2 }, { "id": "refund", "charge": 7 }]))
        .await;
}

#[tokio::test]
async fn a_hold_is_extended() {
    let shop = Shop::with(json!([{ "id": "hold", "expires": 100 }])).await;
    let service = shop.plain().sqs(extend_hold);
    shop.receive(&service, json!(90)).await;
    shop.expect(json!([{ "id": "hold", "expires": 150 }])).await;
}

#[tokio::test]
async fn a_hold_that_has_expired_is_not_extended() {
    let shop = Shop::with(json!([{ "id": "hold", "expires": 100 }])).await;
    let service = shop.plain().sqs(extend_hold);
    shop.receive(&service, json!(110)).await;
    shop.expect(json!([{ "id": "hold", "expires": 100 }])).await;
}

#[tokio::test]
async fn a_hold_that_the_time_to_live_has_deleted_does_not_come_back() {
    let shop = Shop::empty().await;
    let service = shop.plain().sqs(extend_hold);
    shop.receive(&service, json!(110)).await;
    shop.expect(json!([])).await;
}
