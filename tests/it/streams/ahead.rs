//! The requests of a batch: one read finds what is done, and commits share transactions.

use std::time::Duration;

use lambda_idempotency::stream::KinesisRecord;
use lambda_idempotency::{Claim, Clock as _, Message, Outcome, Reason};
use serde_json::json;

use super::{SHARD, entries, event, id, idempotency, kinesis, record, sequence};
use crate::support::{
    CLAIM_GROUP, COMMIT, Fault, Lab, Logs, ManualClock, Step, drive, number, text,
};

const READ_GROUP: &str = "BatchGetItem";

fn ids(numbers: std::ops::Range<usize>) -> Vec<String> {
    numbers.map(id).collect()
}

async fn assert_counted(lab: &Lab, numbers: std::ops::Range<usize>) {
    let ids = ids(numbers);
    let ids: Vec<&str> = ids.iter().map(String::as_str).collect();
    lab.assert_counted(&ids).await;
}

#[tokio::test]
async fn a_hundred_records_take_one_read_and_two_transactions() {
    let lab = Lab::new().await;
    let service = kinesis(&lab);
    let batch = event(&entries(0..100));
    lab.stream(&service, &batch).await.unwrap();
    let mut expected = vec![READ_GROUP];
    if lab.mode.claim() == Claim::First {
        expected.extend([CLAIM_GROUP; 4]);
    }
    expected.extend([COMMIT; 2]);
    assert_eq!(lab.wire.take_operations(), expected);
    let reported: u32 = lab.take_reports().iter().map(|told| told.requests).sum();
    assert_eq!(reported as usize, expected.len());
    assert_counted(&lab, 0..100).await;

    lab.stream(&service, &batch).await.unwrap();
    assert_eq!(lab.wire.take_operations(), [READ_GROUP]);
    let reports = lab.take_reports();
    assert_eq!(reports.len(), 100);
    assert!(
        reports
            .iter()
            .all(|told| told.outcome == Outcome::Duplicate)
    );
    assert_eq!(reports.iter().map(|told| told.requests).sum::<u32>(), 1);
    assert_counted(&lab, 0..100).await;
}

#[tokio::test]
async fn more_records_than_one_read_takes_are_read_in_parts() {
    let lab = Lab::new().await;
    let service = kinesis(&lab);
    lab.stream(&service, &event(&entries(0..201)))
        .await
        .unwrap();
    let operations = lab.wire.take_operations();
    let reads = operations.iter().filter(|sent| *sent == READ_GROUP);
    assert_eq!(reads.count(), 3);
    lab.stream(&service, &event(&entries(0..201)))
        .await
        .unwrap();
    assert_eq!(lab.wire.take_operations(), [READ_GROUP; 3]);
    assert_counted(&lab, 0..201).await;
}

#[tokio::test]
async fn a_single_record_is_read_by_its_own_attempt() {
    let lab = Lab::new().await;
    let service = kinesis(&lab);
    let batch = event(&entries(0..1));
    lab.stream(&service, &batch).await.unwrap();
    let steps = match lab.mode.claim() {
        Claim::First => lab.steps(&[Step::Claim, Step::Commit]),
        _ => lab.steps(&[Step::Read, Step::Commit]),
    };
    assert_eq!(lab.wire.take_operations(), steps);
    lab.stream(&service, &batch).await.unwrap();
    assert_eq!(lab.wire.take_operations().len(), 1);
    assert_counted(&lab, 0..1).await;
}

#[tokio::test]
async fn without_the_permission_each_record_is_read_alone_and_one_warning_is_logged() {
    let lab = Lab::new().await;
    let service = kinesis(&lab);
    lab.wire
        .always(READ_GROUP, Fault::code("AccessDeniedException"));
    let logs = Logs::listen();
    for _ in 0..3 {
        lab.stream(&service, &event(&entries(0..5))).await.unwrap();
    }
    let said = logs.text();
    assert_eq!(said.matches("looked up one by one").count(), 1, "{said}");
    assert_counted(&lab, 0..5).await;
}

#[tokio::test]
async fn a_read_without_an_answer_changes_no_outcome() {
    let faults = [
        Fault::code("ThrottlingException"),
        Fault::LostReply,
        Fault::AnswerInstead(200, json!({})),
    ];
    for fault in faults {
        let lab = Lab::new().await;
        let service = kinesis(&lab);
        lab.stream(&service, &event(&entries(0..3))).await.unwrap();
        lab.wire.next(READ_GROUP, fault.clone());
        lab.stream(&service, &event(&entries(0..5))).await.unwrap();
        assert_eq!(lab.wire.unused_faults(), 0, "{fault:?}");
        assert_counted(&lab, 0..5).await;
    }
}

