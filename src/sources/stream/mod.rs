//! Processes the records of Kinesis, DynamoDB streams and Kafka, so that each takes effect once.
//!
//! Pass your handler to [`Idempotency::kinesis`], [`dynamodb_stream`] or [`kafka`] to get a
//! [`StreamService`]. These methods need the features `kinesis`, `dynamodb-streams` and `kafka`.
//! For the settings of the event source mapping, see `docs/streams.md`.
//!
//! [`Idempotency::kinesis`]: crate::Idempotency::kinesis
//! [`dynamodb_stream`]: crate::Idempotency::dynamodb_stream
//! [`kafka`]: crate::Idempotency::kafka

// Each source uses a part of what they share.
#![cfg_attr(
    not(all(feature = "dynamodb-streams", feature = "kafka", feature = "kinesis")),
    allow(dead_code)
)]

mod adapter;
#[cfg(feature = "kinesis")]
mod aggregate;
#[cfg(feature = "dynamodb-streams")]
mod change;
#[cfg(feature = "kafka")]
mod cluster;
mod decoder;
#[cfg(feature = "dynamodb-streams")]
mod dynamodb;
mod event;
#[cfg(feature = "kafka")]
mod kafka;
#[cfg(feature = "kinesis")]
mod kinesis;
mod large_payload;
mod members;
mod parking;
mod payload;
mod prefetch;
mod reader;
mod record;
mod response;
mod service;
mod skipped;

#[cfg(feature = "dynamodb-streams")]
pub use self::change::Change;
#[cfg(feature = "dynamodb-streams")]
pub use self::dynamodb::{Changed, DynamoDbRecord};
pub use self::event::StreamEvent;
#[cfg(feature = "kafka")]
pub use self::kafka::KafkaRecord;
#[cfg(feature = "kinesis")]
pub use self::kinesis::KinesisRecord;
pub use self::large_payload::join_parked;
pub use self::response::{ItemIdentifier, StreamResponse};
pub use self::service::StreamService;
