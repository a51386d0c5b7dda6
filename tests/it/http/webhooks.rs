//! A key from the body that comes again with a different body.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, UNIX_EPOCH};

use http::{Method, Request};
use lambda_idempotency::http::{HttpRequest, HttpService, Scope};
use lambda_idempotency::{
    Clock as _, HandlerError, Idempotency, MissingKey, Outcome, Transaction, Update,
};
use lambda_idempotency_testing::{Sandbox, TestError};
use serde_json::{Value, json};
use tracing::Level;

use super::{Bank, bank, is_replayed, problem};
use crate::steps::faults;
use crate::support::{Hold, Lab, Logs, Payment, number, pay, text};

fn event(amount: u64, attempt: u64) -> Request<String> {
    let event = json!({ "id": "e", "account": "a", "amount": amount, "attempt": attempt });
    let request = Request::post("/hooks").header("x-client", "provider");
    let request = request.header("idempotency-key", "e");
    request.body(event.to_string()).unwrap()
}

fn anonymous(lab: &Lab, idempotency: &Idempotency) -> HttpService<Payment> {
    let service = idempotency.http(Bank(lab.tables.clone()));
    service.scope(Scope::anonymous())
}

type KeyOfBody = fn(HttpService<Payment>) -> HttpService<Payment>;

const KEY_AT: KeyOfBody = |service| service.key_at("/id").unwrap();
const KEY_BY: KeyOfBody = |service| service.key_by(|_, payment| Ok(payment.id.as_str().into()));
const BY_AMOUNT: KeyOfBody = |service| KEY_AT(service).fingerprint_at("/amount").unwrap();
const BY_REQUEST: KeyOfBody = |service| KEY_AT(service).compare_requests(true);

#[tokio::test]
async fn only_the_log_of_a_request_without_the_key_s_header_names_key_at() {
    let lab = Lab::new().await;
    let idempotency = lab.idempotency();
    let webhook = anonymous(&lab, &idempotency);
    for (service, status, is_named) in [
        (webhook.clone(), 400, true),
        (bank(&lab, &idempotency), 401, false),
        (webhook.clone().key_at("/other").unwrap(), 400, false),
        (BY_AMOUNT(webhook), 201, false),
    ] {
        let logs = Logs::listen();
        let mut event = event(10, 1);
        event.headers_mut().clear();
        let response = service.process(event).await;
        assert_eq!(response.status(), status);
        let text = logs.text();
        assert_eq!(text.contains("`key_at`"), is_named, "{text}");
        assert!(!is_named || logs.levels().iter().any(|level| *level <= Level::WARN));
        assert!(!String::from_utf8_lossy(response.body()).contains("key_at"));
    }
    assert_eq!(lab.balance("a").await, 10);
}

#[tokio::test]
async fn a_client_that_reuses_a_key_of_the_body_gets_422() {
    for key in [KEY_AT, KEY_BY] {
        let lab = Lab::new().await;
        let service = key(bank(&lab, &lab.idempotency()));
        assert_eq!(service.process(event(10, 1)).await.status(), 201);
        let other = service.process(event(5_000, 1)).await;
        assert_eq!(problem(&other), (422, "payload_mismatch".to_owned()));
        assert!(is_replayed(&service.process(event(10, 1)).await));
        assert_eq!(lab.balance("a").await, 10);
    }
}

#[tokio::test]
async fn a_webhook_that_does_not_say_what_it_compares_gets_500_before_the_claim() {
    for key in [KEY_AT, KEY_BY] {
        let lab = Lab::new().await;
        let service = key(anonymous(&lab, &lab.idempotency())).protect_put_and_delete();
        let service = service.missing_key(MissingKey::RunUnprotected);
        let requests_before = lab.wire.count();
        for method in [Method::POST, Method::PATCH, Method::PUT, Method::DELETE] {
            let logs = Logs::listen();
            let mut request = event(10, 1);
            *request.method_mut() = method;
            let response = service.process(request).await;
            assert_eq!(problem(&response), (500, "configuration".to_owned()));
            assert!(!String::from_utf8_lossy(response.body()).contains("fingerprint_at"));
            assert!(logs.levels().contains(&Level::ERROR));
            let error = lab.take_report().error.unwrap();
            for advice in [
                r#"`.fingerprint_at("/data")`"#,
                "every event has, pings too",
                "`.compare_requests(true)`",
            ] {
                assert!(error.contains(advice), "{error}");
            }
            assert!(!error.contains("false"), "{error}");
        }
        assert_eq!(lab.wire.count(), requests_before);

        // The provider's retry reaches the corrected function.
        let corrected = service.fingerprint_at("/amount").unwrap();
        assert_eq!(corrected.process(event(10, 2)).await.status(), 201);
        assert_eq!(lab.balance("a").await, 10);
    }
}

