use lambda_idempotency::stream::KinesisRecord;
use lambda_idempotency::{HandlerError, Idempotency, Message, Transaction};

async fn book(
    message: Message<serde_json::Value, KinesisRecord>,
) -> Result<Transaction, HandlerError> {
    Ok(Transaction::new().put("payments", message.body))
}

async fn serve(idempotency: Idempotency) -> Result<(), lambda_runtime::Error> {
    lambda_runtime::run(idempotency.kinesis(book).park_permanent("parked")).await
}
