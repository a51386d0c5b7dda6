//! The plan of `reconcile`, as text and as JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use serde_json::{Value, json};

use super::decision::Action;
use super::ledger::Entry;
use super::period::Period;
use crate::records::PROCEDURE;
use crate::visible::Lines;

pub(super) struct Plan<'a> {
    pub(super) period: Period,
    pub(super) rows_by_status: BTreeMap<String, usize>,
    paid_rows_without_record: usize,
    /// In the order in which the changes are made.
    decisions: Vec<Decision<'a>>,
}

pub(super) struct Decision<'a> {
    pub(super) entry: &'a Entry<'a>,
    pub(super) action: Action,
    /// Whether this run has changed the record.
    pub(super) is_applied: bool,
}

impl<'a> Plan<'a> {
    pub(super) fn new(
        period: Period,
        rows_by_status: BTreeMap<String, usize>,
        paid_rows_without_record: usize,
        mut decisions: Vec<Decision<'a>>,
    ) -> Self {
        // The results come first, so that an interrupted run has allowed as few calls as possible. What
        // needs the operator comes last, where it stays on the screen.
        decisions.sort_by_key(|decision| match decision.action {
            Action::Store(_) => 0,
            Action::CallAgain => 1,
            Action::Ready => 2,
            Action::ByHand(_) => 3,
            Action::PaidTwice(_) => 4,
        });
        Self {
            period,
            rows_by_status,
            paid_rows_without_record,
            decisions,
        }
    }

    pub(super) fn changes(&mut self) -> impl Iterator<Item = &mut Decision<'a>> {
        let decisions = self.decisions.iter_mut();
        decisions.filter(|decision| matches!(decision.action, Action::Store(_) | Action::CallAgain))
    }

    pub(super) fn needs_operator(&self) -> bool {
        let mut actions = self.decisions.iter().map(|decision| &decision.action);
        actions.any(|action| matches!(action, Action::ByHand(_) | Action::PaidTwice(_)))
    }

    pub(super) fn text(&self) -> String {
        let mut text = Lines::default();
        let statuses = self
            .rows_by_status
            .iter()
            .map(|(status, rows)| format!("{rows} {status:?}"));
        let _ = writeln!(text, "period      {}", self.period);
        let _ = writeln!(text, "rows        {}", Vec::from_iter(statuses).join(", "));
        if self.paid_rows_without_record > 0 {
            let _ = writeln!(
                text,
                "no record   {} paid rows. If one of them pays for a stuck order, `call again` charges that order twice",
                self.paid_rows_without_record
            );
        }
        for Decision { entry, action, .. } in &self.decisions {
            let detail = match action {
                Action::Store(result) => format!(": {result}"),
                Action::ByHand(reason) => format!(": {reason} ({})", what_to_look_up(entry)),
                Action::PaidTwice(ids) => format!(
                    ": of {}, refund each charge that the order does not use. More: docs/charges.md#if-it-is-too-late",
                    list(ids)
                ),
                Action::CallAgain | Action::Ready => String::new(),
            };
            let _ = writeln!(text, "{:<11} {}{detail}", action.name(), entry.id);
        }
        let groups = self
            .decisions
            .chunk_by(|first, next| first.action.name() == next.action.name());
        let counts = groups
            .filter_map(|group| Some(format!("{} {}", group.len(), group.first()?.action.name())));
        let counts = Vec::from_iter(counts).join(", ");
        let counts = if counts.is_empty() {
            "no record is in doubt"
        } else {
            &counts
        };
        let _ = writeln!(text, "plan        {counts}");
        if self.needs_operator() {
            let _ = writeln!(
                text,
                "Deal with the records that are `by hand` or `paid twice` before you redrive. More: {PROCEDURE}"
            );
        }
        text.0
    }

    pub(super) fn json(&self) -> Value {
        let records = self.decisions.iter().map(
            |Decision {
                 entry,
                 action,
                 is_applied,
             }| {
                let (result, reason) = match action {
                    Action::Store(result) => (Some(result), None),
                    Action::ByHand(reason) => (None, Some(reason)),
                    Action::CallAgain | Action::Ready | Action::PaidTwice(_) => (None, None),
                };
                json!({
                    "record_id": entry.id.as_str(),
                    "action": action.name(),
                    "result": result,
                    "reason": reason,
                    "applied": is_applied,
                })
            },
        );
        json!({
            "period": { "start": self.period.start, "end": self.period.end },
            "rows_by_status": self.rows_by_status,
            "paid_rows_without_record": self.paid_rows_without_record,
            "records": Value::from_iter(records),
        })
    }
}

/// Returns what the operator needs to find a record's charges at the provider.
fn what_to_look_up(entry: &Entry<'_>) -> String {
    let key = entry.downstream_key();
    let key = key.as_deref().unwrap_or("unknown");
    let ids = entry.charge_ids(|_| true);
    if ids.is_empty() {
        format!("key {key}; no charge id")
    } else {
        format!("key {key}; charge {}", list(&ids))
    }
}

fn list(ids: &BTreeSet<String>) -> String {
    Vec::from_iter(ids.iter().map(String::as_str)).join(", ")
}
