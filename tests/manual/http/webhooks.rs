//! The programs of "Receive a webhook" in `docs/http.md`.

use std::sync::Arc;

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::AttributeValue;
use http::StatusCode;
use lambda_idempotency::http::{HttpRequest, HttpService, Reply, Scope};
use lambda_idempotency::{
    Error, HandlerError, IdempotencyBuilder, MissingKey, Snapshot, Transaction, Update,
};
use lambda_idempotency_testing::{Sandbox, TestError};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::support::{DAY, HOUR, Remote};

/// Stands for the check that the provider's documentation describes.
fn check_signature(headers: &http::HeaderMap, _body: &[u8]) -> Result<(), HandlerError> {
    match headers.contains_key("x-signature") {
        true => Ok(()),
        false => Err(Reply::new(StatusCode::UNAUTHORIZED, "wrong signature").into()),
    }
}

#[derive(Clone)]
struct Clients {
    dynamodb: Client,
    provider: Arc<Remote>,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
struct Subscription {
    status: String,
    refreshes: u64,
}

async fn save_event(clients: Clients, event: Value) -> Result<Transaction, HandlerError> {
    let kind = event["type"].as_str().ok_or("no type")?;
    if !kind.starts_with("customer.subscription.") {
        return Ok(Transaction::new());
    }
    let id = event["data"]["object"]["id"].as_str().ok_or("no id")?;
    save_current_state(clients, id).await
}

async fn save_current_state(clients: Clients, id: &str) -> Result<Transaction, HandlerError> {
    let get = clients.dynamodb.get_item().table_name("subscriptions");
    let get = get.key("id", AttributeValue::S(id.to_owned()));
    let (subscription, snapshot) = Snapshot::<Subscription>::read(get).await?;
    let mut subscription = subscription.unwrap_or_default();
    subscription.status = clients.provider.fetch(id).await?;
    subscription.refreshes += 1;
    Ok(Transaction::new().write(snapshot.save(&subscription)))
}

fn webhook(builder: IdempotencyBuilder, clients: Clients) -> Result<HttpService<Value>, Error> {
    let idempotency = builder.consumer("payment-events").build()?;
    let service = idempotency.http_with(
        |request| {
            check_signature(request.headers(), request.body())?;
            Ok(serde_json::from_slice(request.body())?)
        },
        move |request: HttpRequest<Value>| save_event(clients.clone(), request.body),
    );
    let service = service.scope(Scope::anonymous()).key_at("/id")?;
    let service = service.route(|_| "/events".to_owned());
    service.fingerprint_at("/data")
}

pub(super) async fn save_by_version(
    request: HttpRequest<Value>,
) -> Result<Transaction, HandlerError> {
    let event = request.body;
    let subscription = &event["data"]["object"];
    let save = Update::of("subscriptions")
        .key("id", &subscription["id"])
        .set("status = :status, version = :version")
        .when("attribute_not_exists(version) OR version < :version")
        .value(":status", &subscription["status"])
        .value(":version", &subscription["version"]);
    Ok(Transaction::new().write(save).or_else(Transaction::new()))
}

/// The time of all events, in seconds.
const SECOND: u64 = 1_790_000_000;

fn signed(body: &Value) -> http::Request<String> {
    let request = http::Request::post("/events").header("x-signature", "s");
    request.body(body.to_string()).unwrap()
}

fn event(status: &str, version: u64) -> http::Request<String> {
    signed(&json!({
        "id": format!("e-{status}"),
        "type": "customer.subscription.updated",
        "data": { "object": { "id": "s-1", "status": status, "version": version } },
    }))
}

async fn start() -> Result<(Sandbox, Arc<Remote>, HttpService<Value>), TestError> {
    let sandbox = Sandbox::builder()
        .table("subscriptions", ["id"])
        .start()
        .await?;
    let clients = Clients {
        dynamodb: sandbox.client(),
        provider: sandbox.fake(),
    };
    let service = webhook(sandbox.idempotency(), clients.clone())?;
    Ok((sandbox, clients.provider, service))
}

async fn status(sandbox: &Sandbox) -> Result<String, TestError> {
    let mut stored = sandbox.items::<Subscription>("subscriptions").await?;
    Ok(stored.remove(0).status)
}

#[tokio::test]
async fn an_event_is_recognized_by_its_id_after_30_days() -> Result<(), TestError> {
    let (sandbox, _, service) = start().await?;
    let mut forged = event("active", 1);
    forged.headers_mut().clear();
    assert_eq!(service.process(forged).await.status(), 401);
    assert_eq!(service.process(event("active", 1)).await.status(), 204);
    sandbox.advance(30 * DAY);
    let retry = event("active", 1).map(|body| body.replacen('{', r#"{"deliveries":2,"#, 1));
    let response = service.process(retry).await;
    assert!(response.headers().contains_key("idempotent-replayed"));
    let correction = event("active", 2);
    assert_eq!(service.process(correction).await.status(), 422);
    Ok(())
}

#[tokio::test]
async fn a_ping_without_the_compared_part_gets_400() -> Result<(), TestError> {
    let (_sandbox, _, service) = start().await?;
    let ping = json!({ "id": "e-1", "type": "ping" });
    assert_eq!(service.process(signed(&ping)).await.status(), 400);
    Ok(())
}

#[tokio::test]
async fn a_resend_after_25_hours_or_30_days_counts_once() -> Result<(), TestError> {
    let add = async |_: HttpRequest<Value>| {
        let account = Update::of("accounts").key("id", "a");
        Ok(Transaction::new().write(account.increment("balance", 5)))
    };
    let sandbox = Sandbox::builder().table("accounts", ["id"]).start().await?;
    let service = sandbox
        .idempotency()
        .build()?
        .http(add)
        .scope(Scope::anonymous());
    let by_header = service.clone().key_header("webhook-id")?;
    let by_body = service.key_at("/id")?.compare_requests(true);
    for (service, id) in [(by_header, "e-1"), (by_body, "e-2")] {
        let account = json!({ "id": "a", "balance": 0 });
        sandbox.seed("accounts", [account]).await?;
        for pause in [25 * HOUR, 29 * DAY, HOUR] {
            let request = http::Request::post("/events").header("webhook-id", id);
            let request = request.body(json!({ "id": id }).to_string())?;
            assert_eq!(service.process(request).await.status(), 204);
            sandbox.advance(pause);
        }
        assert_eq!(sandbox.items::<Value>("accounts").await?[0]["balance"], 5);
    }
    Ok(())
}

#[tokio::test]
async fn an_event_of_another_type_is_accepted() -> Result<(), TestError> {
    let (sandbox, _, service) = start().await?;
    let other = json!({ "id": "e-1", "type": "balance.available", "data": { "object": {} } });
    assert_eq!(service.process(signed(&other)).await.status(), 204);
    assert!(sandbox.items::<Value>("subscriptions").await?.is_empty());
    Ok(())
}

#[tokio::test]
async fn two_events_of_one_second_leave_the_current_state() -> Result<(), TestError> {
    for arrivals in [
        [("incomplete", "incomplete"), ("active", "active")],
        [("active", "active"), ("incomplete", "active")],
    ] {
        let (sandbox, provider, service) = start().await?;
        for (sent, current) in arrivals {
            provider.set(current);
            assert_eq!(service.process(event(sent, SECOND)).await.status(), 204);
        }
        assert_eq!(status(&sandbox).await?, "active");
    }
    Ok(())
}

#[tokio::test]
async fn of_two_simultaneous_events_one_gets_500_and_its_retry_is_right() -> Result<(), TestError> {
    let (sandbox, provider, service) = start().await?;
    let post = async |sent| service.process(event(sent, SECOND)).await.status();
    provider.set("incomplete");
    let overtake = provider.while_an_answer_is_on_its_way(async {
        provider.set("active");
        assert_eq!(post("active").await, 204);
    });
    assert_eq!(tokio::join!(post("incomplete"), overtake).0, 500);
    assert_eq!(post("incomplete").await, 204);
    assert_eq!(status(&sandbox).await?, "active");
    Ok(())
}

#[tokio::test]
async fn a_webhook_that_names_only_its_object_runs_without_a_key() -> Result<(), TestError> {
    for (has_key, expected) in [(false, "paid"), (true, "open")] {
        let (sandbox, provider, _) = start().await?;
        let clients = Clients {
            dynamodb: sandbox.client(),
            provider: Arc::clone(&provider),
        };
        let service = sandbox.idempotency().build()?.http_with(
            |request| {
                let form = std::str::from_utf8(request.body())?;
                Ok(form.strip_prefix("id=").ok_or("no id")?.to_owned())
            },
            move |request: HttpRequest<String>| {
                let clients = clients.clone();
                async move { save_current_state(clients, &request.body).await }
            },
        );
        let service = service.scope(Scope::anonymous());
        let service = if has_key {
            service
                .key_by(|_, id| Ok(id.as_str().into()))
                .compare_requests(true)
        } else {
            service.missing_key(MissingKey::RunUnprotected)
        };
        for current in ["open", "paid", "paid"] {
            provider.set(current);
            let request = http::Request::post("/events").body("id=s-1")?;
            assert_eq!(service.process(request).await.status(), 204);
        }
        assert_eq!(status(&sandbox).await?, expected);
    }
    Ok(())
}

#[tokio::test]
async fn the_guard_needs_a_counter_and_not_a_time() -> Result<(), TestError> {
    for (events, expected) in [
        ([("incomplete", 1), ("active", 2)], "active"),
        ([("active", 2), ("incomplete", 1)], "active"),
        ([("incomplete", SECOND), ("active", SECOND)], "incomplete"),
    ] {
        let (sandbox, ..) = start().await?;
        let service = sandbox.idempotency().build()?.http(save_by_version);
        let service = service.scope(Scope::anonymous()).key_at("/id")?;
        let service = service.fingerprint_at("/data")?;
        for (sent, version) in events {
            assert_eq!(service.process(event(sent, version)).await.status(), 204);
        }
        assert_eq!(status(&sandbox).await?, expected);
    }
    Ok(())
}

/// Adds payments to a balance, subtracts refunds, and counts all other events.
async fn add_amount(request: HttpRequest<Value>) -> Result<Transaction, HandlerError> {
    let (event, account) = (request.body, Update::of("accounts").key("id", "a-1"));
    let amount = event["data"]["object"]["amount"].as_i64();
    Ok(Transaction::new().write(match event["type"].as_str() {
        Some("payment.succeeded") => account.increment("balance", amount.ok_or("no amount")?),
        Some("refund.created") => account.increment("balance", -amount.ok_or("no amount")?),
        _ => account.increment("updates", 1),
    }))
}

#[tokio::test]
async fn an_amount_in_two_events_needs_a_key_from_the_type_and_the_object() -> Result<(), TestError>
{
    let events = [
        ("e-1", "payment.succeeded", "p-1", 900),
        ("e-2", "payment.succeeded", "p-1", 900),
        ("e-3", "refund.created", "r-1", 100),
        ("e-3", "refund.created", "r-1", 100),
        ("e-4", "refund.created", "r-2", 100),
        ("e-5", "payment.updated", "p-1", 900),
        ("e-6", "payment.updated", "p-1", 900),
    ];
    // The types of events that get their key from the object. All others keep the event's id.
    let once = ["payment.succeeded", "refund.created"];
    let all = ["payment.succeeded", "refund.created", "payment.updated"];
    for (by_object, balance, updates) in [
        (vec![], 1600, 2),
        (once.into(), 700, 2),
        (all.into(), 700, 1),
    ] {
        let sandbox = Sandbox::builder().table("accounts", ["id"]).start().await?;
        let service = sandbox.idempotency().build()?.http(add_amount);
        let service = service.scope(Scope::anonymous());
        let service = match by_object.is_empty() {
            true => service.key_at("/id")?,
            false => service.key_by(move |_, event: &Value| {
                let text = |value: &Value| value.as_str().unwrap().to_owned();
                let (kind, object) = (text(&event["type"]), text(&event["data"]["object"]["id"]));
                Ok(match by_object.contains(&kind.as_str()) {
                    true => format!("{kind}/{object}").into(),
                    false => text(&event["id"]).into(),
                })
            }),
        };
        let service = service.fingerprint_at("/type")?;
        for (id, kind, object, amount) in events {
            let data = json!({ "object": { "id": object, "amount": amount, "last_event": id } });
            let event = signed(&json!({ "id": id, "type": kind, "data": data }));
            assert_eq!(service.process(event).await.status(), 204);
        }
        let expected = json!({ "id": "a-1", "balance": balance, "updates": updates });
        assert_eq!(sandbox.items::<Value>("accounts").await?, [expected]);
    }
    Ok(())
}

#[tokio::test]
async fn a_constant_route_keeps_the_keys_of_a_deployed_webhook() -> Result<(), TestError> {
    let (sandbox, _, moved) = start().await?;
    let idempotency = sandbox.idempotency().consumer("payment-events").build()?;
    let deployed = idempotency.http(async |_: HttpRequest<Value>| Ok(()));
    let deployed = deployed.scope(Scope::anonymous()).key_at("/id")?;
    let first = deployed
        .fingerprint_at("/data")?
        .process(event("active", 1))
        .await;
    assert_eq!(first.status(), 204);

    let mut retry = event("active", 1);
    *retry.uri_mut() = "/v2/hooks".parse()?;
    let retry = moved.process(retry).await;
    assert!(retry.headers().contains_key("idempotent-replayed"));
    Ok(())
}

#[tokio::test]
async fn an_ignored_copy_uses_up_the_key_unless_the_decoder_answers_it() -> Result<(), TestError> {
    for (is_ignored_by_decoder, stored) in [(false, 0), (true, 1)] {
        let sandbox = Sandbox::builder().table("events", ["id"]).start().await?;
        let service = sandbox.idempotency().build()?.http_with(
            move |request| {
                let event: Value = serde_json::from_slice(request.body())?;
                if is_ignored_by_decoder && event["api_version"] == "old" {
                    return Err(Reply::new(StatusCode::OK, "").into());
                }
                Ok(event)
            },
            async |request: HttpRequest<Value>| {
                Ok(match request.body["api_version"] == "old" {
                    true => Transaction::new(),
                    false => Transaction::new().put("events", &request.body),
                })
            },
        );
        let service = service.scope(Scope::anonymous()).key_at("/id")?;
        let service = service.fingerprint_at("/data")?;
        for api_version in ["old", "new", "old", "new"] {
            let copy = signed(&json!({ "id": "e-1", "api_version": api_version, "data": {} }));
            assert!(service.process(copy).await.status().is_success());
        }
        assert_eq!(sandbox.items::<Value>("events").await?.len(), stored);
    }
    Ok(())
}
