//! A payment provider with the rules of Stripe's API v1, on the sandbox's clock.
//!
//! The rules are from <https://docs.stripe.com/api/idempotent_requests>,
//! <https://docs.stripe.com/error-low-level> and <https://docs.stripe.com/search>. Where these give
//! a range of times, the bank takes the worst.

mod client;
#[path = "../../../templates/orders/src/provider.rs"]
pub mod provider;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, SystemTime};

use lambda_idempotency::Clock as _;
use lambda_idempotency_testing::{ManualClock, Sandbox};

pub use client::{Client, Rules};
use provider::{Charge, Status};

use crate::support::{DAY, HOUR, MINUTE};

const KEY_LIFETIME: Duration = DAY;
pub const SEARCH_LAG: Duration = HOUR;

/// Times after which a message comes back: before the search shows its charge, before the bank
/// forgets its key, and after both.
pub const PAUSES: [Duration; 3] = [
    MINUTE.saturating_mul(3),
    HOUR.saturating_mul(2),
    DAY.saturating_mul(3),
];

/// What happens to a request for a charge.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Fate {
    Answered,
    NeverArrives,
    LosesItsAnswer,
    FailsWithoutACharge,
    FailsWithACharge,
    /// It gets this status, 409 or 429, before the bank looks at its key.
    TurnedAway(u16),
}

impl Fate {
    pub const OF_A_FIRST_REQUEST: [Self; 5] = [
        Self::Answered,
        Self::NeverArrives,
        Self::LosesItsAnswer,
        Self::FailsWithoutACharge,
        Self::FailsWithACharge,
    ];
}

#[derive(Clone, Copy, Debug)]
enum Failure {
    Timeout,
    Http(u16),
}

#[derive(Clone, PartialEq)]
struct Parameters {
    /// The card `expired` is declined, and a charge of the card `slow` is pending.
    card: String,
    amount: u64,
    reference: Option<String>,
}

struct FirstRequest {
    at: SystemTime,
    parameters: Parameters,
    answer: Result<Charge, Failure>,
}

struct StoredCharge {
    id: String,
    at: SystemTime,
    reference: Option<String>,
    charge: Charge,
}

#[derive(Default)]
struct Ledger {
    keys: HashMap<String, FirstRequest>,
    /// Replaces [`KEY_LIFETIME`].
    key_lifetime: Option<Duration>,
    charges: Vec<StoredCharge>,
    requests: usize,
    fates: Vec<Fate>,
    down_until: Option<SystemTime>,
}

#[derive(Clone)]
pub struct Bank {
    ledger: Arc<Mutex<Ledger>>,
    clock: ManualClock,
}

impl Bank {
    /// Returns the one bank of this sandbox.
    pub fn of(sandbox: &Sandbox) -> Self {
        Self {
            ledger: sandbox.fake(),
            clock: sandbox.clock().clone(),
        }
    }

    /// Sets the fates of the first requests for a charge. All later requests are answered.
    pub fn begin_with(&self, fates: &[Fate]) {
        self.ledger().fates = fates.to_vec();
    }

    /// Makes the bank remember keys for this long, as other providers do.
    pub fn remember_keys_for(&self, lifetime: Duration) {
        self.ledger().key_lifetime = Some(lifetime);
    }

    /// Makes the bank answer each request for a charge, and each ping, with 503 for this long.
    pub fn go_down_for(&self, duration: Duration) {
        self.ledger().down_until = Some(self.clock.now() + duration);
    }

    fn ping(&self) -> Result<(), Failure> {
        match self.ledger().down_until {
            Some(end) if self.clock.now() < end => Err(Failure::Http(503)),
            _ => Ok(()),
        }
    }

