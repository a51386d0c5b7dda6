//! Programs and tables of released versions, on today's crates.
//!
//! To add a version, copy its samples and the programs of its pages into a folder. Run `.ci/run release`, then:
//!
//! ```sh
//! folder=tests/released/<commit>
//! WRITE_TABLES=$PWD/$folder/items.json cargo test --test released the_stories_end_as_told
//! .ci/released_api.py target/doc/lambda_idempotency.json >$folder/api.txt
//! .ci/released_api.py target/doc/lambda_idempotency_testing.json >$folder/kit-api.txt
//! ```

// They stand as they were written.
#![allow(
    clippy::all,
    clippy::restriction,
    dead_code,
    deprecated,
    missing_docs,
    unreachable_pub,
    unused_imports,
    unused_must_use
)]

mod tables;
#[path = "40ee7e6/mod.rs"]
mod v40ee7e6;
#[path = "6eb7994/names.rs"]
mod v6eb7994;
