//! Runs the messages of one Lambda invocation, for the sources `sqs`, `stream` and `event`.
//!
//! The source parses its event into records, creates one `Invocation` for the state that they
//! share, and schedules them. `Slots` limits how many messages run at once, and `Lanes` keeps
//! the order within a *lane*: a sequence of messages that must run one after another, such as a
//! FIFO message group. `Processor::process` then takes each record through these stages:
//!
//! 1. If an earlier message of its lane has failed, or too little time is left, the message is
//!    reported as unprocessed and goes no further.
//! 2. The source's `Adapter` decodes the record and finds its key and fingerprint (`adapter.rs`).
//!    `Shared::protect` turns the key into the id of an idempotency record.
//! 3. The message waits until no other message of the batch is running with that id (`locks.rs`).
//!    It starts only if there is still time and DynamoDB seems to work (`admission.rs`).
//! 4. `Engine::attempt` claims the key, calls the handler (`erased.rs`), and commits the handler's
//!    writes together with the idempotency record. For a duplicate, nothing is written. A message
//!    that has lost a race gets another attempt (`rerun.rs`), and so does an event or a stream
//!    record that has waited for another attempt's claim (`waiting.rs`).
//!    A stream record that is skipped is saved first (`skipped.rs`).
//! 5. The outcome is logged and given to the observers. If the message is not acknowledged, which
//!    means that it has to be delivered again, the `Invocation` keeps its id.
//!
//! Finally, `Processor::end` flushes the observers and the outbox, and returns those ids. The
//! source builds its response to Lambda from them.

mod adapter;
mod admission;
mod erased;
mod invocation;
mod lanes;
mod locks;
#[cfg(any(feature = "event", feature = "streams"))]
mod prefetch;
mod processor;
mod rerun;
#[cfg(any(feature = "event", feature = "streams"))]
mod skipped;
mod slots;
#[cfg(any(feature = "event", feature = "streams"))]
mod waiting;

#[cfg(any(feature = "event", feature = "streams"))]
pub(crate) use self::adapter::Circumstances;
pub(crate) use self::adapter::{
    Adapter, Again, ReadyMessage, ReadyOrSkipped, RecordMetadata, ReportFields,
};
pub(crate) use self::erased::ErasedHandler;
#[cfg(any(feature = "event", feature = "sqs-visibility"))]
pub(crate) use self::invocation::MessageResult;
pub(crate) use self::invocation::{Invocation, run_batch};
#[cfg(feature = "streams")]
pub(crate) use self::lanes::Lanes;
#[cfg(feature = "sqs")]
pub(crate) use self::lanes::run_lanes;
pub(crate) use self::lanes::{Lane, LaneEffect, LaneState};
#[cfg(feature = "streams")]
pub(crate) use self::processor::MESSAGES;
pub(crate) use self::processor::{AROUND_THE_HANDLER, Processor};
#[cfg(any(feature = "event", feature = "streams"))]
pub(crate) use self::skipped::SkippedContent;
#[cfg(feature = "sqs")]
pub(crate) use self::slots::Slots;
