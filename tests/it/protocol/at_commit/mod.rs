//! Keys that the commit takes: every row of docs/design.md's tables that differs from claiming first.

mod unknown;

use std::time::Duration;

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::{
    Claim, Done, ErrorKind, Idempotency, Key, Outcome, SqsService, Transaction,
};
use serde_json::json;

use crate::support::{
    Bank, CALL, COMMIT, Fault, KEY, Lab, Paid, Payment, Record, batch, number, pay, text,
};

fn claiming_first(lab: &Lab) -> Idempotency {
    lab.builder().claim(Claim::First).build().unwrap()
}

fn bank(lab: &Lab) -> SqsService<Payment> {
    lab.idempotency()
        .sqs(Bank(lab.tables.clone()))
        .key(Key::body("/id").unwrap())
        .fingerprint_body()
}

fn paid() -> Done<String> {
    Done::Completed("paid".to_owned())
}

async fn assert_applied_once(lab: &Lab) {
    let records = lab.items(&lab.tables.records).await;
    assert_eq!(records.len(), 1);
    assert_eq!(records[0]["status"], text("COMPLETED"));
    assert_eq!(lab.balance("a").await, 10);
    assert_eq!(lab.count(&lab.tables.payments).await, 1);
}

async fn assert_nothing_applied(lab: &Lab) {
    assert_eq!(lab.balance("a").await, 0);
    assert_eq!(lab.count(&lab.tables.payments).await, 0);
}

/// Pays while another attempt's record appears during the work.
async fn pay_while_record_becomes(lab: &Lab, record: &[(&str, AttributeValue)]) -> Paid {
    lab.run(&lab.idempotency(), &1, async || {
        lab.put_record(CALL, record).await;
        Ok(pay(&lab.tables, &lab.payment()).returning("paid".to_owned()))
    })
    .await
}

#[tokio::test]
async fn first_delivery_takes_one_request_and_a_redelivery_takes_one_read() {
    let lab = Lab::claiming_at_commit().await;
    let service = bank(&lab);
    let first = || batch([Record::payment("m-1", KEY)]);
    assert!(lab.failures(&service, first()).await.is_empty());
    assert_eq!(lab.wire.take_operations(), [COMMIT]);
    assert_eq!(lab.take_report().requests, 1);
    // A duplicate that looks like a first delivery runs its handler, but nothing is written.
    assert!(lab.failures(&service, first()).await.is_empty());
    assert_eq!(lab.wire.take_operations(), [COMMIT]);
    assert_eq!(lab.take_report().outcome, Outcome::Duplicate);
    let again = Record::payment("m-1", KEY).attribute("ApproximateReceiveCount", "2");
    assert!(lab.failures(&service, batch([again])).await.is_empty());
    assert_eq!(lab.wire.take_operations(), ["GetItem"]);
    let report = lab.take_report();
    assert_eq!((report.outcome, report.requests), (Outcome::Duplicate, 1));
    assert_applied_once(&lab).await;

    let failed = lab
        .run_under(&lab.idempotency(), "other", async || Err("no".into()))
        .await;
    assert_eq!(failed.unwrap_err().kind(), ErrorKind::Handler);
    assert_eq!(lab.wire.take_operations(), ["GetItem"]);
    assert_eq!(lab.record("other").await, None);
}

#[tokio::test]
async fn a_redelivery_that_is_not_done_is_read_and_then_committed() {
    let lab = Lab::claiming_at_commit().await;
    let service = bank(&lab);
    let again = Record::payment("m-1", KEY).attribute("ApproximateReceiveCount", "2");
    assert!(lab.failures(&service, batch([again])).await.is_empty());
    assert_eq!(lab.wire.take_operations(), ["GetItem", COMMIT]);
    assert_applied_once(&lab).await;
}

