//! Decides what happens to each record, once the export's period is proved.

use std::collections::{BTreeSet, HashSet};

use lambda_idempotency::internal::MAX_RESULT_BYTES;
use serde_json::Value;

use super::export::Row;
use super::ledger::Entry;
use super::period::Period;
use super::template::Template;
use crate::queues::Amounts;
use crate::records::{Scan, State, Step, noted_runs};

pub(super) enum Action {
    /// Stores this JSON as the step's result.
    Store(String),
    CallAgain,
    /// The saved result is right, so the message needs only its redrive.
    Ready,
    ByHand(String),
    /// Has the ids of the charges.
    PaidTwice(BTreeSet<String>),
}

impl Action {
    /// Scripts compare these names in the output of `--json`.
    pub(super) fn name(&self) -> &'static str {
        match self {
            Self::Store(_) => "store",
            Self::CallAgain => "call again",
            Self::Ready => "ready",
            Self::ByHand(_) => "by hand",
            Self::PaidTwice(_) => "paid twice",
        }
    }

    /// Leaves a record to the operator, and warns if its redrive would make a call.
    pub(super) fn by_hand(entry: &Entry<'_>, reason: &str) -> Self {
        let may_call = |step: Step<'_>| step.saved.is_none() && step.allowed_again.is_some();
        Self::ByHand(if Step::all(entry.record).any(may_call) {
            format!("{reason}. It is allowed to call again, so do not redrive")
        } else {
            reason.to_owned()
        })
    }
}

/// What is known besides a record and its rows.
pub(super) struct Evidence<'a> {
    pub(super) scan: &'a Scan,
    pub(super) period: &'a Period,
    pub(super) template: &'a Template,
    /// `None` without `--queue`.
    pub(super) amounts: Option<&'a Amounts>,
    /// The declines of the completed records.
    pub(super) declines: HashSet<Decline>,
}

/// A saved result that is not that of a paid order, with the statuses of its unpaid charges.
#[derive(PartialEq, Eq, Hash)]
pub(super) struct Decline {
    result: Value,
    statuses: BTreeSet<String>,
}

impl Decline {
    pub(super) fn find(entry: &Entry<'_>, template: &Template) -> Option<Self> {
        let result = entry.result()?;
        let is_decline = entry.has_only_unpaid_rows()
            && entry.rows.iter().all(|row| row.id().is_some())
            && !template.has_shape(&result);
        let statuses = entry.rows.iter().map(|row| row.status()).collect();
        is_decline.then_some(Self { result, statuses })
    }
}

