// In Markdown the first definition of a label counts, so this replaces the README's own.
#![doc = "[library]: lambda_idempotency"]
#![doc = ""]
#![doc = include_str!("../README.md")]
// A test's helper may panic: the panic is the failed test.
#![allow(
    clippy::indexing_slicing,
    reason = "a missing member of a JSON value is null"
)]

mod calls;
mod clock;
mod delivery_tag;
mod dynamodb;
#[cfg(feature = "embedded")]
mod embedded;
mod every_fault;
mod failure;
mod mode;
mod open_files;
mod provider;
mod queue;
mod reports;
mod sandbox;
pub mod sqs;
#[cfg(feature = "sqs-visibility")]
mod sqs_api;
mod stream;
mod tables;
pub mod wire;

pub use self::calls::Calls;
pub use self::clock::ManualClock;
pub use self::dynamodb::DynamoDb;
#[cfg(feature = "embedded")]
pub use self::embedded::Server;
pub use self::every_fault::{Cases, EveryFault, Gap, Recordings};
pub use self::failure::TestError;
pub use self::mode::Mode;
pub use self::provider::Provider;
pub use self::queue::Queue;
pub use self::reports::{Reported, Reports};
pub use self::sandbox::deliveries::Deliveries;
pub use self::sandbox::{Sandbox, SandboxBuilder};
pub use self::sqs::SqsMessage;
pub use self::stream::{Stream, StreamBatch};
pub use self::tables::create_table;
pub use self::wire::{Fault, Request};
