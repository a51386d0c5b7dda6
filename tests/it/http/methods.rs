//! Which methods are protected, and methods as browsers send them.

use http::{Method, Request};
use lambda_idempotency::http::{HttpRequest, Scope};
use lambda_idempotency::{HandlerError, Reason};

use super::{bank, is_replayed, request};
use crate::steps::faults::Calls;
use crate::support::{Lab, Logs, pay};

fn preflight() -> Request<&'static str> {
    let request = Request::options("/orders/1/refund");
    let request = request.header("access-control-request-method", "POST");
    request.body("").unwrap()
}

#[tokio::test]
async fn a_preflight_commits_nothing() {
    let lab = Lab::new().await;
    let (tables, payment) = (lab.tables.clone(), lab.payment());
    let refund = move |_: HttpRequest<()>| std::future::ready(Ok(pay(&tables, &payment)));
    let service = lab.idempotency().http(refund).scope(Scope::anonymous());
    let logs = Logs::listen();
    assert_eq!(service.process(preflight()).await.status(), 500);
    assert_eq!(lab.balance("a").await, 0);
    assert!(logs.text().contains("CORS preflight"), "{}", logs.text());
}

#[tokio::test]
async fn a_preflight_makes_no_step_and_the_handler_may_answer_it() {
    let lab = Lab::new().await;
    let answer = async |request: HttpRequest<()>| {
        let charge = request.step("charge", Calls::default().returning(()));
        assert!(charge.await.is_err());
        Ok::<_, HandlerError>(())
    };
    let service = lab.idempotency().http(answer).scope(Scope::anonymous());
    assert!(service.process(preflight()).await.status().is_success());
}

#[tokio::test]
async fn a_method_in_lowercase_is_protected() {
    let lab = Lab::new().await;
    let service = bank(&lab, &lab.idempotency());
    for method in ["patch", "patch", "PATCH"] {
        let mut request = request("k");
        *request.method_mut() = method.parse::<Method>().unwrap();
        assert_eq!(service.process(request).await.status(), 201);
    }
    assert_eq!(lab.balance("a").await, 10);
}

#[cfg(feature = "powertools")]
#[tokio::test]
async fn a_powertools_key_gives_no_operation_the_reply_of_another() {
    let lab = Lab::new().await;
    let service = bank(&lab, &lab.for_powertools());
    let service = service.key_by(|_, _| lambda_idempotency::CallKey::powertools_python("f", "1"));
    for (method, path, status) in [
        (Method::POST, "/capture", 201),
        (Method::PATCH, "/capture", 422),
        (Method::POST, "/refund", 422),
        (Method::POST, "/capture", 201),
    ] {
        let mut request = request("k");
        (*request.method_mut(), *request.uri_mut()) = (method, path.parse().unwrap());
        assert_eq!(service.process(request).await.status(), status);
    }
}

#[tokio::test]
async fn a_request_that_only_resembles_a_preflight_commits() {
    let lab = Lab::new().await;
    let service = bank(&lab, &lab.idempotency());
    let (mut options, mut post) = (request("k-1"), request("k-2"));
    *options.method_mut() = Method::OPTIONS;
    post.headers_mut().extend(preflight().headers().clone());
    for request in [options, post] {
        assert_eq!(service.process(request).await.status(), 201);
    }
    assert_eq!(lab.balance("a").await, 20);
}

fn with_method(method: &str, key: &str) -> Request<String> {
    let mut request = request(key);
    *request.method_mut() = method.parse().unwrap();
    request
}

#[tokio::test]
async fn a_put_or_delete_with_its_key_counts_once() {
    for method in ["PUT", "DELETE", "put"] {
        let lab = Lab::new().await;
        let service = bank(&lab, &lab.idempotency());
        for is_retry in [false, true] {
            let response = service.process(with_method(method, "k")).await;
            assert_eq!(response.status(), 201);
            assert_eq!(is_replayed(&response), is_retry, "{method}");
        }
        let other = with_method(method, "k").map(|body| body.replace("10", "11"));
        assert_eq!(service.process(other).await.status(), 422);
        assert_eq!(service.process(with_method(method, "")).await.status(), 400);
        assert_eq!(lab.balance("a").await, 10);
    }
}

#[tokio::test]
async fn only_the_header_of_the_key_protects_a_put_by_default() {
    let lab = Lab::new().await;
    let service = bank(&lab, &lab.idempotency());
    let by_body = service.clone().key_at("/id").unwrap();
    for (service, method, reason) in [
        (service.clone(), "GET", Some(Reason::Method)),
        (service.clone().key_header("x-client").unwrap(), "PUT", None),
        (
            service.key_header("x-absent").unwrap(),
            "PUT",
            Some(Reason::Method),
        ),
        (by_body.clone(), "PUT", Some(Reason::Method)),
        (by_body.protect_put_and_delete(), "PUT", None),
    ] {
        let key = format!("k-{}", lab.wire.count());
        assert_eq!(
            service.process(with_method(method, &key)).await.status(),
            201
        );
        assert_eq!(lab.take_report().reason, reason, "{service:?}");
    }
}
