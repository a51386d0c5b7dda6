//! The command as a user runs it. `tests/e2e` runs it on a deployed stack.

// A test may panic, and so may the code that supports it.
#![allow(clippy::expect_used, clippy::indexing_slicing, clippy::unwrap_used)]

mod bad_input;
mod check;
mod conflicts;
mod create;
mod credentials;
mod durable;
mod identity;
mod list;
mod moves;
mod options;
mod output;
mod queues;
mod records;
mod redrive;
mod seen_work;
mod sources;
mod support;
mod verdicts;
