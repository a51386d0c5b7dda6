use http::StatusCode;
use lambda_idempotency::http::{HttpRequest, Reply, Scope};
use lambda_idempotency::{HandlerError, Idempotency, Transaction};

async fn accept(
    request: HttpRequest<serde_json::Value>,
) -> Result<Transaction<Reply>, HandlerError> {
    let reply = Reply::json(StatusCode::CREATED, &request.body)?;
    Ok(Transaction::new()
        .put("payments", &request.body)
        .returning(reply))
}

async fn serve(idempotency: Idempotency) -> Result<(), lambda_http::Error> {
    lambda_http::run(idempotency.http(accept).scope(Scope::authorizer())).await
}
