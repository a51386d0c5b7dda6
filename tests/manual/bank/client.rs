//! Clients of the bank: the one that `docs/steps.md` describes, and those that break its rules.

use std::time::Duration;

use super::provider::{Answer, Charge, Payment, Provider, Status, pay};
use super::{Bank, Failure, Parameters, succeeded};

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Rules {
    /// Keeps the three rules of the manual.
    All,
    /// Stores the reference, but its provider has no search.
    CannotSearch,
    /// Stores no reference, and does not search.
    OnlySendsTheKey,
    /// Takes any charge that it finds for a payment.
    TakesAnyCharge,
    /// Takes every status from 400 to 499 for a declined card.
    DeclinesAny4xx,
}

#[derive(Clone)]
pub struct Client {
    bank: Bank,
    rules: Rules,
}

impl Provider for Client {
    /// This is right only for the rules with a search.
    const REPEAT_WITHIN: Duration = Duration::MAX;

    async fn find(&self, reference: &str) -> Answer<Option<Charge>> {
        let found = self.bank.search(reference);
        Ok(match self.rules {
            Rules::CannotSearch | Rules::OnlySendsTheKey => None,
            Rules::TakesAnyCharge => found.map(|charge| Charge {
                status: succeeded("ch_42"),
                ..charge
            }),
            Rules::All | Rules::DeclinesAny4xx => found,
        })
    }

    async fn charge(&self, key: &str, card: &str, amount: u64) -> Answer<Charge> {
        let parameters = Parameters {
            card: card.to_owned(),
            amount,
            reference: (self.rules != Rules::OnlySendsTheKey).then(|| key.to_owned()),
        };
        match self.bank.create_charge(key, parameters) {
            Err(Failure::Http(400..500)) if self.rules == Rules::DeclinesAny4xx => Ok(Charge {
                amount,
                status: Status::Declined,
            }),
            answer => answer.map_err(|failure| format!("{failure:?}").into()),
        }
    }
}

/// The short calls of the manual's examples, which name no card.
impl Client {
    /// Every amount above 10,000 is declined.
    pub async fn try_charge(&self, amount: u64, key: String) -> Answer<Payment> {
        let card = if amount > 10_000 { "expired" } else { "good" };
        pay(self, key, card, amount).await
    }

    /// Charges a good card, and returns the id of the charge. Like a real client, it has an error
    /// type of its own.
    pub async fn charge(&self, amount: u64, key: String) -> std::io::Result<String> {
        match pay(self, key, "good", amount).await {
            Ok(Payment::Paid { charge_id, .. }) => Ok(charge_id),
            failed => Err(std::io::Error::other(format!("{failed:?}"))),
        }
    }

    /// Makes a request that has no effect.
    pub async fn ping(&self) -> Answer<()> {
        let answer = self.bank.ping();
        answer.map_err(|failure| format!("{failure:?}").into())
    }

    /// The customer's balance covers one charge.
    pub async fn covers(&self, _amount: u64) -> std::io::Result<bool> {
        Ok(self.bank.paid_ids().is_empty())
    }
}

impl Bank {
    pub fn client(&self, rules: Rules) -> Client {
        Client {
            bank: self.clone(),
            rules,
        }
    }
}
