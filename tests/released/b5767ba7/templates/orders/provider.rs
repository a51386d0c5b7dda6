//! The payment provider. It is a trait, so that the tests can use a fake that fails on purpose.

use lambda_idempotency::HandlerError;
use serde::{Deserialize, Serialize};

/// A final answer of the provider.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub enum Payment {
    Paid { charge_id: String, amount: u64 },
    Declined,
}

/// A timeout or a server error is an `Err`, and never `Declined`, because the card may be charged.
pub type Answer = Result<Payment, HandlerError>;

pub trait Provider: Send + Sync + 'static {
    /// Charges a card. Calls with the same key are one charge.
    fn charge(&self, key: String, card: &str, amount: u64) -> impl Future<Output = Answer> + Send;
}

/// A stand-in that moves no money. Replace it with the client of your provider: give each call a
/// timeout, and send `key` as its idempotency key.
pub struct StandIn;

impl Provider for StandIn {
    async fn charge(&self, key: String, card: &str, amount: u64) -> Answer {
        let charge_id = format!("stand-in-{key}");
        Ok(match card {
            "expired" => Payment::Declined,
            _ => Payment::Paid { charge_id, amount },
        })
    }
}
