//! The program of "Use a version guard" in `docs/http.md`.

use http::StatusCode;
use lambda_idempotency::http::{HttpRequest, HttpService, HttpWithoutScope, Reply, Scope};
use lambda_idempotency::{HandlerError, Idempotency, Transaction};
use lambda_idempotency_testing::{Sandbox, TestError};
use serde_json::{Value, json};

use super::webhooks::save_by_version;
use crate::in_use::{Rollout, in_use};

async fn save_if_newer(
    idempotency: Idempotency,
    request: HttpRequest<Value>,
) -> Result<Transaction<Reply>, HandlerError> {
    let subscription = &request.body["data"]["object"];
    let save = Transaction::new().put_if_newer("subscriptions", subscription, "version");
    let key = request.downstream_key("save");
    idempotency
        .run(key, subscription, request.deadline(), async |_| Ok(save))
        .await?;
    Ok(Transaction::new().returning(Reply::new(StatusCode::NO_CONTENT, "")))
}

fn webhook(service: HttpWithoutScope<Value>) -> Result<HttpService<Value>, TestError> {
    let service = service.scope(Scope::anonymous()).key_at("/id")?;
    Ok(service.fingerprint_at("/data")?)
}

async fn with_guard(sandbox: &Sandbox) -> Result<HttpService<Value>, TestError> {
    let idempotency = sandbox.idempotency().build()?;
    let for_handler = idempotency.clone();
    webhook(idempotency.http(move |request| save_if_newer(for_handler.clone(), request)))
}

/// Returns a service that compares the versions in a condition with an `or_else`.
async fn with_condition(sandbox: &Sandbox) -> Result<HttpService<Value>, TestError> {
    webhook(sandbox.idempotency().build()?.http(save_by_version))
}

fn event(status: &str, version: u64) -> Value {
    let subscription = json!({ "id": "s-1", "status": status, "version": version });
    json!({ "id": format!("e-{status}"), "data": { "object": subscription } })
}

async fn status(sandbox: &Sandbox) -> Result<Value, TestError> {
    Ok(sandbox.items::<Value>("subscriptions").await?[0]["status"].clone())
}

#[tokio::test]
async fn a_guard_in_a_run_is_right_in_use() -> Result<(), TestError> {
    let bodies = [event("trial", 1), event("active", 2), event("canceled", 3)];
    let is_right =
        async |sandbox: &Sandbox, failing| Ok(failing == 0 && status(sandbox).await? == "canceled");
    let rollout = Rollout::Overlapping;
    let wrong = in_use(
        &["subscriptions"],
        &bodies,
        with_condition,
        with_guard,
        rollout,
        is_right,
    );
    let wrong = wrong.await?;
    assert!(wrong.is_empty(), "{wrong:?}");
    Ok(())
}

#[tokio::test]
async fn a_tie_fails_with_the_guard_and_is_dropped_by_a_condition() -> Result<(), TestError> {
    for (has_guard, answer_to_tie) in [(true, 500), (false, 204)] {
        let tables = Sandbox::builder().table("subscriptions", ["id"]);
        let sandbox = tables.start().await?;
        let service = match has_guard {
            true => with_guard(&sandbox).await?,
            false => with_condition(&sandbox).await?,
        };
        for (sent, version, answer, stored) in [
            ("active", 1, 204, "active"),
            ("canceled", 1, answer_to_tie, "active"),
            ("canceled", 1, answer_to_tie, "active"),
            ("paused", 2, 204, "paused"),
            ("canceled", 1, 204, "paused"),
        ] {
            let request = http::Request::post("/events").body(event(sent, version).to_string())?;
            assert_eq!(service.process(request).await.status(), answer, "{sent}");
            assert_eq!(status(&sandbox).await?, stored);
        }
    }
    Ok(())
}
