use lambda_idempotency_testing::{DynamoDb, TestError, create_table};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), TestError> {
    let store = DynamoDb::embedded()?;
    let client = store.client(store.http()).await;
    create_table(&client, "idempotency", &["id"]).await?;
    create_table(&client, "payments", &["payment_id"]).await?;
    println!("export AWS_ENDPOINT_URL_DYNAMODB={}", store.endpoint());
    std::future::pending().await
}
