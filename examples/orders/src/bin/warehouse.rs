//! The Lambda function behind the queue `shipping`.

use orders::environment::{builder, start, variable, warm_up};
use orders::warehouse;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), lambda_runtime::Error> {
    let aws = start().await;
    let idempotency = warehouse::idempotency(builder(&aws)?)?;
    warm_up(&idempotency).await;
    let shipments = variable("SHIPMENTS_TABLE")?;
    lambda_runtime::run(warehouse::service(&idempotency, shipments)).await
}
