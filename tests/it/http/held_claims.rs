//! A request meets the claim of a crashed attempt. Unless its key comes from `Idempotency-Key`, its
//! sender may take each 4xx status as final.

use std::time::Duration;

use bytes::Bytes;
use http::Response;
use lambda_idempotency::http::{HttpRequest, HttpService, Scope};
use lambda_idempotency::{Claim, Error, HandlerError, MissingKey, Transaction, Update};
use lambda_idempotency_testing::{Fault, Request, Sandbox};
use serde_json::{Value, json};

use super::problem;

pub(super) type ChooseKey = fn(HttpService<Value>) -> HttpService<Value>;

const KEY_AT: ChooseKey = |service| service.key_at("/id").unwrap();
pub(super) const OTHER_KEYS: [ChooseKey; 3] = [
    KEY_AT,
    |service| service.key_by(|_, event| Ok(event["id"].as_str().unwrap().into())),
    |service| service.key_header("webhook-id").unwrap(),
];
pub(super) const DRAFT_KEYS: [ChooseKey; 2] = [
    |service| service,
    |service| service.key_header("Idempotency-Key").unwrap(),
];

/// Outside Lambda, a claim lasts for 30 seconds.
const PAST_THE_CLAIM: Duration = Duration::from_secs(31);

pub(super) async fn start() -> Sandbox {
    let tables = Sandbox::builder().table("accounts", ["id"]);
    tables.start_embedded().await.unwrap()
}

pub(super) fn credit(event: &Value) -> Transaction {
    let amount = event["amount"].as_i64().unwrap();
    let account = Update::of("accounts").key("id", "a");
    Transaction::new().write(account.increment("balance", amount))
}

pub(super) async fn balance(lab: &Sandbox) -> Value {
    let accounts: Vec<Value> = lab.items("accounts").await.unwrap();
    accounts[0]["balance"].clone()
}

pub(super) fn crediting(lab: &Sandbox, claim: Claim, scope: Scope) -> HttpService<Value> {
    let idempotency = lab.idempotency().claim(claim).build().unwrap();
    let service = idempotency.http(async |request: HttpRequest<Value>| Ok(credit(&request.body)));
    service.scope(scope).compare_requests(true)
}

/// Returns a service that credits each event in a `run` under one key.
fn crediting_in_a_run(lab: &Sandbox, pass_on: fn(Error) -> HandlerError) -> HttpService<Value> {
    let idempotency = lab.idempotency().build().unwrap();
    let for_runs = idempotency.clone();
    let service = idempotency.http(move |request: HttpRequest<Value>| {
        let idempotency = for_runs.clone();
        async move {
            let event = &request.body;
            let work = async |_| Ok(credit(event));
            let run = idempotency.run("credit", &event["amount"], request.deadline(), work);
            run.await.map(drop).map_err(pass_on)
        }
    });
    service.scope(Scope::anonymous()).compare_requests(true)
}

/// Returns a request that has its id in each place from which a service can take a key.
pub(super) fn event(id: &str, amount: u64) -> http::Request<String> {
    http::Request::post("/events")
        .header("x-client", "provider")
        .header("idempotency-key", id)
        .header("webhook-id", id)
        .body(json!({ "id": id, "amount": amount }).to_string())
        .unwrap()
}

pub(super) async fn post(
    lab: &Sandbox,
    service: &HttpService<Value>,
    id: &str,
    amount: u64,
) -> Response<Bytes> {
    lab.invoke(service.process(event(id, amount)))
        .await
        .unwrap()
}

/// Leaves a claim for the event `e-1` over 10.
async fn crash(lab: &Sandbox, service: &HttpService<Value>) {
    lab.crash_before(Request::Commit);
    assert!(
        lab.invoke(service.process(event("e-1", 10)))
            .await
            .is_none()
    );
}

fn in_progress(status: u16) -> (u16, String) {
    (status, "in_progress".to_owned())
}

fn mismatch() -> (u16, String) {
    (422, "payload_mismatch".to_owned())
}

/// Sends an event as SNS does by default: again after a 5xx status or no response, three times, and 20
/// seconds apart. Returns the final status.
async fn send_like_sns(lab: &Sandbox, service: &HttpService<Value>) -> Option<u16> {
    for _ in 0..4 {
        let response = lab.invoke(service.process(event("e-1", 10))).await;
        if let Some(response) = response
            && !response.status().is_server_error()
        {
            return Some(response.status().as_u16());
        }
        lab.advance(Duration::from_secs(20));
    }
    None
}

