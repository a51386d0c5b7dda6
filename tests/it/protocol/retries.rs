//! One retry layer: the protocol sees the answer to each attempt at a request. An answer describes
//! only the last attempt; an earlier one may have landed.

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::config::retry::RetryConfig;
use lambda_idempotency::{Done, DynamoDbStore, ErrorKind, Message};
use serde_json::json;

use crate::support::{Bank, CALL, COMMIT, Fault, KEY, Lab, Record, Step, batch, one_payment};

#[tokio::test]
async fn a_commit_that_landed_before_its_second_attempt_is_found() {
    for second in [
        Fault::Refused,
        Fault::code("AccessDeniedException"),
        Fault::code("ValidationException"),
        Fault::canceled(&["None", "ConditionalCheckFailed", "None"]),
    ] {
        let lab = Lab::new().await;
        lab.wire.next(COMMIT, Fault::LostReply);
        lab.wire.next(COMMIT, second.clone());
        let paid = lab.pay(&lab.idempotency()).await.unwrap();
        assert_eq!(paid, Done::Completed("paid".to_owned()), "{second:?}");
        assert_eq!(lab.balance("a").await, 10);
    }
}

/// Returns the library's store on a client that is set to retry.
fn retrying_store(lab: &Lab) -> DynamoDbStore {
    let retries = RetryConfig::standard().with_max_attempts(5);
    let config = lab.client.config().to_builder().retry_config(retries);
    DynamoDbStore::new(Client::from_conf(config.build()), &lab.tables.records)
}

#[tokio::test]
async fn claims_reads_and_releases_are_retried_by_the_protocol_alone() {
    for operation in ["PutItem", "GetItem", "DeleteItem"] {
        let lab = match operation {
            "GetItem" => Lab::claiming_at_commit().await,
            _ => Lab::claiming_first().await,
        };
        let service = lab.builder_on(retrying_store(&lab)).build().unwrap();
        let service = service.sqs(async |_: Message<u32>| Err::<(), _>("declined".into()));
        lab.wire.next(operation, Fault::code("InternalServerError"));
        let record = Record::new("m-1", 1);
        assert_eq!(lab.failures(&service, batch([record])).await, ["m-1"]);
        let sent = lab.wire.take_operations();
        assert_eq!(sent.iter().filter(|sent| *sent == operation).count(), 2);
        assert_eq!(lab.take_report().requests as usize, sent.len());
    }
}

#[tokio::test]
async fn the_sdk_of_a_client_that_retries_sends_each_commit_once() {
    for fault in [
        Fault::LostReply,
        Fault::Reset,
        Fault::code("InternalServerError"),
        Fault::code("RequestTimeoutException"),
        Fault::Answer(408, json!({ "__type": "OfAProxy" })),
    ] {
        let lab = Lab::new().await;
        let service = lab.builder_on(retrying_store(&lab)).build().unwrap();
        let service = service.sqs(Bank(lab.tables.clone()));
        lab.wire.next(COMMIT, fault);
        let payment = batch([Record::payment("m-1", KEY)]);
        assert!(lab.failures(&service, payment).await.is_empty());
        let sent = lab.wire.take_sent();
        let operations: Vec<&str> = sent.iter().map(|sent| sent.operation.as_str()).collect();
        let expected = lab.steps(&[Step::Claim, Step::Commit, Step::Commit]);
        assert_eq!(operations, expected);
        assert_eq!(lab.take_report().requests as usize, sent.len());
        // The same commit, under the same client token.
        let [.., first, second] = sent.as_slice() else {
            unreachable!("two commits were sent")
        };
        assert_eq!(first.body, second.body);
        assert_eq!(lab.balance("a").await, 10);
    }
}

#[tokio::test]
async fn a_commit_that_cannot_be_settled_is_unknown_and_not_reported_as_undone() {
    for second in [
        Fault::Refused,
        Fault::code("AccessDeniedException"),
        Fault::code("ValidationException"),
        Fault::canceled(&["None", "ConditionalCheckFailed", "None"]),
        Fault::canceled(&["None", "TransactionConflict", "None"]),
    ] {
        let lab = Lab::new().await;
        lab.wire.next(COMMIT, Fault::LostReply);
        lab.wire.next(COMMIT, second.clone());
        lab.wire.always(COMMIT, Fault::Refused);
        lab.wire.always(lab.settles(), Fault::Refused);
        let error = lab.pay(&lab.idempotency()).await.unwrap_err();
        assert_eq!(lab.balance("a").await, 10);
        assert!(error.is_unknown(), "{second:?}: {error:?}");
    }
}

#[tokio::test]
async fn a_late_copy_of_an_unknown_attempt_keeps_a_later_refusal_unknown() {
    for second in [
        Fault::code("ValidationException"),
        Fault::canceled(&["None", "ConditionalCheckFailed", "None"]),
    ] {
        let lab = Lab::new().await;
        lab.wire.next(COMMIT, Fault::Late);
        lab.wire.next(COMMIT, second.clone());
        lab.wire.always(lab.settles(), Fault::Reset);
        let error = lab.pay(&lab.idempotency()).await.unwrap_err();
        assert!(error.is_unknown(), "{second:?}: {error:?}");
        assert_eq!(lab.wire.deliver_late().await, [200]);
        assert_eq!(lab.balance("a").await, 10);
    }
}

#[tokio::test]
async fn a_claim_that_landed_before_its_second_attempt_is_released() {
    let lab = Lab::claiming_first().await;
    lab.wire.next("PutItem", Fault::LostReply);
    lab.wire
        .next("PutItem", Fault::code("AccessDeniedException"));
    assert_eq!(
        lab.pay(&lab.idempotency()).await.unwrap_err().kind(),
        ErrorKind::Store
    );
    assert_eq!(lab.record(CALL).await, None);
}

