//! Makes each SQS message take effect once, however often it reaches an AWS Lambda function.
//!
//! A queue delivers at least once. This crate claims a message's key in DynamoDB, runs your handler, and
//! commits the handler's writes in the same transaction as the record that says "done". A crash leaves
//! both or neither, and an attempt that was overtaken cannot commit. Each message that is not done is
//! reported by its own id, so only that one comes back.
//!
//! ```no_run
//! use aws_config::BehaviorVersion;
//! use aws_sdk_dynamodb::Client;
//! use lambda_idempotency::{
//!     DynamoDbStore, HandlerError, Idempotency, Key, Message, Transaction,
//! };
//!
//! #[derive(serde::Deserialize, serde::Serialize)]
//! struct Payment {
//!     payment_id: String,
//!     amount: u64,
//! }
//!
//! async fn book(message: Message<Payment>) -> Result<Transaction, HandlerError> {
//!     Ok(Transaction::new().put("payments", &message.body))
//! }
//!
//! #[tokio::main(flavor = "current_thread")]
//! async fn main() -> Result<(), lambda_runtime::Error> {
//!     let client = Client::new(&aws_config::load_defaults(BehaviorVersion::latest()).await);
//!     let store = DynamoDbStore::new(client, "idempotency");
//!     let idempotency = Idempotency::builder(store).consumer("payments").build()?;
//!     lambda_runtime::run(idempotency.sqs(book).key(Key::body("/payment_id")?)).await
//! }
//! ```
//!
//! The table `idempotency` has the partition key `id` and TTL on `expiration`; `payments` has the
//! partition key `payment_id`. The event source mapping needs `ReportBatchItemFailures`, or Lambda
//! deletes messages that failed: [Getting started](guide::getting_started) has every setting.
//!
//! # Where to start
//!
//! | you want to | read | look up |
//! | --- | --- | --- |
//! | build a function | [Getting started](guide::getting_started), [Handlers](guide::handlers) | [`Idempotency`], [`Handler`], [`Message`], [`Transaction`], [`Update`] |
//! | call other services | [Calling other services](guide::steps), [Effects and conditions](guide::effects) | [`Message::step`], [`Message::downstream_key`] |
//! | send messages with your writes | [The outbox](guide::outbox) | [`Transaction::send`], [`Outbox`], [`Relay`] |
//! | choose a key and a retention | [Keys](guide::keys), [Retention](guide::retention) | [`Key`], [`Envelope`], [`Retention`] |
//! | answer HTTP requests and webhooks | [HTTP requests](guide::http) | [`Idempotency::http`], [`http`] |
//! | read Kinesis, a DynamoDB stream or Kafka | [Streams](guide::streams) | [`stream`] |
//! | protect an API request or a job | [Calls that are not messages](guide::handlers#calls-that-are-not-messages) | [`Idempotency::run`], [`Done`] |
//! | do without a queue | [Events without a queue](guide::events) | [`Idempotency::event`], [`EventKey`] |
//! | decide when messages come back | [Retries](guide::retries) | [`SqsRetries`], [`HandlerError`] |
//! | save requests | [Fewer requests](guide::groups), [Cost and speed](guide::cost) | [`Claim`], [`SqsService::group`] |
//! | test and deploy | [Testing](guide::testing), [Deploying](guide::deploying) | [`SqsService::process`], [`DynamoDbStore::REQUIRED_IAM_ACTIONS`] |
//! | watch and operate it | [Operating](guide::operating), [Errors](guide::errors) | [`Outcome`], [`Reason`], [`Observer`], [`ErrorKind`] |
//! | move from Powertools for AWS Lambda | [One table with Powertools](guide::powertools) | [`CallKey`], [`Key::jmespath`] |
//! | know what to rely on | [Guarantees and limits](guide::guarantees), [Design](guide::design) | [`store`] |
//!
//! All pages are in the [guide]. A handler can run more than once, and only the writes that it returns take effect
//! once: read [Guarantees and limits](guide::guarantees) before you rely on the crate.
//!
//! # Features and dependencies
//!
//! | feature | adds |
//! | --- | --- |
//! | `sqs` (default) | the service for SQS batches. Without it, [`Idempotency::run`] needs no Lambda crates |
//! | `sqs-visibility` | [`SqsRetries`]: when a message comes back, and permanent failures in the dead-letter queue |
//! | `outbox` | [`Transaction::send`] and [`Outbox`]: SQS messages that leave only if the writes are committed |
//! | `emf` | [`EmbeddedMetrics`]: CloudWatch metrics as lines of the log |
//! | `event` | the service for events that come one at a time, without a queue: [`Idempotency::event`] |
//! | `http` | the service for [HTTP requests](http) with an `Idempotency-Key` |
//! | `kinesis`, `dynamodb-streams`, `kafka` | the services for [streams](stream) |
//! | `jmespath` | [`Key::jmespath`] |
//! | `powertools` | keys whose records are those of Powertools for AWS Lambda: [`Key::powertools_python`], [`CallKey::powertools_python`] and the same for TypeScript |
//!
//! `aws-sdk-dynamodb` 1.x, `aws-types` 1.x, `aws_lambda_events` 1.x, `lambda_runtime` 1.x, `serde` 1.x, `serde_json` 1.x and `tower-service` 0.3
//! are part of the public API; with the feature `sqs-visibility` or `outbox` also `aws-sdk-sqs` 1.x; with `http` also
//! `http` 1.x, `http-body` 1.x, `http-body-util` 0.1 and `bytes` 1.x. The crate installs no `tracing`
//! subscriber and chooses no HTTPS stack.

