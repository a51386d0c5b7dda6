//! The cache of completed keys in a process.

use std::time::Duration;

use lambda_idempotency::{Claim, Done, ErrorKind, Idempotency, Key, Message, MissingKey, Outcome};
use serde_json::json;

use crate::support::{Bank, CALL, KEY, Lab, Record, Step, batch, number, text};

fn remembering(lab: &Lab, claim: Claim) -> Idempotency {
    let builder = lab.builder().claim(claim).cache_completed(10);
    builder.build().unwrap()
}

#[tokio::test]
async fn a_duplicate_in_the_same_process_costs_no_request_and_has_the_stored_result() {
    for claim in [Claim::First, Claim::AtCommit] {
        let lab = Lab::new().await;
        let idempotency = remembering(&lab, claim);
        lab.pay_for(&idempotency, &1).await.unwrap();
        lab.wire.take_operations();
        lab.take_reports();
        let again = lab.pay_for(&idempotency, &1).await.unwrap();
        assert_eq!(again, Done::Duplicate(Some("paid".to_owned())));
        assert!(lab.wire.take_operations().is_empty());
        let report = lab.take_report();
        assert_eq!((report.outcome, report.requests), (Outcome::Duplicate, 0));
        assert_eq!(lab.balance("a").await, 10);
    }
}

#[tokio::test]
async fn a_key_that_another_process_completed_is_cached_after_its_first_duplicate() {
    let lab = Lab::new().await;
    lab.pay(&lab.idempotency()).await.unwrap();
    let idempotency = remembering(&lab, Claim::First);
    lab.wire.take_operations();
    for requests in [1, 0, 0] {
        let again = lab.pay(&idempotency).await.unwrap();
        assert_eq!(again, Done::Duplicate(Some("paid".to_owned())));
        assert_eq!(lab.wire.take_operations().len(), requests);
    }
}

#[tokio::test]
async fn another_payload_is_a_mismatch_all_the_same() {
    let lab = Lab::new().await;
    let idempotency = remembering(&lab, Claim::First);
    lab.pay_for(&idempotency, &1).await.unwrap();
    let error = lab.pay_for(&idempotency, &2).await.unwrap_err();
    assert!(error.is_payload_mismatch(), "{error:?}");
}

#[tokio::test]
async fn failures_and_keys_in_progress_are_not_cached() {
    let lab = Lab::new().await;
    let idempotency = remembering(&lab, Claim::First);
    let failed = lab.run(&idempotency, &(), async || Err("no".into())).await;
    assert_eq!(failed.unwrap_err().kind(), ErrorKind::Handler);
    let deferred = lab
        .run(&idempotency, &(), async || {
            let error = lab.pay(&idempotency).await.unwrap_err();
            assert!(error.is_in_progress());
            Err("no".into())
        })
        .await;
    assert_eq!(deferred.unwrap_err().kind(), ErrorKind::Handler);
    let paid = lab.pay(&idempotency).await.unwrap();
    assert_eq!(paid, Done::Completed("paid".to_owned()));
}

#[tokio::test]
async fn after_five_minutes_the_store_is_asked_again() {
    let lab = Lab::new().await;
    let idempotency = remembering(&lab, Claim::First);
    lab.pay(&idempotency).await.unwrap();
    lab.wire.take_operations();
    lab.clock.advance(Duration::from_secs(299));
    lab.pay(&idempotency).await.unwrap();
    assert!(lab.wire.take_operations().is_empty());
    lab.clock.advance(Duration::from_secs(1));
    lab.pay(&idempotency).await.unwrap();
    assert_eq!(lab.wire.take_operations(), ["PutItem"]);
}

#[tokio::test]
async fn an_entry_ends_with_its_record() {
    let lab = Lab::new().await;
    let end = number(lab.clock.seconds() + 60);
    lab.put_record(CALL, &[("status", text("COMPLETED")), ("expiration", end)])
        .await;
    let idempotency = remembering(&lab, Claim::First);
    for requests in [1, 0] {
        assert_eq!(lab.pay(&idempotency).await.unwrap(), Done::Duplicate(None));
        assert_eq!(lab.wire.take_operations().len(), requests);
    }
    lab.clock.advance(Duration::from_secs(61));
    let paid = lab.pay(&idempotency).await.unwrap();
    assert_eq!(paid, Done::Completed("paid".to_owned()));
}

#[tokio::test]
async fn a_batch_that_comes_again_costs_nothing() {
    let lab = Lab::new().await;
    let service = remembering(&lab, lab.mode.claim())
        .sqs(Bank(lab.tables.clone()))
        .key(Key::body("/id").unwrap());
    let messages = || batch([Record::payment("m-1", KEY), Record::payment("m-2", KEY)]);
    assert!(lab.failures(&service, messages()).await.is_empty());
    let once = lab.steps(&[Step::Claim, Step::Commit]);
    assert_eq!(lab.wire.take_operations(), once);
    assert!(lab.failures(&service, messages()).await.is_empty());
    assert!(lab.wire.take_operations().is_empty());
    assert_eq!(lab.balance("a").await, 10);
}

#[tokio::test]
async fn an_unprotected_message_does_not_count_as_the_completed_key_of_its_id() {
    let lab = Lab::new().await;
    let service = remembering(&lab, Claim::First)
        .sqs(async |_: Message<u32>| Ok(()))
        .key(Key::attribute("key"))
        .missing_key(MissingKey::RunUnprotected);
    let keyless = batch([Record::new("m-1", 1)]);
    assert!(lab.failures(&service, keyless).await.is_empty());
    assert_eq!(lab.take_outcomes(), ["m-1 unprotected key"]);
    // Another message has as its key what is the first one's id.
    let key = json!({ "dataType": "String", "stringValue": "m-1" });
    let record = Record::new("m-2", 2).message_attribute("key", key);
    assert!(lab.failures(&service, batch([record])).await.is_empty());
    assert_eq!(lab.take_outcomes(), ["m-2 completed"]);
}
