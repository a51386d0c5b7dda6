//! The release, row by row of docs/design.md's table. In every mode, a failure leaves nothing.

use std::time::Duration;

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::{Clock as _, Done, ErrorKind};

use crate::support::{CALL, COMMIT, Fault, Lab, Paid, Step, number, text};

/// Lets the handler fail after the record has become this.
async fn fail_while_record_becomes(lab: &Lab, record: &[(&str, AttributeValue)]) -> Paid {
    lab.run(&lab.idempotency(), &1, async || {
        lab.put_record(CALL, record).await;
        Err("the handler's own error".into())
    })
    .await
}

async fn fail(lab: &Lab) -> Paid {
    lab.run(&lab.idempotency(), &(), async || {
        Err("the handler's own error".into())
    })
    .await
}

#[tokio::test]
async fn a_failed_attempt_leaves_the_key_free_so_that_a_redelivery_runs_at_once() {
    let lab = Lab::new().await;
    let error = fail(&lab).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Handler);
    assert!(format!("{error:?}").contains("the handler's own error"));
    let steps = lab.steps(&[Step::Claim, Step::GiveBack]);
    assert_eq!(lab.wire.take_operations(), steps);
    assert_eq!(lab.record(CALL).await, None);
    let done = lab.pay(&lab.idempotency()).await.unwrap();
    assert_eq!(done, Done::Completed("paid".to_owned()));
}

#[tokio::test]
async fn a_release_refused_by_a_completed_record_is_a_duplicate_or_a_mismatch() {
    let lab = Lab::claiming_first().await;
    let mut record = vec![
        ("status", text("COMPLETED")),
        ("claim_token", text("other")),
        ("data", text("\"theirs\"")),
    ];
    let done = fail_while_record_becomes(&lab, &record).await.unwrap();
    assert_eq!(done, Done::Duplicate(Some("theirs".to_owned())));

    let lab = Lab::claiming_first().await;
    record.push(("validation", text("1:call:another")));
    let error = fail_while_record_becomes(&lab, &record).await.unwrap_err();
    assert!(error.is_payload_mismatch(), "{error}");
    let kept = lab.record(CALL).await.unwrap();
    assert_eq!(kept["claim_token"], text("other"));
}

#[tokio::test]
async fn a_failed_attempt_never_touches_another_attempt_s_claim() {
    let lab = Lab::new().await;
    let record = [
        ("status", text("INPROGRESS")),
        ("claim_token", text("other")),
        ("in_progress_expiration", number(lab.clock.millis() + 5_000)),
    ];
    assert!(
        fail_while_record_becomes(&lab, &record)
            .await
            .unwrap_err()
            .kind()
            == ErrorKind::Handler
    );
    let steps = lab.steps(&[Step::Claim, Step::GiveBack]);
    assert_eq!(lab.wire.take_operations(), steps);
    assert_eq!(
        lab.record(CALL).await.unwrap()["claim_token"],
        text("other")
    );
}

#[tokio::test]
async fn a_release_of_a_record_that_is_gone_keeps_the_error() {
    let lab = Lab::new().await;
    let failed = lab
        .run(&lab.idempotency(), &(), async || {
            lab.delete_record(CALL).await;
            Err("the handler's own error".into())
        })
        .await;
    assert_eq!(failed.unwrap_err().kind(), ErrorKind::Handler);
}

#[tokio::test]
async fn a_conflict_settles_nothing_and_the_release_is_retried() {
    for code in [
        "TransactionConflictException",
        "ThrottlingException",
        "InternalServerError",
    ] {
        let lab = Lab::claiming_first().await;
        lab.wire.next("DeleteItem", Fault::code(code));
        lab.wire.next("DeleteItem", Fault::code(code));
        assert_eq!(fail(&lab).await.unwrap_err().kind(), ErrorKind::Handler);
        assert_eq!(lab.wire.unused_faults(), 0);
        assert_eq!(lab.record(CALL).await, None, "{code}");
    }
}

