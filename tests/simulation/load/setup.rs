//! The function, its mapping and its load.

use std::fmt;

use crate::world::{MILLI, SECOND};

pub const TIMEOUT: u64 = 30 * SECOND;
pub const VISIBILITY_TIMEOUT: u64 = 180 * SECOND;
pub const MAX_RECEIVE_COUNT: u32 = 5;

/// The ways of the manual to add 1 to an item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    Snapshot,
    Add,
    /// `increment`, with `Claim::AtCommit`, `concurrency(100)` and `group`.
    Sum,
    /// A snapshot in a `run` whose error the handler passes on, and then a step that takes
    /// `handler_time`, as in `docs/reserve.md`.
    Reserve,
    /// A snapshot in a `run` that its caller retries, as in `docs/run.md`. With a batch of one
    /// message, the handler stands for a caller that gets no rerun.
    Retry,
    /// An order of three articles, each with a snapshot in its own `run`, under `try_join_all`.
    RunForEachLine,
    /// The same order, with all its snapshots in one `run`.
    RunForAllLines,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    Queue,
    /// All messages have one message group.
    FifoQueue,
    /// Each invocation has a shard.
    #[cfg(feature = "kinesis")]
    Kinesis,
}

#[derive(Clone, Copy, Debug)]
pub struct Setup {
    pub way: Way,
    pub source: Source,
    /// The most invocations at once.
    pub invocations: usize,
    pub batch_size: usize,
    /// The backlog at the start.
    pub messages: usize,
    /// Set if every second message writes an item of its own instead of the busy item.
    pub has_bystanders: bool,
    /// Set if each message also puts an item of its own.
    pub has_own_items: bool,
    /// The time from the handler's read to its return.
    pub handler_time: u64,
    /// The time for which a transaction holds its items.
    pub hold: u64,
}

impl Setup {
    pub fn of(way: Way) -> Self {
        let batch_size = if way == Way::Sum { 100 } else { 10 };
        Self {
            way,
            source: Source::Queue,
            invocations: 1,
            batch_size,
            messages: batch_size,
            has_bystanders: false,
            has_own_items: false,
            handler_time: 0,
            hold: 5 * MILLI,
        }
    }
}

impl fmt::Display for Setup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            way,
            source,
            invocations,
            batch_size,
            messages,
            ..
        } = self;
        write!(
            f,
            "{way:?}, {source:?}, {messages} messages, {invocations} × {batch_size}"
        )
    }
}
