//! The service behind a router, which takes prefixes off the path.

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{MatchedPath, OriginalUri};
use bytes::Bytes;
use http::request::Parts;
use http::{Request, Response};
use lambda_http::RequestExt as _;
use lambda_http::request::RequestContext;
use lambda_idempotency::http::{HttpRequest, HttpService, Reply, Scope};
use lambda_idempotency::{HandlerError, Transaction};
use tower_service::Service as _;

use super::gateways::EVENTS;
use super::{Bank, bank, is_replayed, problem, request};
use crate::steps::faults::Calls;
use crate::support::{Lab, Logs, Payment};

fn payments(service: HttpService<Payment>) -> Router {
    Router::new().route_service("/payments", service)
}

async fn send(router: &Router, request: Request<Body>) -> Response<Bytes> {
    let (parts, body) = router.clone().call(request).await.unwrap().into_parts();
    Response::from_parts(parts, to_bytes(body, usize::MAX).await.unwrap())
}

/// Sends the same key and body to this path.
async fn post(router: &Router, path: &str) -> Response<Bytes> {
    let mut request = request("k").map(Body::from);
    *request.uri_mut() = path.parse().unwrap();
    send(router, request).await
}

#[tokio::test]
async fn a_key_belongs_to_the_parameters_of_a_nested_path() {
    let lab = Lab::new().await;
    let service = bank(&lab, &lab.idempotency());
    let router = Router::new()
        .nest("/accounts/{id}", payments(service.clone()))
        .nest("/cards/{id}", Router::new().nest_service("/pay", service));
    for is_retry in [false, true] {
        for path in [
            "/accounts/1/payments",
            "/accounts/2/payments",
            "/cards/1/pay",
            "/cards/2/pay",
        ] {
            let response = post(&router, path).await;
            assert_eq!(response.status(), 201, "{path}");
            assert_eq!(is_replayed(&response), is_retry, "{path}");
        }
    }
    assert_eq!(lab.balance("a").await, 40);
}

#[tokio::test]
async fn a_route_without_the_parameters_of_its_prefix_gets_no_reply_for_others() {
    let lab = Lab::new().await;
    let service = bank(&lab, &lab.idempotency()).route(|parts| parts.uri.path().to_owned());
    let accounts = Router::new().nest("/accounts/{id}", payments(service));
    let router = accounts.clone().nest("/prod", accounts);
    for (path, status) in [
        ("/accounts/1/payments", 201),
        ("/accounts/2/payments", 422),
        ("/prod/accounts/1/payments", 201),
    ] {
        assert_eq!(post(&router, path).await.status(), status, "{path}");
    }
    assert_eq!(lab.balance("a").await, 10);
}

#[tokio::test]
async fn a_template_as_the_route_gets_no_reply_for_other_values() {
    let lab = Lab::new().await;
    let logs = Logs::listen();
    let service = bank(&lab, &lab.idempotency()).route(|parts| {
        parts
            .extensions
            .get::<MatchedPath>()
            .unwrap()
            .as_str()
            .to_owned()
    });
    let router = Router::new().route_service("/accounts/{id}/payments", service);
    for (account, status) in [(1, 201), (2, 422), (1, 201)] {
        let response = post(&router, &format!("/accounts/{account}/payments")).await;
        assert_eq!(response.status(), status, "{account}");
    }
    assert_eq!(lab.balance("a").await, 10);
    assert!(logs.text().contains("return the path with its values"));
    assert!(logs.text().contains("#change-the-key-or-the-consumer"));
}

