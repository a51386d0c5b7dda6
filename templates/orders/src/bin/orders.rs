use app::provider::StandIn;
use aws_config::BehaviorVersion;
use lambda_idempotency::{IdempotencyBuilder, Outbox};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), lambda_runtime::Error> {
    lambda_runtime::tracing::init_default_subscriber();
    let aws = aws_config::load_defaults(BehaviorVersion::latest()).await;
    let (builder, outbox) = (IdempotencyBuilder::from_env(&aws)?, Outbox::from_env(&aws)?);
    let url = std::env::var("SHIPPING_URL").map_err(|_| "SHIPPING_URL is not set")?;
    lambda_runtime::run(app::orders_service(builder, outbox, &url, StandIn)?).await
}
