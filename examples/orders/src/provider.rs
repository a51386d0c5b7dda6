//! A payment provider, which stands for another company. Replace it with the client of yours.
//!
//! This one never forgets a key. The client of a real one has to keep the rules of
//! `docs/steps.md#write-the-client-of-your-provider`.

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::AttributeValue::{N, S};
use lambda_idempotency::HandlerError;
use serde::{Deserialize, Serialize};

/// A final answer of the provider. A timeout is an error instead, because the card may be charged.
#[derive(Deserialize, Serialize)]
pub(crate) enum Payment {
    Paid { charge_id: String },
    Declined,
}

/// A provider that declines the card `expired`, and charges any other.
#[derive(Debug)]
pub struct Provider {
    /// The client for its ledger.
    pub client: Client,
    /// The table of its charges, which no transaction of the shop includes.
    pub ledger: String,
}

impl Provider {
    /// Charges a card. Calls with the same key are one charge.
    pub(crate) async fn charge(
        &self,
        key: String,
        card_token: &str,
        amount: u64,
    ) -> Result<Payment, HandlerError> {
        if card_token == "expired" {
            return Ok(Payment::Declined);
        }
        let charge_id = format!("ch-{key}");
        self.client
            .put_item()
            .table_name(&self.ledger)
            .item("id", S(charge_id.clone()))
            .item("amount", N(amount.to_string()))
            .send()
            .await?;
        Ok(Payment::Paid { charge_id })
    }
}
