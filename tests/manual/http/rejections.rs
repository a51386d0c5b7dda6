//! The stories of `docs/http.md` in which a request fails after its charge.

use http::StatusCode;
use lambda_idempotency::http::{HttpRequest, Reply, Scope};
use lambda_idempotency::{HandlerError, Idempotency};
use lambda_idempotency_testing::{Sandbox, TestError};
use lambda_runtime::tracing::subscriber;
use serde_json::Value;

use super::{Order, accept, bank, order, sandbox};
use crate::bank::Bank;
use crate::logs::Output;

/// How an attempt of a handler that checks, charges and saves an order ends.
#[derive(Clone, Copy)]
enum End {
    CheckFails,
    FailsAfterTheCharge(StatusCode),
    Saves,
}

/// Sends the same request each time, and returns the status that the client gets.
async fn post(sandbox: &Sandbox, idempotency: &Idempotency, end: End) -> StatusCode {
    let bank = bank(sandbox);
    let service = idempotency.http(move |request: HttpRequest<Order>| {
        let bank = bank.clone();
        async move {
            let reject = |status| Err(HandlerError::from(Reply::new(status, "")));
            if let End::CheckFails = end {
                return reject(StatusCode::PAYMENT_REQUIRED);
            }
            request.step("charge", |key| bank.charge(40, key)).await?;
            match end {
                End::FailsAfterTheCharge(status) => reject(status),
                _ => accept(request).await,
            }
        }
    });
    let service = service.scope(Scope::anonymous());
    service.process(order("k-1", 40)).await.status()
}

const CRASH: End = End::FailsAfterTheCharge(StatusCode::INTERNAL_SERVER_ERROR);

#[tokio::test]
async fn a_rejected_retry_after_a_charge_is_an_error_in_the_span_of_its_request()
-> Result<(), TestError> {
    let output = Output::default();
    let writer = output.clone();
    let format = subscriber::fmt().json().with_writer(move || writer.clone());
    // With a single subscriber, `tracing` would remember that another test's thread logs nothing.
    let _second = tracing::Dispatch::new(subscriber::registry());
    let _guard = tracing::subscriber::set_default(format.finish());

    let sandbox = sandbox().await?;
    let idempotency = sandbox
        .idempotency()
        .log_keys(true)
        .strict_steps()
        .build()?;
    assert_eq!(post(&sandbox, &idempotency, CRASH).await, 500);
    for _ in 0..2 {
        assert_eq!(post(&sandbox, &idempotency, End::CheckFails).await, 503);
    }
    assert_eq!(post(&sandbox, &idempotency, End::Saves).await, 201);
    assert_eq!(Bank::of(&sandbox).paid_amounts(), [40]);

    let log = String::from_utf8(output.0.lock().unwrap().clone())?;
    let lines = log.lines().map(|line| serde_json::from_str(line).unwrap());
    let errors: Vec<Value> = lines
        .filter(|line: &Value| line["level"] == "ERROR")
        .collect();
    assert_eq!(errors.len(), 2, "{log}");
    for error in errors {
        let record_id = error["span"]["record_id"].as_str();
        assert!(record_id.is_some_and(|id| id.contains("k-1")), "{error}");
        let text = error["fields"]["message"].as_str().unwrap();
        assert!(text.contains(r#"the step "charge""#), "{text}");
        assert!(text.contains("the client got 503"), "{text}");
        assert!(!text.contains("undone"), "{text}");
    }
    Ok(())
}

#[tokio::test]
async fn a_client_that_retries_as_the_page_says_gets_what_it_was_charged_for()
-> Result<(), TestError> {
    let is_retried = |status: StatusCode| matches!(status.as_u16(), 409 | 429 | 500..=599);

    for status in [409, 429, 502, 504] {
        let sandbox = sandbox().await?;
        let idempotency = sandbox.idempotency().strict_steps().build()?;
        let failure = End::FailsAfterTheCharge(StatusCode::from_u16(status)?);
        for (end, expected) in [(failure, status), (End::Saves, 201)] {
            let got = post(&sandbox, &idempotency, end).await;
            assert_eq!(got, expected);
            if !is_retried(got) {
                break;
            }
        }
        assert_eq!(Bank::of(&sandbox).paid_amounts(), [40]);
        assert_eq!(sandbox.items::<Value>("orders").await?.len(), 1);
    }
    Ok(())
}
