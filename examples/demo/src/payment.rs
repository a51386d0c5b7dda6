//! The payment that a message carries, and which message paid it first.

use std::collections::{BTreeMap, BTreeSet};

use lambda_idempotency::Outcome;
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

/// A notification of SNS can hold an event of EventBridge, or the other way round.
const DEEPEST_ENVELOPE: usize = 3;

/// The payment in a message's body, as it is written there. It may be unusable.
#[derive(Clone, Debug, Default)]
pub(crate) struct PaymentInBody {
    pub(crate) id: Option<String>,
    /// The amount in cents, if it is valid. A text keeps its quotes.
    pub(crate) amount: Option<String>,
}

/// Returns the payments in an event's bodies, by the positions of its records.
pub(crate) fn in_event(json: &str) -> Vec<PaymentInBody> {
    #[derive(Deserialize)]
    struct Event<'a> {
        #[serde(borrow, rename = "Records")]
        records: Vec<&'a RawValue>,
    }
    let event: Result<Event<'_>, _> = serde_json::from_str(json);
    let records = event.map_or_default(|event| event.records);
    records
        .into_iter()
        .map(|record| {
            let record: Value = serde_json::from_str(record.get()).unwrap_or_default();
            let body = record["body"].as_str().unwrap_or_default();
            in_value(serde_json::from_str(body).unwrap_or_default(), 0)
        })
        .collect()
}

fn in_value(value: Value, depth: usize) -> PaymentInBody {
    let inner = match (&value["Message"], &value["detail"]) {
        (Value::String(message), _) => serde_json::from_str(message).ok(),
        (_, detail @ Value::Object(_)) => Some(detail.clone()),
        _ => None,
    };
    match inner {
        Some(inner) if depth < DEEPEST_ENVELOPE => in_value(inner, depth + 1),
        _ => PaymentInBody {
            id: value["payment_id"].as_str().map(str::to_owned),
            amount: Some(&value["amount"])
                .filter(|amount| !amount.is_null())
                .map(Value::to_string),
        },
    }
}

/// The message that paid a payment first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Payer {
    EarlierRun,
    /// The same message, at an earlier delivery.
    SameMessage,
    Message(Option<String>),
}

/// Remembers which message paid which payment.
#[derive(Debug, Default)]
pub(crate) struct Payers {
    of: BTreeMap<String, Payer>,
    paid_twice: BTreeSet<String>,
}

impl Payers {
    /// Starts with the payments that are in the table.
    pub(crate) fn new(paid: impl IntoIterator<Item = String>) -> Self {
        Self {
            of: paid.into_iter().map(|id| (id, Payer::EarlierRun)).collect(),
            paid_twice: BTreeSet::new(),
        }
    }

    /// Adds a message that has ended, and returns who paid its payment before it.
    pub(crate) fn add(
        &mut self,
        payment: &PaymentInBody,
        message_id: Option<&str>,
        outcome: Outcome,
    ) -> Option<Payer> {
        let id = payment.id.as_ref()?;
        let before = match self.of.get(id) {
            Some(Payer::Message(payer))
                if message_id.is_some() && payer.as_deref() == message_id =>
            {
                Some(Payer::SameMessage)
            }
            other => other.cloned(),
        };
        if outcome == Outcome::Completed {
            match before {
                Some(_) => {
                    self.paid_twice.insert(id.clone());
                }
                None => {
                    let payer = Payer::Message(message_id.map(str::to_owned));
                    self.of.insert(id.clone(), payer);
                }
            }
        }
        before
    }

    /// Returns the payments that were paid again in this run.
    pub(crate) fn paid_twice(&self) -> &BTreeSet<String> {
        &self.paid_twice
    }
}