#[tokio::test]
async fn a_template_of_any_router_tells_values_apart_and_ignores_a_base_path() {
    let lab = Lab::new().await;
    for (template, retry) in [
        ("POST /a/{id}/pay", "/v1/a/1/pay/"),
        ("/a/:id/pay", "/v1/a/1/pay"),
        ("/a/<id>/pay", "/v1/a/1/pay"),
        ("/a/{id}/pay/v2", "/a/1/pay"),
        ("/{proxy+}", "/a/1/pay"),
        ("/a/{*rest}", "/a/1/pay"),
        ("/a/*rest", "/a/1/pay"),
        ("/a/{rest:.*}", "/a/1/pay"),
        ("/a/<rest..>", "/a/1/pay"),
    ] {
        let service = bank(&lab, &lab.idempotency()).route(|_| template.to_owned());
        let router = Router::new().fallback_service(service);
        assert_eq!(post(&router, "/a/1/pay").await.status(), 201, "{template}");
        assert_eq!(post(&router, "/a/2/pay").await.status(), 422, "{template}");
        assert!(is_replayed(&post(&router, retry).await), "{template}");
    }
}

#[tokio::test]
async fn a_fixed_prefix_changes_neither_record_nor_fingerprint() {
    let lab = Lab::new().await;
    let service = bank(&lab, &lab.idempotency());
    service.process(request("k")).await;
    let router = Router::new().nest("/api", payments(service));
    assert!(is_replayed(&post(&router, "/api/payments").await));
    assert_eq!(post(&router, "/api/payments?other").await.status(), 422);
}

#[tokio::test]
async fn a_reply_is_not_replayed_under_another_fixed_prefix() {
    for first in ["/in/payments", "/payments"] {
        let lab = Lab::new().await;
        let logs = Logs::listen();
        let routes = |service| {
            let inner = payments(service);
            inner.clone().nest("/in", inner.clone()).nest("/out", inner)
        };
        let service = bank(&lab, &lab.idempotency());
        let router = routes(service.clone());
        assert_eq!(post(&router, first).await.status(), 201);
        let other = post(&router, "/out/payments").await;
        assert_eq!(problem(&other), (422, "payload_mismatch".to_owned()));
        assert!(is_replayed(&post(&router, first).await));
        assert_eq!(lab.balance("a").await, 10);

        assert!(logs.text().contains("`OriginalUri`"));
        assert!(logs.text().contains("#change-the-key-or-the-consumer"));
        let advised = routes(service.route(|parts| {
            let OriginalUri(uri) = parts.extensions.get().unwrap();
            uri.path().to_owned()
        }));
        assert_eq!(post(&advised, "/out/payments").await.status(), 201);
        assert_eq!(lab.balance("a").await, 20);
    }
}

#[tokio::test]
async fn a_router_that_is_nested_under_the_stage_serves_every_gateway() {
    let lab = Lab::new().await;
    let service = lab.idempotency().http(Bank(lab.tables.clone()));
    let routes = payments(service.scope(Scope::anonymous()));
    let router = routes.clone().nest("/prod", routes.clone());
    for (at, (name, event)) in EVENTS.into_iter().enumerate() {
        let request = || {
            lambda_http::request::from_str(event)
                .unwrap()
                .map(Body::new)
        };
        if event.contains(r#""stage": "prod""#) {
            assert_eq!(send(&routes, request()).await.status(), 404, "{name}");
        }
        let response = send(&router, request()).await;
        assert_eq!(response.status(), 201, "{name}");
        assert_eq!(is_replayed(&response), at > 0, "{name}");
    }
}

#[tokio::test]
async fn results_of_steps_without_a_prefix_are_not_continued_under_one() {
    let lab = Lab::claiming_first().await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let service = idempotency.http(async |request: HttpRequest<Payment>| {
        request
            .step("charge", Calls::default().returning(1))
            .await?;
        Err::<Transaction<Reply>, _>(HandlerError::from("down"))
    });
    let inner = payments(service.scope(Scope::anonymous()));
    let router = inner.clone().nest("/out", inner);
    assert_eq!(post(&router, "/payments").await.status(), 500);
    assert_eq!(post(&router, "/out/payments").await.status(), 422);
}

