//! The wiring. `main` and the tests both use it, so you test the settings that you deploy.

pub mod payments;

use lambda_idempotency::{Error, IdempotencyBuilder, Key, SqsService};

use payments::{Payment, pay};

/// Sets up the function. Two messages with the same `payment_id` are the same payment.
pub fn service(builder: IdempotencyBuilder) -> Result<SqsService<Payment>, Error> {
    // Keep the consumer's name once you have deployed: under another name, every message is new.
    let idempotency = builder.consumer("payments").build()?;
    Ok(idempotency.sqs(pay).key(Key::body("/payment_id")?))
}

/// Returns the full name of a table. template.yaml sets the prefix, so that each stack has its own
/// tables. In tests there is no prefix.
fn table(name: &str) -> String {
    std::env::var("TABLE_PREFIX").unwrap_or_default() + name
}
