//! The Lambda function behind the queue of orders.

use lambda_idempotency::IdempotencyBuilder;
use orders::environment::{outbox, start, variable, warm_up};
use orders::provider::Provider;
use orders::shop::{self, Tables};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), lambda_runtime::Error> {
    let aws = start().await;
    let outbox = outbox(&aws)?
        .queue("shipping", variable("SHIPPING_URL")?)
        .queue("events", variable("EVENTS_URL")?);
    let provider = Provider {
        client: aws_sdk_dynamodb::Client::new(&aws),
        ledger: variable("CHARGES_TABLE")?,
    };
    let tables = Tables {
        orders: variable("ORDERS_TABLE")?,
        stock: variable("STOCK_TABLE")?,
    };
    let idempotency = shop::idempotency(IdempotencyBuilder::from_env(&aws)?.outbox(outbox))?;
    warm_up(&idempotency).await;
    lambda_runtime::run(shop::service(&idempotency, provider, tables)?).await
}
