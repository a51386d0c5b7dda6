//! The record of a key, as docs/design.md describes it: its claim, commit and release, the attempts that meet on it,
//! and what it keeps for how long.

mod at_commit;
mod claim;
mod commit;
mod done_before;
mod leases;
mod marker_apart;
mod modes;
#[cfg(all(
    feature = "dynamodb-streams",
    feature = "event",
    feature = "http",
    feature = "kafka",
    feature = "kinesis",
    feature = "sqs-visibility"
))]
mod obstacles;
mod races;
mod release;
mod results;
mod retention;
mod retries;
mod takeover;
#[cfg(all(feature = "http", feature = "sqs-visibility"))]
mod unread_record;
