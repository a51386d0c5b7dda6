//! Records of a stream that the read of their batch has found to be completed.

use std::time::Duration;

use lambda_idempotency::stream::KinesisRecord;
use lambda_idempotency::{HandlerError, Idempotency, Message, Outcome, Reason, Transaction};
use serde_json::{Value, json};

use crate::streams::{event, record};
use crate::support::{CONSUMER, Lab};

fn id(body: &Value) -> String {
    body["id"].to_string()
}

async fn handle(message: Message<Value, KinesisRecord>) -> Result<Transaction<u32>, HandlerError> {
    match message.body["is_wrong"] == true {
        true => Err(HandlerError::permanent("never")),
        false => Ok(Transaction::new().returning(7)),
    }
}

#[tokio::test]
async fn a_later_correction_of_a_parked_record_is_parked_whether_or_not_anyone_observes() {
    for is_observed in [true, false] {
        let lab = Lab::new().await;
        let parked = lab.create_table("parked", &["id"]).await;
        let builder = match is_observed {
            true => lab.builder(),
            false => Idempotency::builder(lab.store())
                .consumer(CONSUMER)
                .claim(lab.mode.claim())
                .clock(lab.clock.clone()),
        };
        let service = builder.build().unwrap().kinesis(handle);
        let service = service.key_by(id).park_permanent(&parked);
        let fine = record(0, "a", &json!({ "id": 0 }));
        let wrong = record(1, "b", &json!({ "id": 1, "is_wrong": true }));
        let corrected = record(2, "b", &json!({ "id": 1 }));
        for (last, items) in [(&wrong, 1), (&wrong, 1), (&corrected, 2)] {
            let records = event(&[fine.clone(), last.clone()]);
            lab.stream(&service, &records).await.unwrap();
            assert_eq!(lab.count(&parked).await, items, "{is_observed}");
        }
    }
}

#[tokio::test]
async fn an_observer_gets_the_results_of_duplicates_that_need_no_request_of_their_own() {
    let lab = Lab::new().await;
    let service = lab.idempotency().kinesis(handle);
    let records = event(&[0, 1].map(|at| record(at, "k", &json!({}))));
    for outcome in [Outcome::Completed, Outcome::Duplicate] {
        lab.wire.take_operations();
        lab.stream(&service, &records).await.unwrap();
        let reports = lab.take_reports().into_iter();
        let ends: Vec<_> = reports.map(|one| (one.outcome, one.result)).collect();
        assert_eq!(ends, vec![(outcome, Some("7".to_owned())); 2]);
    }
    assert_eq!(lab.wire.take_operations(), ["BatchGetItem"]);
}

#[tokio::test]
async fn a_known_duplicate_needs_no_time_for_a_handler_but_ends_with_the_invocation() {
    let duplicate = (Outcome::Duplicate, None);
    let too_late = (Outcome::Unprocessed, Some(Reason::Deadline));
    for (seconds, expected) in [(20, duplicate), (30, too_late)] {
        let lab = Lab::new().await;
        let clock = lab.clock.clone();
        let slow = move |message: Message<u64, KinesisRecord>| {
            clock.advance(Duration::from_secs(message.body));
            async { Ok(()) }
        };
        let service = lab.idempotency().kinesis(slow).concurrency(1);
        let (new, done) = (record(0, "a", &json!(seconds)), record(1, "b", &json!(0)));
        let first = event(std::slice::from_ref(&done));
        lab.stream(&service, &first).await.unwrap();
        let ended = lab.stream(&service, &event(&[new, done])).await;
        assert_eq!(ended.is_ok(), expected == duplicate);
        let last = lab.take_reports().pop().unwrap();
        assert_eq!((last.outcome, last.reason), expected);
    }
}
