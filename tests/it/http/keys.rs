//! Keys from other places than the `Idempotency-Key` header.

use http::Request;
use lambda_idempotency::ErrorKind;
use lambda_idempotency::http::{HttpRequest, Scope};
use serde_json::{Value, json};

use super::{Bank, bank, is_replayed, problem, request, request_for, with_query};
use crate::support::Lab;

#[tokio::test]
async fn a_webhook_has_the_id_of_its_event_as_the_key() {
    let lab = Lab::new().await;
    let service = lab.idempotency().http(Bank(lab.tables.clone()));
    let service = service
        .scope(Scope::anonymous())
        .key_at("/event/id")
        .unwrap()
        .fingerprint_at("/amount")
        .unwrap();
    let event = |deliveries: u64| {
        let event = json!({
            "id": "p", "account": "a", "amount": 10,
            "event": { "id": 7 }, "deliveries": deliveries,
        });
        Request::post("/hooks").body(event.to_string()).unwrap()
    };
    assert_eq!(service.process(event(1)).await.status(), 201);
    assert!(is_replayed(&service.process(event(2)).await));
    assert_eq!(lab.balance("a").await, 10);
    let keyless = service.process(request("k")).await;
    assert_eq!(problem(&keyless), (400, "missing_key".to_owned()));
}

#[tokio::test]
async fn a_key_can_come_from_another_header_or_from_a_function() {
    let lab = Lab::new().await;
    let service = bank(&lab, &lab.idempotency());
    let by_header = service.clone().key_header("X-Delivery").unwrap();
    let mut delivery = request("ignored");
    delivery
        .headers_mut()
        .insert("x-delivery", "d-1".parse().unwrap());
    assert_eq!(by_header.process(delivery.clone()).await.status(), 201);
    delivery.headers_mut().remove("idempotency-key");
    assert!(is_replayed(&by_header.process(delivery).await));

    let by_account = service.key_by(|_, payment| Ok(payment.account.as_str().into()));
    assert_eq!(by_account.process(request("1")).await.status(), 201);
    let retry = request("2").map(|_| request("1").into_body());
    assert!(is_replayed(&by_account.process(retry).await));
}

#[tokio::test]
async fn a_key_belongs_to_its_method_and_route() {
    let lab = Lab::new().await;
    let service = lab
        .idempotency()
        .http(async |_: HttpRequest<Value>| Ok(()))
        .scope(Scope::anonymous());
    let send = |method: &str, uri: &str| {
        let request = Request::builder().method(method).uri(uri);
        request.header("idempotency-key", "k").body("{}").unwrap()
    };
    for (method, uri) in [
        ("POST", "/a"),
        ("PATCH", "/a"),
        ("POST", "/b"),
        ("POST", "/a%23k"),
    ] {
        assert!(
            !is_replayed(&service.process(send(method, uri)).await),
            "{method} {uri}"
        );
        assert!(
            is_replayed(&service.process(send(method, uri)).await),
            "{method} {uri}"
        );
    }
    let by_template = service
        .route(|_| "/{any}".to_owned())
        .compare_requests(false);
    assert!(!is_replayed(&by_template.process(send("POST", "/a")).await));
    assert!(is_replayed(&by_template.process(send("POST", "/b")).await));
}

#[test]
fn headers_that_can_not_be_used_are_refused() {
    for changing in ["Authorization", "cookie", "a b"] {
        let error = Scope::header(changing).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Configuration);
        assert!(
            error
                .to_string()
                .to_lowercase()
                .contains(&changing.to_lowercase())
        );
    }
}

#[tokio::test]
async fn secrets_are_never_kept_for_retries() {
    let lab = Lab::new().await;
    let service = bank(&lab, &lab.idempotency());
    for secret in ["Set-Cookie", "authorization"] {
        let error = service.clone().keep_header(secret).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Configuration);
    }
    assert_eq!(
        service.process(request_for("k", "c", 1)).await.status(),
        201
    );
    for record in lab.items(&lab.tables.records).await {
        assert!(!format!("{record:?}").contains("secret"));
    }
}

