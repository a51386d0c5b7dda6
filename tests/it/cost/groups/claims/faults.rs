//! Groups of claims that fail, get lost or land late.

use std::time::Duration;

use serde_json::json;

use super::{READ_GROUP, now_millis, payments, put_claimed, second_has};
use crate::cost::groups::commits::{assert_paid_once, bank, ids};
use crate::support::{CLAIM_GROUP, COMMIT, Fault, Lab, Logs};

#[tokio::test]
async fn a_claim_that_fails_in_its_group_goes_alone_and_holds_up_no_other() {
    for (code, backs_off) in [
        ("TransactionConflict", true),
        ("ProvisionedThroughputExceeded", true),
        ("RequestLimitExceeded", true),
        ("ThrottlingError", true),
        ("InternalServerError", true),
        ("ValidationError", false),
        ("ResourceNotFound", false),
        ("ItemCollectionSizeLimitExceeded", false),
        ("SomethingNew", true),
    ] {
        let lab = Lab::claiming_in_groups().await;
        let started = now_millis(&lab);
        lab.wire.next(CLAIM_GROUP, second_has(code));
        let all = ids(0..4);
        assert!(lab.failures(&bank(&lab), payments(&all)).await.is_empty());
        // It was claimed after all, and its claim alone finds that out.
        assert_eq!(
            lab.wire.take_operations(),
            [CLAIM_GROUP, "PutItem", COMMIT],
            "{code}"
        );
        assert_eq!(now_millis(&lab) > started, backs_off, "{code}");
        assert_paid_once(&lab, &all).await;
    }
}

#[tokio::test]
async fn a_claim_that_conflicts_in_its_group_and_then_gets_no_answer_is_in_progress() {
    for (code, outcome) in [
        ("TransactionConflict", "p-1 in_progress"),
        ("ThrottlingError", "p-1 failed store"),
    ] {
        let lab = Lab::claiming_in_groups().await;
        lab.wire.next(CLAIM_GROUP, second_has(code));
        lab.wire
            .next("PutItem", Fault::Silence(Duration::from_secs(21)));
        let failures = lab.failures(&bank(&lab), payments(&ids(0..4))).await;
        assert_eq!(failures, ["p-1"]);
        assert_eq!(lab.take_outcomes()[1], outcome);
    }
}

#[tokio::test]
async fn a_group_of_claims_whose_answer_is_lost_is_recognized_by_each_message() {
    let faults = [
        Fault::LostReply,
        Fault::AnswerInstead(500, json!({})),
        Fault::AnswerInstead(200, json!({})),
        Fault::AnswerInstead(200, json!({ "Responses": [{}] })),
    ];
    for fault in faults {
        let lab = Lab::claiming_in_groups().await;
        lab.wire.next(CLAIM_GROUP, fault.clone());
        let all = ids(0..4);
        assert!(
            lab.failures(&bank(&lab), payments(&all)).await.is_empty(),
            "{fault:?}"
        );
        assert!(
            lab.take_outcomes()
                .iter()
                .all(|told| told.ends_with("completed"))
        );
        assert_paid_once(&lab, &all).await;
    }
}

#[tokio::test]
async fn an_answer_with_too_few_entries_is_believed_by_no_message() {
    let lab = Lab::claiming_in_groups().await;
    put_claimed(&lab, "p-0", now_millis(&lab) + 60_000).await;
    // The entry of p-0 is missing, so that those of the others are in the wrong places.
    let claimed = json!({ "TableName": "records" });
    let responses = json!({ "Responses": [claimed.clone(), claimed] });
    lab.wire
        .next(CLAIM_GROUP, Fault::AnswerInstead(200, responses));
    let failures = lab.failures(&bank(&lab), payments(&ids(0..3))).await;
    assert_eq!(failures, ["p-0"]);
    let mut told = lab.take_outcomes();
    told.sort();
    assert_eq!(told, ["p-0 in_progress", "p-1 completed", "p-2 completed"]);
}

#[tokio::test]
async fn a_group_of_claims_that_never_arrives_is_sent_one_by_one() {
    for fault in [
        Fault::Reset,
        Fault::Refused,
        Fault::code("ThrottlingException"),
        Fault::code("InternalServerError"),
        Fault::code("ExpiredTokenException"),
    ] {
        let lab = Lab::claiming_in_groups().await;
        lab.wire.next(CLAIM_GROUP, fault.clone());
        let service = bank(&lab);
        let all = ids(0..3);
        assert!(lab.failures(&service, payments(&all)).await.is_empty());
        let expected = [CLAIM_GROUP, "PutItem", "PutItem", "PutItem", COMMIT];
        assert_eq!(lab.wire.take_operations(), expected, "{fault:?}");
        assert_paid_once(&lab, &all).await;

        // The next batch claims together again.
        let next = payments(&ids(3..6));
        assert!(lab.failures(&service, next).await.is_empty());
        assert_eq!(lab.wire.take_operations(), [CLAIM_GROUP, COMMIT]);
    }
}

