use aws_config::BehaviorVersion;
use aws_sdk_dynamodb::Client;
use lambda_idempotency::{DynamoDbStore, HandlerError, Idempotency, Key, Message, Transaction};

#[derive(serde::Deserialize, serde::Serialize)]
struct Payment {
    payment_id: String,
    amount: u64,
}

async fn book(message: Message<Payment>) -> Result<Transaction, HandlerError> {
    Ok(Transaction::new().put("payments", &message.body)) // takes effect once
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), lambda_runtime::Error> {
    let client = Client::new(&aws_config::load_defaults(BehaviorVersion::latest()).await);
    let store = DynamoDbStore::new(client, "idempotency"); // partition key `id`; of `payments`: `payment_id`
    let idempotency = Idempotency::builder(store).consumer("payments").build()?;
    lambda_runtime::run(idempotency.sqs(book).key(Key::body("/payment_id")?)).await
}
