use lambda_idempotency::{Event, HandlerError, Idempotency, Message, Transaction};

async fn book(message: Message<serde_json::Value, Event>) -> Result<Transaction, HandlerError> {
    Ok(Transaction::new().put("payments", message.body))
}

async fn serve(idempotency: Idempotency) -> Result<(), lambda_runtime::Error> {
    lambda_runtime::run(idempotency.event(book)).await
}
