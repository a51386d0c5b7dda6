//! The writes of a transaction: updates, snapshots, the SDK's builders, the values in items, and DynamoDB's limits.

mod decimals;
mod fluent_builders;
mod foreign_values;
mod limits;
mod refused;
pub mod snapshots;
mod update_mistakes;
mod updates;
