//! Messages that a test of a handler creates.

use std::sync::Mutex;
use std::time::{Duration, SystemTime};

use lambda_idempotency::{HandlerError, Message};

#[test]
fn a_message_of_a_test_has_time_left() {
    let before = SystemTime::now();
    let deadline = Message::new(()).deadline();
    assert!(deadline >= before + Duration::from_secs(30));
    assert!(deadline <= SystemTime::now() + Duration::from_secs(30));
}

#[test]
fn the_deadline_of_a_message_can_be_set() {
    let deadline = SystemTime::UNIX_EPOCH + Duration::from_secs(5);
    let message = Message::new(()).with_deadline(deadline);
    assert_eq!(message.deadline(), deadline);
}

#[test]
fn two_messages_have_different_downstream_keys() {
    let (one, other) = (Message::new(()), Message::new(()));
    assert_ne!(one.downstream_key("ship"), other.downstream_key("ship"));
    assert_eq!(one.downstream_key("ship"), one.downstream_key("ship"));
}

#[test]
fn messages_with_one_key_have_the_same_downstream_keys_in_every_run() {
    let keyed = |key: &str| Message::new(()).with_key(key).downstream_key("ship");
    assert_eq!(keyed("p-1"), keyed("p-1"));
    assert_ne!(keyed("p-1"), keyed("p-2"));
    // A test double may have recorded it.
    assert_eq!(
        keyed("p-1"),
        "ab5e84f594bb88a469bd96a9ac0852a4a025dfd4c4b6551c397762279ce4f389"
    );
    let message = Message::new(()).with_key("p-1");
    assert_ne!(
        message.downstream_key("ship"),
        message.downstream_key("bill")
    );
}

/// Asks for the rate, charges the card, and falls back to the wallet. `calls` gets each step's name.
async fn pay(
    message: &Message<()>,
    calls: &Mutex<Vec<&'static str>>,
    card_times_out: bool,
) -> Result<(), HandlerError> {
    let step = |name: &'static str| {
        message.step(name, async move |_| {
            calls.lock().unwrap().push(name);
            match name {
                "card" if card_times_out => Err("timed out"),
                _ => Ok(()),
            }
        })
    };
    step("rate").await?;
    if step("card").await.is_err() {
        step("wallet").await?;
    }
    step("receipt").await
}

#[tokio::test]
async fn a_message_of_a_test_refuses_a_fallback_until_the_failed_step_has_succeeded() {
    let (message, calls) = (Message::new(()), Mutex::default());
    for _ in 0..2 {
        let refused = pay(&message, &calls, true).await.unwrap_err();
        assert!(refused.to_string().contains("was not begun"), "{refused}");
    }
    pay(&message, &calls, false).await.unwrap();
    let expected = ["rate", "card", "rate", "card", "rate", "card", "receipt"];
    assert_eq!(*calls.lock().unwrap(), expected);
}
