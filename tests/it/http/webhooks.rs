//! A key from the body that comes again with another body.

use std::time::Duration;

use http::Request;
use lambda_idempotency::http::{HttpRequest, HttpService, Scope};
use lambda_idempotency::{Idempotency, Outcome, Reason};
use serde_json::json;
use tracing::Level;

use super::{Bank, bank, is_replayed, problem};
use crate::step_faults;
use crate::support::{Hold, Lab, Logs, Payment, pay};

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

#[tokio::test]
async fn only_the_log_of_a_request_without_the_key_s_header_names_key_at() {
    let lab = Lab::new().await;
    let idempotency = lab.idempotency();
    let webhook = anonymous(&lab, &idempotency);
    for (service, status, is_named) in [
        (webhook.clone(), 400, true),
        (bank(&lab, &idempotency), 401, false),
        (webhook.clone().key_at("/other").unwrap(), 400, false),
        (KEY_AT(webhook), 201, false),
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
async fn a_provider_that_counts_its_attempts_gets_the_stored_reply_with_a_warning() {
    for (key, has_steps) in [(KEY_AT, false), (KEY_BY, false), (KEY_AT, true)] {
        let (lab, idempotency);
        if has_steps {
            lab = step_faults::lab().await;
            idempotency = lab.builder().strict_steps().build().unwrap();
        } else {
            lab = Lab::new().await;
            idempotency = lab.idempotency();
        }
        let service = key(anonymous(&lab, &idempotency));
        let first = service.process(event(10, 1)).await;
        assert_eq!(lab.take_report().outcome, Outcome::Completed);
        let differs = Some(Reason::PayloadMismatch);
        for (attempt, reason) in [(2, differs), (1, None), (2, differs)] {
            let logs = Logs::listen();
            let again = service.process(event(10, attempt)).await;
            assert!(is_replayed(&again));
            assert_eq!(
                (again.status(), again.body()),
                (first.status(), first.body())
            );
            let report = lab.take_report();
            assert_eq!(
                (report.outcome, report.reason),
                (Outcome::Duplicate, reason)
            );
            assert_eq!(report.error, None);
            let mut levels = logs.levels();
            levels.retain(|level| *level <= Level::WARN);
            assert_eq!(levels, Vec::from_iter(reason.map(|_| Level::WARN)));
            let warnings = logs.in_spans("`fingerprint_at`, after which");
            assert_eq!(warnings, Vec::from_iter(reason.map(|_| true)));
        }
        assert_eq!(lab.balance("a").await, 10);
    }
}

#[tokio::test]
async fn a_webhook_gets_422_with_a_header_or_a_chosen_comparison() {
    let choices: [KeyOfBody; 3] = [
        |service| service,
        |service| KEY_AT(service).compare_requests(true),
        |service| KEY_AT(service).fingerprint_at("/amount").unwrap(),
    ];
    for choose in choices {
        let lab = Lab::new().await;
        let service = choose(anonymous(&lab, &lab.idempotency()));
        assert_eq!(service.process(event(10, 1)).await.status(), 201);
        let other = service.process(event(5_000, 1)).await;
        assert_eq!(problem(&other), (422, "payload_mismatch".to_owned()));
    }
}

#[tokio::test]
async fn a_webhook_gets_409_from_a_claim_and_runs_after_that_attempt_has_crashed() {
    for has_steps in [false, true] {
        let (lab, hold) = (step_faults::lab().await, Hold::default());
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
        let stalling = KEY_AT(stalling.scope(Scope::anonymous()));
        tokio::select! {
            response = stalling.process(event(10, 1)) => panic!("{response:?}"),
            () = hold.reached() => {}
        }
        let service = KEY_AT(anonymous(&lab, &idempotency));
        let early = service.process(event(10, 2)).await;
        assert_eq!(problem(&early), (409, "in_progress".to_owned()));
        assert_eq!(early.headers()["retry-after"], "5");
        assert_eq!(lab.take_report().outcome, Outcome::InProgress);

        lab.clock.advance(Duration::from_secs(3_600));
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
    let lab = step_faults::lab().await;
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
    for (amount, attempt, status) in [(1, 1, 201), (1, 2, 201), (2, 1, 422)] {
        let response = service.process(event(amount, attempt)).await;
        assert_eq!(response.status(), status, "{amount} {attempt}");
    }
    assert_eq!(lab.balance("a").await, 1);
}
