//! The Lambda function behind the queue `shipping`.

use lambda_idempotency::IdempotencyBuilder;
use orders::environment::{start, variable, warm_up};
use orders::warehouse;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), lambda_runtime::Error> {
    let aws = start().await;
    let idempotency = warehouse::idempotency(IdempotencyBuilder::from_env(&aws)?)?;
    warm_up(&idempotency).await;
    let shipments = variable("SHIPMENTS_TABLE")?;
    lambda_runtime::run(warehouse::service(&idempotency, shipments)).await
}
