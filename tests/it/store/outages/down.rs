//! A store that does not work, from the start or from the middle of a batch.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use lambda_idempotency::{HandlerError, Message, SqsService, Transaction};
use serde_json::json;

use super::{asked_for, assert_exact, assert_none_lost, assert_recovers, deliver, lab, messages};
use crate::support::{Bank, Fault, Lab, Payment, pay};

/// Returns the answers, or the silence, of a store that applies nothing.
fn faults() -> Vec<Fault> {
    vec![
        Fault::Refused,
        Fault::Reset,
        Fault::code("InternalServerError"),
        Fault::Answer(503, json!({})),
        Fault::code("AccessDeniedException"),
        Fault::code("ResourceNotFoundException"),
        Fault::code("ValidationException"),
        Fault::code("UnrecognizedClientException"),
        // A 400 without an explanation.
        Fault::Answer(400, json!({})),
    ]
}

/// The first messages that run concurrently, and those that follow until three have failed.
const MOST_TRIED: usize = 10 + 2;

/// The attempts at a request that is retried for 20 s, with pauses of up to a second.
const TRIES: usize = 25;

/// Then it is released, or read to see whether it landed, for another second.
const MOST_REQUESTS_OF_ONE: usize = TRIES + 15;

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_store_that_is_down_gets_few_requests_and_all_messages_are_reported() {
    for fault in faults() {
        let lab = lab().await;
        let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
        lab.store_fails(&fault);
        let messages = messages(60);
        let reported = deliver(&lab, &service, &messages, Duration::from_mins(1)).await;
        assert_eq!(reported.len(), 60, "{fault:?}");
        assert!(lab.wire.most_in_flight() <= 10);
        let requests: u32 = lab.take_reports().iter().map(|told| told.requests).sum();
        let tried = asked_for(&lab).len();
        assert!(tried <= MOST_TRIED, "{tried} were tried: {fault:?}");
        assert!(
            requests as usize <= tried * MOST_REQUESTS_OF_ONE,
            "{requests} requests: {fault:?}"
        );
        assert_exact(&lab, &messages, &reported).await;
        assert_recovers(&lab, &service, &messages, &reported).await;
    }
}

/// Returns a bank whose store breaks in this way when this many handlers have run.
fn breaks_after(lab: &Arc<Lab>, handlers: u32, fault: Fault) -> SqsService<Payment> {
    let ran = AtomicU32::new(0);
    let inner = Arc::clone(lab);
    lab.idempotency().sqs(move |message: Message<Payment>| {
        if ran.fetch_add(1, Ordering::Relaxed) + 1 == handlers {
            inner.wire.take_sent();
            inner.store_fails(&fault);
        }
        let writes = pay(&inner.tables, &message.body);
        async { Ok::<Transaction, HandlerError>(writes) }
    })
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_store_that_goes_down_mid_batch_keeps_finished_work_and_the_rest_is_reported() {
    for fault in faults() {
        let lab = Arc::new(lab().await);
        let service = breaks_after(&lab, 20, fault.clone());
        let messages = messages(60);
        let reported = deliver(&lab, &service, &messages, Duration::from_mins(1)).await;
        // Those that were running, and as many as it takes to see that the store is down.
        let tried = asked_for(&lab).len();
        assert!(tried <= MOST_TRIED, "{tried} were tried: {fault:?}");
        assert!(
            (31..=50).contains(&reported.len()),
            "{}: {fault:?}",
            reported.len()
        );
        assert_exact(&lab, &messages, &reported).await;
        assert_recovers(&lab, &service, &messages, &reported).await;
    }
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_store_that_applies_without_answering_loses_and_repeats_nothing() {
    for fault in [
        Fault::LostReply,
        Fault::AnswerInstead(500, json!({})),
        Fault::AnswerInstead(400, json!({})),
        Fault::AnswerInstead(400, json!({ "__type": "x#ThrottlingException" })),
    ] {
        let lab = Arc::new(lab().await);
        let service = breaks_after(&lab, 20, fault.clone());
        let messages = messages(60);
        let reported = deliver(&lab, &service, &messages, Duration::from_mins(1)).await;
        assert!(reported.len() >= 30, "{}: {fault:?}", reported.len());
        assert_none_lost(&lab, &messages, &reported).await;
        assert_recovers(&lab, &service, &messages, &reported).await;
    }
}