    fn create_charge(&self, key: &str, parameters: Parameters) -> Result<Charge, Failure> {
        self.ping()?;
        let mut ledger = self.ledger();
        let fate = *ledger.fates.get(ledger.requests).unwrap_or(&Fate::Answered);
        ledger.requests += 1;
        let answer = match fate {
            Fate::NeverArrives => Err(Failure::Timeout),
            Fate::TurnedAway(status) => Err(Failure::Http(status)),
            _ => ledger.answer(key, parameters, fate, self.clock.now()),
        };
        match fate {
            Fate::LosesItsAnswer => Err(Failure::Timeout),
            _ => answer,
        }
    }

    fn search(&self, reference: &str) -> Option<Charge> {
        let (ledger, now) = (self.ledger(), self.clock.now());
        let mut shown = ledger
            .charges
            .iter()
            .filter(|one| one.at + SEARCH_LAG <= now);
        let found = shown.find(|one| one.reference.as_deref() == Some(reference));
        found.map(|one| one.charge.clone())
    }

    /// Looks through the list of charges, as an operator does. Unlike the search, it does not lag.
    pub fn ids_with_reference(&self, reference: &str) -> Vec<String> {
        let ledger = self.ledger();
        let found = ledger
            .charges
            .iter()
            .filter(|one| one.reference.as_deref() == Some(reference));
        found.map(|one| one.id.clone()).collect()
    }

    /// Changes a charge, as a refund does. A request with its key still gets the first answer.
    pub fn set_status(&self, id: &str, status: Status) {
        let mut ledger = self.ledger();
        let stored = ledger.charges.iter_mut().find(|one| one.id == id);
        stored.expect("a charge with this id").charge.status = status;
    }

    /// Returns the ids of the charges whose money the shop has.
    pub fn paid_ids(&self) -> Vec<String> {
        self.ledger().paid().map(|one| one.id.clone()).collect()
    }

    pub fn paid_amounts(&self) -> Vec<u64> {
        self.ledger().paid().map(|one| one.charge.amount).collect()
    }

    /// Counts the requests for a charge, whatever their fate.
    pub fn requests(&self) -> usize {
        self.ledger().requests
    }

    fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock().unwrap()
    }
}

impl Ledger {
    fn answer(
        &mut self,
        key: &str,
        parameters: Parameters,
        fate: Fate,
        now: SystemTime,
    ) -> Result<Charge, Failure> {
        let lifetime = self.key_lifetime.unwrap_or(KEY_LIFETIME);
        self.keys.retain(|_, first| now < first.at + lifetime);
        match self.keys.get(key) {
            Some(first) if first.parameters == parameters => return first.answer.clone(),
            Some(_) => return Err(Failure::Http(400)),
            None => {}
        }
        let answer = match fate {
            Fate::FailsWithoutACharge => Err(Failure::Http(500)),
            Fate::FailsWithACharge => {
                self.store(&parameters, now);
                Err(Failure::Http(500))
            }
            _ => Ok(self.store(&parameters, now)),
        };
        let first = FirstRequest {
            at: now,
            parameters,
            answer: answer.clone(),
        };
        self.keys.insert(key.to_owned(), first);
        answer
    }

    /// The first charge is `ch_42`, as in the manual.
    fn store(&mut self, parameters: &Parameters, now: SystemTime) -> Charge {
        let id = format!("ch_{}", 42 + self.charges.len());
        let status = match parameters.card.as_str() {
            "expired" => Status::Declined,
            "slow" => Status::Pending,
            _ => succeeded(&id),
        };
        let charge = Charge {
            amount: parameters.amount,
            status,
        };
        self.charges.push(StoredCharge {
            id,
            at: now,
            reference: parameters.reference.clone(),
            charge: charge.clone(),
        });
        charge
    }

    fn paid(&self) -> impl Iterator<Item = &StoredCharge> {
        let charges = self.charges.iter();
        charges.filter(|one| matches!(one.charge.status, Status::Succeeded { .. }))
    }
}

pub fn succeeded(id: &str) -> Status {
    Status::Succeeded {
        charge_id: id.to_owned(),
    }
}
