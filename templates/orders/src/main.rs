//! The wiring. One binary serves all three functions, and `FUNCTION` in template.yaml selects one.
//!
//! Keep the consumer names once you have deployed: under a different name, every message is new.

// Warns about a builder such as `put_item()` that is neither sent nor added to a transaction.
#![cfg_attr(not(test), warn(unused_results))]

mod orders;
mod provider;
#[cfg(test)]
mod tests;
mod warehouse;
#[cfg(feature = "worker")]
mod worker;

use aws_config::BehaviorVersion;
use lambda_idempotency::{Error, IdempotencyBuilder, Key, Outbox, SqsService};
use lambda_runtime::run;

use orders::{Order, Shop};
use provider::{Provider, StandIn};
use warehouse::{Parcel, ship};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), lambda_runtime::Error> {
    lambda_runtime::tracing::init_default_subscriber();
    let aws = aws_config::load_defaults(BehaviorVersion::latest()).await;
    match variable("FUNCTION")?.as_str() {
        "orders" => {
            let outbox = Outbox::from_env(&aws)?.queue("shipping", variable("SHIPPING_URL")?);
            let builder = IdempotencyBuilder::from_env(&aws)?.outbox(outbox);
            run(orders_service(builder, StandIn)?).await
        }
        "warehouse" => run(warehouse_service(IdempotencyBuilder::from_env(&aws)?)?).await,
        "relay" => run(Outbox::from_env(&aws)?.relay()).await,
        #[cfg(feature = "worker")]
        "worker" => worker::run(&aws).await,
        other => Err(format!("FUNCTION is {other}, which this program does not know").into()),
    }
}

/// Sets up the first function. Two messages with the same `order_id` are the same order.
fn orders_service(
    builder: IdempotencyBuilder,
    provider: impl Provider,
) -> Result<SqsService<Order>, Error> {
    let idempotency = builder.consumer("orders").strict_steps().build()?;
    let shop = Shop {
        idempotency: idempotency.clone(),
        provider,
    };
    Ok(idempotency.sqs(shop).key(Key::body("/order_id")?))
}

/// Sets up the second function. The outbox can send a message twice, with the same `order_id`.
fn warehouse_service(builder: IdempotencyBuilder) -> Result<SqsService<Parcel>, Error> {
    let idempotency = builder.consumer("warehouse").build()?;
    Ok(idempotency.sqs(ship).key(Key::body("/order_id")?))
}

/// Returns the full name of a table. template.yaml sets the prefix, so that each stack has its own
/// tables. In tests there is no prefix.
fn table(name: &str) -> String {
    std::env::var("TABLE_PREFIX").unwrap_or_default() + name
}

fn variable(name: &str) -> Result<String, String> {
    std::env::var(name).map_err(|_| format!("{name} is not set: add it in template.yaml"))
}
