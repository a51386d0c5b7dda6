//! The programs of `docs/http.md`.

mod guards;
mod rejections;
mod routes;
mod runs;
mod webhooks;

use std::sync::Arc;
use std::time::Duration;

use aws_config::BehaviorVersion;
use axum::Router;
use axum::routing::post_service;
use futures_util::future::{Either, join_all};
use http::StatusCode;
use lambda_idempotency::http::{HttpRequest, Reply, Scope};
use lambda_idempotency::{
    HandlerError, Idempotency, IdempotencyBuilder, Message, Retention, Transaction,
};
use lambda_idempotency_testing::{Sandbox, TestError};
use lambda_runtime::Service as _;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::Barrier;

use crate::bank::provider::Payment;
use crate::bank::{Bank, Client, Fate, Rules};
use crate::contention::Join;
use crate::contention::decisions::rename;
use crate::support::DAY;

#[derive(Deserialize, Serialize)]
struct Order {
    order_id: String,
    amount: u64,
}

async fn accept(request: HttpRequest<Order>) -> Result<Transaction<Reply>, HandlerError> {
    let order = &request.body;
    let reply = Reply::json(StatusCode::CREATED, order)?;
    Ok(Transaction::new().put("orders", order).returning(reply))
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), lambda_http::Error> {
    let aws = aws_config::load_defaults(BehaviorVersion::latest()).await;
    let builder = IdempotencyBuilder::from_env(&aws)?;
    let idempotency = builder.consumer("orders-api").build()?;
    lambda_http::run(idempotency.http(accept).scope(Scope::authorizer())).await
}

async fn sandbox() -> Result<Sandbox, TestError> {
    let builder = Sandbox::builder().table("orders", ["order_id"]);
    builder.start().await
}

fn order(key: &str, amount: u64) -> http::Request<String> {
    let body = json!({ "order_id": "o-1", "amount": amount });
    let request = http::Request::post("/orders").header("idempotency-key", key);
    request.body(body.to_string()).unwrap()
}

#[tokio::test]
async fn a_retry_gets_the_first_reply_and_an_error_gets_a_problem() -> Result<(), TestError> {
    let sandbox = sandbox().await?;
    let idempotency = sandbox.idempotency().build()?;
    let service = idempotency.http(accept).scope(Scope::anonymous());

    assert_eq!(service.process(order("k-1", 4000)).await.status(), 201);
    let retry = service.process(order("k-1", 4000)).await;
    assert_eq!(retry.status(), 201);
    assert_eq!(retry.headers()["idempotent-replayed"], "true");
    assert_eq!(service.process(order("k-1", 5000)).await.status(), 422);

    let mut without_key = order("k-2", 4000);
    without_key.headers_mut().clear();
    let response = service.process(without_key).await;
    let problem: Value = serde_json::from_slice(response.body())?;
    assert_eq!(problem["status"], 400);
    assert_eq!(problem["code"], "missing_key");

    let behind_an_authorizer = idempotency.http(accept).scope(Scope::authorizer());
    let response = behind_an_authorizer.process(order("k-3", 4000)).await;
    assert_eq!(response.status(), 401);
    Ok(())
}

#[tokio::test]
async fn each_order_is_saved() -> Result<(), TestError> {
    let builder = Sandbox::builder().table("orders", ["order_id"]);
    let sandbox = builder.start().await?;
    let function = |sandbox: Sandbox| {
        let idempotency = sandbox.idempotency().consumer("orders-api").build()?;
        Ok(idempotency.http(accept).scope(Scope::anonymous()))
    };
    let orders = ["o-1", "o-2"].map(|id| json!({ "order_id": id, "amount": 4000 }));
    let post = |key: &str, order: &Value| {
        let request = http::Request::post("/orders").header("idempotency-key", key);
        request.body(order.to_string())
    };
    let requests = [post("k-1", &orders[0])?, post("k-2", &orders[1])?];
    let invariant = async |sandbox: Sandbox| {
        assert_eq!(sandbox.items::<Value>("orders").await?, orders);
        Ok(())
    };
    sandbox
        .requests_under_every_fault(function, requests, invariant)
        .await?;
    Ok(())
}

