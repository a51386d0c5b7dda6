//! Batches of any source: one message from its record to its report, the order, and when to stop.
//!
//! The sources (`sqs`, `stream`, `event`) read their events, make messages of the records, and report in the way
//! that Lambda expects from their source.

mod adapter;
mod admission;
mod erased;
mod invocation;
mod lanes;
mod locks;
#[cfg(any(feature = "event", feature = "streams"))]
mod prefetch;
mod processor;
mod slots;

#[cfg(feature = "streams")]
pub(crate) use self::adapter::Parking;
pub(crate) use self::adapter::{
    Adapter, ReadyMessage, ReadyOrSkipped, RecordMetadata, ReportFields,
};
pub(crate) use self::erased::ErasedHandler;
#[cfg(any(feature = "event", feature = "sqs-visibility"))]
pub(crate) use self::invocation::MessageResult;
pub(crate) use self::invocation::{Invocation, run_batch};
pub(crate) use self::lanes::{Lane, LaneState, run_lanes};
#[cfg(feature = "streams")]
pub(crate) use self::processor::MESSAGES;
pub(crate) use self::processor::{AROUND_THE_HANDLER, Processor};
#[cfg(feature = "sqs")]
pub(crate) use self::slots::Slots;