#[tokio::test]
async fn a_redelivery_does_not_run_if_the_first_read_shows_a_record() {
    for (record, outcome) in [
        (
            vec![
                ("status", text("INPROGRESS")),
                ("in_progress_expiration", number(u64::MAX)),
            ],
            Outcome::InProgress,
        ),
        (
            vec![
                ("status", text("COMPLETED")),
                ("validation", text("1:body:x")),
            ],
            Outcome::Failed,
        ),
        (vec![("status", text("DONE"))], Outcome::Failed),
    ] {
        let lab = Lab::claiming_at_commit().await;
        lab.put_record(KEY, &record).await;
        let again = Record::payment("m-1", KEY).attribute("ApproximateReceiveCount", "2");
        assert_eq!(lab.failures(&bank(&lab), batch([again])).await, ["m-1"]);
        assert_eq!(lab.wire.take_operations(), ["GetItem"], "{record:?}");
        assert_eq!(lab.take_report().outcome, outcome, "{record:?}");
        assert_nothing_applied(&lab).await;
    }
}

#[tokio::test]
async fn a_failed_first_read_starts_nothing() {
    let lab = Lab::claiming_at_commit().await;
    lab.wire
        .always("GetItem", Fault::code("AccessDeniedException"));
    let again = Record::payment("m-1", KEY).attribute("ApproximateReceiveCount", "2");
    assert_eq!(lab.failures(&bank(&lab), batch([again])).await, ["m-1"]);
    assert_eq!(lab.wire.take_operations(), ["GetItem"]);
    assert!(lab.take_report().error.unwrap().contains("AccessDenied"));
}

#[tokio::test]
async fn the_record_is_what_a_claim_and_a_commit_would_have_left() {
    let lab = Lab::claiming_at_commit().await;
    lab.pay_for(&lab.idempotency(), &1).await.unwrap();
    let ours = lab.record(CALL).await.unwrap();
    lab.delete_record(CALL).await;
    lab.pay_for(&claiming_first(&lab), &1).await.unwrap();
    let mut other = lab.record(CALL).await.unwrap();
    other.insert("claim_token".into(), ours["claim_token"].clone());
    assert_eq!(ours, other);
    assert!(ours.contains_key("claim_token"));
}

#[tokio::test]
async fn a_record_that_a_claim_could_replace_does_not_stand_in_the_way() {
    let lab = Lab::claiming_at_commit().await;
    for record in [
        vec![
            ("status", text("INPROGRESS")),
            ("claim_token", text("crashed")),
            ("in_progress_expiration", number(lab.clock.millis() - 1)),
        ],
        vec![
            ("status", text("COMPLETED")),
            ("expiration", number(lab.clock.seconds() - 1)),
        ],
    ] {
        let lab = Lab::claiming_at_commit().await;
        lab.put_record(CALL, &record).await;
        assert_eq!(lab.pay(&lab.idempotency()).await.unwrap(), paid());
        assert_applied_once(&lab).await;

        // The same holds if the record is read first.
        let lab = Lab::claiming_at_commit().await;
        lab.put_record(KEY, &record).await;
        let again = Record::payment("m-1", KEY).attribute("ApproximateReceiveCount", "2");
        assert!(lab.failures(&bank(&lab), batch([again])).await.is_empty());
        assert_eq!(lab.wire.take_operations(), ["GetItem", COMMIT]);
        assert_applied_once(&lab).await;
    }
}

