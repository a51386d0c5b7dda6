use aws_config::BehaviorVersion;
use lambda_idempotency::IdempotencyBuilder;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), lambda_runtime::Error> {
    lambda_runtime::tracing::init_default_subscriber();
    let aws = aws_config::load_defaults(BehaviorVersion::latest()).await;
    lambda_runtime::run(app::service(IdempotencyBuilder::from_env(&aws)?)?).await
}
