//! Bad bytes: one function per target, driven by `cargo run -p fuzz --profile fuzz`.
//!
//! Each takes any bytes, passes them to the crate through its public API, and panics if a property
//! does not hold. Each file begins with the form of its input; every input is legal.

// A test tool may panic: that is how it fails.
#![allow(clippy::expect_used, clippy::indexing_slicing, clippy::unwrap_used)]

mod event;
mod expression;
mod fingerprint;
mod http;
mod key;
mod record;
mod single;
mod stream;
mod support;

pub use self::http::http;
pub use event::event;
pub use expression::expression;
pub use fingerprint::fingerprint;
pub use key::key;
pub use record::record;
pub use single::single;
pub use stream::{dynamodb, kafka, kinesis};

/// A target: takes any bytes, and panics if a property does not hold.
pub type Target = fn(&[u8]);

/// Every target, by its name.
pub const TARGETS: [(&str, Target); 10] = [
    ("event", event),
    ("key", key),
    ("fingerprint", fingerprint),
    ("record", record),
    ("single", single),
    ("kinesis", kinesis),
    ("dynamodb", dynamodb),
    ("kafka", kafka),
    ("http", http),
    ("expression", expression),
];
