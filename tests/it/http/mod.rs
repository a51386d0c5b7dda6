//! HTTP requests with an `Idempotency-Key`.

mod answers;
mod bad_input;
mod deployments;
pub mod gateways;
mod guards;
mod held_claims;
mod keys;
mod methods;
mod nested_runs;
mod owners;
mod replies;
mod retry_after;
mod routers;
mod servers;
mod uploads;
mod webhooks;

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use lambda_idempotency::http::{HttpRequest, HttpService, Reply, RequestParts, Scope};
use lambda_idempotency::{Handler, HandlerError, Idempotency, Transaction};
use serde_json::{Value, json};

use crate::support::{Lab, Payment, Tables, pay};

/// Answers each payment with 201, a public header, a cookie and the payment.
#[derive(Clone)]
struct Bank(Tables);

impl Handler<Payment, RequestParts> for Bank {
    type Output = Transaction<Reply>;

    async fn handle(
        &self,
        request: HttpRequest<Payment>,
    ) -> Result<Transaction<Reply>, HandlerError> {
        Ok(pay(&self.0, &request.body).returning(receipt(&request.body)))
    }
}

fn receipt(payment: &Payment) -> Reply {
    Response::builder()
        .status(StatusCode::CREATED)
        .header("content-type", "application/json")
        .header("location", format!("/payments/{}", payment.id))
        .header("set-cookie", "session=secret")
        .header("x-request", "1")
        .body(json!({ "paid": payment.amount }).to_string())
        .unwrap()
        .into()
}

/// Wraps the bank for clients that a header names.
fn bank(lab: &Lab, idempotency: &Idempotency) -> HttpService<Payment> {
    let scope = Scope::header("x-client").unwrap();
    idempotency.http(Bank(lab.tables.clone())).scope(scope)
}

/// Creates the request of client `c-1` to pay 10 from the account `a`, under this key.
pub fn request(key: &str) -> Request<String> {
    request_for(key, "c-1", 10)
}

pub fn request_for(key: &str, client: &str, amount: u64) -> Request<String> {
    let payment = json!({ "id": format!("{client}-{key}"), "account": "a", "amount": amount });
    Request::post("/payments")
        .header("idempotency-key", key)
        .header("x-client", client)
        .body(payment.to_string())
        .unwrap()
}

pub fn with_query(query: &str) -> Request<String> {
    let mut request = request("k");
    *request.uri_mut() = format!("/payments?{query}").parse().unwrap();
    request
}

/// Returns the status and the `code` of a problem.
pub fn problem(response: &Response<Bytes>) -> (u16, String) {
    let content_type = &response.headers()["content-type"];
    assert_eq!(content_type, "application/problem+json");
    let problem: Value = serde_json::from_slice(response.body()).unwrap();
    assert_eq!(problem["status"], response.status().as_u16());
    assert!(problem["detail"].as_str().unwrap().len() > 20, "{problem}");
    let code = problem["code"].as_str().unwrap();
    (response.status().as_u16(), code.to_owned())
}

fn is_replayed(response: &Response<Bytes>) -> bool {
    response.headers().contains_key("idempotent-replayed")
}