#[tokio::test]
async fn a_record_that_appeared_meanwhile_decides() {
    let lab = Lab::claiming_at_commit().await;
    let held = [
        ("status", text("INPROGRESS")),
        ("claim_token", text("other")),
        (
            "in_progress_expiration",
            number(lab.clock.millis() + 60_000),
        ),
    ];
    let error = pay_while_record_becomes(&lab, &held).await.unwrap_err();
    assert!(error.is_in_progress(), "{error:?}");
    assert_eq!(
        lab.record(CALL).await.unwrap()["claim_token"],
        text("other")
    );

    let done = [("status", text("COMPLETED")), ("data", text("\"theirs\""))];
    let duplicate = pay_while_record_becomes(&lab, &done).await.unwrap();
    assert_eq!(duplicate, Done::Duplicate(Some("theirs".to_owned())));

    let another = [
        ("status", text("COMPLETED")),
        ("validation", text("1:call:x")),
    ];
    let error = pay_while_record_becomes(&lab, &another).await.unwrap_err();
    assert!(error.is_payload_mismatch(), "{error:?}");

    let strange = [("status", text("DONE"))];
    let error = pay_while_record_becomes(&lab, &strange).await.unwrap_err();
    assert!(
        error.to_string().contains("not written by this crate"),
        "{error}"
    );
    assert_nothing_applied(&lab).await;
}

#[tokio::test]
async fn a_refusal_by_a_vanished_record_fails_and_the_next_delivery_runs() {
    let lab = Lab::claiming_at_commit().await;
    lab.wire.next(COMMIT, lab.key_refused_without_item());
    let error = lab.pay(&lab.idempotency()).await.unwrap_err();
    // The record is gone by now: nothing was written, and the next delivery runs.
    assert!(!error.is_unknown(), "{error:?}");
    assert_eq!(lab.wire.take_operations(), [COMMIT, "GetItem"]);
    assert_eq!(lab.record(CALL).await, None);
    assert_eq!(lab.pay(&lab.idempotency()).await.unwrap(), paid());
    assert_applied_once(&lab).await;
}

#[tokio::test]
async fn a_late_commit_after_another_attempt_completed_changes_nothing() {
    let lab = Lab::claiming_at_commit().await;
    lab.wire.always(COMMIT, Fault::Late);
    assert!(lab.pay(&lab.idempotency()).await.unwrap_err().is_unknown());
    lab.wire.heal();
    // The other mode takes the key and completes it; then the copies arrive.
    assert_eq!(lab.pay(&claiming_first(&lab)).await.unwrap(), paid());
    let record = lab.record(CALL).await;
    assert!(
        lab.wire
            .deliver_late()
            .await
            .iter()
            .all(|status| *status == 400)
    );
    assert_eq!(lab.record(CALL).await, record);
    assert_applied_once(&lab).await;
}

#[tokio::test]
async fn a_late_commit_does_not_take_a_key_that_the_other_mode_holds() {
    let lab = Lab::claiming_at_commit().await;
    lab.wire.always(COMMIT, Fault::Late);
    assert!(lab.pay(&lab.idempotency()).await.unwrap_err().is_unknown());
    lab.wire.heal();
    let done = lab
        .run(&claiming_first(&lab), &(), async || {
            let late = lab.wire.deliver_late().await;
            assert!(late.iter().all(|status| *status == 400), "{late:?}");
            Ok(pay(&lab.tables, &lab.payment()).returning("paid".to_owned()))
        })
        .await;
    assert_eq!(done.unwrap(), paid());
    assert_applied_once(&lab).await;
}

#[tokio::test]
async fn a_failed_condition_commits_the_alternative_or_fails_and_leaves_no_record() {
    let lab = Lab::claiming_at_commit().await;
    let closed = |lab: &Lab| {
        let check = aws_sdk_dynamodb::types::ConditionCheck::builder()
            .table_name(&lab.tables.accounts)
            .key("id", text("b"))
            .condition_expression("attribute_exists(id)")
            .build()
            .unwrap();
        Transaction::new().write(check)
    };
    let failed = lab
        .run(&lab.idempotency(), &(), async || {
            Ok(closed(&lab).returning("open".into()))
        })
        .await;
    assert_eq!(failed.unwrap_err().kind(), ErrorKind::Condition);
    assert_eq!(lab.record(CALL).await, None);
    let done = lab
        .run(&lab.idempotency(), &(), async || {
            let other = Transaction::new()
                .put(&lab.tables.payments, lab.payment())
                .returning("closed".to_owned());
            Ok(closed(&lab).returning("open".to_owned()).or_else(other))
        })
        .await;
    assert_eq!(done.unwrap(), Done::Completed("closed".to_owned()));
    assert_eq!(lab.count(&lab.tables.payments).await, 1);
}