impl Evidence<'_> {
    /// Returns `None` if the record needs no attention.
    pub(super) fn decide(&self, entry: &Entry<'_>) -> Option<Action> {
        if !entry.is_unfinished {
            // Overlapping downloads can have several rows for one charge.
            let ids = entry.charge_ids(Row::is_paid_and_unrefunded);
            return (ids.len() > 1).then_some(Action::PaidTwice(ids));
        }
        if entry.step.is_none() && entry.record.steps_without_result().is_empty() {
            return None;
        }
        let action = self
            .check_candidate(entry)
            .and_then(|step| self.settle(entry, step));
        Some(action.unwrap_or_else(|reason| Action::by_hand(entry, &reason)))
    }

    /// Returns the record's step if the export has each charge that the record can have caused.
    fn check_candidate<'e>(&self, entry: &'e Entry<'_>) -> Result<&'e Step<'e>, String> {
        let Entry {
            id, record, state, ..
        } = *entry;
        if id.may_reprocess() {
            return Err(
                "its downstream key is unknown, because it may reprocess a parked record"
                    .to_owned(),
            );
        }
        if !matches!(state, State::GivenUp | State::Parked) {
            return Err(format!("its state is `{state}`"));
        }
        let mut others = record.steps_without_result();
        others.retain(|name| entry.step.as_ref().is_none_or(|step| step.name != *name));
        let (Some(step), true) = (&entry.step, others.is_empty()) else {
            return Err(format!("it has other steps without a result: {others:?}"));
        };
        if let Some(run) = noted_runs(record).first() {
            return Err(format!("its `run` {run} has begun a step"));
        }
        if self.scan.reprocessing(id).is_some() {
            return Err("it has a #redrive record, which may have made a call".to_owned());
        }
        if record.is_parked() && id.reprocessing().is_none() {
            return Err(
                "it is parked, and its hashed id does not show whether it was reprocessed"
                    .to_owned(),
            );
        }
        if entry.shares_row {
            return Err("one of its rows also has the key of another record".to_owned());
        }
        let Some((began, written)) = step.began.zip(entry.written) else {
            return Err("its age, or the time at which its step began, is unknown".to_owned());
        };
        if began <= self.period.start {
            return Err(
                "its step began before the period, so export from an earlier time".to_owned(),
            );
        }
        if !self.period.contains(began) || !self.period.contains(written) {
            return Err("its last attempt is not within the period, so export again, up to an order that was paid after that attempt".to_owned());
        }
        Ok(step)
    }

    fn settle(&self, entry: &Entry<'_>, step: &Step<'_>) -> Result<Action, String> {
        // The CLI does not know which statuses are final, but a completed order shows that.
        let decline = Decline::find(entry, self.template);
        if decline.is_some_and(|decline| self.declines.contains(&decline)) {
            return Ok(Action::Ready);
        }
        let row = match (&entry.rows[..], step.saved) {
            ([], None) if let Some(result) = &self.period.unlisted_result => {
                return Err(format!(
                    "it has no row, but a second provider may have charged it, because the export has no row for any order with a result like {result}"
                ));
            }
            ([], None) => return Ok(Action::CallAgain),
            ([], Some(_)) => return Err("it has a saved result, but no row".to_owned()),
            ([row], _) => row,
            (rows, _) => return Err(format!("it has {} rows", rows.len())),
        };
        if row.id().is_none() {
            return Err(format!(
                "its payment has the status {:?}, and no id",
                row.status()
            ));
        }
        if !row.is_paid {
            return Err(format!(
                "its charge has the status {:?}, or a negative amount",
                row.status()
            ));
        }
        if !row.is_paid_and_unrefunded() {
            return Err(
                "its charge is refunded in whole or in part, or its `amount_refunded` is empty"
                    .to_owned(),
            );
        }
        if step.saved.is_some() {
            return match entry.rows_with_result(self.template).next() {
                Some(_) => Ok(Action::Ready),
                None => Err("its saved result differs from its paid row".to_owned()),
            };
        }
        let result = self.template.render(row).map(|result| result.to_string());
        let result = result.filter(|result| result.len() <= MAX_RESULT_BYTES);
        let (Some(result), Some(charged)) = (result, row.amount_in(row.unit)) else {
            return Err("it is paid, but a cell of its row can't be part of a result".to_owned());
        };
        let amounts = self
            .amounts
            .ok_or("it is paid, but without --queue its amount can't be compared")?;
        // A message that was not read may be a correction with a different amount.
        if amounts.may_have_more {
            return Err("it is paid, but the queue was not read completely, so run the command again in a minute".to_owned());
        }
        let amounts = amounts
            .by_record
            .get(entry.id.as_str())
            .ok_or("it is paid, but has no dead-lettered message whose amount could be compared")?;
        match amounts.iter().find(|amount| **amount != Some(charged)) {
            None => Ok(Action::Store(result)),
            Some(Some(_)) => {
                Err("it is paid, but a dead-lettered message has a different amount than its row. If a spreadsheet has saved the file, it may have changed that amount, so export again. If the order was corrected, follow docs/charges.md#a-body-was-corrected-after-a-call".to_owned())
            }
            Some(None) => {
                Err("it is paid, but a dead-lettered message has no JSON integer at --amount".to_owned())
            }
        }
    }
}
