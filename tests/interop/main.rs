//! One table of records for this library and the real packages of Powertools for AWS Lambda.
//!
//! `run.sh` installs the packages and runs these tests.

// A test may panic, and so may the code that supports it.
#![allow(clippy::expect_used, clippy::indexing_slicing, clippy::unwrap_used)]
#![allow(unreachable_pub, reason = "a test binary has no public interface")]
#![allow(missing_docs, reason = "the tests' names say it")]

mod limits;
mod powertools;
mod progress;
mod races;
mod replay;
mod sides;
mod values;
