//! The commit of a message without a key, which only its client token keeps from landing twice.

use std::time::Duration;

use lambda_idempotency::{Clock as _, Key, Message, MissingKey, Transaction, Update};

use crate::support::{Bank, COMMIT, Fault, Lab, Record, batch};

#[tokio::test]
async fn a_single_write_whose_reply_is_lost_is_applied_once() {
    let lab = Lab::new().await;
    let account = Update::of(&lab.tables.accounts).key("id", "a");
    let deposit = move |message: Message<u32>| {
        let deposit = account.clone().increment("balance", message.body);
        std::future::ready(Ok(Transaction::new().write(deposit)))
    };
    let service = lab.idempotency().sqs(deposit);
    let service = service
        .key(Key::attribute("Missing"))
        .missing_key(MissingKey::RunUnprotected);
    for operation in [COMMIT, "UpdateItem"] {
        lab.wire.next(operation, Fault::LostReply);
    }
    let one = batch([Record::new("m-1", 10)]);
    assert!(lab.failures(&service, one).await.is_empty());
    assert_eq!((lab.balance("a").await, lab.records().await), (10, 0));
    assert_eq!(lab.wire.take_operations(), [COMMIT; 2]);
    assert_eq!(lab.take_outcomes(), ["m-1 unprotected key"]);
}

#[tokio::test]
async fn a_commit_outlasts_an_outage_of_minutes_while_its_client_token_holds() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    let service = service
        .key(Key::attribute("Missing"))
        .missing_key(MissingKey::RunUnprotected);
    let started = lab.clock.now();
    let after = |minutes: u64| started + Duration::from_mins(minutes);
    lab.wire.next(COMMIT, Fault::LostReply);
    lab.wire.until(after(2), COMMIT, Fault::Refused);
    let one = batch([Record::payment("m", "p")]);
    lab.process_until(after(15), &service, one).await.unwrap();
    assert_eq!(lab.take_outcomes(), ["m unprotected key"]);
    assert_eq!(lab.balance("a").await, 10);
}
