//! The Lambda function that runs each minute, and sends what is left in the outbox.

use super::environment::{outbox, start};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), lambda_runtime::Error> {
    let aws = start().await;
    lambda_runtime::run(outbox(&aws)?.relay()).await
}
