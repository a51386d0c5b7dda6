//! `Debug` shows the kind of a thing, and nothing that the user put into it.

use aws_sdk_dynamodb::types::{Delete, TransactWriteItem};
use lambda_idempotency::internal::{
    ClaimRequest, CommitRequest, Completion, CompletionCondition, Failure, FencingToken,
    Fingerprint, Lease, Moment, Record, ReleaseRequest, Status, StoreError,
};
use lambda_idempotency::{Key, Write};

use crate::support::{Bank, Lab, Record as Message, batch, text};

/// Not hexadecimal, so that no random table name contains it by chance.
const SECRET: &str = "secret-pin";

#[track_caller]
fn shows(shown: &str, parts: &[&str]) {
    for part in parts {
        assert!(shown.contains(part), "{part:?} in {shown}");
    }
    assert!(!shown.contains("secret"), "{shown}");
}

#[test]
fn a_record_shows_its_holder_its_lease_and_the_size_of_its_result() {
    let mut record = Record::new(Status::InProgress);
    record.token = Some(FencingToken::new("token-1"));
    record.lease = Some(Lease::until_millis(5_000));
    record.expiration = Some(300);
    record.data = Some(SECRET.to_owned());
    record.fingerprint = Some(Fingerprint::new("print-1"));
    let parts = ["Record", "InProgress", "token-1", "5000", "300", "print-1"];
    shows(&format!("{record:?}"), &parts);
    shows(&format!("{record:?}"), &["data_bytes: Some(10)"]);
}

#[test]
fn requests_show_their_sender_and_not_their_contents() {
    let token = || FencingToken::new("token-1");
    let now = Moment {
        seconds: 7,
        millis: 7_500,
    };
    let claim = ClaimRequest::new(SECRET, token(), Lease::until_millis(9_000), 300, now);
    shows(
        &format!("{claim:?}"),
        &["ClaimRequest", "token-1", "9000", "7500"],
    );
    let mut completion = Completion::new(SECRET, token(), 300, CompletionCondition::Held);
    completion.data = Some(SECRET.to_owned());
    let shown = format!("{completion:?}");
    shows(&shown, &["Completion", "token-1", "300", "Held"]);
    let delete = Delete::builder()
        .table_name("payments")
        .key("id", text(SECRET))
        .build()
        .unwrap();
    let delete = Write::from(TransactWriteItem::builder().delete(delete).build());
    let commit = CommitRequest::new(Some(completion), "client-1", vec![delete]);
    let parts = [
        "CommitRequest",
        &shown,
        "client-1",
        "delete on \"payments\"",
    ];
    shows(&format!("{commit:?}"), &parts);
    let release = ReleaseRequest::new(SECRET, token());
    shows(&format!("{release:?}"), &["ReleaseRequest", "token-1"]);
}

#[test]
fn a_store_error_shows_its_meaning_and_all_its_sources() {
    let error = StoreError::new(Failure::Throttled, "the claim failed").with_source("too fast");
    let parts = ["Throttled", "the claim failed", "too fast"];
    shows(&format!("{error:?}"), &parts);
}

#[tokio::test]
async fn a_batch_a_store_a_builder_and_a_service_show_how_they_are_set() {
    let record = Message::new("m-1", SECRET);
    shows(&format!("{:?}", batch([record])), &["SqsBatch", "1"]);
    let lab = Lab::new().await;
    let store = lab.store();
    let parts = ["DynamoDbStore", &lab.tables.records, "60s"];
    shows(&format!("{store:?}"), &parts);
    let builder = lab.builder();
    shows(&format!("{builder:?}"), &["IdempotencyBuilder", "tests"]);
    let service = lab
        .idempotency()
        .sqs(Bank(lab.tables.clone()))
        .key(Key::body("/id").unwrap())
        .concurrency(7);
    let shown = format!("{service:?}");
    shows(&shown, &["SqsService", "concurrency: 7", "tests", "/id"]);
    let service = service.key_by(|payment| payment.id.clone());
    shows(&format!("{service:?}"), &["a function of the body"]);
}