#[cfg(feature = "powertools")]
#[tokio::test]
async fn a_powertools_key_gives_no_prefix_the_reply_of_another() {
    let lab = Lab::new().await;
    let service = bank(&lab, &lab.for_powertools());
    let service = service.key_by(|_, _| lambda_idempotency::CallKey::powertools_python("f", "1"));
    let router = Router::new()
        .nest("/capture", payments(service.clone()))
        .nest("/refund", payments(service));
    for (prefix, status) in [("capture", 201), ("refund", 422), ("capture", 201)] {
        assert_eq!(
            post(&router, &format!("/{prefix}/payments")).await.status(),
            status
        );
    }
}

// The example in the rustdoc of `HttpService::route`.
fn route(parts: &Parts) -> String {
    // Outside Lambda, the raw path is empty.
    let path = match (parts.raw_http_path(), parts.extensions.get()) {
        ("", Some(OriginalUri(uri))) => uri.path(),
        ("", None) => parts.uri.path(),
        (path, _) => path,
    };
    // Behind an HTTP API, the raw path still has the stage.
    let stage = match parts.request_context_ref() {
        Some(RequestContext::ApiGatewayV2(context)) => context.stage.as_deref(),
        _ => None,
    };
    let path = stage.map_or(path, |stage| without_prefix(path, stage));
    without_prefix(path, "v1").to_owned()
}

fn without_prefix<'a>(path: &'a str, segment: &str) -> &'a str {
    let rest = path.strip_prefix(&format!("/{segment}"));
    rest.filter(|rest| rest.starts_with('/')).unwrap_or(path)
}

#[test]
fn the_rustdoc_of_route_shows_the_function_that_is_tested_here() {
    let words = |code: &str| -> String { code.replace("///", "").split_whitespace().collect() };
    let (_, tested) = include_str!("routers.rs")
        .split_once("\nfn route(")
        .unwrap();
    let (tested, _) = tested.split_once("#[test]").unwrap();
    let rustdoc = include_str!("../../../src/sources/http/service.rs");
    assert!(words(rustdoc).contains(&words(tested)));
}

#[tokio::test]
async fn the_example_of_route_ignores_the_base_path_and_the_stage_behind_every_gateway() {
    let lab = Lab::new().await;
    let service = lab.idempotency().http(Bank(lab.tables.clone()));
    let service = service.scope(Scope::anonymous()).route(route);
    let router = Router::new().fallback_service(service);
    for (name, event) in EVENTS {
        for path in ["/v1/seats/7", "/seats/7"] {
            let request = lambda_http::request::from_str(&event.replace("/payments", path));
            let response = send(&router, request.unwrap().map(Body::new)).await;
            assert_eq!(response.status(), 201, "{name}, {path}");
            assert_eq!(lab.balance("a-1").await, 40, "{name}, {path}");
        }
    }
}

#[tokio::test]
async fn the_example_of_route_keeps_the_prefixes_of_a_router_apart() {
    let lab = Lab::new().await;
    let inner = payments(bank(&lab, &lab.idempotency()).route(route));
    let nest = |router: Router, prefix| router.nest(prefix, inner.clone());
    let prefixes = ["/in", "/out", "/v1/out"];
    let router = prefixes.into_iter().fold(Router::new(), nest);
    for (prefix, balance) in prefixes.into_iter().zip([10, 20, 20]) {
        let response = post(&router, &format!("{prefix}/payments")).await;
        assert_eq!(response.status(), 201, "{prefix}");
        assert_eq!(lab.balance("a").await, balance, "{prefix}");
    }
}

#[tokio::test]
async fn the_example_of_route_needs_neither_lambda_nor_a_router() {
    let lab = Lab::new().await;
    let service = bank(&lab, &lab.idempotency()).route(route);
    for (path, balance) in [("/v1/seats/7", 10), ("/seats/7", 10), ("/seats/8", 20)] {
        let mut request = request("k");
        *request.uri_mut() = path.parse().unwrap();
        assert_eq!(service.process(request).await.status(), 201, "{path}");
        assert_eq!(lab.balance("a").await, balance, "{path}");
    }
}
