//! The Lambda function behind the queue of orders.

use super::environment::{idempotency, outbox, start, variable};
use super::provider::Provider;
use super::shop::{Tables, service};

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
    let builder = idempotency(&aws)?.outbox(outbox);
    lambda_runtime::run(service(builder, provider, tables)?).await
}
