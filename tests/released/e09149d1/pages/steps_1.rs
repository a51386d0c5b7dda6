use lambda_idempotency::{HandlerError, Message, Transaction};

/// Stands for your payment provider's client.
async fn charge(amount: u64, idempotency_key: String) -> std::io::Result<String> {
    Ok(format!("charge of {amount} under {idempotency_key}"))
}

async fn book(message: Message<u64>) -> Result<Transaction, HandlerError> {
    let amount = message.body;
    let id = message
        .step("charge", async move |key| charge(amount, key).await)
        .await?;
    Ok(Transaction::new().put("charges", serde_json::json!({ "id": id })))
}