/// The key of a request can recur, so this client does not search.
fn bank(sandbox: &Sandbox) -> Client {
    Bank::of(sandbox).client(Rules::OnlySendsTheKey)
}

async fn pay(
    request: HttpRequest<Order>,
    bank: Client,
) -> Result<Transaction<Reply>, HandlerError> {
    let order = &request.body;
    if order.amount == 0 {
        // Not final: the client can correct the order and use the same key.
        return Err(Reply::new(StatusCode::BAD_REQUEST, "the amount is zero").into());
    }

    let charge = |key| bank.try_charge(order.amount, key);
    match request.step("charge", charge).await? {
        Payment::Paid { .. } => {
            let reply = Reply::json(StatusCode::CREATED, order)?;
            Ok(Transaction::new().put("orders", order).returning(reply))
        }
        Payment::Declined => {
            // Final: every retry gets this 402.
            let reply = Reply::new(StatusCode::PAYMENT_REQUIRED, "declined");
            Ok(Transaction::new().returning(reply))
        }
    }
}

#[tokio::test]
async fn only_ok_is_final() -> Result<(), TestError> {
    let sandbox = sandbox().await?;
    let bank = bank(&sandbox);
    let idempotency = sandbox.idempotency().strict_steps().build()?;
    let handler = move |request| pay(request, bank.clone());
    let service = idempotency.http(handler).scope(Scope::anonymous());

    for (key, amount, status, is_replayed) in [
        ("k-1", 0, 400, false),
        ("k-1", 4000, 201, false),
        ("k-2", 20_000, 402, false),
        ("k-2", 20_000, 402, true),
    ] {
        let response = service.process(order(key, amount)).await;
        assert_eq!(response.status(), status);
        let headers = response.headers();
        assert_eq!(headers.contains_key("idempotent-replayed"), is_replayed);
    }
    assert_eq!(Bank::of(&sandbox).requests(), 2);
    Ok(())
}

#[tokio::test]
async fn a_search_lets_an_old_charge_pay_for_a_new_order_with_its_key() -> Result<(), TestError> {
    for (rules, charges) in [(Rules::OnlySendsTheKey, 2), (Rules::All, 1)] {
        let sandbox = sandbox().await?;
        let bank = Bank::of(&sandbox).client(rules);
        let idempotency = sandbox.idempotency().strict_steps().build()?;
        let service = idempotency.http(move |request| pay(request, bank.clone()));
        let service = service.scope(Scope::anonymous());
        for _ in 0..2 {
            assert_eq!(service.process(order("k-1", 4000)).await.status(), 201);
            sandbox.advance(61 * DAY);
        }
        assert_eq!(Bank::of(&sandbox).paid_ids().len(), charges);
    }
    Ok(())
}

#[tokio::test]
async fn the_record_of_a_key_that_recurs_has_to_outlast_the_banks_memory() -> Result<(), TestError>
{
    for (retention, accepted, charges) in [(1, 3, 2), (8, 2, 2)] {
        let sandbox = sandbox().await?;
        Bank::of(&sandbox).remember_keys_for(7 * DAY);
        let bank = bank(&sandbox);
        let builder = sandbox.idempotency().retention(Retention::days(retention));
        let idempotency = builder.strict_steps().build()?;
        let service = idempotency.http(move |request| pay(request, bank.clone()));
        let service = service.scope(Scope::anonymous());
        // Three orders have the same key and amount. The bank still knows the key at the second.
        for (id, pause) in [("o-1", 3 * DAY), ("o-2", 6 * DAY), ("o-3", DAY)] {
            let request = order("k-1", 4000).map(|body| body.replace("o-1", id));
            let status = service.process(request).await.status();
            assert!(status == 201 || status == 422, "{status}");
            sandbox.advance(pause);
        }
        assert_eq!(sandbox.items::<Value>("orders").await?.len(), accepted);
        assert_eq!(Bank::of(&sandbox).paid_ids().len(), charges);
    }
    Ok(())
}

async fn check_and_pay(
    bank: Client,
    request: HttpRequest<Order>,
) -> Result<Transaction<Reply>, HandlerError> {
    let amount = request.body.amount;
    let check = request.step("check", |_key| bank.covers(amount));
    if !check.repeat_within(Duration::MAX).await? {
        let reply = Reply::new(StatusCode::PAYMENT_REQUIRED, "declined");
        return Ok(Transaction::new().returning(reply));
    }
    request
        .step("charge", |key| bank.charge(amount, key))
        .await?;
    accept(request).await
}