#[tokio::test]
async fn a_record_that_another_invocation_holds_is_not_done_and_stops_its_lane_only() {
    let lab = Lab::new().await;
    let service = kinesis(&lab)
        .key_by(|entry: &super::Entry| entry.id.clone())
        .park_permanent("parked");
    let held = [
        ("status", text("INPROGRESS")),
        ("in_progress_expiration", number(u64::MAX)),
    ];
    lab.put_record("e-1", &held).await;
    let mut records = entries(0..3);
    records.push(record(3, "k-1", &json!({ "id": "e-3" })));
    let error = lab.stream(&service, &event(&records)).await.unwrap_err();
    assert!(error.to_string().starts_with("2 of 4"), "{error}");
    lab.assert_counted(&["e-0", "e-2"]).await;
    let reports = lab.take_reports();
    let held = reports.iter().find(|told| told.position == Some(1));
    assert_eq!(held.unwrap().outcome, Outcome::InProgress);
}

#[tokio::test]
async fn cached_keys_are_not_read() {
    let lab = Lab::new().await;
    let caching = lab.builder().cache_completed(100).build().unwrap();
    let service = caching.kinesis(super::counting(&lab));
    lab.stream(&service, &event(&entries(0..10))).await.unwrap();
    lab.wire.take_operations();
    lab.stream(&service, &event(&entries(0..10))).await.unwrap();
    assert_eq!(lab.wire.take_operations(), [""; 0]);
    // Another process reads them.
    let other = idempotency(&lab).kinesis(super::counting(&lab));
    lab.stream(&other, &event(&entries(0..10))).await.unwrap();
    assert_eq!(lab.wire.take_operations(), [READ_GROUP]);
    assert_counted(&lab, 0..10).await;
}

#[tokio::test]
async fn cached_keys_are_not_read_with_steps_either() {
    let lab = Lab::claiming_first().await;
    let caching = lab
        .builder()
        .strict_steps()
        .cache_completed(100)
        .build()
        .unwrap();
    let service = caching.kinesis(super::counting(&lab));
    lab.stream(&service, &event(&entries(0..10))).await.unwrap();
    lab.wire.take_operations();
    lab.stream(&service, &event(&entries(0..10))).await.unwrap();
    assert_eq!(lab.wire.take_operations(), [""; 0]);
}

#[tokio::test]
async fn a_record_that_was_left_unread_is_looked_at_again() {
    let lab = Lab::claiming_at_commit().await;
    let service = kinesis(&lab);
    let batch = event(&entries(0..2));
    lab.stream(&service, &batch).await.unwrap();
    lab.take_reports();
    lab.wire.take_operations();

    // As under throttling, or if the answer gets too large.
    let keys: Vec<_> = lab.items(&lab.tables.records).await;
    let keys = keys
        .iter()
        .map(|item| json!({ "id": { "S": item["id"].as_s().unwrap() } }));
    let keys: Vec<_> = keys.collect();
    let table = &lab.tables.records;
    let unread = json!({ "Responses": {}, "UnprocessedKeys": { table: { "Keys": keys } } });
    lab.wire.next(READ_GROUP, Fault::Answer(200, unread));
    lab.stream(&service, &batch).await.unwrap();
    let reports = lab.take_reports();
    assert!(
        reports
            .iter()
            .all(|told| told.outcome == Outcome::Duplicate)
    );
    // The handlers did not run: no commit was sent.
    assert!(!lab.wire.take_operations().contains(&COMMIT.to_owned()));
    assert_counted(&lab, 0..2).await;
}

#[tokio::test]
async fn another_value_under_a_key_that_is_done_is_no_duplicate() {
    let lab = Lab::new().await;
    let service = kinesis(&lab)
        .key_by(|entry| entry.id.clone())
        .fingerprint_at("/amount")
        .unwrap();
    for (amount, outcome) in [
        (10, Outcome::Completed),
        (10, Outcome::Duplicate),
        (50, Outcome::Failed),
    ] {
        let records =
            ["a", "b"].map(|id| record(amount, id, &json!({ "id": id, "amount": amount })));
        let _ = lab.stream(&service, &event(&records)).await;
        assert_eq!(lab.take_reports()[0].outcome, outcome);
        let is_one_read = lab.wire.take_operations() == [READ_GROUP];
        assert_eq!(is_one_read, outcome == Outcome::Duplicate);
    }
}

#[tokio::test]
async fn records_that_write_one_item_take_turns_and_do_not_conflict() {
    let lab = Lab::new().await;
    lab.wire.show_conflicts();
    // A commit that is sent again waits for its turn, too.
    lab.wire.next(COMMIT, Fault::Throttled);
    let of_total = |number| record(number, &id(number % 10), &json!({ "id": "total" }));
    let records: Vec<_> = (0..20).map(of_total).collect();
    lab.stream(&kinesis(&lab), &event(&records)).await.unwrap();
    assert_eq!(lab.wire.conflicts(), 0);
    let total = lab.item(&lab.tables.accounts, "total").await.unwrap();
    assert_eq!(total["entries"], number(20));
}

