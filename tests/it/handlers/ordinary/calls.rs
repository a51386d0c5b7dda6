//! Calls to other services, in steps and without.

use std::io;

use futures_util::future::join_all;
use lambda_idempotency::{HandlerError, Key, Message, Transaction};
use serde_json::json;

use super::{Shop, count, put};

/// Stands for a provider's client.
async fn answer<T>(reply: T) -> io::Result<T> {
    tokio::task::yield_now().await;
    Ok(reply)
}

fn book(what: impl serde::Serialize) -> Transaction {
    put(json!({ "id": "a", "booked": what }))
}

#[tokio::test]
async fn a_charge_is_booked() {
    let shop = Shop::empty().await;
    let service = shop
        .with_steps()
        .sqs(async |message: Message<u32>| {
            Ok(book(
                message.step("charge", |_| answer(message.body)).await?,
            ))
        })
        .key(Key::message_id());
    shop.receive(&service, json!(40)).await;
    shop.expect(json!([{ "id": "a", "booked": 40 }])).await;
}

#[tokio::test]
async fn a_declined_card_is_followed_by_the_wallet() {
    let shop = Shop::empty().await;
    let service = shop
        .with_steps()
        .sqs(async |message: Message<u32>| {
            let is_paid = message.step("card", |_| answer(false)).await?
                || message.step("wallet", |_| answer(true)).await?;
            Ok(book(is_paid))
        })
        .key(Key::message_id());
    shop.receive(&service, json!(40)).await;
    shop.expect(json!([{ "id": "a", "booked": true }])).await;
}

#[tokio::test]
async fn two_steps_run_at_once() {
    let shop = Shop::empty().await;
    let service = shop
        .with_steps()
        .sqs(async |message: Message<u32>| {
            let (rate, tax) = tokio::join!(
                message.step("rate", |_| answer(2)),
                message.step("tax", |_| answer(3))
            );
            Ok(book(rate? + tax?))
        })
        .key(Key::message_id());
    shop.receive(&service, json!(40)).await;
    shop.expect(json!([{ "id": "a", "booked": 5 }])).await;
}

#[tokio::test]
async fn each_seller_is_paid_in_a_step() {
    let shop = Shop::empty().await;
    let service = shop
        .with_steps()
        .sqs(async |message: Message<Vec<u32>>| {
            let pay = |seller: &u32| message.step(format!("pay/{seller}"), |_| answer(1));
            let paid = join_all(message.body.iter().map(pay)).await;
            Ok(book(paid.into_iter().sum::<Result<u32, _>>()?))
        })
        .key(Key::message_id());
    shop.receive(&service, json!([1, 2, 3])).await;
    shop.expect(json!([{ "id": "a", "booked": 3 }])).await;
}

#[tokio::test]
async fn a_choice_by_chance_is_made_inside_a_step() {
    let shop = Shop::empty().await;
    let service = shop
        .with_steps()
        .sqs(async |message: Message<u32>| {
            let provider = message
                .step("choose", |_| answer(uuid::Uuid::new_v4().to_string()))
                .await?;
            Ok(book(
                message
                    .step(format!("charge/{provider}"), |_| answer(40))
                    .await?,
            ))
        })
        .key(Key::message_id());
    shop.receive(&service, json!(40)).await;
    shop.expect(json!([{ "id": "a", "booked": 40 }])).await;
}

#[tokio::test]
async fn a_step_is_made_again_after_its_timeout() {
    let shop = Shop::empty().await;
    let service = shop
        .with_steps()
        .sqs(async |message: Message<u32>| {
            let first = message
                .step("charge", async |_| Err::<u32, _>("timed out"))
                .await;
            Ok(book(match first {
                Ok(charge) => charge,
                Err(_) => message.step("charge", |_| answer(40)).await?,
            }))
        })
        .key(Key::message_id());
    shop.receive(&service, json!(40)).await;
    shop.expect(json!([{ "id": "a", "booked": 40 }])).await;
}

#[tokio::test]
async fn a_provider_sends_null_for_the_receipt() {
    let shop = Shop::empty().await;
    let service = shop
        .with_steps()
        .sqs(async |message: Message<u32>| {
            let reply = json!({ "receipt_url": null });
            Ok(book(
                message
                    .step("charge", |_| answer(reply.get("receipt_url").cloned()))
                    .await?,
            ))
        })
        .key(Key::message_id());
    shop.receive(&service, json!(40)).await;
    shop.expect(json!([{ "id": "a", "booked": null }])).await;
}

#[tokio::test]
async fn a_mail_may_fail_inside_its_step() {
    let shop = Shop::empty().await;
    let service = shop
        .with_steps()
        .sqs(async |message: Message<u32>| {
            message
                .step("mail", async |_| {
                    Ok::<_, HandlerError>(answer(()).await.ok())
                })
                .await?;
            Ok(count())
        })
        .key(Key::message_id());
    shop.receive(&service, json!(40)).await;
    shop.expect(json!([{ "id": "count", "n": 1 }])).await;
}

#[tokio::test]
async fn a_free_order_needs_no_step() {
    let shop = Shop::empty().await;
    let service = shop
        .with_steps()
        .sqs(async |message: Message<u32>| {
            if message.body > 0 {
                message.step("charge", |_| answer(())).await?;
            }
            Ok(count())
        })
        .key(Key::message_id());
    shop.receive(&service, json!(0)).await;
    shop.expect(json!([{ "id": "count", "n": 1 }])).await;
}

#[tokio::test]
async fn a_call_takes_a_downstream_key() {
    let shop = Shop::empty().await;
    let service = shop.plain().sqs(async |message: Message<u32>| {
        Ok(book(answer(message.downstream_key("charge").len()).await?))
    });
    shop.receive(&service, json!(40)).await;
    shop.expect(json!([{ "id": "a", "booked": 64 }])).await;
}

#[tokio::test]
async fn a_run_reserves_before_a_step_charges() {
    let shop = Shop::empty().await;
    let idempotency = shop.with_steps();
    let service = shop
        .with_steps()
        .sqs(move |message: Message<u32>| {
            let idempotency = idempotency.clone();
            async move {
                let reserve = async |_| Ok(count().returning(Some(())));
                idempotency
                    .run("o-1", &message.body, message.deadline(), reserve)
                    .await?;
                Ok(book(
                    message.step("charge", |_| answer(message.body)).await?,
                ))
            }
        })
        .key(Key::message_id());
    shop.receive(&service, json!(40)).await;
    shop.expect(json!([{ "id": "a", "booked": 40 }, { "id": "count", "n": 1 }]))
        .await;
}
