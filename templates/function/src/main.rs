//! The wiring. The tests use `service` too, so you test the settings that you deploy.

// Warns about a builder such as `put_item()` that is neither sent nor added to a transaction.
#![cfg_attr(not(test), warn(unused_results))]

mod payments;
#[cfg(test)]
mod tests;

use aws_config::BehaviorVersion;
use lambda_idempotency::{Error, IdempotencyBuilder, Key, SqsService};

use payments::{Payment, pay};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), lambda_runtime::Error> {
    lambda_runtime::tracing::init_default_subscriber();
    let aws = aws_config::load_defaults(BehaviorVersion::latest()).await;
    let service = service(IdempotencyBuilder::from_env(&aws)?)?;
    // Without Lambda, the program can poll the queue itself.
    #[cfg(feature = "worker")]
    if let Ok(queue_url) = std::env::var("QUEUE_URL") {
        let sqs = aws_sdk_sqs::Client::new(&aws);
        return Ok(service.worker(sqs, queue_url).run().await?);
    }
    lambda_runtime::run(service).await
}

/// Sets up the function. Two messages with the same `payment_id` are the same payment.
fn service(builder: IdempotencyBuilder) -> Result<SqsService<Payment>, Error> {
    // Keep the consumer's name once you have deployed: a rename makes every message look new.
    let idempotency = builder.consumer("payments").build()?;
    Ok(idempotency.sqs(pay).key(Key::body("/payment_id")?))
}

/// Returns the full name of a table. template.yaml sets the prefix, so that each stack has its own
/// tables. In tests there is no prefix.
fn table(name: &str) -> String {
    std::env::var("TABLE_PREFIX").unwrap_or_default() + name
}