#[tokio::test]
async fn a_claim_whose_second_attempt_never_left_is_sent_again_and_found() {
    let lab = Lab::claiming_first().await;
    lab.wire.next("PutItem", Fault::LostReply);
    lab.wire.next("PutItem", Fault::Refused);
    let paid = lab.pay(&lab.idempotency()).await.unwrap();
    assert_eq!(paid, Done::Completed("paid".to_owned()));
    assert_eq!(lab.balance("a").await, 10);
}

// Reported in: pynamodb/PynamoDB#808, aws/aws-sdk-java-v2#2518, pynamodb#1264, guregu/dynamo#203
#[tokio::test]
async fn transaction_in_progress_and_conflict_are_retried_unlike_a_failed_condition() {
    let in_progress = Fault::code("TransactionInProgressException");
    let conflict = Fault::canceled(&["None", "None", "TransactionConflict"]);
    for fault in [in_progress, conflict] {
        let lab = Lab::new().await;
        let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
        lab.wire.next(COMMIT, fault.clone());
        lab.wire.next(COMMIT, fault);
        assert!(lab.failures(&service, one_payment()).await.is_empty());
        let sent = lab.wire.take_sent();
        let operations: Vec<&str> = sent.iter().map(|sent| sent.operation.as_str()).collect();
        let steps = [Step::Claim, Step::Commit, Step::Commit, Step::Commit];
        assert_eq!(operations, lab.steps(&steps));
        // The same request, under the same client token.
        let commits = &sent[sent.len() - 3..];
        assert_eq!(commits[0].body, commits[1].body);
        assert_eq!(commits[0].body, commits[2].body);
        assert_eq!(lab.balance("a").await, 10);
    }
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    lab.wire.next(
        "TransactWriteItems",
        Fault::canceled(&["None", "ConditionalCheckFailed", "None"]),
    );
    lab.process(&service, one_payment()).await.unwrap();
    let steps = lab.steps(&[Step::Claim, Step::Commit, Step::Settle]);
    assert_eq!(lab.wire.take_operations(), steps);
    assert_eq!(lab.take_outcomes(), ["m-1 failed condition"]);
    assert!(lab.record("m-1").await.is_none());
}

// Reported in: aws/aws-sdk-js-v3#6237, localstack#9040, ministack#559
#[tokio::test]
async fn a_refusal_that_does_not_show_the_record_is_settled_by_reading_it() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    lab.process(&service, one_payment()).await.unwrap();
    lab.wire.take_sent();

    // The request that takes the key.
    lab.wire
        .next(lab.takes_the_key(), lab.key_refused_without_item());
    lab.process(&service, one_payment()).await.unwrap();
    let sent = lab.wire.take_sent();
    assert_eq!(sent.len(), 2);
    assert_eq!(sent[1].operation, "GetItem");
    assert_eq!(sent[1].body["ConsistentRead"], true);

    // The commit: its first attempt landed, its reply was lost, and the second is refused.
    lab.wire.next("TransactWriteItems", Fault::LostReply);
    lab.wire.next(
        "TransactWriteItems",
        Fault::canceled(&["ConditionalCheckFailed", "None", "None"]),
    );
    lab.process(&service, batch([Record::payment("m-2", "p-2")]))
        .await
        .unwrap();
    let steps = [Step::Claim, Step::Commit, Step::Commit, Step::Read];
    assert_eq!(lab.wire.take_operations(), lab.steps(&steps));
    assert_eq!(
        lab.take_outcomes(),
        ["m-1 completed", "m-1 duplicate", "m-2 completed"]
    );
    assert_eq!(lab.balance("a").await, 20);
}

// Reported in: localstack#2745, #3801
#[tokio::test]
async fn an_empty_server_error_after_the_commit_is_not_taken_for_a_failure() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    lab.wire
        .next("TransactWriteItems", Fault::AnswerInstead(500, json!({})));
    assert!(lab.failures(&service, one_payment()).await.is_empty());
    assert_eq!(lab.take_outcomes(), ["m-1 completed"]);
    assert_eq!(lab.balance("a").await, 10);
    assert_eq!(lab.wire.unused_faults(), 0);

    // And before it: nothing was applied, and the next attempt is the one that counts.
    lab.wire
        .next("TransactWriteItems", Fault::Answer(500, json!({})));
    let second = batch([Record::payment("m-2", "p-2")]);
    assert!(lab.failures(&service, second).await.is_empty());
    assert_eq!(lab.take_outcomes(), ["m-2 completed"]);
    assert_eq!(lab.balance("a").await, 20);
}

#[tokio::test]
async fn a_commit_that_only_ever_meets_server_errors_is_settled_by_the_record() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    lab.wire
        .next("TransactWriteItems", Fault::AnswerInstead(500, json!({})));
    lab.wire
        .always("TransactWriteItems", Fault::Answer(500, json!({})));
    // The completed record refuses the release, or is read: it shows that the first attempt landed.
    assert!(lab.failures(&service, one_payment()).await.is_empty());
    assert_eq!(lab.take_outcomes(), ["m-1 completed"]);
    assert_eq!(lab.wire.take_operations().last().unwrap(), lab.settles());
    assert_eq!(lab.balance("a").await, 10);
    assert_eq!(
        lab.record("m-1").await.unwrap()["status"].as_s().unwrap(),
        "COMPLETED"
    );
}
