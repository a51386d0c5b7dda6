//! The wiring. The binaries and the tests both use it, so you test the settings that you deploy.
//!
//! Keep the consumers' names once you have deployed: under another name, every message is new.

pub mod orders;
pub mod provider;
pub mod warehouse;

use lambda_idempotency::{Error, IdempotencyBuilder, Key, Outbox, SqsService};

use orders::{Order, Shop};
use provider::Provider;
use warehouse::{Parcel, ship};

/// Sets up the first function. Two messages with the same `order_id` are the same order.
pub fn orders_service(
    builder: IdempotencyBuilder,
    outbox: Outbox,
    shipping_url: &str,
    provider: impl Provider,
) -> Result<SqsService<Order>, Error> {
    let builder = builder.outbox(outbox.queue("shipping", shipping_url));
    let idempotency = builder.consumer("orders").strict_steps().build()?;
    let shop = Shop {
        idempotency: idempotency.clone(),
        provider,
    };
    // A different order under a used id fails. If your producer's retries differ in a field such as
    // a timestamp, use `fingerprint_at` to name the fields that count.
    let service = idempotency.sqs(shop).key(Key::body("/order_id")?);
    Ok(service.fingerprint_body())
}

/// Sets up the second function. It needs a key too, because the outbox can send a message twice.
pub fn warehouse_service(builder: IdempotencyBuilder) -> Result<SqsService<Parcel>, Error> {
    let idempotency = builder.consumer("warehouse").build()?;
    Ok(idempotency.sqs(ship).key(Key::body("/order_id")?))
}

/// Returns the full name of a table. template.yaml sets the prefix, so that each stack has its own
/// tables. In tests there is no prefix.
fn table(name: &str) -> String {
    std::env::var("TABLE_PREFIX").unwrap_or_default() + name
}