#[tokio::test]
async fn an_older_version_completes_the_record_by_one_conditional_put() {
    let lab = Lab::claiming_at_commit().await;
    let put = |version: u64| {
        let item = json!({ "id": "p", "version": version });
        Transaction::new().put_if_newer(&lab.tables.payments, item, "version")
    };
    let newer = put(2);
    let done = lab
        .run_under(&lab.idempotency(), "newer", async || {
            Ok(newer.returning("2".into()))
        })
        .await;
    assert_eq!(done.unwrap(), Done::Completed("2".to_owned()));
    lab.wire.take_operations();
    let older = put(1);
    let done = lab
        .run(&lab.idempotency(), &(), async || {
            Ok(older.returning("1".into()))
        })
        .await;
    assert_eq!(done.unwrap(), Done::Stale);
    assert_eq!(lab.wire.take_operations(), [COMMIT, "PutItem"]);
    assert_eq!(lab.record(CALL).await.unwrap()["status"], text("COMPLETED"));
}

#[tokio::test]
async fn without_writes_the_record_is_one_conditional_put_in_any_shape_of_table() {
    let lab = Lab::claiming_at_commit().await;
    let nothing = async || Ok(Transaction::new().returning("done".to_owned()));
    let done = lab.run(&lab.idempotency(), &(), nothing).await.unwrap();
    assert_eq!(done, Done::Completed("done".to_owned()));
    assert_eq!(lab.wire.take_operations(), ["PutItem"]);
    // The refusal shows the record, so no read is necessary.
    let again = lab.run(&lab.idempotency(), &(), nothing).await.unwrap();
    assert_eq!(again, Done::Duplicate(Some("done".to_owned())));
    assert_eq!(lab.wire.take_operations(), ["PutItem"]);

    let table = lab.create_table("composite", &["pk", "sk"]).await;
    let store = lambda_idempotency::DynamoDbStore::new(lab.client.clone(), &table)
        .composite_key("pk", "done", "sk");
    let idempotency = lab.builder_on(store).build().unwrap();
    assert_eq!(lab.pay(&idempotency).await.unwrap(), paid());
    let again = lab.pay(&idempotency).await.unwrap();
    assert_eq!(again, Done::Duplicate(Some("paid".to_owned())));
    let done = lab.run_under(&idempotency, "other", nothing).await.unwrap();
    assert_eq!(done, Done::Completed("done".to_owned()));
}

#[tokio::test]
async fn two_attempts_that_run_at_once_commit_once() {
    for _ in 0..20 {
        let lab = Lab::claiming_at_commit().await;
        let (first, second) = (lab.idempotency(), lab.idempotency());
        let (one, other) = tokio::join!(lab.pay(&first), lab.pay(&second));
        let done = [one.unwrap(), other.unwrap()];
        assert!(done.contains(&paid()), "{done:?}");
        assert!(
            done.contains(&Done::Duplicate(Some("paid".to_owned()))),
            "{done:?}"
        );
        assert_applied_once(&lab).await;
    }
}

#[tokio::test]
async fn a_handler_that_takes_too_long_is_dropped_and_leaves_no_record() {
    let lab = Lab::claiming_at_commit().await;
    let late = lab
        .run(&lab.idempotency(), &(), async || {
            lab.clock.advance(Duration::from_secs(29));
            std::future::pending().await
        })
        .await;
    assert_eq!(late.unwrap_err().kind(), ErrorKind::Deadline);
    assert_eq!(lab.wire.take_operations(), ["GetItem"]);
    assert_eq!(lab.record(CALL).await, None);
}
