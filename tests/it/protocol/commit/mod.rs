//! The commit, row by row of docs/design.md's table.

mod conditions;

use std::time::Duration;

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::{Clock as _, Done, ErrorKind, Transaction};
use serde_json::{Value, json};

use crate::support::{
    Bank, CALL, COMMIT, Fault, Lab, Paid, Record, Step, batch, pay, text, unusable_kms_key,
};

fn paid() -> Done<String> {
    Done::Completed("paid".to_owned())
}

/// Asserts that nothing was applied and that nothing holds the key.
async fn assert_nothing_is_left(lab: &Lab) {
    assert_eq!(lab.record(CALL).await, None);
    assert_eq!(lab.balance("a").await, 0);
    assert_eq!(lab.count(&lab.tables.payments).await, 0);
}

/// Asserts that the payment was applied once, and that the record shows it.
async fn assert_applied(lab: &Lab) {
    assert_eq!(lab.record(CALL).await.unwrap()["status"], text("COMPLETED"));
    assert_eq!(lab.balance("a").await, 10);
    assert_eq!(lab.count(&lab.tables.payments).await, 1);
}

/// Returns the bodies of the commits, and asserts that exactly these steps were taken.
fn commits_sent(lab: &Lab, steps: &[Step]) -> Vec<Value> {
    let sent = lab.wire.take_sent();
    let operations: Vec<&str> = sent.iter().map(|sent| &*sent.operation).collect();
    assert_eq!(operations, lab.steps(steps));
    let commits = sent.into_iter().filter(|sent| sent.operation == COMMIT);
    commits.map(|sent| sent.body).collect()
}

/// Pays while another attempt changes the record during the work.
async fn pay_while_record_becomes(lab: &Lab, record: &[(&str, AttributeValue)]) -> Paid {
    lab.run(&lab.idempotency(), &1, async || {
        lab.put_record(CALL, record).await;
        Ok(pay(&lab.tables, &lab.payment()).returning("paid".to_owned()))
    })
    .await
}

#[tokio::test]
async fn a_commit_whose_reply_was_lost_is_sent_again_as_it_was_and_applied_once() {
    for fault in [
        Fault::LostReply,
        Fault::AnswerInstead(500, json!({})),
        Fault::AnswerInstead(503, json!({"__type": "x#ServiceUnavailable"})),
        Fault::AppliedThenSilence(Duration::ZERO),
    ] {
        let lab = Lab::new().await;
        // Only silence takes this long, even on a busy machine.
        let store = lab.store().attempt_timeout(Duration::from_secs(5));
        let idempotency = lab.builder_on(store).build().unwrap();
        lab.wire.next(COMMIT, fault.clone());
        assert_eq!(lab.pay(&idempotency).await.unwrap(), paid(), "{fault:?}");
        let commits = commits_sent(&lab, &[Step::Claim, Step::Commit, Step::Commit]);
        assert_eq!(commits[0], commits[1], "the same request and client token");
        assert_applied(&lab).await;
    }
}

#[tokio::test]
async fn a_commit_that_did_not_arrive_is_sent_again() {
    for fault in [
        Fault::Reset,
        Fault::code("InternalServerError"),
        Fault::code("TransactionInProgressException"),
        Fault::code("TransactionConflictException"),
        Fault::code("ThrottlingException"),
        Fault::code("ProvisionedThroughputExceededException"),
        Fault::canceled(&["TransactionConflict", "None", "None"]),
        Fault::canceled(&["None", "TransactionConflict", "None"]),
        Fault::canceled(&["None", "ThrottlingError", "None"]),
        Fault::canceled(&[
            "ProvisionedThroughputExceeded",
            "TransactionConflict",
            "None",
        ]),
    ] {
        let lab = Lab::new().await;
        lab.wire.next(COMMIT, fault.clone());
        lab.wire.next(COMMIT, fault.clone());
        assert_eq!(
            lab.pay(&lab.idempotency()).await.unwrap(),
            paid(),
            "{fault:?}"
        );
        let steps = [Step::Claim, Step::Commit, Step::Commit, Step::Commit];
        let commits = commits_sent(&lab, &steps);
        assert_eq!(commits[0], commits[2], "{fault:?}");
        assert_applied(&lab).await;
    }
}