#[tokio::test]
async fn a_read_of_the_records_that_fails_is_replaced_by_claims() {
    let nothing_read = |lab: &Lab| {
        let key = |id: &str| json!({ "id": { "S": format!("tests#{id}") } });
        let keys = json!({ "Keys": [key("p-0"), key("p-1"), key("p-2")] });
        let unprocessed = json!({ lab.tables.records.as_str(): keys });
        Fault::Answer(
            200,
            json!({ "Responses": {}, "UnprocessedKeys": unprocessed }),
        )
    };
    for fault in [
        |_: &Lab| Fault::Reset,
        |_: &Lab| Fault::code("ThrottlingException"),
        nothing_read,
    ] {
        let lab = Lab::claiming_in_groups().await;
        let service = bank(&lab);
        let all = ids(0..3);
        assert!(lab.failures(&service, payments(&all)).await.is_empty());
        lab.wire.take_operations();
        lab.take_reports();
        lab.wire.next(READ_GROUP, fault(&lab));
        assert!(lab.failures(&service, payments(&all)).await.is_empty());
        let expected = [CLAIM_GROUP, READ_GROUP, "PutItem", "PutItem", "PutItem"];
        assert_eq!(lab.wire.take_operations(), expected);
        assert!(
            lab.take_outcomes()
                .iter()
                .all(|told| told.ends_with("duplicate"))
        );
        assert_paid_once(&lab, &all).await;

        // The next batch claims and reads together again.
        assert!(lab.failures(&service, payments(&all)).await.is_empty());
        assert_eq!(lab.wire.take_operations(), [CLAIM_GROUP, READ_GROUP]);
    }
}

#[tokio::test]
async fn without_the_permission_to_read_together_messages_claim_alone_after_one_warning() {
    let (lab, logs) = (Lab::claiming_in_groups().await, Logs::listen());
    let (service, all) = (bank(&lab), ids(0..2));
    lab.wire
        .always(READ_GROUP, Fault::code("AccessDeniedException"));
    for expected in [
        [CLAIM_GROUP, COMMIT].as_slice(),
        &[CLAIM_GROUP, READ_GROUP, "PutItem", "PutItem"],
        &["PutItem", "PutItem"],
    ] {
        assert!(lab.failures(&service, payments(&all)).await.is_empty());
        assert_eq!(lab.wire.take_operations(), expected);
    }
    let told = logs.text();
    let warnings = told.matches("claim their keys one by one").count();
    assert_eq!(warnings, 1, "{told}");
    assert_paid_once(&lab, &all).await;
}

#[tokio::test]
async fn without_the_permission_messages_claim_alone_and_one_line_says_why() {
    let denied = "User: arn:aws:sts::1:assumed-role/r/f is not authorized to perform: \
         dynamodb:PartiQLInsert on resource: arn:aws:dynamodb:eu-west-1:1:table/records";
    let whole = json!({ "__type": "AccessDeniedException", "message": denied });
    let one = json!({ "Error": { "Code": "AccessDenied", "Message": denied } });
    let each = json!({ "Responses": [one.clone(), one.clone(), one] });
    for fault in [Fault::Answer(400, whole), Fault::Answer(200, each)] {
        let lab = Lab::claiming_in_groups().await;
        let logs = Logs::listen();
        let service = bank(&lab);
        lab.wire.always(CLAIM_GROUP, fault);
        assert!(
            lab.failures(&service, payments(&ids(0..3)))
                .await
                .is_empty()
        );
        assert!(
            lab.failures(&service, payments(&ids(3..6)))
                .await
                .is_empty()
        );
        let operations = lab.wire.take_operations();
        let groups = operations.iter().filter(|sent| *sent == CLAIM_GROUP);
        assert_eq!(groups.count(), 1, "{operations:?}");
        assert_paid_once(&lab, &ids(0..6)).await;
        let told = logs.text();
        let advice = format!("{denied}; allow the function's role this action");
        assert_eq!(
            told.matches("claim their keys one by one").count(),
            1,
            "{told}"
        );
        assert_eq!(told.matches(&advice).count(), 1, "{told}");
    }
}

#[tokio::test]
async fn a_late_copy_of_the_claims_holds_the_keys_until_their_leases_end() {
    let lab = Lab::claiming_in_groups().await;
    lab.wire.next(CLAIM_GROUP, Fault::Late);
    for _ in 0..2 {
        lab.wire
            .next("PutItem", Fault::code("AccessDeniedException"));
    }
    let service = bank(&lab);
    let all = ids(0..2);
    assert_eq!(lab.failures(&service, payments(&all)).await.len(), 2);
    lab.wire.deliver_late().await;
    lab.take_reports();
    assert_eq!(lab.failures(&service, payments(&all)).await.len(), 2);
    assert!(
        lab.take_outcomes()
            .iter()
            .all(|told| told.ends_with("in_progress"))
    );
    lab.clock.advance(Duration::from_secs(31));
    assert!(lab.failures(&service, payments(&all)).await.is_empty());
    assert_paid_once(&lab, &all).await;
}