#[tokio::test]
async fn a_sender_that_gives_up_after_any_4xx_gets_its_event_booked_once() {
    for (claim, request) in [
        (Claim::First, Request::Claim),
        (Claim::First, Request::Commit),
        (Claim::AtCommit, Request::Commit),
    ] {
        for fault in [Fault::CrashBefore, Fault::CrashAfter, Fault::LostReply] {
            for choose_key in OTHER_KEYS {
                let case = format!("{claim:?}, {fault:?} at the {request}");
                let lab = start().await;
                let service = choose_key(crediting(&lab, claim, Scope::anonymous()));
                lab.fail(request, fault.clone());
                assert_eq!(send_like_sns(&lab, &service).await, Some(204), "{case}");
                assert_eq!(lab.wire().unused_faults(), 0, "{case}");
                assert_eq!(balance(&lab).await, 10, "{case}");
            }
        }
    }
}

#[tokio::test]
async fn any_payload_gets_503_until_the_claim_ends_whatever_the_scope() {
    for scope in [Scope::anonymous(), Scope::header("x-client").unwrap()] {
        for choose_key in OTHER_KEYS {
            let lab = start().await;
            let service = choose_key(crediting(&lab, Claim::First, scope.clone()));
            crash(&lab, &service).await;
            for pause in [0, 28] {
                lab.advance(Duration::from_secs(pause));
                for amount in [10, 90] {
                    let response = post(&lab, &service, "e-1", amount).await;
                    assert_eq!(problem(&response), in_progress(503), "{amount}");
                    assert!(!response.headers().contains_key("retry-after"), "{amount}");
                }
            }

            lab.advance(PAST_THE_CLAIM);
            assert_eq!(post(&lab, &service, "e-1", 90).await.status(), 204);
            assert_eq!(problem(&post(&lab, &service, "e-1", 10).await), mismatch());
            assert_eq!(balance(&lab).await, 90);
        }
    }
}

#[tokio::test]
async fn a_client_of_the_draft_gets_409_and_422() {
    for choose_key in DRAFT_KEYS {
        let lab = start().await;
        let service = choose_key(crediting(&lab, Claim::First, Scope::anonymous()));
        crash(&lab, &service).await;
        assert_eq!(
            problem(&post(&lab, &service, "e-1", 10).await),
            in_progress(409)
        );
        assert_eq!(problem(&post(&lab, &service, "e-1", 90).await), mismatch());

        let in_a_run = choose_key(crediting_in_a_run(&lab, HandlerError::from));
        lab.advance(PAST_THE_CLAIM);
        crash(&lab, &in_a_run).await;
        assert_eq!(problem(&post(&lab, &in_a_run, "e-2", 90).await), mismatch());
    }
}

#[tokio::test]
async fn a_run_that_meets_the_claim_of_another_payload_gets_503_and_can_finish_later() {
    let without_key: ChooseKey = |service| service.missing_key(MissingKey::RunUnprotected);
    for choose_key in [KEY_AT, without_key] {
        let lab = start().await;
        let service = choose_key(crediting_in_a_run(&lab, HandlerError::from));
        crash(&lab, &service).await;
        let post_another = async || {
            let mut request = event("e-2", 90);
            request.headers_mut().clear();
            lab.invoke(service.process(request)).await.unwrap()
        };
        let mut waits = 0;
        for _ in 0..PAST_THE_CLAIM.as_secs() {
            let response = post_another().await;
            if response.status() == 204 {
                break;
            }
            assert_eq!(problem(&response), in_progress(503));
            assert!(!response.headers().contains_key("retry-after"));
            waits += 1;
            lab.advance(Duration::from_secs(1));
        }
        assert!(waits > 5, "{waits}");
        assert_eq!(balance(&lab).await, 90);
    }
}

#[tokio::test]
async fn a_mismatch_that_the_handler_marks_permanent_is_final_only_once_the_run_is_completed() {
    let lab = start().await;
    let service = KEY_AT(crediting_in_a_run(&lab, HandlerError::permanent));
    crash(&lab, &service).await;
    assert_eq!(
        problem(&post(&lab, &service, "e-2", 90).await),
        in_progress(503)
    );

    lab.advance(PAST_THE_CLAIM);
    lab.lose_reply(Request::Commit);
    assert_eq!(post(&lab, &service, "e-1", 10).await.status(), 204);
    assert_eq!(problem(&post(&lab, &service, "e-2", 90).await), mismatch());
    assert_eq!(balance(&lab).await, 10);
}
