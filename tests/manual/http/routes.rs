//! The advice of `docs/http.md` on the route of a webhook.

use lambda_idempotency::http::{HttpRequest, HttpService, Scope};
use lambda_idempotency::{Transaction, Update};
use lambda_idempotency_testing::{Sandbox, TestError};
use serde_json::{Value, json};

const REST_API: &str = include_str!("../../../events/http/rest-api.json");
const HTTP_API: &str = include_str!("../../../events/http/http-api.json");

/// Starts a webhook that counts its events, and has the default route.
async fn start() -> Result<(Sandbox, HttpService<Value>), TestError> {
    let sandbox = Sandbox::builder().table("counts", ["id"]).start().await?;
    let count = async |_: HttpRequest<Value>| {
        let events = Update::of("counts").key("id", "events");
        Ok(Transaction::new().write(events.increment("n", 1)))
    };
    let service = sandbox.idempotency().build()?.http(count);
    let service = service.scope(Scope::anonymous()).key_at("/id")?;
    Ok((sandbox, service.fingerprint_at("/amount")?))
}

async fn count(sandbox: &Sandbox) -> Result<Value, TestError> {
    Ok(sandbox.items::<Value>("counts").await?[0]["n"].take())
}

#[tokio::test]
async fn a_constant_route_keeps_the_stage_only_in_payload_format_1() -> Result<(), TestError> {
    // Format 1.0 has the shape of a REST API's event, but its `path` begins with the stage.
    let mut format_1: Value = serde_json::from_str(REST_API)?;
    format_1["version"] = "1.0".into();
    format_1["path"] = "/prod/payments".into();
    let format_1 = format_1.to_string();

    for (event, route, expected) in [
        (REST_API, "/payments", 1),
        (REST_API, "/prod/payments", 2),
        (HTTP_API, "/payments", 1),
        (HTTP_API, "/prod/payments", 2),
        (&format_1, "/prod/payments", 1),
        (&format_1, "/payments", 2),
    ] {
        let (sandbox, old) = start().await?;
        let new = old.clone().route(move |_| route.to_owned());
        for service in [&old, &new, &old] {
            let request = lambda_http::request::from_str(event)?.map(|body| body.to_vec());
            assert_eq!(service.process(request).await.status(), 204);
        }
        assert_eq!(count(&sandbox).await?, expected, "{route} for {event}");
    }
    Ok(())
}

/// Posts an event whose id and body are the same for all shops. Only its query tells them apart.
async fn post(service: &HttpService<Value>, shop: &str, attempt: u32) -> Result<(), TestError> {
    let request = http::Request::post(format!("/events?shop={shop}&attempt={attempt}"));
    let request = request.body(json!({ "id": "e-1", "amount": 40 }).to_string())?;
    assert_eq!(service.process(request).await.status(), 204);
    Ok(())
}

fn with_shop(parts: &http::request::Parts) -> String {
    let mut query = parts.uri.query().unwrap_or_default().split('&');
    let shop = query.find_map(|pair| pair.strip_prefix("shop="));
    format!("/events/{}", shop.unwrap_or_default())
}

#[tokio::test]
async fn the_route_needs_the_value_that_tells_events_apart_and_no_other() -> Result<(), TestError> {
    type Route = fn(&http::request::Parts) -> String;
    let constant: Route = |_| "/events".to_owned();
    let with_whole_query: Route = |parts| parts.uri.to_string();
    for (route, expected) in [(constant, 1), (with_shop, 2), (with_whole_query, 4)] {
        let (sandbox, service) = start().await?;
        let service = service.route(route);
        for (shop, attempt) in [("a", 1), ("b", 1), ("b", 2), ("a", 2)] {
            post(&service, shop, attempt).await?;
        }
        assert_eq!(count(&sandbox).await?, expected);
    }
    Ok(())
}

#[tokio::test]
async fn a_value_is_added_to_the_route_only_after_the_last_retry() -> Result<(), TestError> {
    for (has_waited, expected) in [(true, 2), (false, 3)] {
        let (sandbox, old) = start().await?;
        let new = old.clone().route(with_shop);
        post(&old, "a", 1).await?;
        post(if has_waited { &old } else { &new }, "a", 2).await?;
        post(&new, "b", 1).await?;
        assert_eq!(count(&sandbox).await?, expected);
    }
    Ok(())
}
