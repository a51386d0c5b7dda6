//! The sample function: takes payments from a queue and books each one once.
//!
//! A message is `{"payment_id": "p-1", "account": "1042", "amount": 4000}`. One transaction puts
//! the payment into a table of payments, adds its amount to the account's balance, and marks the
//! message as done. A message that is delivered again, sent twice or redriven from a dead-letter
//! queue then changes nothing.
//!
//! - [`Payment`] is the message, [`Payments`] handles it, [`service`] wraps the two for Lambda.
//! - [`Settings`] come from environment variables.
//! - [`Provider`] charges a customer outside DynamoDB, if `CHARGES_TABLE` is set. The call is a step, so
//!   its result is kept with the message.
//! - [`Simulate`] lets a message fail on purpose, for demonstrations.
//! - `tests/every_fault.rs` tries it all under every fault, and checks the balances.

mod provider;
mod settings;
mod simulate;

use std::num::NonZeroU64;

use aws_sdk_dynamodb::Client;
use lambda_idempotency::{
    Delivery, DynamoDbStore, Envelope, Error, Handler, HandlerError, Idempotency,
    IdempotencyBuilder, Key, Message, SqsService, Transaction, Update,
};
use serde::{Deserialize, Serialize};

pub use provider::Provider;
pub use settings::{Settings, SettingsError};
pub use simulate::{Simulate, exit_after_simulated_commit};

/// The body of a message, and the item that it becomes in the table of payments.
#[derive(Debug, Deserialize, Serialize)]
pub struct Payment {
    /// The name of the payment, the same however often it is sent. It is `payment_id` in the
    /// message, and `id`, the partition key, in the table.
    #[serde(rename(deserialize = "payment_id"))]
    pub id: String,
    /// The account that the amount goes to.
    pub account: String,
    /// The amount in cents. Zero, a negative number or a fraction is refused when the body is
    /// decoded.
    pub amount: NonZeroU64,
    /// A failure to simulate.
    #[serde(default, skip_serializing)]
    pub simulate: Option<Simulate>,
    /// The number of receives that simulate it, from the first one on; every receive if absent.
    #[serde(default, skip_serializing)]
    pub simulate_receives: Option<u32>,
}

/// The result that is stored with the finished message, for anyone who asks about the payment
/// again.
#[derive(Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct Receipt {
    /// The payment's id.
    pub payment_id: String,
    /// The account that was credited.
    pub account: String,
    /// The amount in cents.
    pub amount: NonZeroU64,
    /// The provider's id of the charge, if there is a provider.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub charge_id: Option<String>,
}

/// Handles payments: returns the writes for a payment, and leaves the writing to the library.
#[derive(Clone, Debug)]
pub struct Payments {
    /// The table that each payment is put into. Partition key: `id`, a string.
    pub payments_table: String,
    /// The table of balances. Partition key: `id`, a string; `balance` is a number of cents.
    pub accounts_table: String,
    /// The provider that charges each payment before it is booked.
    pub provider: Option<Provider>,
}

impl Handler<Payment> for Payments {
    type Output = Transaction<Receipt>;

    async fn handle(
        &self,
        message: Message<Payment>,
    ) -> Result<Transaction<Receipt>, HandlerError> {
        let payment = &message.body;
        let charge_id = match &self.provider {
            None => None,
            // The result is kept, so the next delivery does not charge again.
            Some(provider) => {
                let charge = message.step("charge", |key| provider.charge(payment, key));
                Some(charge.await?)
            }
        };
        let transaction = Transaction::new()
            .put(&self.payments_table, payment)
            .write(self.add_to_balance(payment))
            .returning(Receipt {
                payment_id: payment.id.clone(),
                account: payment.account.clone(),
                amount: payment.amount,
                charge_id,
            });
        if let Some(failure) = payment.failure_on(message.delivery().receive_count()) {
            failure.act_out(message.delivery()).await?;
        }
        Ok(transaction)
    }
}

impl Payment {
    /// Returns the failure to simulate on this receive. The first receive is 1.
    fn failure_on(&self, receive: Option<u32>) -> Option<Simulate> {
        let is_over = match (receive, self.simulate_receives) {
            (Some(receive), Some(last)) => receive > last,
            _ => false,
        };
        if is_over { None } else { self.simulate }
    }
}

impl Payments {
    /// Adds to the balance. It must not happen twice, which the transaction with the record
    /// prevents.
    fn add_to_balance(&self, payment: &Payment) -> Update {
        Update::of(&self.accounts_table)
            .key("id", &payment.account)
            .add("balance :amount")
            .value(":amount", payment.amount)
    }
}

/// Sets the library up as this function uses it. Add an observer or a clock, then build it.
pub fn idempotency(client: Client, settings: &Settings) -> IdempotencyBuilder {
    let store = DynamoDbStore::new(client, &settings.idempotency_table);
    configure(Idempotency::builder(store), settings)
}

/// Sets what this function sets. A test starts from the builder of its sandbox instead.
pub fn configure(builder: IdempotencyBuilder, settings: &Settings) -> IdempotencyBuilder {
    let builder = builder
        .consumer("payments")
        .retention(settings.retention)
        // So that payments of one batch can share a transaction.
        .key_attributes(&settings.payments_table, ["id"]);
    match settings.charges_table {
        Some(_) => builder.strict_steps(),
        None => builder,
    }
}

