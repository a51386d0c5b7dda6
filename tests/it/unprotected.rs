//! The commit of a message without a key, which only its client token keeps from landing twice.

use lambda_idempotency::{Key, Message, MissingKey, Transaction, Update};

use crate::support::{COMMIT, Fault, Lab, Record, batch};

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