#[tokio::test]
async fn a_request_that_is_unprotected_or_has_no_key_needs_no_comparison() {
    let lab = Lab::new().await;
    let service = anonymous(&lab, &lab.idempotency());
    for method in [Method::GET, Method::PUT] {
        let mut request = event(10, 1);
        *request.method_mut() = method;
        let response = KEY_AT(service.clone()).process(request).await;
        assert_eq!(response.status(), 201);
    }
    let keyless = service.key_at("/other").unwrap();
    let response = keyless.process(event(10, 1)).await;
    assert_eq!(problem(&response), (400, "missing_key".to_owned()));
    let keyless = keyless.missing_key(MissingKey::RunUnprotected);
    assert_eq!(keyless.process(event(10, 1)).await.status(), 201);
    assert_eq!(lab.balance("a").await, 30);
}

#[tokio::test]
async fn with_fingerprint_at_a_counted_retry_is_replayed_and_a_correction_gets_422() {
    for key in [KEY_AT, KEY_BY] {
        let lab = Lab::new().await;
        let service = key(anonymous(&lab, &lab.idempotency()));
        let service = service.fingerprint_at("/amount").unwrap();
        let first = service.process(event(10, 1)).await;
        assert_eq!(lab.take_report().outcome, Outcome::Completed);

        let logs = Logs::listen();
        let retry = service.process(event(10, 2)).await;
        assert!(is_replayed(&retry));
        assert_eq!(retry.body(), first.body());
        let report = lab.take_report();
        assert_eq!((report.outcome, report.reason), (Outcome::Duplicate, None));
        assert!(logs.levels().iter().all(|level| *level > Level::WARN));

        let correction = service.process(event(5_000, 3)).await;
        assert_eq!(problem(&correction), (422, "payload_mismatch".to_owned()));
        assert_eq!(lab.balance("a").await, 10);
    }
}

/// The kit tries each claim mode, with crashes and lost replies at each request.
#[tokio::test]
async fn under_every_fault_an_event_counts_once_and_its_correction_is_refused()
-> Result<(), TestError> {
    for compares_requests in [false, true] {
        let function = move |sandbox: Sandbox| -> Result<HttpService<Payment>, TestError> {
            let service =
                sandbox
                    .idempotency()
                    .build()?
                    .http(async |event: HttpRequest<Payment>| {
                        let account = Update::of("accounts").key("id", "a");
                        Ok(Transaction::new()
                            .write(account.increment("balance", event.body.amount)))
                    });
            let service = service.scope(Scope::anonymous());
            Ok(match compares_requests {
                true => BY_REQUEST(service),
                false => BY_AMOUNT(service),
            })
        };
        let invariant = |sandbox: Sandbox| async move {
            let accounts = sandbox.items::<Value>("accounts").await?;
            assert_eq!(accounts, [json!({ "id": "a", "balance": 10 })]);
            let service = function(sandbox)?;
            let attempt = if compares_requests { 1 } else { 2 };
            assert!(is_replayed(&service.process(event(10, attempt)).await));
            assert_eq!(service.process(event(5_000, 1)).await.status(), 422);
            Ok(())
        };
        let sandbox = Sandbox::builder().table("accounts", ["id"]).start().await?;
        let cases = sandbox.every_fault();
        cases
            .run_requests(function, [event(10, 1)], invariant)
            .await?;
    }
    Ok(())
}

/// Stores the record that `b1f7dd5f` wrote for `event(10, 1)` with `key_at` and no chosen comparison.
/// Only its expiration is new.
async fn put_old_record(lab: &Lab) {
    let now = lab.clock.now().duration_since(UNIX_EPOCH).unwrap();
    let fingerprint = "1:http:e354369b9a742c70392345350de97a1e64accaef15d25a1795b89b4a23514744";
    let reply = r#"{"statusCode":201,"headers":{"content-type":"application/json","location":"/payments/e"},"body":"{\"paid\":10}","isBase64Encoded":false}"#;
    let attributes = [
        ("status", text("COMPLETED")),
        ("claim_token", text("10b99586640147d29ad1effa12498d4e")),
        ("validation", text(fingerprint)),
        ("data", text(reply)),
        ("expiration", number(now.as_secs() + 3_600)),
    ];
    lab.put_record("%http#anonymous#POST#/hooks#e", &attributes)
        .await;
}

