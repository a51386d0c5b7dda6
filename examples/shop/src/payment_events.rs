//! Events of a payment provider, which sends each one until it is accepted.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use hmac::{Hmac, KeyInit as _, Mac as _};
use http::{Request, StatusCode};
use lambda_idempotency::http::{HttpRequest, HttpService, Reply, RequestParts, Scope};
use lambda_idempotency::{Error, Handler, HandlerError, Idempotency, Transaction, Update};
use serde::Deserialize;
use sha2::Sha256;

/// The header with the provider's signature: the HMAC-SHA256 of the body, in Base64.
const SIGNATURE: &str = "x-signature";

/// An event: `{"id": "e-1", "type": "payment.succeeded", "data": {"order_id": "o-1", "amount": 4000}}`.
#[derive(Debug, Deserialize)]
#[serde(tag = "type")]
pub enum PaymentEvent {
    /// An order was paid.
    #[serde(rename = "payment.succeeded")]
    Succeeded {
        /// The payment.
        data: Payment,
    },
    /// Any other type, with any `data`. The shop accepts it, or the provider would keep sending it.
    #[serde(other)]
    Other,
}

/// What was paid.
#[derive(Debug, Deserialize)]
pub struct Payment {
    /// The order that was paid.
    pub order_id: String,
    /// The amount in cents.
    pub amount: u64,
}

/// Adds what was paid to the orders.
#[derive(Clone, Debug)]
pub struct PaymentEvents {
    /// The table of orders. Partition key: `order_id`, a string.
    pub table: String,
}

impl Handler<PaymentEvent, RequestParts> for PaymentEvents {
    type Output = Transaction;

    async fn handle(
        &self,
        request: HttpRequest<PaymentEvent>,
    ) -> Result<Transaction, HandlerError> {
        let PaymentEvent::Succeeded { data } = &request.body else {
            return Ok(Transaction::new());
        };
        // Without the order the event fails, and the provider sends it again.
        let add = Update::of(&self.table)
            .key("order_id", &data.order_id)
            .add("paid :amount")
            .value(":amount", data.amount)
            .when("attribute_exists(order_id)");
        Ok(Transaction::new().write(add))
    }
}

/// Creates the service for the provider's webhook. All events come from one client, so the keys need no scope.
///
/// The event's id is the key, because this provider has one event for each payment. If yours can have two, as Stripe
/// can, this key adds the payment twice: see `docs/http.md#receive-a-webhook`.
///
/// Only `data` is compared, because this provider counts its deliveries in another field, and each of its events has
/// `data`. An event that reuses an id with different `data` gets 422.
///
/// # Errors
///
/// None that input could cause: only if a JSON pointer were wrong.
pub fn payment_events(
    idempotency: &Idempotency,
    table: &str,
    secret: &str,
) -> Result<HttpService<PaymentEvent>, Error> {
    let events = PaymentEvents {
        table: table.to_owned(),
    };
    let secret = secret.to_owned();
    idempotency
        .http_with(move |request| read(request, &secret), events)
        .scope(Scope::anonymous())
        .key_at("/id")?
        .fingerprint_at("/data")
}

/// Checks the signature, and reads the event.
fn read(request: &Request<Bytes>, secret: &str) -> Result<PaymentEvent, HandlerError> {
    let signature = request.headers().get(SIGNATURE);
    let signature = signature.and_then(|value| STANDARD.decode(value).ok());
    let is_genuine = mac(secret, request.body())?
        .verify_slice(&signature.unwrap_or_default())
        .is_ok();
    if !is_genuine {
        return Err(Reply::new(StatusCode::UNAUTHORIZED, "the signature is wrong\n").into());
    }
    Ok(serde_json::from_slice(request.body())?)
}

/// Signs a body as the provider does, for tests.
///
/// # Errors
///
/// None: HMAC takes secrets of any length.
pub fn sign(secret: &str, body: &str) -> Result<String, HandlerError> {
    let code = mac(secret, body.as_bytes())?.finalize().into_bytes();
    Ok(STANDARD.encode(code))
}

fn mac(secret: &str, body: &[u8]) -> Result<Hmac<Sha256>, HandlerError> {
    let mut mac = Hmac::<Sha256>::new_from_slice(secret.as_bytes())?;
    mac.update(body);
    Ok(mac)
}
