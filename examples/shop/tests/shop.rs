//! The sample on an embedded DynamoDB, with clients that send everything twice.

#![allow(clippy::unwrap_used, reason = "a test may panic")]
#![allow(missing_docs, reason = "the tests' names say it")]

use std::time::Duration;

use axum::Router;
use http::{Method, Request, Response};
use lambda_http::Service as _;
use lambda_idempotency_testing::{Mode, Sandbox, TestError};
use serde_json::{Value, json};
use shop::{CONSUMER, Order, router, sign};

const SECRET: &str = "secret";

fn order(key: &str, amount: u64) -> Request<String> {
    Request::post("/orders")
        .header("idempotency-key", key)
        .header("x-api-key", "client-1")
        .body(json!({ "order_id": "o-1", "amount": amount, "paid": amount }).to_string())
        .unwrap()
}

fn paid(delivery: u64) -> Request<String> {
    let event = json!({
        "id": "e-1", "type": "payment.succeeded", "delivery": delivery,
        "data": { "order_id": "o-1", "amount": 4000 },
    });
    signed(&event)
}

fn signed(event: &Value) -> Request<String> {
    let body = event.to_string();
    let signature = sign(SECRET, &body).unwrap();
    let request = Request::post("/webhooks/payments").header("x-signature", signature);
    request.body(body).unwrap()
}

fn is_replayed<B>(response: &Response<B>) -> bool {
    response.headers().contains_key("idempotent-replayed")
}

/// Starts the shop with the settings that its function has.
async fn start(secret: &str) -> Result<(Sandbox, Router), TestError> {
    let lab = Sandbox::builder()
        .table("orders", ["order_id"])
        .start()
        .await?;
    let shop = router(&lab.idempotency().build()?, "orders", secret)?;
    Ok((lab, shop))
}

#[tokio::test]
async fn an_order_and_its_payment_count_once() -> Result<(), TestError> {
    let (lab, mut shop) = start(SECRET).await?;
    assert_eq!(shop.call(order("k-1", 0)).await?.status(), 400);
    assert_eq!(shop.call(order("k-1", 4000)).await?.status(), 201);
    assert!(is_replayed(&shop.call(order("k-1", 4000)).await?));
    assert_eq!(shop.call(order("k-1", 5000)).await?.status(), 422);

    assert_eq!(shop.call(paid(1)).await?.status(), 204);
    assert!(is_replayed(&shop.call(paid(2)).await?));
    // Another client has no say about a known order.
    assert_eq!(shop.call(order("k-2", 1)).await?.status(), 409);
    let stored = lab.items::<Order>("orders").await?;
    assert_eq!(stored.len(), 1);
    assert_eq!((stored[0].amount, stored[0].paid), (4000, 4000));
    Ok(())
}

#[tokio::test]
async fn a_corrected_amount_under_a_used_event_id_is_refused() -> Result<(), TestError> {
    let (lab, mut shop) = start(SECRET).await?;
    shop.call(order("k-1", 4000)).await?;
    shop.call(paid(1)).await?;
    let data = json!({ "order_id": "o-1", "amount": 3000 });
    let corrected = json!({ "id": "e-1", "type": "payment.succeeded", "data": data });
    assert_eq!(shop.call(signed(&corrected)).await?.status(), 422);
    assert_eq!(lab.items::<Order>("orders").await?[0].paid, 4000);
    Ok(())
}

#[tokio::test]
async fn an_event_without_its_order_comes_back() -> Result<(), TestError> {
    let (_lab, mut shop) = start(SECRET).await?;
    assert_eq!(shop.call(paid(1)).await?.status(), 500);
    shop.call(order("k-1", 4000)).await?;
    assert_eq!(shop.call(paid(2)).await?.status(), 204);
    Ok(())
}

#[tokio::test]
async fn only_a_post_reaches_the_handlers() -> Result<(), TestError> {
    let (lab, mut shop) = start(SECRET).await?;
    shop.call(order("k-1", 4000)).await?;
    shop.call(paid(1)).await?;
    for method in [Method::PUT, Method::GET, Method::PATCH] {
        for mut request in [paid(1), order("k-1", 4000)] {
            *request.method_mut() = method.clone();
            assert_eq!(shop.call(request).await?.status(), 405, "{method}");
        }
    }
    assert_eq!(lab.items::<Order>("orders").await?[0].paid, 4000);
    Ok(())
}

#[tokio::test]
async fn a_forged_event_is_refused() -> Result<(), TestError> {
    let (_lab, mut shop) = start("another secret").await?;
    assert_eq!(shop.call(paid(1)).await?.status(), 401);
    Ok(())
}

#[tokio::test]
async fn an_event_that_is_sent_again_after_30_days_counts_once() -> Result<(), TestError> {
    let (lab, mut shop) = start(SECRET).await?;
    shop.call(order("k-1", 4000)).await?;
    shop.call(paid(1)).await?;
    lab.advance(Duration::from_hours(30 * 24));
    assert_eq!(shop.call(paid(2)).await?.status(), 204);
    assert_eq!(lab.items::<Order>("orders").await?[0].paid, 4000);
    Ok(())
}

#[tokio::test]
async fn an_event_of_another_type_is_accepted_but_a_broken_payment_is_not() -> Result<(), TestError>
{
    let (_lab, mut shop) = start(SECRET).await?;
    for (kind, status) in [("customer.created", 204), ("payment.succeeded", 400)] {
        let event = json!({ "id": kind, "type": kind, "data": { "customer": "c-1" } });
        assert_eq!(shop.call(signed(&event)).await?.status(), status);
    }
    Ok(())
}

fn function(lab: Sandbox) -> Result<Router, TestError> {
    let idempotency = lab.idempotency().consumer(CONSUMER).build()?;
    Ok(router(&idempotency, "orders", SECRET)?)
}

/// Checks the order after the provider has sent its event once more, as it does after an error.
async fn is_paid_once(lab: Sandbox) -> Result<(), TestError> {
    assert_eq!(function(lab.clone())?.call(paid(9)).await?.status(), 204);
    let stored = lab.items::<Value>("orders").await?;
    let expected = json!({ "order_id": "o-1", "amount": 4000, "paid": 4000 });
    assert_eq!(stored, [expected]);
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn an_order_keeps_a_payment_that_arrives_meanwhile() -> Result<(), TestError> {
    let (lab, _) = start(SECRET).await?;
    let test = lab.every_fault().modes([Mode::ClaimFirst]);
    let test = test.meanwhile(async |lab| {
        function(lab)?.call(paid(1)).await?;
        Ok(())
    });
    let orders = [order("k-1", 4000)];
    test.run_requests(function, orders, is_paid_once).await?;
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_payment_is_kept_if_its_order_is_sent_again_meanwhile() -> Result<(), TestError> {
    let (lab, mut shop) = start(SECRET).await?;
    shop.call(order("k-1", 4000)).await?;
    let test = lab.every_fault().modes([Mode::ClaimFirst]);
    let test = test.meanwhile(async |lab| {
        assert_eq!(function(lab)?.call(order("k-2", 4000)).await?.status(), 409);
        Ok(())
    });
    let is_booked = async |lab: Sandbox| {
        assert_eq!(lab.items::<Order>("orders").await?[0].paid, 4000);
        is_paid_once(lab).await
    };
    test.run_requests(function, [paid(1)], is_booked).await?;
    Ok(())
}
