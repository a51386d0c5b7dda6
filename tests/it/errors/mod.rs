//! Errors and retries: bad input, panics, which error is reported, and when SQS redelivers a message.

mod bad_input;
mod panics;
mod permanent_runs;
mod private_name;
mod reported;
#[cfg(feature = "sqs-visibility")]
mod visibility;
