//! Makes HTTP requests with an `Idempotency-Key` header idempotent. No matter how often a client
//! retries, your writes are applied once and the client gets the same reply.
//!
//! [`Idempotency::http`](crate::Idempotency::http) turns your handler into a `tower` service for
//! `lambda_http`, axum and other servers. For details, see `docs/http.md`.

mod adapter;
mod binding;
mod context;
mod erased;
mod fingerprint;
mod key_header;
mod problem;
mod rejection;
mod reply;
mod respond;
mod scope;
mod service;
mod source;

pub use self::reply::{IntoReply, Reply};
pub use self::scope::Scope;
pub use self::service::{HttpService, HttpWithoutScope};
pub use self::source::{HttpRequest, RequestParts};
