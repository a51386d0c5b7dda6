//! What identifies a message that has no key, and what a record keeps of a payload.

use std::sync::mpsc::{self, Receiver};

use lambda_idempotency::{Claim, Handler, HandlerError, Message, MissingKey, Source};
use serde_json::Value;

use crate::support::{Bank, Lab, Record, batch, one_payment};

/// Two messages, which are both delivered twice.
const IDS: [&str; 4] = ["m-1", "m-2", "m-1", "m-2"];

/// Returns a handler that charges and then fails, and the downstream keys of its charges.
fn charging<S: Source>() -> (impl Handler<Value, S>, Receiver<String>) {
    let (charge, keys) = mpsc::channel();
    let handler = move |message: Message<Value, S>| {
        charge.send(message.downstream_key("charge")).unwrap();
        async { Err::<(), _>(HandlerError::from("not now")) }
    };
    (handler, keys)
}

fn assert_one_key_for_each_message(keys: &Receiver<String>) {
    let keys: Vec<_> = keys.try_iter().collect();
    assert_ne!(keys[0], keys[1]);
    assert_eq!(keys[..2], keys[2..]);
}

#[tokio::test]
async fn messages_without_a_key_have_downstream_keys_of_their_own_at_every_delivery() {
    let lab = Lab::new().await;
    for (claim, missing_key) in [
        (lab.mode.claim(), MissingKey::RunUnprotected),
        (Claim::ByVersion, MissingKey::default()),
    ] {
        let (handler, keys) = charging();
        let service = lab.builder().claim(claim).build().unwrap().sqs(handler);
        let service = service.key_by(|_| None).missing_key(missing_key);
        for id in IDS {
            let failures = lab.failures(&service, batch([Record::new(id, 1)])).await;
            assert_eq!(failures, [id]);
        }
        assert_one_key_for_each_message(&keys);
    }
}

#[cfg(feature = "event")]
#[tokio::test]
async fn events_without_a_key_have_downstream_keys_of_their_own_at_every_delivery() {
    let (lab, (handler, keys)) = (Lab::new().await, charging());
    let idempotency = lab.builder().claim(Claim::ByVersion).build().unwrap();
    let service = idempotency.event(handler).key_by(|_| None);
    for id in IDS {
        let ended = crate::events::invoke(&lab, &service, super::event_bridge(id)).await;
        ended.unwrap_err();
    }
    assert_one_key_for_each_message(&keys);
}

#[tokio::test]
async fn a_record_has_a_fingerprint_only_if_one_is_needed() {
    for is_asked_for in [false, true] {
        let lab = Lab::new().await;
        let mut service = lab.idempotency().sqs(Bank(lab.tables.clone()));
        if is_asked_for {
            service = service.fingerprint_body();
        }
        assert!(lab.failures(&service, one_payment()).await.is_empty());
        let record = lab.record("m-1").await.unwrap();
        assert_eq!(record.contains_key("validation"), is_asked_for);
    }
}
