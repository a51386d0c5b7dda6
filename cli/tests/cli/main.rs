//! The command as a user runs it. `tests/e2e` runs it on a deployed stack.

// A test may panic, and so may the code that supports it.
#![allow(clippy::expect_used, clippy::indexing_slicing, clippy::unwrap_used)]
#![allow(
    unreachable_pub,
    reason = "the template's files are written as users write them"
)]

mod bad_input;
#[allow(dead_code, reason = "the tests of the manual use the rest")]
#[path = "../../../tests/manual/bank/mod.rs"]
mod bank;
mod check;
mod conflicts;
mod create;
mod credentials;
mod default_fingerprint;
mod durable;
mod identity;
mod list;
mod moves;
mod options;
mod orders;
mod other_redrives;
mod output;
mod queues;
mod reading;
mod records;
mod redrive;
mod seen_work;
mod sources;
mod support;
#[allow(dead_code, reason = "its `main` waits for a reader")]
mod tutorial;
mod unfinished;
mod verdicts;

// The handler of `templates/orders` expects these three at the root of its crate.
#[allow(dead_code, reason = "only its message is used")]
#[path = "../../../templates/orders/src/warehouse.rs"]
mod warehouse;
use bank::provider;
fn table(name: &str) -> String {
    name.to_owned()
}
