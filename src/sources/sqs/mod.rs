//! SQS batches: reads each record, runs each message once, and reports those that are not done.

pub(crate) mod adapter;
pub(crate) mod event;
mod preview;
pub(crate) mod record;
#[cfg(feature = "sqs-visibility")]
mod retry;
mod service;

pub use self::event::SqsBatch;
pub use self::preview::{Forecast, Preview};
#[cfg(feature = "sqs-visibility")]
pub use self::retry::SqsRetries;
pub use self::service::SqsService;
