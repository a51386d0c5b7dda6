//! The setup that the three programs share. A missing variable is an error that names it.

use aws_config::{BehaviorVersion, SdkConfig};
use aws_sdk_dynamodb::Client;
use lambda_idempotency::{Idempotency, Outbox};

/// Starts the log, and loads the settings for AWS.
pub async fn start() -> SdkConfig {
    lambda_runtime::tracing::init_default_subscriber();
    aws_config::load_defaults(BehaviorVersion::latest()).await
}

/// Reads a variable that the template sets.
pub fn variable(name: &str) -> Result<String, String> {
    std::env::var(name).map_err(|_| format!("the environment variable {name} is not set"))
}

/// Connects to DynamoDB. The first TLS handshake of a small function is slow, and would use up the time of a message.
pub async fn warm_up(idempotency: &Idempotency) {
    if let Err(error) = idempotency.warm_up().await {
        lambda_runtime::tracing::warn!("the first message will open the connection: {error}");
    }
}

/// Returns the outbox in `OUTBOX_TABLE`.
pub fn outbox(aws: &SdkConfig) -> Result<Outbox, String> {
    let dynamodb = Client::new(aws);
    let sqs = aws_sdk_sqs::Client::new(aws);
    Ok(Outbox::new(dynamodb, sqs, variable("OUTBOX_TABLE")?))
}
