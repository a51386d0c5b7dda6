//! The error for a version guard in an HTTP handler, and a handler that follows its advice.

use std::time::Duration;

use lambda_idempotency::http::{HttpRequest, HttpService, Scope};
use lambda_idempotency::{Claim, Transaction, Update};
use lambda_idempotency_testing::{Fault, Request, Sandbox};
use serde_json::{Value, json};

use super::{problem, request};
use crate::support::Lab;

#[tokio::test]
async fn the_error_advises_a_run_and_no_alternative() {
    let lab = Lab::new().await;
    let service = lab.idempotency().http(async |request: HttpRequest<Value>| {
        Ok(Transaction::new().put_if_newer("payments", &request.body, "amount"))
    });
    let service = service.scope(Scope::anonymous());
    let response = service.process(request("k")).await;
    assert_eq!(problem(&response), (500, "commit".to_owned()));
    let error = lab.take_report().error.unwrap();
    let advice = "`run` call with the key `request.downstream_key(\"save\")`";
    assert!(
        error.contains(advice) && !error.contains("or_else"),
        "{error}"
    );
}

/// Returns a webhook that stores a subscription, and counts the changes that it has stored.
fn following_the_advice(lab: &Sandbox, claim: Claim) -> HttpService<Value> {
    let idempotency = lab.idempotency().claim(claim).build().unwrap();
    let for_runs = idempotency.clone();
    let service = idempotency.http(move |request: HttpRequest<Value>| {
        let idempotency = for_runs.clone();
        async move {
            let subscription = &request.body["data"];
            let count = Update::of("totals")
                .key("id", "all")
                .increment("changes", 1);
            let save = Transaction::new().put_if_newer("subscriptions", subscription, "version");
            let work = async |_| Ok(save.write(count));
            let key = request.downstream_key("save");
            idempotency
                .run(key, subscription, request.deadline(), work)
                .await?;
            Ok(())
        }
    });
    let service = service.scope(Scope::anonymous()).key_at("/id").unwrap();
    service.compare_requests(true)
}

#[tokio::test]
async fn late_events_and_their_retries_change_nothing_and_a_tie_gets_500() {
    for claim in [Claim::First, Claim::AtCommit] {
        for fault in [Fault::CrashBefore, Fault::CrashAfter, Fault::LostReply] {
            let tables = Sandbox::builder().table("subscriptions", ["id"]);
            let lab = tables
                .table("totals", ["id"])
                .start_embedded()
                .await
                .unwrap();
            for (sent, version, answer, stored, changes) in [
                ("active", 2, 204, "active", 1),
                ("trial", 1, 204, "active", 1),
                ("canceled", 3, 204, "canceled", 2),
                ("paused", 3, 500, "canceled", 2),
            ] {
                let case = format!("{claim:?}, {fault:?}, {sent}");
                let data = json!({ "id": "s-1", "status": sent, "version": version });
                let event = json!({ "id": sent, "data": data });
                let post = async || {
                    let service = following_the_advice(&lab, claim);
                    let request = http::Request::post("/").body(event.to_string()).unwrap();
                    let response = lab.invoke(service.process(request)).await;
                    response.map(|response| response.status().as_u16())
                };
                lab.fail(Request::Commit, fault.clone());
                post().await;
                lab.advance(Duration::from_mins(1));
                assert_eq!([post().await, post().await], [Some(answer); 2], "{case}");

                let subscriptions: Vec<Value> = lab.items("subscriptions").await.unwrap();
                assert_eq!(subscriptions[0]["status"], stored, "{case}");
                let totals: Vec<Value> = lab.items("totals").await.unwrap();
                assert_eq!(totals[0]["changes"], changes, "{case}");
            }
        }
    }
}
