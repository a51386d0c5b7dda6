//! Stored format 4: the times of steps, noted `run`s, owners, default fingerprints, new kinds of parked items, and the
//! relay's item. `command.py` tests the notes of `redrive`.

mod aws_events;
mod fingerprints;
mod outbox;
mod parking;
mod steps;
mod stories;

use std::time::Duration;

use lambda_idempotency::Outcome;
use lambda_idempotency_testing::{Sandbox, TestError};
use serde_json::Value;

use super::format_3::stories::{CALLS, Call, calls};
use super::{restore, write_if_asked};
use stories::{ACCOUNTS, HOUR};

/// Restores the tables at this time after the start of the stories, which have taken an hour.
async fn restored_after(time: Duration) -> Result<Sandbox, TestError> {
    let lab = stories::start().await?;
    restore(&lab, include_str!("98d7525e/items.json")).await?;
    lab.advance(time);
    Ok(lab)
}

async fn balance(lab: &Sandbox, id: &str) -> Result<u64, TestError> {
    let accounts = lab.items::<Value>(ACCOUNTS).await?;
    let Some(account) = accounts.iter().find(|account| account["id"] == id) else {
        return Ok(0);
    };
    Ok(account["balance"].as_u64().ok_or("no balance")?)
}

/// Asserts that the only call in this sandbox is the charge for `id`, with the key that the released version has sent,
/// and that the account `id` has got `amount` once.
async fn assert_finished_with_the_old_key(
    lab: &Sandbox,
    id: &str,
    amount: u64,
) -> Result<(), TestError> {
    let mut old = lab.items::<Call>(CALLS).await?;
    old.retain(|call| call.id == format!("{id}/charge"));
    assert_eq!((calls(lab), 1), (old.clone(), old.len()));
    assert_eq!(balance(lab, id).await?, amount);
    Ok(())
}

/// Asserts that this sandbox has made no call, and that the account `id` has this balance.
async fn assert_untouched(lab: &Sandbox, id: &str, old_balance: u64) -> Result<(), TestError> {
    assert_eq!(calls(lab), []);
    assert_eq!(balance(lab, id).await?, old_balance, "{id}");
    Ok(())
}

#[tokio::test]
async fn the_stories_end_as_told() -> Result<(), TestError> {
    let lab = stories::start().await?;
    stories::begin(&lab).await?;
    write_if_asked(&lab, &stories::TABLES).await
}

#[tokio::test]
async fn a_completed_message_is_a_duplicate_with_its_result() -> Result<(), TestError> {
    let lab = restored_after(59 * 24 * HOUR).await?;
    let again = stories::plain(&lab, "second").await?;
    assert_eq!(again.outcome, Outcome::Duplicate);
    assert_eq!(again.result.as_deref(), Some("\"first\""));
    assert_untouched(&lab, "plain", 40).await
}