#[tokio::test]
async fn without_writes_the_record_is_completed_by_one_conditional_request() {
    let lab = Lab::new().await;
    let nothing = async || Ok(Transaction::new().returning("paid".to_owned()));
    let conflict = Fault::code("TransactionConflictException");
    lab.wire.next(lab.completes(), conflict);
    lab.wire.next(lab.completes(), Fault::LostReply);
    // The record that the second attempt completed refuses the third.
    let done = lab.run(&lab.idempotency(), &(), nothing).await.unwrap();
    assert_eq!(done, paid());
    let steps = [Step::Claim, Step::Complete, Step::Complete, Step::Complete];
    assert_eq!(lab.wire.take_operations(), lab.steps(&steps));
    let record = lab.record(CALL).await.unwrap();
    assert_eq!(record["data"], text("\"paid\""));
}

#[tokio::test]
async fn a_record_that_another_attempt_completed_makes_a_duplicate_or_a_mismatch() {
    let other = |fingerprint: Option<&str>| {
        let mut record = vec![
            ("status", text("COMPLETED")),
            ("claim_token", text("other")),
            ("data", text("\"theirs\"")),
        ];
        record.extend(fingerprint.map(|fingerprint| ("validation", text(fingerprint))));
        record
    };
    let lab = Lab::new().await;
    let done = pay_while_record_becomes(&lab, &other(None)).await.unwrap();
    assert_eq!(done, Done::Duplicate(Some("theirs".to_owned())));
    let claim_and_commit = lab.steps(&[Step::Claim, Step::Commit]);
    assert_eq!(lab.wire.take_operations(), claim_and_commit);
    assert_eq!(lab.balance("a").await, 0);

    let lab = Lab::new().await;
    let error = pay_while_record_becomes(&lab, &other(Some("1:call:f")))
        .await
        .unwrap_err();
    assert!(error.is_payload_mismatch(), "{error}");
    assert_eq!(lab.wire.take_operations(), claim_and_commit);
    assert_eq!(lab.balance("a").await, 0);
}

#[tokio::test]
async fn a_lost_lease_fails_and_releases_nothing() {
    let lab = Lab::claiming_first().await;
    let record = [
        ("status", text("INPROGRESS")),
        ("claim_token", text("other")),
    ];
    let error = pay_while_record_becomes(&lab, &record).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::LeaseLost, "{error}");
    assert_eq!(lab.wire.take_operations(), ["PutItem", COMMIT]);
    assert_eq!(
        lab.record(CALL).await.unwrap()["claim_token"],
        text("other")
    );
    assert_eq!(lab.balance("a").await, 0);

    let lab = Lab::claiming_first().await;
    let gone = lab
        .run(&lab.idempotency(), &(), async || {
            lab.delete_record(CALL).await;
            Ok(pay(&lab.tables, &lab.payment()).returning("paid".to_owned()))
        })
        .await;
    assert_eq!(gone.unwrap_err().kind(), ErrorKind::LeaseLost);
    // The refusal showed no item, so the record was read.
    assert_eq!(lab.wire.take_operations(), ["PutItem", COMMIT, "GetItem"]);
    assert_nothing_is_left(&lab).await;
}

#[tokio::test]
async fn a_refusal_that_shows_no_item_is_decided_by_a_consistent_read() {
    // The commit was applied, and the copy is refused without showing the record.
    for refusal in [
        Fault::canceled(&["ConditionalCheckFailed", "None", "None"]),
        Fault::record_refused(json!({})),
    ] {
        let lab = Lab::new().await;
        lab.wire.next(COMMIT, Fault::LostReply);
        lab.wire.next(COMMIT, refusal);
        assert_eq!(lab.pay(&lab.idempotency()).await.unwrap(), paid());
        let steps = [Step::Claim, Step::Commit, Step::Commit, Step::Read];
        assert_eq!(lab.wire.take_operations(), lab.steps(&steps));
        assert_applied(&lab).await;
    }
}

#[tokio::test]
async fn a_refusal_that_shows_my_own_completed_record_is_a_success() {
    let lab = Lab::claiming_first().await;
    let done = lab
        .run(&lab.idempotency(), &(), async || {
            let token = lab.record(CALL).await.unwrap()["claim_token"]
                .as_s()
                .unwrap()
                .clone();
            lab.wire.next(
                COMMIT,
                Fault::record_refused(json!({
                    "id": {"S": "tests#%run#k"},
                    "status": {"S": "COMPLETED"},
                    "claim_token": {"S": token},
                    "data": {"S": "\"stored\""},
                })),
            );
            Ok(pay(&lab.tables, &lab.payment()).returning("paid".to_owned()))
        })
        .await;
    assert_eq!(done.unwrap(), Done::Completed("stored".to_owned()));
    assert_eq!(lab.wire.take_operations(), ["PutItem", COMMIT]);
}