/// Returns a delivery of a webhook whose id is in a header.
fn delivery(id: &str, amount: u64, attempt: u64) -> Request<String> {
    let event = json!({ "id": id, "account": "a", "amount": amount, "attempt": attempt });
    let request = Request::post("/hooks").header("x-client", "provider");
    request
        .header("webhook-id", id)
        .body(event.to_string())
        .unwrap()
}

#[tokio::test]
async fn a_retry_with_another_counter_is_told_to_name_what_stays_the_same() {
    let lab = Lab::new().await;
    let service = bank(&lab, &lab.idempotency())
        .key_header("webhook-id")
        .unwrap();
    assert_eq!(service.process(delivery("e", 10, 1)).await.status(), 201);
    let refused = service.process(delivery("e", 10, 2)).await;
    let text = String::from_utf8_lossy(refused.body());
    assert!(
        text.contains("stay the same with `fingerprint_at`, after which")
            && !text.contains("compare_requests"),
        "{text}"
    );
    let by_amount = service.clone().fingerprint_at("/amount").unwrap();
    for advised in [service.compare_requests(false), by_amount] {
        assert!(is_replayed(&advised.process(delivery("e", 10, 3)).await));
    }
}

#[tokio::test]
async fn a_fingerprint_can_be_one_member_of_the_body() {
    let lab = Lab::new().await;
    let service = bank(&lab, &lab.idempotency()).key_at("/id").unwrap();
    let service = service.fingerprint_at("/amount").unwrap();
    assert_eq!(service.process(delivery("e", 10, 1)).await.status(), 201);
    assert!(is_replayed(&service.process(delivery("e", 10, 2)).await));
    assert_eq!(service.process(delivery("e", 11, 2)).await.status(), 422);
    let service = service.fingerprint_at("/none").unwrap();
    let response = service.process(delivery("f", 10, 1)).await;
    assert_eq!(problem(&response), (400, "invalid_key".to_owned()));
}

#[tokio::test]
async fn a_problem_with_the_key_links_to_documentation() {
    let lab = Lab::new().await;
    let service = bank(&lab, &lab.idempotency());
    service.process(request("k")).await;
    let mut keyless = request("k");
    keyless.headers_mut().remove("idempotency-key");
    let draft = "https://datatracker.ietf.org/doc/draft-ietf-httpapi-idempotency-key-header/";
    for wrong in [
        "",
        "keys",
        "https://example.com/#a>b",
        "https://example.com/#\n",
        "https://example.com/größe",
    ] {
        let error = service.clone().documentation(wrong).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Configuration);
    }
    let page = "https://example.com/api#keys";
    let documented = service.clone().documentation(page).unwrap();
    for (service, url) in [(service, draft), (documented, page)] {
        for (request, status) in [
            (keyless.clone(), 400),
            (request("a,b"), 400),
            (request_for("k", "c-1", 11), 422),
        ] {
            let response = service.process(request).await;
            assert_eq!(response.status(), status);
            let body: Value = serde_json::from_slice(response.body()).unwrap();
            assert_eq!(body["type"], url);
            assert_eq!(
                response.headers()["link"],
                format!("<{url}>; rel=\"describedby\"")
            );
        }
        let not_json = service.process(request("k").map(|_| "{")).await;
        assert!(!not_json.headers().contains_key("link"));
    }
}

#[tokio::test]
async fn a_byte_order_mark_hides_neither_body_nor_key() {
    let lab = Lab::new().await;
    let service = bank(&lab, &lab.idempotency()).key_at("/id").unwrap();
    let marked = request("k").map(|body| format!("\u{feff}{body}"));
    assert_eq!(service.process(marked).await.status(), 201);
    // Such a body is compared byte by byte.
    let service = service.compare_requests(false);
    assert!(is_replayed(&service.process(request("k")).await));
}