#[tokio::test]
async fn after_an_upgrade_with_fingerprint_at_the_used_keys_are_not_compared() {
    let lab = Lab::new().await;
    put_old_record(&lab).await;
    let service = BY_AMOUNT(anonymous(&lab, &lab.idempotency()));
    for (amount, attempt) in [(10, 1), (10, 2), (5_000, 1)] {
        let response = service.process(event(amount, attempt)).await;
        assert!(is_replayed(&response), "{response:?}");
        assert_eq!(response.body(), r#"{"paid":10}"#);
    }
    assert_eq!(lab.count(&lab.tables.payments).await, 0);
}

#[tokio::test]
async fn after_an_upgrade_with_compare_requests_the_used_keys_are_still_compared() {
    let lab = Lab::new().await;
    put_old_record(&lab).await;
    let service = BY_REQUEST(anonymous(&lab, &lab.idempotency()));
    assert!(is_replayed(&service.process(event(10, 1)).await));
    for (amount, attempt) in [(10, 2), (5_000, 1)] {
        let response = service.process(event(amount, attempt)).await;
        assert_eq!(problem(&response), (422, "payload_mismatch".to_owned()));
    }
    assert_eq!(lab.count(&lab.tables.payments).await, 0);
}

#[tokio::test]
async fn after_an_upgrade_without_a_choice_a_used_key_gets_500_too() {
    let lab = Lab::new().await;
    put_old_record(&lab).await;
    let service = KEY_AT(anonymous(&lab, &lab.idempotency()));
    let response = service.process(event(10, 1)).await;
    assert_eq!(problem(&response), (500, "configuration".to_owned()));
}

#[tokio::test]
async fn a_counted_retry_finishes_the_steps_only_if_they_began_with_fingerprint_at() {
    // `compare_requests(true)` writes the same records as `b1f7dd5f` did without a choice.
    for (before, status_of_counted_retry) in [(BY_AMOUNT, 204), (BY_REQUEST, 422)] {
        let lab = faults::lab().await;
        let idempotency = lab.builder().strict_steps().build().unwrap();
        let charges = Arc::new(AtomicU32::new(0));
        let service = |fails: bool| {
            let charges = Arc::clone(&charges);
            let service = idempotency.http(move |request: HttpRequest<Payment>| {
                let charges = Arc::clone(&charges);
                async move {
                    let charge =
                        async |_| Ok::<_, HandlerError>(charges.fetch_add(1, Ordering::Relaxed));
                    request.step("charge", charge).await?;
                    if fails {
                        return Err(HandlerError::from("not yet"));
                    }
                    Ok(())
                }
            });
            service.scope(Scope::anonymous())
        };
        assert_eq!(
            before(service(true)).process(event(10, 1)).await.status(),
            500
        );
        let after = BY_AMOUNT(service(false));
        assert_eq!(after.process(event(5_000, 1)).await.status(), 422);
        assert_eq!(
            after.process(event(10, 2)).await.status(),
            status_of_counted_retry
        );
        assert_eq!(after.process(event(10, 1)).await.status(), 204);
        assert_eq!(charges.load(Ordering::Relaxed), 1);
    }
}

#[tokio::test]
async fn a_form_that_changes_with_each_retry_needs_compare_requests_false() {
    let lab = Lab::new().await;
    let service = lab.idempotency().http_with(
        |request| Ok(String::from_utf8(request.body().to_vec())?),
        async |_: HttpRequest<String>| Ok(()),
    );
    let service = service.scope(Scope::anonymous());
    let service = service.key_by(|_, form| Ok(form.split('&').next().unwrap().into()));
    let form = |body: &'static str| Request::post("/hooks").body(body).unwrap();

    let by_part = service.clone().fingerprint_at("/amount").unwrap();
    assert_eq!(
        by_part.process(form("id=e&amount=10&try=1")).await.status(),
        400
    );
    let compared = service.clone().compare_requests(true);
    assert_eq!(
        compared
            .process(form("id=e&amount=10&try=1"))
            .await
            .status(),
        204
    );
    assert_eq!(
        compared
            .process(form("id=e&amount=10&try=2"))
            .await
            .status(),
        422
    );

    let uncompared = service.compare_requests(false);
    assert_eq!(
        uncompared
            .process(form("id=f&amount=10&try=1"))
            .await
            .status(),
        204
    );
    let logs = Logs::listen();
    for body in [
        "id=e&amount=10&try=2",
        "id=f&amount=10&try=2",
        "id=f&amount=5000&try=1",
    ] {
        assert!(is_replayed(&uncompared.process(form(body)).await), "{body}");
    }
    assert!(logs.levels().iter().all(|level| *level > Level::WARN));
}

#[tokio::test]
async fn a_webhook_gets_422_with_a_header_or_a_chosen_comparison() {
    let choices: [KeyOfBody; 3] = [|service| service, BY_REQUEST, BY_AMOUNT];
    for choose in choices {
        let lab = Lab::new().await;
        let service = choose(anonymous(&lab, &lab.idempotency()));
        assert_eq!(service.process(event(10, 1)).await.status(), 201);
        let other = service.process(event(5_000, 1)).await;
        assert_eq!(problem(&other), (422, "payload_mismatch".to_owned()));
    }
}

#[tokio::test]
async fn a_webhook_gets_503_from_a_claim_and_runs_after_that_attempt_has_crashed() {
    for has_steps in [false, true] {
        let (lab, hold) = (faults::lab().await, Hold::default());
        let idempotency = match has_steps {
            true => lab.builder().strict_steps().build().unwrap(),
            false => lab.idempotency(),
        };
        let (tables, held) = (lab.tables.clone(), hold.clone());
        let stalling = idempotency.http(move |request: HttpRequest<Payment>| {
            let (tables, hold) = (tables.clone(), held.clone());
            async move {
                hold.here().await;
                Ok(pay(&tables, &request.body))
            }
        });
        let stalling = BY_AMOUNT(stalling.scope(Scope::anonymous()));
        tokio::select! {
            response = stalling.process(event(10, 1)) => panic!("{response:?}"),
            () = hold.reached() => {}
        }
        let service = BY_AMOUNT(anonymous(&lab, &idempotency));
        let early = service.process(event(10, 2)).await;
        assert_eq!(problem(&early), (503, "in_progress".to_owned()));
        assert!(!early.headers().contains_key("retry-after"));
        assert_eq!(lab.take_report().outcome, Outcome::InProgress);

        lab.clock.advance(Duration::from_hours(1));
        let late = service.process(event(10, 3)).await;
        assert!(late.status() == 201 && !is_replayed(&late), "{late:?}");
        assert_eq!(lab.balance("a").await, 10);
    }
}

#[tokio::test]
async fn a_record_that_was_stored_without_a_comparison_stays_a_duplicate() {
    let lab = Lab::new().await;
    let service = KEY_AT(bank(&lab, &lab.idempotency()));
    let uncompared = service.clone().compare_requests(false);
    assert_eq!(uncompared.process(event(10, 1)).await.status(), 201);
    assert!(is_replayed(&service.process(event(10, 2)).await));

    // With steps, such a record has the same hash behind the prefix `steps:`.
    let lab = faults::lab().await;
    let service = || KEY_AT(bank(&lab, &lab.builder().strict_steps().build().unwrap()));
    assert_eq!(service().process(event(10, 1)).await.status(), 201);
    let mut record = lab.items(&lab.tables.records).await.remove(0);
    let for_steps = format!("steps:{}", record["validation"].as_s().unwrap());
    let for_steps = aws_sdk_dynamodb::types::AttributeValue::S(for_steps);
    record.insert("validation".to_owned(), for_steps);
    let put = lab.direct.put_item().table_name(&lab.tables.records);
    put.set_item(Some(record)).send().await.unwrap();
    assert!(is_replayed(&service().process(event(10, 2)).await));
    assert_eq!(lab.balance("a").await, 10);
}

#[cfg(feature = "powertools")]
#[tokio::test]
async fn two_ids_that_powertools_rounds_to_one_do_not_share_a_reply() {
    const LARGE: u64 = 1 << 60;
    let lab = Lab::new().await;
    let service = anonymous(&lab, &lab.for_powertools()).key_by(|_, payment| {
        lambda_idempotency::CallKey::powertools_typescript("f", &(LARGE + payment.amount))
    });
    let refused = service.process(event(1, 1)).await;
    assert_eq!(problem(&refused), (500, "configuration".to_owned()));
    let service = service.compare_requests(false);
    for (amount, attempt, status) in [(1, 1, 201), (1, 2, 201), (2, 1, 422)] {
        let response = service.process(event(amount, attempt)).await;
        assert_eq!(response.status(), status, "{amount} {attempt}");
    }
    assert_eq!(lab.balance("a").await, 1);
}
