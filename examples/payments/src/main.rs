//! The Lambda function.

use aws_config::BehaviorVersion;
use aws_sdk_dynamodb::Client;
use lambda_idempotency::{EmbeddedMetrics, SqsRetries};
use payments::Settings;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), lambda_runtime::Error> {
    lambda_runtime::tracing::init_default_subscriber();
    let settings = Settings::from_env()?;
    let aws = aws_config::load_defaults(BehaviorVersion::latest()).await;
    let client = Client::new(&aws);
    let idempotency = payments::idempotency(client.clone(), &settings)
        .observer(EmbeddedMetrics::new(&settings.metrics_namespace).service("payments"))
        // For the end-to-end tests only; your own function does not need it.
        .observer(payments::exit_after_simulated_commit)
        .build()?;
    // The first TLS handshake of a small function is slow. Here it does not use up the time of a message.
    if let Err(error) = idempotency.warm_up().await {
        lambda_runtime::tracing::warn!("the first message will open the connection: {error}");
    }
    let mut service = payments::service(&idempotency, &settings, &client)?;
    if settings.retry_control {
        service = service.retries(SqsRetries::new(aws_sdk_sqs::Client::new(&aws)));
    }
    lambda_runtime::run(service).await
}
