//! A second message under the same key: results of steps belong to one payload (S13).

use lambda_idempotency::{HandlerError, Key, Message, Outcome, Reason, SqsService, Transaction};
use serde_json::{Value, json};

use super::{Calls, lab};
use crate::support::{Lab, Record, Reported, batch};

/// Charges the amount, unless it is 0. Then it fails, unless the message has been received before.
fn paying(lab: &Lab) -> SqsService<Value> {
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let service = idempotency.sqs(async |message: Message<Value>| {
        let amount = message.body["größe"].as_u64().filter(|amount| *amount > 0);
        let call = Calls::default().returning(amount.ok_or("no amount")?);
        let charged = message.step("charge", call).await?;
        match message.delivery().receive_count() {
            Some(1) => Err(HandlerError::from("after the charge")),
            _ => Ok(Transaction::new().returning(charged)),
        }
    });
    service.key(Key::body("/id").unwrap())
}

async fn deliver(lab: &Lab, service: &SqsService<Value>, body: Value, receives: u32) -> Reported {
    let record = Record::new("m", body).attribute("ApproximateReceiveCount", receives.to_string());
    lab.failures(service, batch([record])).await;
    lab.take_report()
}

fn over(amount: u64) -> Value {
    json!({ "id": "p", "größe": amount })
}

#[tokio::test]
async fn a_corrected_payload_does_not_continue_with_the_results_of_the_first() {
    for lab in [lab().await, Lab::claiming_in_groups().await] {
        let service = paying(&lab);
        deliver(&lab, &service, over(10), 1).await;
        let corrected = deliver(&lab, &service, over(5_000), 2).await;
        assert_eq!(corrected.reason, Some(Reason::PayloadMismatch));
        assert!(corrected.error.unwrap().contains("first payload finish"));
        let first = deliver(&lab, &service, over(10), 2).await;
        assert_eq!(first.result.as_deref(), Some("10"));
        let corrected = deliver(&lab, &service, over(5_000), 3).await;
        assert_eq!(corrected.reason, Some(Reason::PayloadMismatch));
    }
}

#[tokio::test]
async fn a_corrected_payload_runs_if_no_step_is_done() {
    let lab = lab().await;
    let service = paying(&lab);
    deliver(&lab, &service, over(0), 1).await;
    deliver(&lab, &service, over(5_000), 1).await;
    let corrected = deliver(&lab, &service, over(5_000), 2).await;
    assert_eq!(corrected.result.as_deref(), Some("5000"));
}

#[tokio::test]
async fn fingerprint_at_lets_a_sending_with_another_timestamp_continue() {
    let lab = lab().await;
    let sent_at = |time: u32| json!({ "id": "p", "größe": 10, "time": time });
    let service = paying(&lab).fingerprint_at("/größe").unwrap();
    deliver(&lab, &service, sent_at(1), 1).await;
    let again = deliver(&lab, &service, sent_at(2), 2).await;
    assert_eq!(again.outcome, Outcome::Completed);
}

#[tokio::test]
async fn a_pointer_beyond_ascii_keeps_another_payload_from_the_results() {
    let lab = lab().await;
    let service = paying(&lab).fingerprint_at("/größe").unwrap();
    deliver(&lab, &service, over(10), 1).await;
    let corrected = deliver(&lab, &service, over(5_000), 2).await;
    assert_eq!(corrected.reason, Some(Reason::PayloadMismatch));
}

#[tokio::test]
async fn results_stay_with_their_payload_when_the_settings_change() {
    let settings: [fn(SqsService<Value>) -> SqsService<Value>; 5] = [
        |service| service,
        |service| service.fingerprint_at("/größe").unwrap(),
        |service| {
            service
                .fingerprint_at("/größe")
                .unwrap()
                .fingerprint_at("/id")
                .unwrap()
        },
        SqsService::fingerprint_body,
        |service| service.envelope(lambda_idempotency::Envelope::Detect),
    ];
    for (before, after) in settings
        .iter()
        .flat_map(|before| settings.map(|after| (before, after)))
    {
        let lab = lab().await;
        deliver(&lab, &before(paying(&lab)), over(10), 1).await;
        let service = after(paying(&lab));
        let corrected = deliver(&lab, &service, over(5_000), 2).await;
        assert_eq!(corrected.reason, Some(Reason::PayloadMismatch));
        let first = deliver(&lab, &service, over(10), 2).await;
        assert_eq!(first.outcome, Outcome::Completed);
    }
}

#[tokio::test]
async fn each_pointer_of_a_fingerprint_counts_in_any_order() {
    let lab = lab().await;
    let [one, other] = [&["/größe", "/id"][..], &["/id", "/größe", "/id"]].map(|pointers| {
        pointers.iter().fold(paying(&lab), |service, pointer| {
            service.fingerprint_at(pointer).unwrap()
        })
    });
    deliver(&lab, &one, over(10), 2).await;
    for service in [one, other] {
        let corrected = deliver(&lab, &service, over(5_000), 2).await;
        assert_eq!(corrected.reason, Some(Reason::PayloadMismatch));
    }
}

#[tokio::test]
async fn results_belong_to_the_body_that_made_them_and_not_to_the_first() {
    let lab = lab().await;
    let before = paying(&lab).fingerprint_at("/id").unwrap();
    deliver(&lab, &before, over(0), 1).await;
    deliver(&lab, &before, over(10), 1).await;
    let after = before.fingerprint_at("/größe").unwrap();
    let first = deliver(&lab, &after, over(0), 2).await;
    assert_eq!(first.reason, Some(Reason::PayloadMismatch));
    let second = deliver(&lab, &after, over(10), 2).await;
    assert_eq!(second.result.as_deref(), Some("10"));
}
