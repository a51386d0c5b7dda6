//! Runs each minute, and sends the messages that a crash has left in the outbox.

use aws_config::BehaviorVersion;
use lambda_idempotency::Outbox;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), lambda_runtime::Error> {
    lambda_runtime::tracing::init_default_subscriber();
    let aws = aws_config::load_defaults(BehaviorVersion::latest()).await;
    lambda_runtime::run(Outbox::from_env(&aws)?.relay()).await
}