#[tokio::test]
async fn the_search_for_parked_records_stops_when_the_store_is_down() {
    let lab = Lab::new().await;
    let service = kinesis(&lab).key_by(|entry: &super::Entry| entry.id.clone());
    for read in [READ_GROUP, "GetItem"] {
        lab.wire.always(read, Fault::code("AccessDeniedException"));
    }
    let service = service.park_permanent("parked").concurrency(1);
    lab.stream(&service, &event(&entries(0..9)))
        .await
        .unwrap_err();
    assert_eq!(lab.wire.take_operations()[1..], ["GetItem"; 3]);
}

#[tokio::test]
async fn a_throttled_search_for_parked_records_stops_no_other_record() {
    let lab = Lab::new().await;
    let idempotency = lab.builder().max_retry_time(Duration::from_millis(100));
    let service = idempotency.build().unwrap().kinesis(super::counting(&lab));
    let service = service.key_by(|entry: &super::Entry| entry.id.clone());
    for read in [READ_GROUP, "GetItem"] {
        lab.wire.always(read, Fault::Throttled);
    }
    let service = service.park_permanent("parked").concurrency(1);
    lab.stream(&service, &event(&entries(0..5)))
        .await
        .unwrap_err();
    let ends = lab.take_reports().into_iter();
    let ends = Vec::from_iter(ends.map(|told| (told.outcome, told.reason)));
    assert_eq!(ends, [(Outcome::Failed, Some(Reason::Store)); 5]);
    assert_counted(&lab, 0..0).await;
}

/// With `key_by`, a stream record may have been parked under its default key.
#[tokio::test]
async fn only_a_completed_record_under_the_default_key_makes_a_duplicate() {
    for (status, seconds_left, outcome) in [
        ("COMPLETED", 60, Outcome::Duplicate),
        ("COMPLETED", -60, Outcome::Completed),
        ("INPROGRESS", 60, Outcome::Completed),
        ("INPROGRESS", -60, Outcome::Completed),
    ] {
        for is_read_alone in [false, true] {
            let lab = Lab::new().await;
            let service = kinesis(&lab).key_by(|entry: &super::Entry| entry.id.clone());
            let expiration = lab.clock.seconds().saturating_add_signed(seconds_left);
            let stored = [("status", text(status)), ("expiration", number(expiration))];
            let default_key = format!("entries#{SHARD}#{}", sequence(0));
            lab.put_record(&default_key, &stored).await;
            if is_read_alone {
                lab.wire.always(READ_GROUP, Fault::Throttled);
            }
            let service = service.park_permanent("parked");
            lab.stream(&service, &event(&entries(0..1))).await.unwrap();
            let case = format!("{status}, {seconds_left} s, read alone: {is_read_alone}");
            assert_eq!(lab.take_report().outcome, outcome, "{case}");
            assert_counted(&lab, 0..usize::from(outcome == Outcome::Completed)).await;
        }
    }
}

#[tokio::test]
async fn a_read_of_the_batch_that_hangs_leaves_time_for_the_handlers() {
    let lab = Lab::with_clock(ManualClock::driven()).await;
    let minute = Duration::from_mins(1);
    lab.wire.next(READ_GROUP, Fault::SlowToArrive(minute));
    let (clock, table) = (lab.clock.clone(), lab.tables.accounts.clone());
    let count_slowly = move |message: Message<super::Entry, KinesisRecord>| {
        let work = clock.sleep(Duration::from_secs(10));
        let count = super::count(&table, &message.body.id);
        async {
            work.await;
            Ok(count)
        }
    };
    let idempotency = lab.builder().max_retry_time(minute).build().unwrap();
    let (service, batch) = (idempotency.kinesis(count_slowly), event(&entries(0..3)));
    drive(&lab, lab.stream(&service, &batch)).await.unwrap();
    assert_counted(&lab, 0..3).await;
}

#[tokio::test]
async fn a_done_record_that_no_longer_decodes_is_a_duplicate_also_when_it_comes_alone() {
    let lab = Lab::new().await;
    let done = lab.idempotency().kinesis(super::counting(&lab));
    lab.stream(&done, &event(&entries(0..1))).await.unwrap();
    let strict = async |_: Message<bool, KinesisRecord>| Ok(());
    let strict = lab.idempotency().kinesis(strict);
    lab.stream(&strict, &event(&entries(0..1))).await.unwrap();
    let new = lab.stream(&strict, &event(&entries(1..2))).await;
    new.unwrap_err();
    assert_eq!(
        lab.take_reports().pop().unwrap().reason,
        Some(Reason::Decode)
    );
}