#![cfg_attr(docsrs, feature(doc_cfg))]
// Groups, turns and JSON pointers serve batches. Gating each would scatter one feature over all modules.
#![cfg_attr(not(feature = "sqs"), allow(dead_code, unused_imports))]

mod engine;
mod error;
mod fixed_text;
#[cfg(all(doc, feature = "sqs"))]
pub mod guide;
mod idempotency;
mod json;
#[cfg_attr(not(feature = "sqs"), allow(unreachable_pub))]
mod key;
mod message;
pub mod number;
mod protocol;
mod renamed;
mod report;
mod runtime;
#[cfg(any(feature = "outbox", feature = "sqs-visibility"))]
mod sending;
mod sources;
pub mod store;
mod transaction;

pub use error::{Error, ErrorKind, TransactionError};
pub use idempotency::{CallKey, Done, Idempotency, IdempotencyBuilder};
#[cfg(any(feature = "http", feature = "sqs"))]
pub use key::missing_key::MissingKey;
#[cfg(feature = "sqs")]
pub use key::{Key, envelope::Envelope};
pub use message::{
    Attempt, Attribute, Delivery, Handler, HandlerError, Message, Origin, Source, SourceKind,
};
/// For the command `lambda-idempotency`: not part of the public API.
#[doc(hidden)]
pub use fixed_text::FixedText as __FixedText;
pub use number::Number;
pub use protocol::claim::Claim;
/// For the model checker of this repository: not part of the public API.
#[doc(hidden)]
pub use protocol::machine;
/// For the testing kit: not part of the public API.
#[doc(hidden)]
pub use protocol::record_id::downstream_key as __downstream_key;
pub use protocol::retention::Retention;
#[cfg(feature = "emf")]
pub use report::emf::EmbeddedMetrics;
pub use report::{Observer, Outcome, Reason, Report};
pub use runtime::clock::{Clock, SystemClock};
#[cfg(feature = "outbox")]
pub use sending::outbox::{Outbox, Relay};
#[cfg(feature = "event")]
pub use sources::event::{Event, EventJson, EventKey, EventService};
#[cfg(feature = "http")]
pub use sources::http;
#[cfg(feature = "sqs-visibility")]
pub use sources::sqs::SqsRetries;
#[cfg(feature = "sqs")]
pub use sources::sqs::{Forecast, Preview, SqsBatch, SqsService};
#[cfg(feature = "streams")]
pub use sources::stream;
pub use store::DynamoDbStore;
/// For the testing kit: not part of the public API.
#[doc(hidden)]
pub use transaction::convert::{from_item as __from_item, to_item as __to_item};
pub use transaction::{IntoTransaction, Transaction, Update, Write};

#[cfg(all(doctest, feature = "sqs"))]
#[doc = include_str!("../README.md")]
struct Readme;
