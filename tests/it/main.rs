//! The library against a real store, through the real SDK.
//!
//! Each folder is a subject, listed below under its part of the manual (docs/SUMMARY.md). Its `mod.rs` says what it holds.
//!
//! A test with a comment such as `Reported in: ts#5675` tries an input that has broken utilities of this kind, and the
//! comment names the public reports. There, py, ts, java and net are the repositories of Powertools for AWS Lambda in
//! that language.
//!
//! - Tests have to pass in four modes: `claim-first` (the default), `at-commit`, `grouped` and `claim-first-grouped`. To
//!   run one mode: `CLAIM=at-commit cargo test --test it`.
//! - Expect requests as steps, which fit every mode: `lab.steps(&[Step::Claim, Step::Commit])`. A test of one mode takes
//!   `Lab::claiming_first()` or `Lab::claiming_at_commit()`.
//! - `Wire` injects answers that no emulator gives, and `ManualClock` is the time. Count requests; never measure time.

#![cfg(feature = "sqs")]
// A test may panic, and so may the code that supports it.
#![allow(clippy::expect_used, clippy::indexing_slicing, clippy::unwrap_used)]
#![allow(unreachable_pub, reason = "a test binary has no public interface")]
#![allow(missing_docs, reason = "the tests' names say it")]

mod support;

// How it works
mod protocol;

// Guide
mod batches;
mod conditions;
mod contention;
mod errors;
mod handlers;
mod keys;
mod writes;

// Calls and messages
mod steps;

// Other sources
#[cfg(feature = "event")]
mod events;
#[cfg(feature = "http")]
mod http;
#[cfg(all(feature = "dynamodb-streams", feature = "kafka", feature = "kinesis"))]
mod streams;
#[cfg(feature = "worker")]
mod worker;

// Operate
mod logs;
mod store;

// Cost
mod cost;

// Reference
mod options;

// Generated inputs, for all subjects
mod properties;
