//! Makes each SQS message take effect once, no matter how often it reaches your AWS Lambda
//! function.
//!
//! SQS provides at-least-once delivery, so sooner or later your function gets a payment twice. This
//! crate adds exactly-once effects. Your handler returns its DynamoDB writes instead of sending
//! them, and the crate commits them in one `TransactWriteItems` request with a record that marks
//! the message as completed. A crash therefore leaves both or neither, and a second delivery finds
//! the record and changes nothing. Failed messages are reported in the partial batch response, so
//! that SQS redelivers them.
//!
//! ```no_run
//! use aws_config::BehaviorVersion;
//! use lambda_idempotency::{HandlerError, IdempotencyBuilder, Key, Message, Transaction};
//!
//! #[derive(serde::Deserialize, serde::Serialize)]
//! struct Payment {
//!     payment_id: String,
//!     amount: u64,
//! }
//!
//! async fn save(message: Message<Payment>) -> Result<Transaction, HandlerError> {
//!     Ok(Transaction::new().put("payments", &message.body))
//! }
//!
//! #[tokio::main(flavor = "current_thread")]
//! async fn main() -> Result<(), lambda_runtime::Error> {
//!     lambda_runtime::tracing::init_default_subscriber();
//!     let aws = aws_config::load_defaults(BehaviorVersion::latest()).await;
//!     let idempotency = IdempotencyBuilder::from_env(&aws)?.consumer("payments").build()?;
//!
//!     // Two messages with the same `payment_id` are the same payment.
//!     lambda_runtime::run(idempotency.sqs(save).key(Key::body("/payment_id")?)).await
//! }
//! ```
//!
//! The function needs two things on AWS:
//!
//! - A DynamoDB table for the records, whose name is in the environment variable
//!   `IDEMPOTENCY_TABLE`. Its partition key is the string `id`, and its TTL is on the attribute
//!   `expiration`.
//! - The setting `ReportBatchItemFailures` in the event source mapping, so that Lambda does not
//!   delete the messages that fail. Turn it on, and then add the queue's ARN to the environment
//!   variable `QUEUES_WITH_REPORT_BATCH_ITEM_FAILURES`. Until then, the function rejects every
//!   batch.
//!
//! Your handler can still run more than once for a message. Only the writes that it returns take
//! effect once, so put each call that changes something in another service in a
//! [step](Message::step), unless the call only updates a mirror: see
//! `docs/contention.md#keep-a-copy-up-to-date`.
//!
//! # Where to look
//!
//! These pages are the reference. The manual, with a tutorial, is in the `docs/` directory of the
//! repository and of the package. Start with `docs/how-it-works.md`.
//!
//! | You want to | Look up | Page of the manual |
//! | --- | --- | --- |
//! | write a handler | [`Handler`], [`Message`], [`Transaction`], [`Update`] | `docs/handlers.md` |
//! | choose an idempotency key | [`Key`], [`Envelope`], [`Retention`] | `docs/keys.md` |
//! | call another service | [`Message::step`] | `docs/steps.md` |
//! | change one item from many messages, with optimistic locking | [`Snapshot`], [`Update::increment`] | `docs/contention.md` |
//! | send messages with your writes | [`Transaction::send`], [`Outbox`], [`OutgoingMessage`] | `docs/outbox.md` |
//! | control when a failed message is retried | [`HandlerError`], [`SqsRetries`] | `docs/errors.md` |
//! | handle HTTP requests and webhooks | [`Idempotency::http`], [`http`] | `docs/http.md` |
//! | read Kinesis, a DynamoDB stream or Kafka | [`stream`] | `docs/streams.md` |
//! | handle events without a queue | [`Idempotency::event`] | `docs/events.md` |
//! | do any other work once | [`Idempotency::run`] | `docs/run.md` |
//! | observe the outcome of each message | [`Outcome`], [`Reason`], [`Observer`] | `docs/outcomes.md` |
//! | send fewer requests to DynamoDB | [`Claim`], [`SqsService::group`] | `docs/cost.md#lower-the-cost` |
//! | store only the newest version, without records | [`Claim::ByVersion`] | `docs/by-version.md` |
//! | follow a trace through the queues | [`TracePropagator`] | `docs/logs.md#follow-a-trace-through-the-queues` |
//! | poll a queue without Lambda | [`Worker`] | `docs/worker.md` |
//! | change a setting | [`IdempotencyBuilder`], [`SqsService`] | `docs/options.md` |
//!
//! To test your function without AWS or Docker, use the crate `lambda-idempotency-testing`.
//!
//! # Features
//!
//! | Feature | What it adds |
//! | --- | --- |
//! | `sqs` (default) | [`Idempotency::sqs`]. If you only use [`Idempotency::run`], turn it off to build no Lambda crates. |
//! | `sqs-visibility` | [`SqsRetries`], which sets when SQS redelivers a failed message. |
//! | `outbox` | [`Transaction::send`] and [`Outbox`], for SQS messages that are sent only if your writes are committed. |
//! | `worker` | [`Worker`], which polls a queue itself, in a container or on your own machine. |
//! | `emf` | [`EmbeddedMetrics`], which writes CloudWatch metrics to the log. |
//! | `event` | [`Idempotency::event`], for events from SNS, EventBridge and S3. |
//! | `http` | [`Idempotency::http`], for requests with an `Idempotency-Key` header. |
//! | `kinesis`, `dynamodb-streams`, `kafka` | The services in [`stream`]. |
//! | `jmespath` | [`Key::jmespath`], which finds the key with a JMESPath expression. |
//! | `powertools` | Keys that share their records with Powertools for AWS Lambda, such as [`Key::powertools_python`]. |
//!
//! # Dependencies
//!
//! The public API uses types from `aws-sdk-dynamodb`, `aws-types`, `aws_lambda_events`,
//! `lambda_runtime`, `serde` and `serde_json`, each in version 1, and from `tower-service` 0.3 and
//! `tracing` 0.1. The features `sqs-visibility`, `outbox` and `worker` add `aws-sdk-sqs` 1. The
//! feature `http` adds `http` 1, `http-body` 1, `http-body-util` 0.1 and `bytes` 1.
//!
//! The crate installs no `tracing` subscriber and chooses no HTTPS stack. Both are up to your
//! program.