/// Creates the service that `lambda_runtime::run` takes.
///
/// The key is the payment's id and not the message's, because a producer that sends a payment
/// twice, or a redrive, creates a new message. Another payment under a used id fails as a
/// mismatch. Plain messages, SNS notifications and EventBridge events may be mixed.
///
/// The client is for the provider's ledger, if the settings name one.
///
/// # Errors
///
/// None that input could cause: only if the key's JSON pointer were wrong.
pub fn service(
    idempotency: &Idempotency,
    settings: &Settings,
    client: &Client,
) -> Result<SqsService<Payment>, Error> {
    let payments = Payments {
        payments_table: settings.payments_table.clone(),
        accounts_table: settings.accounts_table.clone(),
        provider: (settings.charges_table.as_ref())
            .map(|ledger| Provider::new(client.clone(), ledger)),
    };
    let service = idempotency
        .sqs(payments)
        .key(Key::body("/payment_id")?)
        .envelope(Envelope::Detect)
        .skip_if(is_s3_test_event);
    Ok(match settings.group_linger {
        Some(linger) => service.group(linger),
        None => service,
    })
}

/// Returns whether this is the event that S3 sends when a bucket's notifications are set up. It
/// needs no work.
fn is_s3_test_event(delivery: &Delivery) -> bool {
    // An acknowledged message is gone. The members therefore decide, not a text that occurs
    // somewhere in it.
    serde_json::from_str::<serde_json::Value>(delivery.body()).is_ok_and(|body| {
        let says = |name, text| body.get(name).and_then(|value| value.as_str()) == Some(text);
        says("Service", "Amazon S3") && says("Event", "s3:TestEvent")
    })
}

#[cfg(test)]
mod tests {
    use aws_sdk_dynamodb::types::AttributeValue;
    use serde_json::{Value, json};

    use super::*;

    fn payments() -> Payments {
        Payments {
            payments_table: "payments".to_owned(),
            accounts_table: "accounts".to_owned(),
            provider: None,
        }
    }

    fn message(body: Value) -> Result<Message<Payment>, serde_json::Error> {
        serde_json::from_value(body).map(Message::new)
    }

    #[tokio::test]
    async fn a_payment_is_recorded_and_added_to_its_account() -> Result<(), HandlerError> {
        let body = json!({ "payment_id": "p-1", "account": "1042", "amount": 4000 });

        let transaction = payments().handle(message(body)?).await?;

        transaction.validate()?;
        assert_eq!(
            transaction.items::<Value>("payments")?,
            [json!({ "id": "p-1", "account": "1042", "amount": 4000 })]
        );
        let update = transaction
            .writes()
            .iter()
            .find(|write| write.table() == "accounts")
            .and_then(|write| write.action().update())
            .expect("an update of the account");
        assert_eq!(update.key()["id"], AttributeValue::S("1042".to_owned()));
        let values = update.expression_attribute_values().expect("values");
        assert_eq!(values[":amount"], AttributeValue::N("4000".to_owned()));
        assert_eq!(
            serde_json::to_value(transaction.result())?,
            json!({ "payment_id": "p-1", "account": "1042", "amount": 4000 })
        );
        Ok(())
    }

    #[test]
    fn an_amount_is_a_positive_whole_number_of_cents() {
        for amount in [
            json!(0),
            json!(-4000),
            json!(40.5),
            json!("4000"),
            Value::Null,
        ] {
            let body = json!({ "payment_id": "p-1", "account": "1042", "amount": amount });
            assert!(message(body).is_err(), "{amount} was taken");
        }
    }

    #[tokio::test]
    async fn a_simulated_error_writes_nothing() -> Result<(), HandlerError> {
        let body = json!({
            "payment_id": "p-1", "account": "1042", "amount": 4000, "simulate": "error",
        });
        assert!(payments().handle(message(body)?).await.is_err());
        Ok(())
    }

    #[tokio::test]
    async fn a_failure_that_ends_the_process_is_refused_unless_it_is_allowed()
    -> Result<(), HandlerError> {
        for failure in ["stall", "exit-before-commit", "exit-after-commit"] {
            let body = json!({
                "payment_id": "p-1", "account": "1042", "amount": 4000, "simulate": failure,
            });
            let error = payments().handle(message(body)?).await.expect_err(failure);
            assert!(error.to_string().contains("SIMULATE_FAILURES"), "{error}");
        }
        Ok(())
    }

    #[test]
    fn a_failure_can_be_limited_to_the_first_receives() -> Result<(), HandlerError> {
        let body = |receives: Value| {
            json!({
                "payment_id": "p-1", "account": "1042", "amount": 4000,
                "simulate": "error", "simulate_receives": receives,
            })
        };
        let twice = message(body(json!(2)))?.body;
        let always = message(body(Value::Null))?.body;
        for (receive, is_twice) in [
            (Some(1), true),
            (Some(2), true),
            (Some(3), false),
            (None, true),
        ] {
            assert_eq!(twice.failure_on(receive).is_some(), is_twice, "{receive:?}");
            assert!(always.failure_on(receive).is_some(), "{receive:?}");
        }
        Ok(())
    }

    #[test]
    fn only_the_test_event_of_s3_is_skipped() -> Result<(), Box<dyn std::error::Error>> {
        let test_event = json!({
            "Service": "Amazon S3", "Event": "s3:TestEvent", "Time": "2026-01-01T00:00:00.000Z",
            "Bucket": "receipts", "RequestId": "R1", "HostId": "H1",
        });
        let mentions_it = json!({
            "payment_id": "p-1", "account": "1042", "amount": 4000, "note": "s3:TestEvent",
        });
        for (body, is_skipped) in [
            (test_event.to_string(), true),
            (mentions_it.to_string(), false),
            (r#"["Amazon S3", "s3:TestEvent"]"#.to_owned(), false),
            ("s3:TestEvent".to_owned(), false),
        ] {
            let record = json!({ "messageId": "m-1", "body": body }).to_string();
            let delivery = Delivery::from_json(&record)?;
            assert_eq!(is_s3_test_event(&delivery), is_skipped, "{body}");
        }
        Ok(())
    }
}
