//! The sample for HTTP requests: a shop that accepts orders, and the webhook of its payment provider.
//!
//! - `POST /orders` with `{"order_id": "o-1", "amount": 4000}` needs the header `Idempotency-Key`. A retry gets the
//!   first reply. [`orders`] wraps it.
//! - `POST /webhooks/payments` takes the events of a payment provider, which sends each one until it is accepted. The
//!   event's id is the key. [`payment_events`] wraps it.
//! - [`router`] puts the two together, for Lambda or any other server.

mod orders;
mod payment_events;

use axum::Router;
use axum::routing::post_service;
use lambda_idempotency::{Error, Idempotency};

pub use orders::{NewOrder, Order, Orders, orders};
pub use payment_events::{Payment, PaymentEvent, PaymentEvents, payment_events, sign};

/// The consumer of both services. Under another name, every request would be new.
pub const CONSUMER: &str = "shop";

/// Routes the two kinds of requests. `secret` is shared with the payment provider.
///
/// # Errors
///
/// If a service has an invalid setting.
pub fn router(
    idempotency: &Idempotency,
    orders_table: &str,
    secret: &str,
) -> Result<Router, Error> {
    let orders = orders(idempotency, orders_table)?;
    let events = payment_events(idempotency, orders_table, secret)?;
    // Only `POST` reaches the handlers. A webhook's `PUT` or `GET` is not protected, so it would add its payment every time.
    Ok(Router::new()
        .route("/orders", post_service(orders))
        .route("/webhooks/payments", post_service(events)))
}