#![cfg_attr(docsrs, feature(doc_cfg))]
// Groups, turns and JSON pointers serve batches. Gating each would scatter one feature over all modules.
#![cfg_attr(not(feature = "sqs"), allow(dead_code, unused_imports))]

mod engine;
mod error;
mod idempotency;
#[doc(hidden)]
pub mod internal;
mod json;
#[cfg_attr(not(feature = "sqs"), allow(unreachable_pub))]
mod key;
mod message;
pub mod number;
mod protocol;
mod report;
mod runtime;
mod sending;
mod snapshot;
mod sources;
pub mod store;
mod trace;
mod transaction;

pub use error::{Error, ErrorKind, TransactionError};
pub use idempotency::{CallKey, Done, Idempotency, IdempotencyBuilder};
#[cfg(any(feature = "http", feature = "sqs"))]
pub use key::missing_key::MissingKey;
#[cfg(feature = "sqs")]
pub use key::{Key, envelope::Envelope};
pub use message::{
    Attempt, Attribute, Delivery, Handler, HandlerError, Message, Origin, Source, SourceKind, Step,
};
pub use number::Number;
pub use protocol::claim::Claim;
pub use protocol::retention::Retention;
#[cfg(feature = "emf")]
pub use report::emf::EmbeddedMetrics;
pub use report::{Observer, Outcome, Reason, Report};
pub use runtime::clock::{Clock, SystemClock};
#[cfg(feature = "outbox")]
pub use sending::outbox::{Outbox, Relay};
pub use snapshot::{Snapshot, SnapshotError};
#[cfg(feature = "event")]
pub use sources::event::{Event, EventJson, EventKey, EventService};
#[cfg(feature = "http")]
pub use sources::http;
#[cfg(feature = "sqs-visibility")]
pub use sources::sqs::SqsRetries;
#[cfg(feature = "worker")]
pub use sources::sqs::Worker;
#[cfg(feature = "sqs")]
pub use sources::sqs::{Forecast, Preview, SqsBatch, SqsService};
#[cfg(feature = "streams")]
pub use sources::stream;
pub use store::DynamoDbStore;
pub use trace::TracePropagator;
#[cfg(feature = "outbox")]
pub use transaction::outgoing::{IntoOutgoingMessage, OutgoingMessage};
pub use transaction::{IntoTransaction, Transaction, Update, Write};
