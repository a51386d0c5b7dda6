//! The payment provider. It is a trait, so that the tests can use a fake that fails on purpose.
//!
//! `pay` follows the rules in `docs/steps.md#write-the-client-of-your-provider`.

use std::time::Duration;

use lambda_idempotency::HandlerError;
use serde::{Deserialize, Serialize};

const RUNBOOK: &str = "Follow docs/charges.md#finish-a-stuck-order of lambda-idempotency";

/// The two requests that your client sends. Give each a timeout.
pub trait Provider: Send + Sync + 'static {
    /// How long after its first call a charge without a final result may be retried. After that,
    /// the order fails until an operator resolves it.
    ///
    /// Choose a little less than the time for which your provider remembers an idempotency key.
    /// `Duration::MAX` is right only if `find` really searches.
    const REPEAT_WITHIN: Duration;

    /// Returns the charge with this reference, whatever its status. A search that fails is an
    /// `Err`, and never `None`.
    ///
    /// If your provider has no such search, return `None`. A search can have a low rate limit. Each
    /// invocation runs ten messages at once, so set `MaximumConcurrency`.
    fn find(&self, reference: &str) -> impl Future<Output = Answer<Option<Charge>>> + Send;

    /// Charges a card. Send `key` twice: as the request's idempotency key, and as the charge's
    /// reference. Store the reference even if `find` can't search, because an operator looks for
    /// it. Send nothing that changes between retries, such as a timestamp.
    ///
    /// No customer is present, so ask the provider to fail instead of waiting for one, as it would
    /// for 3-D Secure. At Stripe, set `error_on_requires_action`. Such a card counts as declined.
    fn charge(
        &self,
        key: &str,
        card: &str,
        amount: u64,
    ) -> impl Future<Output = Answer<Charge>> + Send;
}

/// Every failure that is not [`Status::Declined`] is an `Err`. That includes a timeout and the
/// statuses 409, 429 and 500, because this request or an earlier one may have charged the card.
pub type Answer<T> = Result<T, HandlerError>;

/// A charge, as the provider reports it.
#[derive(Clone, Debug)]
pub struct Charge {
    pub amount: u64,
    pub status: Status,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Status {
    /// You have the money, and have refunded none of it.
    Succeeded { charge_id: String },
    /// The card is declined or invalid, or the payment is canceled.
    Declined,
    /// The charge can still succeed or fail.
    Pending,
    /// You have refunded all or part of it. A provider may still call such a charge "succeeded".
    Refunded,
}

/// A final result, which the step saves. An operator passes its JSON to `resolve`.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub enum Payment {
    Paid { charge_id: String, amount: u64 },
    Declined,
}

/// Charges a card, unless an earlier attempt has done so. The search finds a charge whose key the
/// provider has forgotten, and the key protects a charge that the search does not show yet.
pub async fn pay(
    provider: &impl Provider,
    key: String,
    card: &str,
    amount: u64,
) -> Answer<Payment> {
    let charge = match provider.find(&key).await? {
        Some(earlier) => earlier,
        None => provider.charge(&key, card, amount).await?,
    };
    charge.into_payment(amount)
}

impl Charge {
    /// Returns the final result for an order of this amount, or an error if the charge has none.
    pub fn into_payment(self, amount: u64) -> Answer<Payment> {
        if self.amount != amount {
            return Err(format!("the order's charge has a different amount. {RUNBOOK}").into());
        }
        match self.status {
            Status::Succeeded { charge_id } => Ok(Payment::Paid { charge_id, amount }),
            Status::Declined => Ok(Payment::Declined),
            Status::Pending => Err("the charge is pending, so the order must be retried".into()),
            Status::Refunded => Err(format!("the charge is refunded. {RUNBOOK}").into()),
        }
    }
}

/// A stand-in that moves no money and stores nothing. Replace it with your provider's client.
pub struct StandIn;

impl Provider for StandIn {
    const REPEAT_WITHIN: Duration = Duration::from_secs(23 * 60 * 60);

    async fn find(&self, _reference: &str) -> Answer<Option<Charge>> {
        Ok(None)
    }

    async fn charge(&self, key: &str, card: &str, amount: u64) -> Answer<Charge> {
        let charge_id = format!("stand-in-{key}");
        let status = match card {
            "expired" => Status::Declined,
            "pending" => Status::Pending,
            "refunded" => Status::Refunded,
            _ => Status::Succeeded { charge_id },
        };
        Ok(Charge { amount, status })
    }
}
