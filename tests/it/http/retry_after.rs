//! Some senders of webhooks obey `Retry-After` instead of their own backoff, and still count each
//! attempt. So only a client of the header `Idempotency-Key` gets that header.

use std::time::{Duration, SystemTime};

use lambda_idempotency::http::{HttpRequest, HttpService, Scope};
use lambda_idempotency::{Claim, HandlerError, MissingKey};
use lambda_idempotency_testing::{Fault, Request, Sandbox};
use serde_json::Value;

use super::held_claims::{DRAFT_KEYS, OTHER_KEYS, balance, credit, crediting, event, post, start};
use crate::support::COMMIT;

/// The seconds before each of the sender's three retries, which add up to 33 minutes.
const BACKOFF: [u64; 3] = [12, 148, 1_808];

const OUTAGE: Duration = Duration::from_mins(5);

/// Sends an event until it succeeds or the retries are used up. Returns the number of retries,
/// if it has succeeded.
async fn send_obediently(lab: &Sandbox, service: &HttpService<Value>) -> Option<usize> {
    let mut backoff = BACKOFF.into_iter();
    for retries in 0.. {
        let response = lab.invoke(service.process(event("e-1", 10))).await;
        if response.as_ref().is_some_and(|it| it.status().is_success()) {
            return Some(retries);
        }
        let asked = response.and_then(|response| {
            let header = response.headers().get("retry-after")?;
            Some(header.to_str().unwrap().parse().unwrap())
        });
        let own = backoff.next()?;
        lab.advance(Duration::from_secs(asked.unwrap_or(own)));
    }
    None
}

fn throttle_until(lab: &Sandbox, until: SystemTime) {
    for operation in ["PutItem", COMMIT] {
        lab.wire().until(until, operation, Fault::Throttled);
    }
}

#[tokio::test]
async fn a_sender_s_retries_outlast_the_claim_of_a_crashed_invocation() {
    for (claim, retries) in [(Claim::First, 2), (Claim::AtCommit, 1)] {
        for choose_key in OTHER_KEYS {
            let lab = start().await;
            let service = choose_key(crediting(&lab, claim, Scope::anonymous()));
            lab.crash_before(Request::Commit);
            assert_eq!(send_obediently(&lab, &service).await, Some(retries));
            assert_eq!(balance(&lab).await, 10);
        }
    }
}

#[tokio::test]
async fn a_sender_s_retries_outlast_the_outage_of_a_provider() {
    for choose_key in OTHER_KEYS {
        let lab = start().await;
        let (sandbox, recovery) = (lab.clone(), lab.now() + OUTAGE);
        let idempotency = lab.idempotency().strict_steps().build().unwrap();
        let service = idempotency.http(move |request: HttpRequest<Value>| {
            let is_up = sandbox.now() >= recovery;
            async move {
                let call = async |_| is_up.then_some(7).ok_or(HandlerError::from("timeout"));
                request.step("fetch", call).await?;
                Ok(credit(&request.body))
            }
        });
        let service = choose_key(service.scope(Scope::anonymous()).compare_requests(true));
        assert_eq!(send_obediently(&lab, &service).await, Some(3));
        assert_eq!(balance(&lab).await, 10);
    }
}

#[tokio::test]
async fn a_sender_s_retries_outlast_throttling() {
    for claim in [Claim::First, Claim::AtCommit] {
        for choose_key in OTHER_KEYS {
            let lab = start().await;
            let service = choose_key(crediting(&lab, claim, Scope::anonymous()));
            throttle_until(&lab, lab.now() + OUTAGE);
            assert_eq!(send_obediently(&lab, &service).await, Some(3));
            assert_eq!(balance(&lab).await, 10);
        }
    }
}

#[tokio::test]
async fn a_client_of_the_draft_s_header_is_told_the_rest_of_the_claim() {
    for choose_key in DRAFT_KEYS {
        let lab = start().await;
        let service = choose_key(crediting(&lab, Claim::First, Scope::anonymous()));
        lab.crash_before(Request::Commit);
        let crashed = lab.invoke(service.process(event("e-1", 10))).await;
        assert!(crashed.is_none());
        for (pause, retry_after) in [(0, "5"), (28, "2")] {
            lab.advance(Duration::from_secs(pause));
            let response = post(&lab, &service, "e-1", 10).await;
            assert_eq!(response.status(), 409);
            assert_eq!(response.headers()["retry-after"], retry_after);
        }
    }
}

#[tokio::test]
async fn a_request_without_a_key_gets_no_retry_after() {
    let lab = start().await;
    let service = crediting(&lab, Claim::First, Scope::anonymous());
    let service = service.missing_key(MissingKey::RunUnprotected);
    throttle_until(&lab, lab.now() + OUTAGE);
    for has_key in [true, false] {
        let mut request = event("e-1", 10);
        if !has_key {
            request.headers_mut().clear();
        }
        let response = lab.invoke(service.process(request)).await.unwrap();
        assert_eq!(response.status(), 503);
        assert_eq!(response.headers().contains_key("retry-after"), has_key);
    }
}
