//! Steps need a chosen key if the messages come from a queue, because a redrive by SQS changes their ids.

use lambda_idempotency::{ErrorKind, Key, Message};
use serde_json::Value;

use crate::steps::faults::lab;
use crate::support::one_payment;

#[tokio::test]
async fn steps_without_a_chosen_key_fail_before_any_handler_runs() {
    let lab = lab().await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let service = idempotency.sqs(async |_: Message<Value>| Ok(()));
    let error = lab.process(&service, one_payment()).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Configuration);
    for part in ["`Key::body(", "`Key::message_id()`", "deployed", "outbox"] {
        assert!(error.to_string().contains(part), "{error}");
    }
    assert_eq!(lab.wire.count(), 0);

    for service in [
        service.clone().key(Key::body("/id").unwrap()),
        service.key_by(|_| "own".to_owned()),
    ] {
        lab.failures(&service, one_payment()).await;
        assert_eq!(lab.take_outcomes(), ["m-1 completed"]);
    }
}

#[tokio::test]
async fn the_message_id_finds_the_records_of_the_default_key() {
    let lab = lab().await;
    let handler = async |_: Message<Value>| Ok(());
    let with_steps = lab.builder().strict_steps().build().unwrap();
    for (service, outcome) in [
        (lab.idempotency().sqs(handler), "m-1 completed"),
        (
            with_steps.sqs(handler).key(Key::message_id()),
            "m-1 duplicate",
        ),
    ] {
        lab.failures(&service, one_payment()).await;
        assert_eq!(lab.take_outcomes(), [outcome]);
    }
}
