//! HTTP requests with an `Idempotency-Key`: one effect and one reply, however often a client retries.
//!
//! [`Idempotency::http`](crate::Idempotency::http) wraps a handler into a `tower` service for `lambda_http`, axum
//! and others. [HTTP requests](crate::guide::http) explains keys, scopes and every answer.

mod context;
mod door;
mod erased;
mod fingerprint;
mod key_header;
mod owner;
mod problem;
mod reply;
mod respond;
mod scope;
mod service;
mod source;

pub use self::reply::{IntoReply, Reply};
pub use self::scope::Scope;
pub use self::service::{HttpService, HttpWithoutScope};
pub use self::source::{HttpRequest, RequestParts};
