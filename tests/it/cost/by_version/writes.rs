//! The requests of a transaction that is allowed, and how its message ends.

use lambda_idempotency_testing::{Fault, Request, TestError};
use tracing::Level;

use super::*;
use crate::support::Logs;

#[tokio::test]
async fn each_transaction_is_one_request_and_leaves_no_record() {
    let (lab, logs) = (start().await, Logs::listen());
    let counter = json!({ "id": "counter", "changes": 1 });
    let steps: [(Handle, &[&str], Value); 5] = [
        (|_| Transaction::new(), &[], json!([])),
        (put, &["PutItem"], json!([copy_at(2)])),
        (
            |version| update_if(OLDER, version),
            &["UpdateItem"],
            json!([copy_at(3)]),
        ),
        (delete, &["DeleteItem"], json!([])),
        (
            |version| put(version).write(count()),
            &["TransactWriteItems"],
            json!([copy_at(5), counter]),
        ),
    ];
    for (version, (handle, operations, stored)) in (1..).zip(steps) {
        lab.wire().take_sent();
        let batch = sqs::batch([sqs::json(&version).record(1)]);
        let response = service(&lab, handle).process(batch, &context(&lab)).await;
        assert_eq!(response.unwrap().batch_item_failures, []);
        assert_eq!(lab.wire().take_operations(), operations);
        assert_eq!(items(&lab).await, stored);
    }
    assert!(lab.records().await.unwrap().is_empty());
    assert!(
        logs.levels().iter().all(|level| *level == Level::INFO),
        "{}",
        logs.text()
    );
}

/// V1, V3.
#[tokio::test]
async fn a_repeat_or_an_older_message_is_stale() {
    let handles: [Handle; 3] = [
        put,
        |version| update_if(OLDER, version),
        |version| put(version).write(count()),
    ];
    let lab = start().await;
    complete(&lab, put, 3).await;
    assert_eq!(complete(&lab, delete, 2).await, STALE);
    for handle in handles {
        for version in [3, 2] {
            assert_eq!(complete(&lab, handle, version).await, STALE);
        }
    }
    assert_eq!(items(&lab).await, json!([copy_at(3)]));
}

#[tokio::test]
async fn a_write_whose_reply_was_lost_is_sent_again_and_ends_as_stale() {
    let lab = start().await;
    let before = lab.wire().count();
    lab.lose_reply(Request::Commit);
    assert_eq!(complete(&lab, put, 1).await, STALE);
    assert_eq!(lab.wire().count() - before, 2);
    assert_eq!(items(&lab).await, json!([copy_at(1)]));
}

#[tokio::test]
async fn a_conflict_is_retried() {
    let handles: [Handle; 2] = [put, |version| put(version).write(count())];
    let lab = start().await;
    for (version, handle) in (1..).zip(handles) {
        lab.fail(Request::Commit, Fault::Conflict);
        assert_eq!(complete(&lab, handle, version).await, None);
        assert_eq!(lab.wire().unused_faults(), 0);
        assert_eq!(items(&lab).await[0], copy_at(version));
    }
}

/// V3. The guard is false here, too, but that says nothing about the age of the message.
#[tokio::test]
async fn a_version_of_another_type_fails_the_message() -> Result<(), TestError> {
    let lab = start().await;
    let stored = json!({ "id": "copy", "version": "1" });
    lab.seed(ITEMS, [&stored]).await?;
    let delivered = lab.deliver(&service(&lab, put), [&sqs::json(&2)]).await;
    delivered.assert_all(Outcome::Failed);
    assert_eq!(items(&lab).await, json!([stored]));
    Ok(())
}

/// V4.
#[tokio::test]
async fn a_write_that_is_never_answered_is_unknown() {
    let lab = start().await;
    lab.wire().always("PutItem", Fault::Reset);
    let delivered = lab.deliver(&service(&lab, put), [&sqs::json(&1)]).await;
    delivered.assert_all(Outcome::Failed);
    let error = delivered.reports()[0].error.as_ref().unwrap();
    assert!(
        error.contains("it is not known whether the writes were applied"),
        "{error}"
    );
}

/// The manual promises that the kit finds this mistake, which the crate can't see.
#[tokio::test]
async fn the_kit_finds_a_guard_that_holds_again() {
    let handles: [(Handle, bool); 2] = [
        (|version| update_if(OLDER, version).write(count()), true),
        (
            |version| update_if(&OLDER.replace('<', "<="), version).write(count()),
            false,
        ),
    ];
    for (handle, is_right) in handles {
        let function = |lab: Sandbox| Ok(service(&lab, handle));
        let invariant = async |lab: Sandbox| match items(&lab).await[1]["changes"].as_u64() {
            Some(1) => Ok(()),
            changes => Err(format!("counted {changes:?}").into()),
        };
        let (lab, message) = (start().await, sqs::json(&1));
        match lab.under_every_fault(function, [&message], invariant).await {
            Ok(_) => assert!(is_right),
            Err(error) => assert!(
                !is_right && error.to_string().contains("counted Some(2)"),
                "{error}"
            ),
        }
    }
}

#[tokio::test]
async fn a_guard_without_proof_fails_and_is_not_advised_to_use_an_empty_or_else() {
    fn tied(version: u32) -> Transaction {
        let copy = json!({ "id": "copy", "version": version, "phase": "paid" });
        Transaction::new().put_if_newer(ITEMS, copy, "version")
    }
    let lab = start().await;
    complete(&lab, put, 2).await;
    let rows: [(Handle, &str); 5] = [
        (tied, "already has this version"),
        (delete, "already has this version"),
        (
            |version| tied(version).write(count()),
            "already has this version",
        ),
        (
            |version| update_if("version < :version AND attribute_exists(a)", version + 1),
            "a part that tests no version",
        ),
        (
            |version| {
                let other = json!({ "id": "other", "version": version });
                put(version).put_if_newer(ITEMS, other, "version")
            },
            "another write holds",
        ),
    ];
    for (handle, cause) in rows {
        let delivered = lab.deliver(&service(&lab, handle), [&sqs::json(&2)]).await;
        let report = &delivered.reports()[0];
        assert_eq!(report.reason, Some(Reason::Condition), "{report:?}");
        let error = report.error.as_ref().unwrap();
        assert!(
            error.contains(cause) && !error.contains("or_else"),
            "{error}"
        );
        assert_eq!(items(&lab).await, json!([copy_at(2)]));
    }
    let advised: Handle = |version| tied(version).if_stale(Transaction::new());
    assert_eq!(complete(&lab, advised, 2).await, Some(Reason::Alternative));
}

#[tokio::test]
async fn a_later_time_in_a_coarser_unit_is_not_stale() {
    let lab = start().await;
    let stored = json!({ "id": "copy", "version": 1_799_000_000_000_u64 });
    lab.seed(ITEMS, [&stored]).await.unwrap();
    let with_a_counter: Handle = |version| put(version).write(count());
    for handle in [put, with_a_counter] {
        assert_eq!(complete(&lab, handle, 1_798_999_940).await, STALE);
        let later = sqs::json(&1_799_000_060);
        let delivered = lab.deliver(&service(&lab, handle), [&later]).await;
        delivered.assert_all(Outcome::Failed);
        assert_eq!(delivered.reports()[0].reason, Some(Reason::Condition));
    }
    assert_eq!(items(&lab).await, json!([stored]));
}
