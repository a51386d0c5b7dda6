//! The demo as a user runs it: the program, its output, its exit code.

// A test may panic, and so may the code that supports it.
#![allow(clippy::expect_used, clippy::indexing_slicing, clippy::unwrap_used)]

mod bad_input;
mod doors;
mod events;
mod http;
mod options;
mod page;
mod runs;
mod scenes;
