//! The programs that the manual's snippets are taken from, with a module for each page.
//!
//! `tests/repository/pages.rs` checks that each Rust block of a page stands in one of them.

#![cfg(all(
    feature = "dynamodb-streams",
    feature = "emf",
    feature = "event",
    feature = "http",
    feature = "jmespath",
    feature = "kafka",
    feature = "kinesis",
    feature = "outbox",
    feature = "powertools",
    feature = "sqs-visibility",
))]
// A test may panic.
#![allow(clippy::expect_used, clippy::indexing_slicing, clippy::unwrap_used)]
#![allow(
    dead_code,
    reason = "a page may show a `main` that only Lambda can run"
)]
#![allow(
    missing_debug_implementations,
    missing_docs,
    unreachable_pub,
    reason = "the snippets are written as users write them"
)]

mod bank;
mod by_version;
mod changing;
mod contention;
mod converting;
mod deploying;
mod effects;
mod erasing;
mod errors;
mod events;
mod fifo;
mod getting_started;
mod groups;
mod handlers;
mod how_it_works;
mod http;
mod imports;
mod in_use;
mod keys;
mod logs;
mod operating;
mod options;
mod order_lines;
mod orders;
mod outbox;
mod outcomes;
mod parking;
mod permissions;
mod powertools;
mod readings;
mod readme;
mod record;
mod reprocessing;
mod retention;
mod run;
mod seats;
mod shown;
mod steps;
mod streams;
mod support;
mod testing;
mod tutorial_balance;
mod tutorial_testing;
mod types;
#[cfg(feature = "worker")]
mod worker;

/// Asserts that a page of `docs/` shows this output. Indentation and line breaks may differ.
#[track_caller]
fn page_has(page: &str, output: &str) {
    let words = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let file = format!("{}/docs/{page}", env!("CARGO_MANIFEST_DIR"));
    let text = std::fs::read_to_string(file).unwrap();
    assert!(
        words(&text).contains(&words(output)),
        "docs/{page} does not show this output:\n{output}"
    );
}
