//! `send` and `send_in_group` take every body that can be serialized, also from generic code.

use lambda_idempotency::{Transaction, TransactionError};
use serde::Serialize;
use serde_json::{Value, json};

fn announce<T: Serialize + ?Sized>(transaction: Transaction, body: &T) -> Transaction {
    transaction.send("events", body)
}

fn book(transaction: Transaction, body: impl Serialize) -> Transaction {
    transaction.send_in_group("events", "account", body)
}

#[test]
fn every_body_is_sent_as_json() -> Result<(), TransactionError> {
    let transaction = announce(Transaction::new().send("events", 1), "text");
    let sent = book(transaction, vec![2.5]).sent::<Value>("events")?;
    assert_eq!(sent, [json!(1), json!("text"), json!([2.5])]);
    Ok(())
}
