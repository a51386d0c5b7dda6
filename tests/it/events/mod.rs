//! Events that come one at a time, from the payload of an invocation to its response.

mod bad_input;
mod compared;
mod failures;
mod keys;
mod pipes;
mod reports;
mod senders;
mod sources;
mod table_changes;

use std::time::Duration;

use lambda_idempotency::{
    Clock as _, Error, Event, EventJson, EventService, Handler, HandlerError, Message, Transaction,
};
use serde_json::{Value, json};

use crate::support::{Lab, Payment, Tables, context, pay};

/// Reads an event of the repository.
pub fn file(name: &str) -> Value {
    let file = format!("{}/events/single/{name}.json", env!("CARGO_MANIFEST_DIR"));
    let text = std::fs::read_to_string(&file).unwrap_or_else(|error| panic!("{file}: {error}"));
    serde_json::from_str(&text).unwrap()
}

/// Returns the payload of a payment of 10 into the account `a`.
fn payment(id: &str) -> Value {
    json!({ "id": id, "account": "a", "amount": 10 })
}

/// Returns the record of a notification of SNS with this payment.
fn notification(message_id: &str, payment_id: &str) -> Value {
    let mut record = file("sns")["Records"][0].take();
    record["Sns"]["MessageId"] = message_id.into();
    record["Sns"]["Message"] = payment(payment_id).to_string().into();
    record
}

/// Pays, and returns the id of the payment.
fn bank(tables: &Tables) -> impl Handler<Payment, Event> + use<> {
    let tables = tables.clone();
    move |message: Message<Payment, Event>| {
        let transaction = pay(&tables, &message.body).returning(message.body.id);
        async move { Ok::<Transaction<String>, HandlerError>(transaction) }
    }
}

/// Invokes the function with this payload for 30 s, and returns its response.
pub async fn invoke<B>(
    lab: &Lab,
    service: &EventService<B>,
    payload: impl ToString,
) -> Result<Value, Error>
where
    B: Send + 'static,
{
    let event: EventJson = serde_json::from_str(&payload.to_string()).unwrap();
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let response = service.process(event, &context(deadline)).await?;
    // As Lambda gets it.
    Ok(serde_json::from_str(&serde_json::to_string(&response).unwrap()).unwrap())
}
