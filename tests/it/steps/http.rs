//! Requests whose handlers have called others.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use futures_util::FutureExt as _;
use http::StatusCode;
use lambda_idempotency::http::{HttpRequest, HttpService, Reply, Scope};
use lambda_idempotency::{Attempt, Clock as _, HandlerError, Reason, Transaction};
use lambda_idempotency_testing::wire::Which;
use serde_json::Value;
use tokio::sync::oneshot;

use crate::http::gateways::two_sessions;
use crate::http::{problem, request_for, with_query};
use crate::steps::faults::{Calls, lab, with_named_steps};
use crate::support::{Hold, Lab, Logs, Payment, pay};

const SECOND: std::time::Duration = std::time::Duration::from_secs(1);

/// Charges, and then answers 402 as an error. It does not wait for the charge of an amount of 0.
fn declining(lab: &Lab, scope: Scope) -> HttpService<Value> {
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let service = idempotency.http(async |request: HttpRequest<Value>| {
        let charge = request.step("charge", Calls::default().returning(()));
        match request.body["amount"] == 0 {
            true => drop(charge.now_or_never()),
            false => charge.await?,
        }
        let declined = Reply::json(StatusCode::PAYMENT_REQUIRED, &0)?;
        Err::<Transaction<Reply>, _>(HandlerError::from(declined))
    });
    service.scope(scope)
}

#[tokio::test]
async fn a_client_is_not_declined_while_its_charge_is_open() {
    let lab = lab().await;
    let service = declining(&lab, Scope::anonymous());
    let response = service.process(request_for("k", "c", 0)).await;
    assert_eq!(problem(&response), (503, "step".to_owned()));
}

#[tokio::test]
async fn another_body_under_a_key_of_the_body_gets_no_results() {
    let lab = lab().await;
    let service = declining(&lab, Scope::anonymous()).key_at("/id").unwrap();
    let service = service.compare_requests(true);
    for (amount, status) in [(10, 402), (5_000, 422), (10, 402)] {
        let response = service.process(request_for("k", "c", amount)).await;
        assert_eq!(response.status(), status);
    }
}

#[tokio::test]
async fn another_body_continues_with_the_results_if_requests_are_not_compared() {
    let lab = lab().await;
    let service = declining(&lab, Scope::anonymous()).compare_requests(false);
    // The second handler does not wait for its charge, so it is declined only with the saved result.
    for amount in [10, 0] {
        let response = service.process(request_for("k", "c", amount)).await;
        assert_eq!(response.status(), 402);
    }
}

#[tokio::test]
async fn another_body_gets_no_results_from_before_fingerprint_at_was_set() {
    let lab = lab().await;
    let before = declining(&lab, Scope::anonymous());
    let after = before.clone().fingerprint_at("/amount").unwrap();
    for (service, amount, status) in [(&before, 10, 402), (&after, 5_000, 422), (&after, 10, 402)] {
        let response = service.process(request_for("k", "c", amount)).await;
        assert_eq!(response.status(), status);
    }
}

#[tokio::test]
async fn another_session_of_a_role_gets_no_results() {
    let lab = lab().await;
    let service = declining(&lab, Scope::authorizer());
    let [[alice, bob], _] = two_sessions();
    for (event, status) in [(&alice, 402), (&bob, 403), (&alice, 402)] {
        let request = lambda_http::request::from_str(event).unwrap();
        let response = service.process(request.map(|body| body.to_vec())).await;
        assert_eq!(response.status(), status);
        let blames_handler = lab.take_report().reason == Some(Reason::Handler);
        assert_eq!(blames_handler, status == 402);
    }
}

