//! Batches that need more time than their invocation has.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use lambda_idempotency::stream::KinesisRecord;
use lambda_idempotency::{Clock as _, HandlerError, Message, Outcome, Reason};

use super::{Entry, counting, entries, event, idempotency};
use crate::support::{Fault, Lab};

#[tokio::test]
async fn a_slow_decoder_leaves_time_for_its_records_and_the_response() {
    let lab = Lab::new().await;
    let (clock, deadline) = (lab.clock.clone(), lab.clock.now() + Duration::from_secs(30));
    let decode = move |record: &KinesisRecord| {
        clock.advance(Duration::from_millis(3_745));
        Ok(serde_json::from_slice::<Entry>(record.data())?)
    };
    let service = idempotency(&lab)
        .kinesis_with(decode, counting(&lab))
        .concurrency(1);
    let service = service
        .key_by(|entry| entry.id.clone())
        .park_permanent("parked");
    lab.stream(&service, &event(&entries(0..20)))
        .await
        .unwrap_err();

    assert!(lab.clock.now() < deadline);
    let reports = lab.take_reports();
    let (done, left) = reports.split_at(7);
    assert!(
        done.iter()
            .all(|report| report.outcome == Outcome::Completed),
        "{done:?}"
    );
    assert!(
        left.iter()
            .all(|report| report.reason == Some(Reason::Deadline)),
        "{left:?}"
    );
}

#[tokio::test]
async fn records_that_are_done_are_not_decoded_again() {
    let lab = Lab::new().await;
    let records = event(&entries(0..3));
    lab.stream(&super::kinesis(&lab), &records).await.unwrap();
    let service = idempotency(&lab).kinesis_with(|_| Err("decoded".into()), counting(&lab));
    lab.stream(&service, &records).await.unwrap();
}

#[tokio::test]
async fn requests_leave_while_records_that_keep_the_thread_busy_still_start() {
    let lab = Lab::claiming_first().await;
    let (clock, wire) = (lab.clock.clone(), lab.wire.clone());
    let decode = move |record: &KinesisRecord| {
        clock.advance(Duration::from_millis(35));
        let entry = serde_json::from_slice::<Entry>(record.data())?;
        assert!(entry.id != "e-19" || wire.take_operations().len() > 1);
        Ok(entry)
    };
    let service = idempotency(&lab).kinesis_with(decode, counting(&lab));
    lab.stream(&service, &event(&entries(0..20))).await.unwrap();
}

#[tokio::test]
async fn a_record_that_has_no_time_to_start_is_not_decoded() {
    let lab = Lab::new().await;
    let clock = lab.clock.clone();
    let decode = |record: &KinesisRecord| {
        assert_eq!(record.partition_key(), Some("k-0"));
        Ok(())
    };
    let service = idempotency(&lab).kinesis_with(decode, move |_: Message<(), KinesisRecord>| {
        clock.advance(Duration::from_secs(20));
        async { Ok(()) }
    });
    lab.stream(&service.concurrency(1), &event(&entries(0..2)))
        .await
        .unwrap_err();
    assert_eq!(lab.take_reports()[1].reason, Some(Reason::Deadline));
}

#[tokio::test]
async fn other_tasks_get_several_turns_between_slow_decodings() {
    let lab = Lab::new().await;
    let (clock, task) = (lab.clock.clone(), std::sync::OnceLock::new());
    let decode = move |record: &KinesisRecord| {
        clock.advance(Duration::from_millis(280));
        // It stands for the task of a connection.
        let task = task.get_or_init(|| {
            tokio::spawn(async {
                for _ in 0..8 {
                    tokio::task::yield_now().await;
                }
            })
        });
        assert!(record.partition_key() != Some("k-2") || task.is_finished());
        Ok(serde_json::from_slice::<Entry>(record.data())?)
    };
    let service = idempotency(&lab).kinesis_with(decode, counting(&lab));
    lab.stream(&service, &event(&entries(0..3))).await.unwrap();
}

#[tokio::test]
async fn a_slow_record_that_is_parked_keeps_no_other_from_starting() {
    let lab = Lab::new().await;
    let (clock, parked) = (lab.clock.clone(), lab.create_table("parked", &["id"]).await);
    let service = idempotency(&lab).kinesis(move |message: Message<Entry, KinesisRecord>| {
        let is_bad = message.body.id == "e-0";
        clock.advance(Duration::from_secs(if is_bad { 15 } else { 0 }));
        std::future::ready(if is_bad {
            Err(HandlerError::permanent("never"))
        } else {
            Ok(())
        })
    });
    let service = service.concurrency(1).park_permanent(&parked);
    lab.stream(&service, &event(&entries(0..3))).await.unwrap();
}

#[tokio::test]
async fn done_records_are_not_decoded_again_with_a_cache_or_after_a_refused_read() {
    for cached in [0, 100] {
        let lab = Lab::new().await;
        let decoded = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&decoded);
        let decode = move |_: &KinesisRecord| Ok(count.fetch_add(1, Ordering::Relaxed));
        let idempotency = lab.builder().cache_completed(cached).build().unwrap();
        let service =
            idempotency.kinesis_with(decode, async |_: Message<usize, KinesisRecord>| Ok(()));
        lab.wire
            .next("BatchGetItem", Fault::code("AccessDeniedException"));
        for _ in 0..2 {
            lab.stream(&service, &event(&entries(0..3))).await.unwrap();
        }
        assert_eq!(decoded.load(Ordering::Relaxed), 3, "cache of {cached}");
    }
}
