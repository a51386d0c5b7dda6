//! Requests that can't be read: one clear answer each, and nothing is touched.

use bytes::Bytes;
use http::Request;

use super::{bank, problem, request};
use crate::support::{Lab, Logs};

#[tokio::test]
async fn each_is_answered_400_without_its_values() {
    let lab = Lab::new().await;
    let logs = Logs::listen();
    let service = bank(&lab, &lab.idempotency());
    let bodies: [&[u8]; 6] = [
        b"",
        b"{",
        br#"{"id":"p","account":"a","amount":"4111"}"#,
        br#"["p","a",4111]"#,
        b"4111 \xff",
        br#"{"id":"p"}"#,
    ];
    for body in bodies {
        let bad = request("k").map(|_| Bytes::copy_from_slice(body));
        let response = service.process(bad).await;
        assert_eq!(problem(&response), (400, "decode".to_owned()));
        assert!(!String::from_utf8_lossy(response.body()).contains("4111"));
    }
    let mut twice = request("k");
    twice
        .headers_mut()
        .append("idempotency-key", "k".parse().unwrap());
    let response = service.process(twice).await;
    assert_eq!(problem(&response), (400, "invalid_key".to_owned()));
    let response = service.process(request("undefined")).await;
    assert_eq!(problem(&response), (400, "invalid_key".to_owned()));
    // A body that does not decode may be the retry of a completed request, so its record is read.
    assert_eq!(lab.wire.take_operations(), ["GetItem"; 6]);
    assert!(!logs.text().contains("4111"));
}

#[tokio::test]
async fn a_panic_around_the_handler_is_500() {
    let lab = Lab::new().await;
    let service = bank(&lab, &lab.idempotency()).route(|_| panic!("no route"));
    let response = service.process(request("k")).await;
    assert_eq!(problem(&response), (500, "panic".to_owned()));
    // The text of a panic may hold anything. It is for the log.
    assert!(!String::from_utf8_lossy(response.body()).contains("no route"));
    assert!(lab.take_report().error.unwrap().contains("no route"));
}

#[tokio::test]
async fn a_key_in_the_body_has_to_be_text_or_a_number() {
    let lab = Lab::new().await;
    let service = lab
        .idempotency()
        .http_with(
            |request| Ok(request.body().clone()),
            async |_: lambda_idempotency::http::HttpRequest<Bytes>| Ok(()),
        )
        .scope(lambda_idempotency::http::Scope::anonymous())
        .key_at("/id")
        .unwrap()
        .compare_requests(true);
    for (body, code) in [
        ("{}", "missing_key"),
        (r#"{"id":null}"#, "missing_key"),
        (r#"{"id":" "}"#, "missing_key"),
        (r#"{"id":{}}"#, "invalid_key"),
        ("<xml/>", "invalid_key"),
    ] {
        let response = service
            .process(Request::post("/").body(body).unwrap())
            .await;
        assert_eq!(problem(&response), (400, code.to_owned()), "{body}");
    }
}

#[tokio::test]
async fn a_retry_that_panics_before_it_starts_is_not_told_that_nothing_was_done() {
    let lab = Lab::new().await;
    let service = bank(&lab, &lab.idempotency());
    service.process(request("k")).await;
    let response = service.route(|_| panic!()).process(request("k")).await;
    assert!(String::from_utf8_lossy(response.body()).contains("may have taken effect"));
}

#[tokio::test]
async fn process_keeps_the_limit_of_the_body() {
    let lab = Lab::new().await;
    let bytes = request("k").body().len();
    for (limit, status) in [(bytes - 1, 413), (bytes, 201)] {
        let service = bank(&lab, &lab.idempotency()).max_body_bytes(limit);
        assert_eq!(service.process(request("k")).await.status(), status);
    }
}
