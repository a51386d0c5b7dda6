//! Shared parts of the tests: a store, a wire to it that can break, a clock that only moves by
//! hand, messages, and a small bank to count effects in.

mod answers;
mod bank;
mod child;
mod drive;
mod events;
mod hold;
mod lab;
mod logs;
mod mode;
mod picky;
mod provider;
pub mod server;
mod tables;
mod told;
mod wrapped;

pub use answers::unusable_kms_key;
pub use bank::{Bank, Payment, pay};
pub use child::is_child_with;
pub use drive::drive;
pub use events::{Record, batch, context, one_payment};
pub use hold::{HeldBank, Hold};
pub use lab::{CALL, CONSUMER, Item, KEY, Lab, Paid, Tables, called};
pub use lambda_idempotency_testing::{Fault, ManualClock, Mode, Reported, wire::Wire};
pub use logs::{Logs, install as install_logs};
pub use mode::{CLAIM_GROUP, COMMIT, Step, VARIABLE as CLAIM, of_this_run};
pub use picky::Picky;
pub use provider::Provider;
pub use wrapped::Wrapped;

use std::time::Duration;

use aws_sdk_dynamodb::types::AttributeValue;

pub const fn hours(hours: u64) -> Duration {
    Duration::from_hours(hours)
}

pub fn text(text: &str) -> AttributeValue {
    AttributeValue::S(text.to_owned())
}

pub fn number(number: u64) -> AttributeValue {
    AttributeValue::N(number.to_string())
}

/// The texts that producers make of a missing id.
pub const TEXTS_FOR_NULL: [&str; 7] = [
    "null",
    "undefined",
    "\"\"",
    "None",
    "<nil>",
    "[object Object]",
    "00000000-0000-0000-0000-000000000000",
];
