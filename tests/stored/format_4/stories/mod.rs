//! Work that leaves each kind of item that stored format 4 has added.
//!
//! [`begin`] does that work. The other functions deliver one piece of it, so a test can continue it.

pub mod fingerprints;
pub mod outbox;
pub mod parking;
pub mod steps;

use std::time::Duration;

use lambda_idempotency::{Message, Outcome, Transaction, Update};
use lambda_idempotency_testing::{Reported, Sandbox, TestError, sqs};
use serde_json::Value;

use crate::format_3::stories::{CALLS, calls};

pub const TABLES: [&str; 6] = [
    "idempotency",
    parking::PARKED,
    Sandbox::OUTBOX_TABLE,
    outbox::UNSWEPT,
    ACCOUNTS,
    CALLS,
];
/// The table in which each piece of work adds its amount to an account of its own.
pub const ACCOUNTS: &str = "accounts";
pub const HOUR: Duration = Duration::from_hours(1);
/// The time that a handler gets.
const TIME: Duration = Duration::from_secs(30);

pub async fn start() -> Result<Sandbox, TestError> {
    let mut tables = Sandbox::builder();
    for table in [parking::PARKED, outbox::UNSWEPT, ACCOUNTS, CALLS] {
        tables = tables.table(table, ["id"]);
    }
    let lab = tables.start().await?;
    // This adds the outbox's table.
    drop(lab.outbox());
    Ok(lab)
}

/// Begins all work at the time at which the clock of each sandbox starts, and ends an hour later.
pub async fn begin(lab: &Sandbox) -> Result<(), TestError> {
    assert_eq!(plain(lab, "first").await?.outcome, Outcome::Completed);
    fingerprints::begin(lab).await?;
    steps::begin(lab).await?;
    parking::begin(lab).await?;
    outbox::begin(lab).await?;

    lab.advance(HOUR);
    steps::allow_one_call_again(lab).await?;
    parking::park_overdue_step(lab).await?;
    lab.seed(CALLS, calls(lab)).await
}

/// Delivers a payment of 40 to a service without any option, whose handler returns `result`.
pub async fn plain(lab: &Sandbox, result: &'static str) -> Result<Reported, TestError> {
    let handler =
        move |_: Message<Value>| async move { Ok(deposit("plain", 40).returning(result)) };
    let service = lab.idempotency().consumer("booking").build()?.sqs(handler);
    let end = lab.deliver(&service, [&sqs::json(&40).with_id("m")]).await;
    Ok(end.reports()[0].clone())
}

pub fn deposit(account: &str, amount: usize) -> Transaction {
    let update = Update::of(ACCOUNTS).key("id", account);
    Transaction::new().write(update.increment("balance", amount))
}