#[tokio::test]
async fn no_call_is_made_before_its_session_is_stored() {
    let lab = lab().await;
    let [[alice, _], _] = two_sessions();
    let refused = crate::support::Fault::code("AccessDeniedException");
    let after_the_claim = Which::Number(lab.wire.count() + 1);
    lab.wire.next(after_the_claim, refused);
    let request = lambda_http::request::from_str(
        &alice.replace(r#""rawQueryString": """#, r#""rawQueryString": "n=1&n=9""#),
    )
    .unwrap();
    declining(&lab, Scope::authorizer())
        .process(request.map(|body| body.to_vec()))
        .await;
    let record = lab.items(&lab.tables.records).await.remove(0);
    assert!(record["steps"].as_m().unwrap().is_empty());
    let told = lab.take_report().error.unwrap();
    assert!(told.contains("no call was made"), "{told}");
}

#[tokio::test]
async fn an_outage_before_the_first_call_is_answered_after_the_retry_time() {
    let lab = lab().await;
    let [[alice, _], _] = two_sessions();
    let idempotency = lab
        .builder()
        .strict_steps()
        .max_retry_time(SECOND)
        .build()
        .unwrap();
    let wire = lab.wire.clone();
    let service = idempotency.http(move |request: HttpRequest<Value>| {
        wire.always("UpdateItem", crate::support::Fault::ServerError);
        async move { request.step("charge", Calls::default().returning(())).await }
    });
    let request = lambda_http::request::from_str(&alice).unwrap();
    let (service, started) = (service.scope(Scope::authorizer()), lab.clock.now());
    let response = service.process(request.map(|body| body.to_vec())).await;
    assert_eq!(response.status(), 503);
    // The release needs time, too. The request has 30 seconds.
    let took = lab.clock.now().duration_since(started).unwrap();
    assert!(took <= 5 * SECOND, "{took:?}");
}

#[tokio::test]
async fn a_refusal_after_a_charge_is_logged_as_an_error_with_its_step() {
    let lab = lab().await;
    let service = declining(&lab, Scope::anonymous());
    let logs = Logs::listen();
    let response = service.process(request_for("k", "c", 1)).await;
    assert_eq!(response.status(), StatusCode::PAYMENT_REQUIRED);
    assert!(logs.levels().contains(&tracing::Level::ERROR));
    assert!(logs.text().contains("had taken effect"));
    assert!(
        logs.text().contains("and the client got 402"),
        "{}",
        logs.text()
    );
}

/// Rejects with `status` if there is one. Otherwise charges, and fails after the charge.
async fn check_and_charge(attempt: &Attempt, status: Option<u16>) -> Result<(), HandlerError> {
    if let Some(status) = status {
        return Err(Reply::new(StatusCode::from_u16(status)?, "").into());
    }
    let charge = attempt.step("charge", Calls::default().returning(()));
    charge.await.and(Err("crash".into()))
}

#[tokio::test]
async fn only_a_rejection_that_skips_a_step_is_logged_as_an_error() {
    for (has_charged, returned, sent, is_error) in [
        (true, 402, 503, true),
        (true, 400, 503, true),
        (true, 409, 503, false),
        (true, 429, 503, false),
        (true, 502, 503, false),
        (false, 402, 402, false),
    ] {
        let lab = lab().await;
        let post = async |status| {
            let service =
                with_named_steps(&lab).http(move |request: HttpRequest<Value>| async move {
                    check_and_charge(request.attempt(), status).await
                });
            let service = service.scope(Scope::anonymous());
            service.process(request_for("k", "c", 1)).await.status()
        };
        if has_charged {
            assert_eq!(post(None).await, 500);
        }
        let logs = Logs::listen();
        assert_eq!(post(Some(returned)).await, sent);
        let has_error = logs.levels().contains(&tracing::Level::ERROR);
        assert_eq!(has_error, is_error, "{returned}: {}", logs.text());
    }
}

#[tokio::test]
async fn a_rejection_that_skips_the_step_of_a_run_is_logged_as_an_error() {
    let lab = lab().await;
    for status in [None, Some(402)] {
        let (idempotency, logs) = (with_named_steps(&lab), Logs::listen());
        let inner = idempotency.clone();
        let service = idempotency.http(move |request: HttpRequest<Value>| {
            let inner = inner.clone();
            async move {
                let work = async |attempt| check_and_charge(&attempt, status).await;
                inner.run("k", &(), request.deadline(), work).await?;
                Ok(())
            }
        });
        let service = service.scope(Scope::anonymous());
        let response = service.process(request_for("k", "c", 1)).await;
        assert!(response.status().is_server_error());
        let is_logged = logs.text().contains("without reaching a step");
        assert_eq!(is_logged, status.is_some(), "{}", logs.text());
    }
}

#[tokio::test]
async fn a_rejection_after_the_timeout_of_a_step_is_only_a_warning() {
    let lab = lab().await;
    let service = with_named_steps(&lab).http(async |request: HttpRequest<Value>| {
        let charge = request.step("charge", async |_| Err::<(), _>("timeout"));
        let declined = Reply::new(StatusCode::PAYMENT_REQUIRED, "declined");
        charge.await.map_err(|_| declined.into())
    });
    let (service, logs) = (service.scope(Scope::anonymous()), Logs::listen());
    for _ in 0..2 {
        let response = service.process(request_for("k", "c", 1)).await;
        assert_eq!(response.status(), 503);
    }
    assert!(!logs.levels().contains(&tracing::Level::ERROR));
}

#[tokio::test]
async fn a_refusal_does_not_hide_the_timeout_of_another_step() {
    let lab = lab().await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let service = idempotency.http(async |request: HttpRequest<Value>| {
        let stock = async {
            let is_reserved = request.step("reserve", Calls::default().returning(false));
            let sold_out = Reply::new(StatusCode::CONFLICT, "sold out");
            is_reserved
                .await?
                .then_some(())
                .ok_or(HandlerError::from(sold_out))
        };
        if request.body["amount"] == 0 {
            return stock.await;
        }
        let (calls, (provider, answer)) = (Calls::default(), oneshot::channel::<()>());
        let charge = calls
            .until_made(request.step("charge", calls.awaiting(answer)))
            .await;
        let stock = stock.await;
        drop(provider);
        stock.and(charge.await)
    });
    let service = service.scope(Scope::anonymous());
    for (key, amount, status) in [("free", 0, 409), ("charged", 1, 503)] {
        let response = service.process(request_for(key, "c", amount)).await;
        assert_eq!(response.status(), status);
    }
}

#[tokio::test]
async fn another_order_of_a_repeated_parameter_gets_no_results() {
    let lab = lab().await;
    let by_header = declining(&lab, Scope::anonymous());
    let by_body = by_header.clone().key_at("/id").unwrap();
    for service in [by_body.compare_requests(true), by_header] {
        for (query, status) in [("n=1&n=9", 402), ("n=9&n=1", 422), ("n=1&n=9", 402)] {
            assert_eq!(service.process(with_query(query)).await.status(), status);
        }
    }
}

#[tokio::test]
async fn a_client_is_not_told_to_retry_if_a_run_has_met_another_payload() {
    let lab = lab().await;
    let idempotency = lab.idempotency();
    let service = idempotency
        .clone()
        .http(move |request: HttpRequest<Value>| {
            let idempotency = idempotency.clone();
            async move {
                let debit =
                    idempotency.run("debit", &request.body, request.deadline(), async |_| Ok(()));
                debit.await?;
                Err::<(), HandlerError>(Reply::new(StatusCode::BAD_REQUEST, "").into())
            }
        });
    let service = service.scope(Scope::anonymous());
    for (amount, status) in [(10, 400), (20, 422)] {
        let response = service.process(request_for("1", "c", amount)).await;
        assert_eq!(response.status(), status);
        let text = String::from_utf8_lossy(response.body());
        assert_eq!(text.contains("will not help"), status == 422, "{text}");
    }
}

#[tokio::test]
async fn a_client_is_warned_that_a_new_key_can_repeat_a_run() {
    let lab = lab().await;
    let (idempotency, tables) = (lab.idempotency(), lab.tables.clone());
    let service = lab
        .idempotency()
        .http(move |request: HttpRequest<Payment>| {
            let (idempotency, debit) = (idempotency.clone(), pay(&tables, &request.body));
            async move {
                let (key, amount) = (request.downstream_key("debit"), request.body.amount);
                let debit = idempotency.run(&key, &amount, request.deadline(), async |_| Ok(debit));
                debit.await?;
                match amount {
                    10 => Err(Reply::new(StatusCode::BAD_REQUEST, "").into()),
                    _ => Ok(()),
                }
            }
        });
    let service = service.scope(Scope::anonymous());
    for (key, amount, status, balance) in
        [("1", 10, 400, 10), ("1", 20, 422, 10), ("2", 20, 204, 30)]
    {
        let response = service.process(request_for(key, "c", amount)).await;
        assert_eq!(response.status(), status);
        assert_eq!(lab.balance("a").await, balance);
        let text = String::from_utf8_lossy(response.body());
        for warning in ["Do not just send it with a new key", "take effect twice"] {
            assert_eq!(text.contains(warning), status == 422, "{text}");
        }
    }
}

#[tokio::test]
async fn the_client_gets_the_refusal_of_a_run_unless_a_call_is_in_doubt() {
    let lab = Lab::claiming_first().await;
    let deadline = lab.clock.now() + std::time::Duration::from_secs(20);
    for (key, status) in [("plain", 402), ("charged", 402), ("unknown", 503)] {
        let idempotency = lab.builder().strict_steps().build().unwrap();
        let service = idempotency.clone().http(move |_: HttpRequest<Value>| {
            let idempotency = idempotency.clone();
            async move {
                let run = idempotency.run(key, &(), deadline, |attempt| async move {
                    if key == "charged" {
                        attempt
                            .step("charge", Calls::default().returning(()))
                            .await?;
                    }
                    if key == "unknown" {
                        let failing = |name| attempt.step(name, async |_| Err::<(), _>("timeout"));
                        let _ = tokio::join!(failing("reserve"), failing("charge"));
                    }
                    Err::<(), HandlerError>(Reply::new(StatusCode::PAYMENT_REQUIRED, "").into())
                });
                run.await?;
                Ok::<_, HandlerError>(())
            }
        });
        let service = service.scope(Scope::anonymous());
        let response = service.process(request_for(key, "c-1", 10)).await;
        assert_eq!(response.status(), status);
    }
}

#[tokio::test]
async fn a_refusal_after_the_step_of_a_failed_run_is_sent_and_logged_as_an_error() {
    let (lab, logs) = (Lab::claiming_first().await, Logs::listen());
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let inner = idempotency.clone();
    let service = idempotency.http(move |request: HttpRequest<Value>| {
        let inner = inner.clone();
        async move {
            let run = inner.run("k", &(), request.deadline(), async |attempt| {
                let charge = attempt.step("charge", Calls::default().returning(()));
                charge.await.and(Err::<(), _>("sold out".into()))
            });
            run.await.unwrap_err();
            Err::<(), HandlerError>(Reply::new(StatusCode::PAYMENT_REQUIRED, "").into())
        }
    });
    let service = service.scope(Scope::anonymous());
    let response = service.process(request_for("1", "c-1", 10)).await;
    assert_eq!(response.status(), 402);
    let text = logs.text();
    assert!(logs.levels().contains(&tracing::Level::ERROR), "{text}");
    assert!(text.contains("and the client got 402"), "{text}");
}

#[tokio::test]
async fn a_call_without_a_result_is_not_repeated_for_another_session() {
    let [[alice, bob], _] = two_sessions();
    let shared = alice.replace("alice", "CognitoIdentityCredentials");
    for (scope, first, second, amount, status) in [
        (Scope::authorizer(), &alice, &bob, "10", 403),
        (Scope::authorizer(), &alice, &bob, "20", 422),
        (Scope::iam_session(), &shared, &shared, "10", 403),
    ] {
        let lab = lab().await;
        let calls = Arc::new(AtomicU32::new(0));
        let counted = Arc::clone(&calls);
        let timing_out = move |request: HttpRequest<Value>| {
            let calls = Arc::clone(&counted);
            async move {
                let call = async move |_| {
                    calls.fetch_add(1, Ordering::Relaxed);
                    Err::<(), _>("timeout")
                };
                request.step("charge", call).await
            }
        };
        let idempotency = lab.builder().strict_steps().build().unwrap();
        let service = idempotency.http(timing_out).scope(scope);
        for (event, body, status) in [(first, "10", 503), (second, amount, status)] {
            let request = lambda_http::request::from_str(event).unwrap();
            let response = service.process(request.map(|_| body.to_owned())).await;
            assert_eq!(response.status(), status);
        }
        assert_eq!(calls.load(Ordering::Relaxed), 1);
    }
}

#[tokio::test]
async fn the_late_label_of_another_query_stops_the_one_that_took_over_before_its_call() {
    let (lab, calls) = (lab().await, Calls::default());
    let mut requests = Vec::new();
    for (query, skew) in [("n=1&n=9", 0), ("n=9&n=1", 1_000)] {
        let hold = Hold::default();
        let (held, calls) = (hold.clone(), calls.clone());
        let issue = move |request: HttpRequest<Value>| {
            let (hold, call) = (held.clone(), calls.returning(query.to_owned()));
            async move {
                hold.here().await;
                let voucher = request.step("issue", call).await?;
                Ok(Transaction::new().returning(Reply::new(StatusCode::OK, voucher)))
            }
        };
        let idempotency = lab.builder().strict_steps().clock(lab.clock.skewed(skew));
        let service = idempotency
            .build()
            .unwrap()
            .http(issue)
            .scope(Scope::anonymous());
        let request = with_query(query);
        let response = tokio::spawn(async move { service.process(request).await });
        hold.reached().await;
        requests.push((hold, response));
    }
    for (hold, response) in requests {
        hold.let_go();
        assert_eq!(response.await.unwrap().status(), 503);
    }
    assert_eq!(calls.made(), 0);
}

#[tokio::test]
async fn a_client_is_not_declined_because_its_step_was_refused() {
    let lab = lab().await;
    let declining = async |request: HttpRequest<Value>| {
        let charge = request.step("charge", Calls::default().returning(())).await;
        charge.map_err(|_| Reply::new(StatusCode::PAYMENT_REQUIRED, "declined").into())
    };
    let without_steps = lab.idempotency().http(declining).scope(Scope::anonymous());
    assert_eq!(
        without_steps
            .process(request_for("k", "c", 1))
            .await
            .status(),
        500
    );
}

#[tokio::test]
async fn a_correction_after_a_failed_call_is_refused_and_the_first_request_can_be_retried() {
    let lab = lab().await;
    let calls = Arc::new(AtomicU32::new(0));
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let service = idempotency.http(move |request: HttpRequest<Value>| {
        let answer = (calls.fetch_add(1, Ordering::Relaxed) == 2).then_some(());
        async move {
            request
                .step("charge", async |_| answer.ok_or("timeout"))
                .await
        }
    });
    let service = service.scope(Scope::anonymous());
    for (amount, status) in [(10, 503), (5_000, 422), (10, 503), (10, 204)] {
        // A repeated parameter gives the request a label.
        let mut request = request_for("k", "c", amount);
        *request.uri_mut() = with_query("n=1&n=9").uri().clone();
        assert_eq!(service.process(request).await.status(), status);
    }
}

#[tokio::test]
async fn the_mismatch_of_a_run_is_422_also_in_an_error_of_the_handler() {
    #[derive(Debug)]
    struct DebitFailed(lambda_idempotency::Error);
    impl std::fmt::Display for DebitFailed {
        fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("the debit failed")
        }
    }
    impl std::error::Error for DebitFailed {
        fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
            Some(&self.0)
        }
    }

    let lab = lab().await;
    let idempotency = lab.idempotency();
    let service = lab.idempotency().http(move |request: HttpRequest<Value>| {
        let idempotency = idempotency.clone();
        async move {
            let debit =
                idempotency.run("debit", &request.body, request.deadline(), async |_| Ok(()));
            debit.await.map_err(DebitFailed)?;
            Ok(())
        }
    });
    let service = service.scope(Scope::anonymous());
    for (key, amount, status) in [("1", 10, 204), ("2", 20, 422)] {
        let response = service.process(request_for(key, "c", amount)).await;
        assert_eq!(response.status(), status);
    }
}

#[tokio::test]
async fn a_client_is_not_told_to_retry_after_a_result_was_lost() {
    let lab = lab().await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let service = idempotency.http(async |request: HttpRequest<Value>| {
        let charge = Calls::default().returning("x".repeat(70_000));
        let error = request.step("charge", charge).await.unwrap_err();
        match request.body["amount"] == 1 {
            true => Ok(()),
            false => Err(error),
        }
    });
    let service = service.scope(Scope::anonymous());
    for (key, amount) in [("ignored", 1), ("ignored", 1), ("returned", 2)] {
        let response = service.process(request_for(key, "c", amount)).await;
        assert_eq!(response.status(), 500);
        assert!(String::from_utf8_lossy(response.body()).contains("in part"));
    }
}
