use aws_config::BehaviorVersion;
use aws_sdk_dynamodb::Client;
use lambda_idempotency::{DynamoDbStore, HandlerError, Idempotency, Key, Message, Transaction};

#[derive(serde::Deserialize, serde::Serialize)]
struct Payment {
    payment_id: String,
    amount: u64,
}

async fn book(message: Message<Payment>) -> Result<Transaction, HandlerError> {
    Ok(Transaction::new().put("payments", &message.body))
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), lambda_runtime::Error> {
    lambda_runtime::tracing::init_default_subscriber();
    let client = Client::new(&aws_config::load_defaults(BehaviorVersion::latest()).await);
    let idempotency = Idempotency::builder(DynamoDbStore::new(client, "idempotency"))
        .consumer("payments")
        .build()?;
    if let Err(error) = idempotency.warm_up().await {
        eprintln!("the first message will open the connection: {error}");
    }
    let service = idempotency.sqs(book).key(Key::body("/payment_id")?);
    lambda_runtime::run(service).await
}
