//! Processes batches of SQS messages, and tells Lambda which messages must be redelivered.
//!
//! One message takes this way from the event to the response:
//!
//! 1. `lambda_runtime` parses the event into an `SqsBatch` (`event.rs`), whose records are still
//!    JSON text, and calls `SqsService::process` (`service.rs`). In a deployed function,
//!    `mapping.rs` rejects the batch unless the deployment has named its queue.
//! 2. `SqsBatch::read` parses each record into an `SqsRecord` (`record.rs`). A malformed record
//!    keeps its error, and later fails alone.
//! 3. `Records::for_each` (`event.rs`) starts the messages. Those of a standard queue run
//!    concurrently, and those of one FIFO message group run one after another.
//! 4. Each message goes to `Processor::process`, which `sources/batch/mod.rs` describes. The
//!    processor calls `SqsAdapter::prepare` (`adapter.rs`) to remove the envelope, decode the body
//!    and find the key. The engine then claims the key, runs the handler through
//!    `SqsAdapter::call_handler`, and commits. The processor notes the message's id if the message
//!    must be redelivered.
//! 5. After the last message, `Processor::end` returns those ids. If the user has set `SqsRetries`,
//!    `retry/` now moves permanent failures to the dead-letter queue, and sets the delays of the
//!    other failures.
//! 6. `response` (`event.rs`) lists the remaining ids as `batchItemFailures`. Lambda deletes every
//!    other message of the batch from the queue.
//!
//! `preview.rs` is not on this way. It predicts for tools what a delivery would do.
//! Outside of Lambda, `worker/` takes the place of Lambda in steps 1 and 6.

pub(crate) mod adapter;
pub(crate) mod event;
mod mapping;
mod preview;
#[cfg(feature = "sqs-visibility")]
pub(crate) mod received;
pub(crate) mod record;
#[cfg(feature = "sqs-visibility")]
mod requests;
#[cfg(feature = "sqs-visibility")]
mod retry;
mod service;
#[cfg(feature = "worker")]
mod worker;

pub use self::event::SqsBatch;
pub use self::preview::{Forecast, Preview};
#[cfg(feature = "sqs-visibility")]
pub use self::retry::SqsRetries;
pub use self::service::SqsService;
#[cfg(feature = "worker")]
pub use self::worker::Worker;
