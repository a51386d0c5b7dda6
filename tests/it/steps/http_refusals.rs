//! What a client gets if a provider or the crate refuses a step, in the handler or in a `run` inside it.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use http::StatusCode;
use lambda_idempotency::http::{HttpRequest, HttpService, Reply, Scope};
use lambda_idempotency::{Attempt, HandlerError};
use serde_json::Value;

use crate::http::{problem, request};
use crate::steps::faults::{Calls, lab};
use crate::support::{Lab, Logs, Provider, hours};

/// Returns a service that does this work inside `depth` nested `run`s, and passes their errors on.
fn service<F>(
    lab: &Lab,
    depth: usize,
    work: impl Fn(Attempt) -> F + Send + Sync + 'static,
) -> HttpService<Value>
where
    F: Future<Output = Result<(), HandlerError>> + Send + 'static,
{
    type Work = Arc<dyn Fn(Attempt) -> BoxFuture<'static, Result<(), HandlerError>> + Send + Sync>;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let mut work: Work = Arc::new(move |attempt| work(attempt).boxed());
    for level in 0..depth {
        let (idempotency, inner) = (idempotency.clone(), work);
        work = Arc::new(move |outer| {
            let (idempotency, inner) = (idempotency.clone(), inner.clone());
            Box::pin(async move {
                let (key, deadline) = (level.to_string(), outer.deadline());
                idempotency.run(key, &(), deadline, &*inner).await?;
                Ok(())
            })
        });
    }
    let handler = move |request: HttpRequest<Value>| work(request.attempt().clone());
    idempotency.http(handler).scope(Scope::anonymous())
}

fn declined() -> Reply {
    Reply::new(StatusCode::PAYMENT_REQUIRED, "declined")
}

/// Makes a charge that does not succeed, and answers 402.
async fn decline(attempt: &Attempt, how: &str) -> Result<(), HandlerError> {
    let answer = match how {
        "as a result" => Ok(()),
        "as a permanent error" => Err(HandlerError::permanent("declined")),
        "as a permanent reply" => {
            let refused = async |_| Err::<(), _>(HandlerError::permanent(declined()));
            return attempt.step("charge", refused).await;
        }
        _ => Err("timed out".into()),
    };
    let _ = attempt.step("charge", async |_| answer).await;
    Err(declined().into())
}

#[tokio::test]
async fn a_refusal_for_good_is_402_in_a_run_as_in_the_handler() {
    for (how, status) in [
        ("as a result", 402),
        ("as a permanent error", 402),
        ("as a permanent reply", 402),
        ("by a timeout", 503),
    ] {
        for depth in 0..3 {
            let lab = lab().await;
            let work = move |attempt| async move { decline(&attempt, how).await };
            let service = service(&lab, depth, work);
            for _ in 0..2 {
                let response = service.process(request("k")).await;
                assert_eq!(response.status(), status, "{how}, depth {depth}");
            }
        }
    }
}

#[tokio::test]
async fn a_refusal_after_an_earlier_call_is_logged_as_an_error_at_each_depth() {
    for depth in 0..3 {
        let (lab, logs) = (lab().await, Logs::listen());
        let service = service(&lab, depth, async |attempt: Attempt| {
            let reserve = Calls::default().returning(());
            attempt.step("reserve", reserve).await?;
            decline(&attempt, "as a permanent error").await
        });
        assert_eq!(service.process(request("k")).await.status(), 402);
        let text = logs.text();
        assert!(logs.levels().contains(&tracing::Level::ERROR), "{text}");
        assert!(text.contains("and the client got 402"), "{depth}: {text}");
    }
}

#[tokio::test]
async fn the_handler_may_answer_the_error_of_its_run_with_402() {
    for is_result in [false, true] {
        let lab = lab().await;
        let idempotency = lab.builder().strict_steps().build().unwrap();
        let service = service(&lab, 0, move |attempt: Attempt| {
            let idempotency = idempotency.clone();
            async move {
                let charge = async |inner: Attempt| {
                    let refused = async |_| match is_result {
                        true => Ok(()),
                        false => Err(HandlerError::permanent("declined")),
                    };
                    inner.step("charge", refused).await?;
                    Err::<(), _>(HandlerError::from("declined"))
                };
                let ended = idempotency.run("r", &(), attempt.deadline(), charge).await;
                ended.map(drop).map_err(|_| declined().into())
            }
        });
        for _ in 0..2 {
            assert_eq!(service.process(request("k")).await.status(), 402);
        }
    }
}

#[tokio::test]
async fn an_overdue_step_is_500_whatever_the_handler_makes_of_it() {
    for then in ["passes it on", "declines", "goes on"] {
        for depth in 0..2 {
            let lab = lab().await;
            let provider = Provider::timing_out(&lab.clock);
            let of_handler = provider.clone();
            let service = service(&lab, depth, move |attempt: Attempt| {
                let provider = of_handler.clone();
                async move {
                    let charge = attempt.step("charge", |key| provider.charge(key)).await;
                    match then {
                        "passes it on" => charge.map(drop),
                        "declines" => Err(declined().into()),
                        _ => Ok(()),
                    }
                }
            });
            assert_eq!(service.process(request("k")).await.status(), 503);
            lab.clock.advance(hours(23));
            provider.recover();
            let response = service.process(request("k")).await;
            assert_eq!(problem(&response).0, 500, "{then}, depth {depth}");
            assert!(!response.headers().contains_key("retry-after"));
            let text = String::from_utf8_lossy(response.body());
            assert!(text.contains("Do not send it with a new key"), "{text}");
            assert_eq!(provider.calls(), 1);
        }
    }
}