#[tokio::test]
async fn an_impossible_commit_is_named_and_leaves_nothing() {
    for (fault, named) in [
        (
            Fault::canceled(&["None", "ValidationError", "None"]),
            "write 1 of 2 (put on",
        ),
        (
            Fault::canceled(&["None", "TransactionConflict", "ValidationError"]),
            "write 2 of 2 (update on",
        ),
        (
            Fault::canceled(&[
                "None",
                "ConditionalCheckFailed",
                "ItemCollectionSizeLimitExceeded",
            ]),
            "write 2 of 2 (update on",
        ),
        (
            Fault::canceled(&["ValidationError", "None", "None"]),
            "the transaction",
        ),
        (Fault::code("ValidationException"), "the transaction"),
        (
            Fault::code("ItemCollectionSizeLimitExceededException"),
            "the transaction",
        ),
        (Fault::Answer(413, json!({})), "the transaction"),
    ] {
        let lab = Lab::new().await;
        lab.wire.next(COMMIT, fault.clone());
        let error = lab.pay(&lab.idempotency()).await.unwrap_err();
        assert!(
            error.kind() == ErrorKind::Commit && error.to_string().contains(named),
            "{fault:?}: {error}"
        );
        let steps = lab.steps(&[Step::Claim, Step::Commit, Step::Settle]);
        assert_eq!(lab.wire.take_operations(), steps);
        assert_nothing_is_left(&lab).await;
    }
}

#[tokio::test]
async fn a_commit_that_the_store_refuses_for_good_leaves_nothing() {
    let codes = [
        "AccessDeniedException",
        "ResourceNotFoundException",
        "UnrecognizedClientException",
    ];
    for fault in codes.map(Fault::code).into_iter().chain(unusable_kms_key()) {
        let lab = Lab::new().await;
        lab.wire.next(COMMIT, fault.clone());
        let error = lab.pay(&lab.idempotency()).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Store, "{fault:?}: {error:?}");
        let steps = lab.steps(&[Step::Claim, Step::Commit, Step::Settle]);
        assert_eq!(lab.wire.take_operations(), steps);
        assert_nothing_is_left(&lab).await;
    }
}

/// Returns failures of requests that certainly did nothing and can succeed later.
fn passing() -> [Fault; 4] {
    [
        Fault::Refused,
        Fault::code("InvalidSignatureException"),
        Fault::code("ExpiredTokenException"),
        Fault::code("RequestTimeTooSkewed"),
    ]
}

#[tokio::test]
async fn a_commit_that_did_not_leave_or_was_signed_too_long_ago_is_sent_again() {
    for fault in passing() {
        let lab = Lab::new().await;
        let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
        lab.wire.next(COMMIT, fault.clone());
        lab.wire.next(COMMIT, fault.clone());
        let messages = batch([Record::payment("m-1", "p-1"), Record::payment("m-2", "p-2")]);
        let failures = lab.failures(&service.concurrency(1), messages).await;
        assert!(failures.is_empty(), "{fault:?}: {:?}", lab.take_reports());
        assert_eq!(lab.wire.unused_faults(), 0);
        assert_eq!(lab.balance("a").await, 20);
    }
}

#[tokio::test]
async fn a_group_whose_commit_did_not_leave_is_sent_again_as_a_group() {
    for fault in passing() {
        let lab = Lab::new().await;
        let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
        lab.wire.next(COMMIT, fault.clone());
        let messages = batch([Record::payment("m-1", "p-1"), Record::payment("m-2", "p-2")]);
        assert!(lab.failures(&service, messages).await.is_empty());
        let commits = lab.wire.take_operations();
        let commits = commits.iter().filter(|operation| *operation == COMMIT);
        let expected = 1 + lab.requests_of(2, &[Step::Commit]);
        assert_eq!(commits.count(), expected, "{fault:?}");
    }
}

