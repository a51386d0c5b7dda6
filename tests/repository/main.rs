//! The files of this repository that are not Rust: its pages and its scripts.

// A test may panic, and so may the code that supports it.
#![allow(clippy::expect_used, clippy::indexing_slicing, clippy::unwrap_used)]

mod pages;
#[cfg(unix)]
mod scripts;
mod shell_blocks;

const REPOSITORY: &str = env!("CARGO_MANIFEST_DIR");