#[cfg(feature = "powertools")]
#[tokio::test]
async fn a_powertools_key_gives_no_client_the_reply_of_another() {
    let lab = Lab::new().await;
    let service = bank(&lab, &lab.for_powertools())
        .key_by(|_, _| lambda_idempotency::CallKey::powertools_python("f", "1001"));
    for (client, status) in [("alice", 201), ("bob", 403), ("alice", 201)] {
        let same_body = request_for("k", client, 10).map(|_| request("k").into_body());
        assert_eq!(
            service.process(same_body).await.status(),
            status,
            "{client}"
        );
    }
    let other_body = service.process(request_for("k", "bob", 10)).await;
    assert_eq!(other_body.status(), 422);
}

#[tokio::test]
async fn the_key_of_a_message_is_refused_as_a_mistake_of_the_service() {
    let lab = Lab::new().await;
    let service = bank(&lab, &lab.idempotency())
        .key_by(|_, _| Ok(lambda_idempotency::CallKey::of_message("p")));
    let response = service.process(request("k")).await;
    assert_eq!(problem(&response), (500, "configuration".to_owned()));
    assert!(lab.take_report().error.unwrap().contains("`run`"));
}

#[tokio::test]
async fn the_values_of_a_repeated_parameter_count_in_their_order() {
    let lab = Lab::new().await;
    let service = bank(&lab, &lab.idempotency());
    for (query, status) in [
        ("to=b&n=1&to=a&n=9", 201),
        ("n=1&n=9&to=b&to=a", 201),
        ("to=a&n=1&to=b&n=9", 422),
    ] {
        assert_eq!(service.process(with_query(query)).await.status(), status);
    }
    let lenient = service.compare_requests(false);
    assert!(is_replayed(&lenient.process(with_query("n=9&n=1")).await));
}

#[tokio::test]
async fn a_short_boundary_hides_no_part_of_a_value() {
    let lab = Lab::new().await;
    let service = lab
        .idempotency()
        .http_with(|_| Ok(()), async |_: HttpRequest<()>| Ok(()));
    let service = service.scope(Scope::anonymous());
    for (amount, status) in [(5, 204), (5_000, 422)] {
        let mut form = request("k").map(|_| format!("--000\r\n\r\n{amount}\r\n--000--"));
        let content_type = "multipart/form-data; boundary=000".parse().unwrap();
        form.headers_mut().insert("content-type", content_type);
        assert_eq!(service.process(form).await.status(), status);
    }
}

#[cfg(feature = "powertools")]
#[tokio::test]
async fn a_powertools_key_without_a_retention_is_a_mistake_of_the_service() {
    let lab = Lab::new().await;
    let service = bank(&lab, &lab.idempotency())
        .key_by(|_, _| lambda_idempotency::CallKey::powertools_python("f", "1001"));
    let response = service.process(request("k")).await;
    assert_eq!(problem(&response), (500, "configuration".to_owned()));
    assert!(lab.take_report().error.unwrap().contains("retention"));
    assert_eq!(lab.wire.count(), 0);
}

#[tokio::test]
async fn a_webhook_that_is_retried_after_25_hours_or_59_days_gets_the_stored_reply() {
    let lab = Lab::new().await;
    let service = bank(&lab, &lab.idempotency()).key_at("/id").unwrap();
    assert_eq!(service.process(request("k")).await.status(), 201);
    for hours in [25, 58 * 24] {
        lab.clock.advance(std::time::Duration::from_hours(hours));
        assert!(is_replayed(&service.process(request("k")).await));
    }
    assert_eq!(lab.balance("a").await, 10);
}

#[tokio::test]
async fn the_text_of_a_missing_value_is_no_key_and_no_client() {
    let lab = Lab::new().await;
    let service = bank(&lab, &lab.idempotency());
    for text in crate::support::TEXTS_FOR_NULL {
        assert_eq!(service.process(request(text)).await.status(), 400, "{text}");
        let by_function = service.clone().key_by(move |_, _| Ok(text.into()));
        assert_eq!(
            by_function.process(request("k")).await.status(),
            400,
            "{text}"
        );
        let of_no_client = super::request_for("k", text, 10);
        assert_eq!(service.process(of_no_client).await.status(), 401, "{text}");
    }
    assert_eq!(lab.wire.count(), 0);
}
