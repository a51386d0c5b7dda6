//! The library against a real store, through the real SDK.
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

mod alternatives;
mod at_commit;
mod attributes;
mod bad_input;
mod batches;
mod by_version;
mod claim;
mod claim_groups;
mod commit;
mod committed_alternative;
mod concurrency;
mod connections;
mod contention;
mod debug_log;
mod decimals;
mod default_fingerprint;
mod defaults;
mod done_before;
mod envelopes;
mod environment;
#[cfg(feature = "event")]
mod events;
mod failed_conditions;
mod fairness;
mod fifo;
#[cfg(all(
    feature = "dynamodb-streams",
    feature = "event",
    feature = "http",
    feature = "kafka",
    feature = "kinesis",
    feature = "powertools"
))]
mod fingerprint_schemes;
mod fingerprints;
mod fluent_builders;
mod foreign_values;
mod group_faults;
mod groups;
mod guard_spelling;
#[cfg(feature = "http")]
mod http;
mod keys;
mod leases;
mod limits;
mod linger;
mod log_levels;
mod long_errors;
mod marker_apart;
mod memory;
#[cfg(feature = "emf")]
mod metrics;
mod modes;
mod nested_runs;
mod ordinary;
mod outages;
mod panics;
mod permanent_runs;
mod preview;
mod private_name;
mod properties;
mod public_api;
mod races;
#[cfg(all(feature = "dynamodb-streams", feature = "kafka", feature = "kinesis"))]
mod redriven_steps;
#[cfg(all(
    feature = "dynamodb-streams",
    feature = "event",
    feature = "http",
    feature = "kafka",
    feature = "kinesis",
    feature = "sqs-visibility"
))]
mod refusals;
mod refused_writes;
mod release;
mod reported_errors;
mod responses;
mod results;
mod retention;
mod retries;
mod snapshots;
mod step_faults;
mod steps;
mod store;
mod store_health;
#[cfg(all(feature = "dynamodb-streams", feature = "kafka", feature = "kinesis"))]
mod streams;
mod strict_steps;
mod switch;
mod takeover;
mod time;
mod tower_layers;
mod triggers;
mod unchosen_key;
mod unprotected;
#[cfg(all(feature = "http", feature = "sqs-visibility"))]
mod unread_record;
mod update_mistakes;
mod updates;
#[cfg(feature = "sqs-visibility")]
mod visibility;
mod warm_up;
#[cfg(feature = "worker")]
mod worker;