/// The page warns of this handler.
async fn check_in_the_charge(
    bank: Client,
    request: HttpRequest<Order>,
) -> Result<Transaction<Reply>, HandlerError> {
    let charge = async |key| match bank.covers(40).await? {
        true => bank.charge(40, key).await.map(|_| 201),
        false => Ok(402),
    };
    let status = StatusCode::from_u16(request.step("charge", charge).await?)?;
    Ok(Transaction::new().returning(Reply::new(status, "")))
}

#[tokio::test]
async fn only_a_check_in_its_own_step_survives_a_charge_that_times_out() -> Result<(), TestError> {
    for (has_own_step, status) in [(false, 402), (true, 201)] {
        let sandbox = sandbox().await?;
        Bank::of(&sandbox).begin_with(&[Fate::LosesItsAnswer]);
        let bank = bank(&sandbox);
        let handler = move |request| match has_own_step {
            true => Either::Left(check_and_pay(bank.clone(), request)),
            false => Either::Right(check_in_the_charge(bank.clone(), request)),
        };
        let service = sandbox
            .idempotency()
            .strict_steps()
            .build()?
            .http(handler)
            .scope(Scope::anonymous());
        assert_eq!(service.process(order("k-1", 40)).await.status(), 503);
        assert_eq!(service.process(order("k-1", 40)).await.status(), status);
        assert_eq!(Bank::of(&sandbox).paid_amounts(), [40]);
    }
    Ok(())
}

#[tokio::test]
async fn clients_that_retry_a_500_get_what_they_were_charged_for() -> Result<(), TestError> {
    const CLIENTS: usize = 10;
    let sandbox = Sandbox::builder().table("teams", ["id"]).start().await?;
    let team = json!({ "id": "t-1", "title": "Reds", "version": 0 });
    sandbox.seed("teams", [team]).await?;
    let (client, bank) = (sandbox.client(), bank(&sandbox));
    let all_have_read = Arc::new(Barrier::new(CLIENTS));
    let handler = move |request: HttpRequest<Order>| {
        let (client, bank, all_have_read) = (client.clone(), bank.clone(), all_have_read.clone());
        async move {
            let (team, user) = ("t-1".to_owned(), request.body.order_id.clone());
            let renamed = rename(client, Message::new(Join { team, user })).await?;
            let charge = async |key| {
                bank.charge(40, key).await?;
                all_have_read.wait().await;
                Ok::<_, HandlerError>(())
            };
            request.step("charge", charge).await?;
            Ok(renamed)
        }
    };
    let service = sandbox
        .idempotency()
        .strict_steps()
        .build()?
        .http(handler)
        .scope(Scope::anonymous());
    let post = async |client: usize| {
        service
            .process(order(&format!("k-{client}"), 40))
            .await
            .status()
    };

    let first = join_all((0..CLIENTS).map(post)).await;
    let losers = Vec::from_iter((0..CLIENTS).filter(|client| first[*client] == 500));
    assert_eq!(losers.len(), CLIENTS - 1);
    for client in losers {
        assert_eq!(post(client).await, 204);
    }
    assert_eq!(Bank::of(&sandbox).requests(), CLIENTS);
    assert_eq!(
        sandbox.items::<Value>("teams").await?[0]["version"],
        CLIENTS
    );
    Ok(())
}

fn router(idempotency: &Idempotency, scope: Scope) -> Router {
    let orders = idempotency.http(accept).scope(scope);
    let routes = Router::new().route("/orders", post_service(orders));
    routes.clone().nest("/prod", routes)
}

#[tokio::test]
async fn the_router_answers_with_and_without_the_stage() -> Result<(), TestError> {
    let sandbox = sandbox().await?;
    let mut router = router(&sandbox.idempotency().build()?, Scope::anonymous());
    for (key, path) in [("k-1", "/orders"), ("k-2", "/prod/orders")] {
        let mut request = order(key, 4000).map(axum::body::Body::from);
        *request.uri_mut() = path.parse()?;
        assert_eq!(router.call(request).await?.status(), 201);
    }
    Ok(())
}
