//! Batches of any source: one message from its record to its report, the order, and when to stop.
//!
//! The sources (`sqs`, `stream`, `event`) read their events, make messages of the records, and report in the way
//! that Lambda expects from their source.

mod admission;
#[cfg(any(feature = "event", feature = "streams"))]
mod ahead;
mod door;
mod erased;
mod invocation;
mod lanes;
mod processor;
mod slots;
mod turns;

#[cfg(feature = "streams")]
pub(crate) use self::door::Parking;
pub(crate) use self::door::{Arrival, Door, ReadyMessage, ReadyOrSkipped, ReportFields};
pub(crate) use self::erased::ErasedHandler;
#[cfg(any(feature = "event", feature = "sqs-visibility"))]
pub(crate) use self::invocation::End;
pub(crate) use self::invocation::{Invocation, run_batch};
pub(crate) use self::lanes::{Lane, LaneState, run_lanes};
#[cfg(feature = "streams")]
pub(crate) use self::processor::MESSAGES;
pub(crate) use self::processor::{AROUND_THE_HANDLER, Processor};
#[cfg(feature = "sqs")]
pub(crate) use self::slots::Slots;
