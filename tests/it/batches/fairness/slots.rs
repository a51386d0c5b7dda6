//! A message that waits for its key holds no slot of the batch (I6).

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use lambda_idempotency::{Clock as _, Handler, HandlerError, Message, Source};
use lambda_idempotency_testing::{SqsMessage, sqs};
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use crate::support::{Lab, context};

/// Returns ten retries of one payment, and another payment behind them.
fn payments() -> impl Iterator<Item = (usize, Value)> {
    let ids = ["hanging"; 10].into_iter().chain(["healthy"]);
    ids.map(|id| json!({ "id": id })).enumerate()
}

fn id(payment: &Value) -> String {
    payment["id"].to_string()
}

/// Returns a handler in which one payment hangs until the other has run.
fn hanging<S: Source>() -> impl Handler<Value, S> {
    let healthy = Arc::new(Semaphore::new(0));
    move |message: Message<Value, S>| {
        let healthy = Arc::clone(&healthy);
        async move {
            match message.body["id"] == "healthy" {
                true => healthy.add_permits(1),
                false => drop(healthy.acquire().await?),
            }
            Ok::<(), HandlerError>(())
        }
    }
}

fn invocation(lab: &Lab) -> lambda_runtime::Context {
    context(lab.clock.now() + Duration::from_secs(30))
}

/// Runs a batch, which never ends if the healthy payment can't start.
async fn expect_both_done(lab: &Lab, batch: impl Future) {
    let ended = tokio::time::timeout(Duration::from_mins(1), batch).await;
    assert!(ended.is_ok(), "the healthy payment has not started");
    let outcomes = lab.take_outcomes();
    let count = |word| outcomes.iter().filter(|one| one.contains(word)).count();
    assert_eq!((count("completed"), count("duplicate")), (2, 9));
}

async fn through_a_queue(message: impl Fn(usize, &Value) -> SqsMessage) {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(hanging()).key_by(id);
    let batch = sqs::batch(payments().map(|(at, body)| message(at, &body).record(1)));
    expect_both_done(&lab, lab.failures(&service, batch)).await;
}

#[tokio::test]
async fn retries_of_a_hanging_payment_hold_up_no_other_message() {
    through_a_queue(|_, body| sqs::json(body)).await;
}

#[tokio::test]
async fn retries_of_a_hanging_payment_hold_up_no_other_fifo_group() {
    through_a_queue(|at, body| sqs::json(body).fifo(&at.to_string())).await;
}

#[cfg(feature = "kinesis")]
#[tokio::test]
async fn retries_of_a_hanging_payment_hold_up_no_other_record_of_a_stream() {
    use base64::prelude::{BASE64_STANDARD, Engine as _};
    use lambda_idempotency::stream::StreamEvent;

    let lab = Lab::new().await;
    let service = lab
        .idempotency()
        .kinesis(hanging())
        .key_by(id)
        .park_permanent("parked");
    let service = service.concurrency(10).linger(Duration::ZERO);
    let records = payments().map(|(at, body)| {
        json!({
            "kinesis": {
                "partitionKey": at.to_string(),
                "sequenceNumber": at.to_string(),
                "data": BASE64_STANDARD.encode(body.to_string()),
            },
            "eventSource": "aws:kinesis",
            "eventID": format!("shardId-000000000000:{at}"),
            "eventSourceARN": "arn:aws:kinesis:eu-central-1:123456789012:stream/payments",
        })
    });
    let event = json!({ "Records": records.collect::<Value>() }).to_string();
    let event: StreamEvent = serde_json::from_str(&event).unwrap();
    expect_both_done(&lab, service.process(event, &invocation(&lab))).await;
}

#[cfg(feature = "event")]
#[tokio::test]
async fn retries_of_a_hanging_payment_hold_up_no_other_event() {
    let lab = Lab::new().await;
    let service = lab.idempotency().event(hanging()).key_by(id).pipe();
    let records = payments().map(|(_, body)| sqs::text("-").field("id", body["id"].clone()));
    let records: Value = records.map(|message| message.record(1)).collect();
    let event = serde_json::from_str(&records.to_string()).unwrap();
    expect_both_done(&lab, service.process(event, &invocation(&lab))).await;
}

#[tokio::test]
async fn a_message_that_has_waited_for_its_key_runs_in_a_slot_again() {
    static RUNNING: AtomicUsize = AtomicUsize::new(0);
    static MOST: AtomicUsize = AtomicUsize::new(0);
    // No request comes before or after a handler that fails.
    let lab = Lab::claiming_at_commit().await;
    let fail = async |_: Message<Value>| {
        MOST.fetch_max(RUNNING.fetch_add(1, SeqCst) + 1, SeqCst);
        for _ in 0..20 {
            tokio::task::yield_now().await;
        }
        RUNNING.fetch_sub(1, SeqCst);
        Err::<(), _>(HandlerError::from("failed"))
    };
    let service = lab.idempotency().sqs(fail).key_by(id).concurrency(2);
    let batch = sqs::batch((0..12).map(|at| sqs::json(&json!({ "id": at / 3 })).record(1)));
    service.process(batch, &invocation(&lab)).await.unwrap();
    assert_eq!(MOST.load(SeqCst), 2);
}

#[tokio::test]
async fn retries_of_a_payment_that_has_run_out_of_time_do_not_call_again() {
    let lab = Lab::new().await;
    let (clock, calls) = (lab.clock.clone(), Arc::new(AtomicUsize::new(0)));
    let counted = Arc::clone(&calls);
    let service = lab.idempotency().sqs(move |message: Message<Value>| {
        counted.fetch_add(1, SeqCst);
        let clock = clock.clone();
        async move {
            // The copies line up while a call hangs, so no time passes before they can.
            tokio::task::yield_now().await;
            clock.advance(message.deadline().duration_since(clock.now()).unwrap());
            std::future::pending::<Result<(), HandlerError>>().await
        }
    });
    let batch = sqs::batch(
        payments()
            .take(10)
            .map(|(_, body)| sqs::json(&body).record(1)),
    );
    assert_eq!(lab.failures(&service.key_by(id), batch).await.len(), 10);
    assert_eq!(calls.load(SeqCst), 1);
}
