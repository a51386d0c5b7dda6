//! The usual remedy against duplicates: a marker that is written apart from the effect.
//!
//! Many utilities also write a marker with a time limit before the effect. It delays the second
//! charge until the limit has passed, and does not prevent it.

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::Outcome;
use payments::Payment;

use crate::tables::{ACCOUNTS, IDEMPOTENCY};

/// The place of the marker, relative to the effect.
#[derive(Clone, Copy)]
pub(crate) enum Marker {
    Before,
    After,
}

/// Looks for the marker. Without one, runs the effect and writes the marker.
pub(crate) async fn once(
    client: &Client,
    payment: &Payment,
    marker: Marker,
    effect: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<Outcome> {
    let id = AttributeValue::S(payment.id.clone());
    let check = client.get_item().table_name(IDEMPOTENCY);
    let check = check.key("id", id.clone()).consistent_read(true);
    if check.send().await?.item.is_some() {
        return Ok(Outcome::Duplicate);
    }
    let mark = client.put_item().table_name(IDEMPOTENCY).item("id", id);
    match marker {
        Marker::Before => {
            mark.send().await?;
            effect.await?;
        }
        Marker::After => {
            effect.await?;
            mark.send().await?;
        }
    }
    Ok(Outcome::Completed)
}

/// Adds a payment to the balance of its account.
pub(crate) async fn charge(client: &Client, payment: &Payment) -> anyhow::Result<()> {
    let charge = client.update_item().table_name(ACCOUNTS);
    let charge = charge
        .key("id", AttributeValue::S(payment.account.clone()))
        .update_expression("ADD balance :amount")
        .expression_attribute_values(":amount", AttributeValue::N(payment.amount.to_string()));
    charge.send().await?;
    Ok(())
}
