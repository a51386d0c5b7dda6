//! Puts and updates.

use lambda_idempotency::{Message, Transaction};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{ITEMS, Shop, count, item, put, update};

#[tokio::test]
async fn the_body_is_stored() {
    let shop = Shop::empty().await;
    let service = shop
        .plain()
        .sqs(async |message: Message<Value>| Ok(put(&message.body)));
    shop.receive(&service, json!({ "id": "a", "total": 40 }))
        .await;
    shop.expect(json!([{ "id": "a", "total": 40 }])).await;
}

#[tokio::test]
async fn a_handler_may_write_nothing() {
    let shop = Shop::empty().await;
    let service = shop.plain().sqs(async |_: Message<Value>| Ok(()));
    shop.receive(&service, json!({})).await;
    shop.expect(json!([])).await;
}

#[tokio::test]
async fn each_message_is_counted_once() {
    let shop = Shop::empty().await;
    let service = shop.plain().sqs(async |_: Message<Value>| Ok(count()));
    shop.receive(&service, json!({})).await;
    shop.receive(&service, json!({})).await;
    shop.expect(json!([{ "id": "count", "n": 2 }])).await;
}

#[tokio::test]
async fn money_moves_between_two_accounts() {
    let shop = Shop::with(json!([{ "id": "a", "cents": 100 }, { "id": "b", "cents": 0 }])).await;
    let service = shop.plain().sqs(async |message: Message<u32>| {
        let from = item("a")
            .set("cents = cents - :n")
            .value(":n", message.body);
        Ok(update(from).write(item("b").add("cents :n").value(":n", message.body)))
    });
    shop.receive(&service, json!(30)).await;
    shop.expect(json!([{ "id": "a", "cents": 70 }, { "id": "b", "cents": 30 }]))
        .await;
}

#[tokio::test]
async fn an_attribute_in_capitals_is_removed() {
    let shop = Shop::with(json!([{ "id": "a", "held_by": "ann", "TTL": 5 }])).await;
    let service = shop
        .plain()
        .sqs(async |_: Message<Value>| Ok(update(item("a").remove("held_by, TTL"))));
    shop.receive(&service, json!({})).await;
    shop.expect(json!([{ "id": "a" }])).await;
}

#[tokio::test]
async fn a_counter_is_named_after_its_currency() {
    let shop = Shop::empty().await;
    let service = shop.plain().sqs(async |message: Message<u32>| {
        let sums = item("day").add("payments :one, EUR :n");
        Ok(update(sums.value(":one", 1).value(":n", message.body)))
    });
    shop.receive(&service, json!(40)).await;
    shop.expect(json!([{ "id": "day", "payments": 1, "EUR": 40 }]))
        .await;
}

#[tokio::test]
async fn reserved_words_name_attributes() {
    let shop = Shop::empty().await;
    let service = shop.plain().sqs(async |_: Message<Value>| {
        Ok(update(
            item("a").set("status = :v, name = :v").value(":v", "new"),
        ))
    });
    shop.receive(&service, json!({})).await;
    shop.expect(json!([{ "id": "a", "status": "new", "name": "new" }]))
        .await;
}

#[tokio::test]
async fn a_list_grows_by_one_entry() {
    let shop = Shop::with(json!([{ "id": "a", "log": [1] }])).await;
    let service = shop.plain().sqs(async |message: Message<u32>| {
        Ok(update(
            item("a")
                .set("log = list_append(log, :new)")
                .value(":new", [message.body]),
        ))
    });
    shop.receive(&service, json!(2)).await;
    shop.expect(json!([{ "id": "a", "log": [1, 2] }])).await;
}

#[tokio::test]
async fn the_first_value_stays() {
    let shop = Shop::empty().await;
    let service = shop.plain().sqs(async |message: Message<u32>| {
        Ok(update(
            item("a")
                .set("first = if_not_exists(first, :n)")
                .value(":n", message.body),
        ))
    });
    shop.receive(&service, json!(1)).await;
    shop.receive(&service, json!(2)).await;
    shop.expect(json!([{ "id": "a", "first": 1 }])).await;
}

#[tokio::test]
async fn a_nested_attribute_is_set() {
    let shop = Shop::with(json!([{ "id": "a", "address": { "city": "Rome" } }])).await;
    let service = shop.plain().sqs(async |_: Message<Value>| {
        Ok(update(
            item("a").set("address.city = :v").value(":v", "Oslo"),
        ))
    });
    shop.receive(&service, json!({})).await;
    shop.expect(json!([{ "id": "a", "address": { "city": "Oslo" } }]))
        .await;
}

#[tokio::test]
async fn each_line_of_an_order_gets_an_item() {
    let shop = Shop::empty().await;
    let service = shop.plain().sqs(async |message: Message<Vec<String>>| {
        let lines = message.body.iter().map(|sku| json!({ "id": sku }));
        Ok(lines.fold(Transaction::new(), |all, line| all.put(ITEMS, line)))
    });
    shop.receive(&service, json!(["tea", "jam"])).await;
    shop.expect(json!([{ "id": "jam" }, { "id": "tea" }])).await;
}

#[tokio::test]
async fn a_result_is_returned_with_the_writes() {
    let shop = Shop::empty().await;
    let service = shop
        .plain()
        .sqs(async |_: Message<Value>| Ok(count().returning("booked")));
    shop.receive(&service, json!({})).await;
    shop.expect(json!([{ "id": "count", "n": 1 }])).await;
}

#[tokio::test]
async fn a_typed_body_may_lack_optional_members_and_have_unknown_ones() {
    let shop = Shop::empty().await;
    #[derive(Deserialize, Serialize)]
    struct Customer {
        id: String,
        phone: Option<String>,
    }
    let service = shop
        .plain()
        .sqs(async |message: Message<Customer>| Ok(put(&message.body)));
    shop.receive(&service, json!({ "id": "a", "trace": "t-1" }))
        .await;
    shop.expect(json!([{ "id": "a", "phone": null }])).await;
}
