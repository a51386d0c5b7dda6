//! The Lambda function behind the queue `shipping`.

use super::environment::{idempotency, start, variable};
use super::warehouse::service;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), lambda_runtime::Error> {
    let aws = start().await;
    lambda_runtime::run(service(idempotency(&aws)?, variable("SHIPMENTS_TABLE")?)?).await
}
