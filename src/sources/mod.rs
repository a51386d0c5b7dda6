//! The sources of messages: SQS, streams, single events and HTTP.
//!
//! Each source has a `service.rs` with the service that users configure, and an `adapter.rs` that
//! turns one unit of input into a message with a key. The source gives that message to the engine,
//! and turns the outcome into the response that its caller expects. `batch` schedules the messages
//! of all sources except HTTP.

#[cfg(any(feature = "sqs", feature = "streams"))]
mod aws_events;
#[cfg(feature = "lambda")]
mod batch;
mod decode;
#[cfg(feature = "event")]
pub(crate) mod event;
#[cfg(any(feature = "sqs", feature = "streams"))]
mod fingerprint;
#[cfg(feature = "http")]
pub mod http;
#[cfg(feature = "sqs")]
pub(crate) mod sqs;
#[cfg(feature = "streams")]
pub mod stream;
