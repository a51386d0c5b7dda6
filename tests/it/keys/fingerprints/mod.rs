//! A known key comes again: which payloads count as the same, and what the record stores to compare them.

mod comparison;
pub mod defaults;
#[cfg(all(
    feature = "dynamodb-streams",
    feature = "event",
    feature = "http",
    feature = "kafka",
    feature = "kinesis",
    feature = "powertools"
))]
mod schemes;
