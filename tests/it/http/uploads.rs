//! Bodies that are not JSON: forms with several parts, and bodies that are too large or break off.

use axum::body::Body;
use bytes::Bytes;
use http::Request;
use lambda_idempotency::http::{HttpRequest, HttpService, Scope};
use tower_service::Service as _;

use super::{is_replayed, problem, request};
use crate::support::{Lab, pay};

/// Returns a service that pays 10 into the account `a`, whatever the body is.
fn paying(lab: &Lab) -> HttpService<()> {
    let (tables, payment) = (lab.tables.clone(), lab.payment());
    let handler = move |_: HttpRequest<()>| std::future::ready(Ok(pay(&tables, &payment)));
    let service = lab.idempotency().http_with(|_| Ok(()), handler);
    service.scope(Scope::anonymous())
}

const FORM: &str = "multipart/form-data; boundary=";

fn form(content_type: &str, boundary: &str, values: [&str; 3]) -> Request<String> {
    let parts = values.map(|value| format!("--{boundary}\r\n\r\n{value}\r\n"));
    let mut form = request("k").map(|_| format!("{}--{boundary}--\r\n", parts.concat()));
    let content_type = format!("{content_type}{boundary}").parse().unwrap();
    form.headers_mut().insert("content-type", content_type);
    form
}

#[tokio::test]
async fn each_part_of_a_form_is_compared_and_its_boundary_is_not() {
    let lab = Lab::new().await;
    let service = paying(&lab);
    let first = service.process(form(FORM, "first", ["a", "b", "c"])).await;
    assert_eq!(first.status(), 204);
    let retry = form(FORM, "of-the-retry", ["a", "b", "c"]);
    assert!(is_replayed(&service.process(retry).await));
    for values in [["x", "b", "c"], ["a", "x", "c"], ["a", "b", "x"]] {
        let other = service.process(form(FORM, "first", values)).await;
        assert_eq!(problem(&other), (422, "payload_mismatch".to_owned()));
    }
    assert_eq!(lab.balance("a").await, 10);
}

/// Released functions have stored these fingerprints with the boundary.
#[tokio::test]
async fn a_boundary_counts_if_the_content_type_is_not_in_lower_case() {
    for content_type in [
        "Multipart/form-data; boundary=",
        "multipart/form-data; Boundary=",
    ] {
        let lab = Lab::new().await;
        let service = paying(&lab);
        for (boundary, status) in [("first", 204), ("first", 204), ("other", 422)] {
            let form = form(content_type, boundary, ["a", "b", "c"]);
            assert_eq!(service.process(form).await.status(), status);
        }
        assert_eq!(lab.balance("a").await, 10);
    }
}

#[tokio::test]
async fn a_body_may_have_6_mib_by_default() {
    let lab = Lab::new().await;
    let mut service = paying(&lab).compare_requests(false);
    for (bytes, status, balance) in [(6 * 1024 * 1024 + 1, 413, 0), (6 * 1024 * 1024, 204, 10)] {
        let upload = request("k").map(|_| Body::from(vec![0xFF_u8; bytes]));
        assert_eq!(service.call(upload).await.unwrap().status(), status);
        assert_eq!(lab.balance("a").await, balance);
    }
}

#[tokio::test]
async fn a_body_that_breaks_off_is_400_and_leaves_its_key_free() {
    let lab = Lab::new().await;
    let mut service = paying(&lab);
    let reset = std::io::Error::from(std::io::ErrorKind::ConnectionReset);
    let chunks = futures_util::stream::iter([Ok(Bytes::from("half")), Err(reset)]);
    let broken = request("k").map(|_| Body::from_stream(chunks));
    assert_eq!(service.call(broken).await.unwrap().status(), 400);
    assert_eq!(lab.wire.count(), 0);
    assert_eq!(service.process(request("k")).await.status(), 204);
    assert_eq!(lab.balance("a").await, 10);
}
