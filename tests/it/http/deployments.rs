//! A deployment adds a required field, and a client retries a request that the old code has received.

use std::future::ready;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, StatusCode};
use lambda_idempotency::http::{HttpRequest, HttpService, Reply, Scope};
use lambda_idempotency::{HandlerError, Outcome};
use serde::Deserialize;

use super::{bank, is_replayed, request, request_for};
use crate::support::{Fault, Lab, Payment};

#[derive(Deserialize)]
struct NewPayment {
    id: String,
    #[serde(rename = "currency")]
    _currency: String,
}

fn scope() -> Scope {
    Scope::header("x-client").unwrap()
}

fn new_bank(lab: &Lab) -> HttpService<NewPayment> {
    let handler = |_: HttpRequest<NewPayment>| ready(Ok(()));
    lab.idempotency().http(handler).scope(scope())
}

/// Returns a lab in which the old code has completed the request `k-1`.
async fn after_payment(
    configure: fn(HttpService<Payment>) -> HttpService<Payment>,
) -> (Lab, http::Response<Bytes>) {
    let lab = Lab::new().await;
    let old = configure(bank(&lab, &lab.idempotency()));
    let response = old.process(request("k-1")).await;
    assert_eq!(response.status(), 201);
    lab.take_reports();
    lab.wire.take_operations();
    (lab, response)
}

#[tokio::test]
async fn the_retry_of_a_completed_request_gets_its_reply_with_one_read() {
    let (lab, first) = after_payment(|service| service).await;
    let retry = new_bank(&lab).process(request("k-1")).await;
    assert!(is_replayed(&retry));
    assert_eq!(
        (retry.status(), retry.body()),
        (first.status(), first.body())
    );
    assert_eq!(lab.wire.take_operations(), ["GetItem"]);
    let report = lab.take_report();
    assert_eq!((report.outcome, report.requests), (Outcome::Duplicate, 1));

    let (lab, _) = after_payment(|service| service.key_at("/id").unwrap()).await;
    let service = new_bank(&lab).key_at("/id").unwrap();
    assert!(is_replayed(&service.process(request("k-1")).await));
}

#[tokio::test]
async fn any_other_request_that_does_not_decode_gets_400() {
    let (lab, _) = after_payment(|service| service).await;
    let service = new_bank(&lab);
    let mut without_client = request("k-1");
    without_client.headers_mut().remove("x-client");
    for request in [
        request("k-2"),
        request_for("k-1", "c-1", 11),
        request_for("k-1", "c-2", 10),
        without_client,
    ] {
        assert_eq!(service.process(request).await.status(), 400);
        assert_eq!(lab.take_report().outcome, Outcome::Failed);
    }

    lab.wire.take_operations();
    lab.wire.next("GetItem", Fault::ServerError);
    assert_eq!(service.process(request("k-1")).await.status(), 400);
    assert_eq!(lab.wire.take_operations(), ["GetItem"]);

    lab.clock.advance(Duration::from_hours(61 * 24));
    assert_eq!(service.process(request("k-1")).await.status(), 400);
}

#[tokio::test]
async fn an_unfinished_request_gets_400() {
    let lab = Lab::claiming_first().await;
    for operation in ["TransactWriteItems", "DeleteItem"] {
        lab.wire
            .next(operation, Fault::code("AccessDeniedException"));
    }
    bank(&lab, &lab.idempotency()).process(request("k-1")).await;
    assert_eq!(lab.count(&lab.tables.records).await, 1);
    assert_eq!(new_bank(&lab).process(request("k-1")).await.status(), 400);
}

#[tokio::test]
async fn with_a_key_function_nothing_is_read() {
    let (lab, _) = after_payment(|service| service.key_at("/id").unwrap()).await;
    let service = new_bank(&lab).key_by(|_, payment| Ok(payment.id.as_str().into()));
    assert_eq!(service.process(request("k-1")).await.status(), 400);
    assert!(lab.wire.take_operations().is_empty());
}

#[tokio::test]
async fn an_unsigned_copy_of_a_completed_request_still_gets_401() {
    let (lab, _) = after_payment(|service| service).await;
    let check_signature = |_: &Request<Bytes>| -> Result<(), HandlerError> {
        Err(Reply::new(StatusCode::UNAUTHORIZED, "wrong signature").into())
    };
    let service = lab
        .idempotency()
        .http_with(check_signature, |_: HttpRequest<()>| ready(Ok(())));
    let response = service.scope(scope()).process(request("k-1")).await;
    assert_eq!(response.status(), 401);
    assert!(lab.wire.take_operations().is_empty());
}