#[tokio::test]
async fn a_commit_that_never_leaves_is_known_to_have_done_nothing() {
    let lab = Lab::new().await;
    lab.wire.always(COMMIT, Fault::Refused);
    let error = lab.pay(&lab.idempotency()).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Store, "{error:?}");
    assert!(error.to_string().contains("nothing was written"), "{error}");
    // Without a claim there is nothing to settle and nothing to release.
    let operations = lab.wire.take_operations();
    let others: Vec<_> = operations.iter().filter(|other| *other != COMMIT).collect();
    match lab.runs_before_it_claims() {
        true => assert!(others.is_empty(), "{others:?}"),
        false => assert_eq!(others, lab.steps(&[Step::Claim, Step::GiveBack])),
    }
    assert_nothing_is_left(&lab).await;
}

/// Returns answers that don't show whether anything was written: not sent again, but settled.
fn unclassified() -> [Fault; 5] {
    [
        Fault::Answer(400, json!({})),
        Fault::canceled(&[]),
        Fault::canceled(&["None", "None", "None"]),
        Fault::canceled(&["None", "SomethingNew", "None"]),
        Fault::code("IdempotentParameterMismatchException"),
    ]
}

#[tokio::test]
async fn an_inconclusive_answer_is_settled_by_the_record() {
    for fault in unclassified() {
        let lab = Lab::new().await;
        lab.wire.next(COMMIT, fault.clone());
        let error = lab.pay(&lab.idempotency()).await.unwrap_err();
        assert!(
            error.is_unknown() || error.kind() == ErrorKind::Commit,
            "{fault:?}: {error:?}"
        );
        let steps = lab.steps(&[Step::Claim, Step::Commit, Step::Settle]);
        assert_eq!(lab.wire.take_operations(), steps);
        assert_nothing_is_left(&lab).await;
    }
    for fault in unclassified() {
        let Fault::Answer(status, body) = fault else {
            unreachable!("they are all answers");
        };
        let lab = Lab::new().await;
        lab.wire
            .next(COMMIT, Fault::AnswerInstead(status, body.clone()));
        assert_eq!(lab.pay(&lab.idempotency()).await.unwrap(), paid(), "{body}");
        let steps = lab.steps(&[Step::Claim, Step::Commit, Step::Settle]);
        assert_eq!(lab.wire.take_operations(), steps);
        assert_applied(&lab).await;
    }
}

#[tokio::test]
async fn an_unknown_commit_is_retried_while_time_remains_and_then_settled() {
    let pay_while = async |first: Option<Fault>, then: Fault| {
        let lab = Lab::new().await;
        if let Some(first) = first {
            lab.wire.next(COMMIT, first);
        }
        lab.wire.always(COMMIT, then);
        let started = lab.clock.now();
        let paid = lab.pay(&lab.idempotency()).await;
        let took = lab.clock.now().duration_since(started).unwrap();
        assert!(
            took < Duration::from_secs(30),
            "past the deadline: {took:?}"
        );
        assert!(took > Duration::from_secs(20), "given up early: {took:?}");
        (lab, paid)
    };
    // No request arrived.
    let (lab, failed) = pay_while(None, Fault::Reset).await;
    assert!(failed.unwrap_err().is_unknown());
    assert_nothing_is_left(&lab).await;
    // The first request arrived, and the connection broke from then on.
    let (lab, done) = pay_while(Some(Fault::LostReply), Fault::Reset).await;
    assert_eq!(done.unwrap(), paid());
    assert_applied(&lab).await;
    // The last request arrived at the last moment.
    let (lab, done) = pay_while(None, Fault::AnswerInstead(500, json!({}))).await;
    assert_eq!(done.unwrap(), paid());
    assert_applied(&lab).await;
    // Every attempt conflicted: nothing was written.
    let conflict = Fault::canceled(&["None", "TransactionConflict", "None"]);
    let (lab, failed) = pay_while(None, conflict).await;
    assert_eq!(failed.unwrap_err().kind(), ErrorKind::Store);
    assert_nothing_is_left(&lab).await;
}

#[tokio::test]
async fn a_commit_without_an_answer_ends_in_time() {
    let lab = Lab::new().await;
    lab.wire
        .next(COMMIT, Fault::Silence(Duration::from_secs(29)));
    let error = lab.pay(&lab.idempotency()).await.unwrap_err();
    assert!(error.is_unknown(), "{error:?}");
    assert_nothing_is_left(&lab).await;
}

fn put(table: &str, item: Value) -> Transaction {
    Transaction::new().put(table, item)
}