#[tokio::test]
async fn a_transaction_that_lands_during_its_release_is_a_success() {
    let lab = Lab::claiming_first().await;
    // The commit's outcome is unknown. The release meets it in flight, and then applied.
    lab.wire
        .next(COMMIT, Fault::AnswerInstead(400, serde_json::json!({})));
    lab.wire
        .next("DeleteItem", Fault::code("TransactionConflictException"));
    let done = lab.pay(&lab.idempotency()).await.unwrap();
    assert_eq!(done, Done::Completed("paid".to_owned()));
    let operations = lab.wire.take_operations();
    assert_eq!(operations, ["PutItem", COMMIT, "DeleteItem", "DeleteItem"]);
    assert_eq!(lab.balance("a").await, 10);
}

#[tokio::test]
async fn a_refused_release_without_a_record_reads_it_if_a_commit_was_sent() {
    let shows_nothing = || Fault::code("ConditionalCheckFailedException");
    let lab = Lab::claiming_first().await;
    lab.wire
        .next(COMMIT, Fault::AnswerInstead(400, serde_json::json!({})));
    lab.wire.next("DeleteItem", shows_nothing());
    let done = lab.pay(&lab.idempotency()).await.unwrap();
    assert_eq!(done, Done::Completed("paid".to_owned()));
    let operations = lab.wire.take_operations();
    assert_eq!(operations, ["PutItem", COMMIT, "DeleteItem", "GetItem"]);
    assert_eq!(lab.balance("a").await, 10);
    // Otherwise the record can't be this attempt's, and there is nothing to settle.
    let lab = Lab::claiming_first().await;
    lab.wire.next("DeleteItem", shows_nothing());
    assert_eq!(fail(&lab).await.unwrap_err().kind(), ErrorKind::Handler);
    assert_eq!(lab.wire.take_operations(), ["PutItem", "DeleteItem"]);
}

#[tokio::test]
async fn a_release_without_an_answer_fails_in_time_and_the_lease_ends_on_its_own() {
    for fault in [
        Fault::code("TransactionConflictException"),
        Fault::Reset,
        Fault::code("AccessDeniedException"),
        Fault::Silence(Duration::from_secs(20)),
    ] {
        let lab = Lab::claiming_first().await;
        lab.wire.always("DeleteItem", fault.clone());
        let started = lab.clock.now();
        assert_eq!(
            fail(&lab).await.unwrap_err().kind(),
            ErrorKind::Handler,
            "{fault:?}"
        );
        let took = lab.clock.now().duration_since(started).unwrap();
        assert!(took <= Duration::from_secs(30), "{fault:?} took {took:?}");
        assert!(lab.record(CALL).await.is_some());
        lab.wire.heal();
        lab.clock.advance(Duration::from_secs(31));
        let done = lab.pay(&lab.idempotency()).await.unwrap();
        assert_eq!(done, Done::Completed("paid".to_owned()));
        assert_eq!(lab.balance("a").await, 10);
    }
}

#[tokio::test]
async fn an_unsettled_commit_is_unknown_and_the_next_call_finds_out() {
    for applied in [true, false] {
        let lab = Lab::new().await;
        let lost = if applied {
            Fault::LostReply
        } else {
            Fault::Reset
        };
        lab.wire.next(COMMIT, lost);
        lab.wire.always(COMMIT, Fault::Reset);
        lab.wire.always(lab.settles(), Fault::Reset);
        let error = lab.pay(&lab.idempotency()).await.unwrap_err();
        assert!(error.is_unknown(), "{error:?}");
        lab.wire.heal();
        lab.clock.advance(Duration::from_secs(31));
        let done = lab.pay(&lab.idempotency()).await.unwrap();
        let expected = if applied {
            Done::Duplicate(Some("paid".to_owned()))
        } else {
            Done::Completed("paid".to_owned())
        };
        assert_eq!(done, expected);
        assert_eq!(lab.balance("a").await, 10);
    }
}
