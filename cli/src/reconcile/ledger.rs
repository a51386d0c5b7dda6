//! Joins the consumer's records with the rows of the export that belong to their steps.

use std::collections::{BTreeSet, HashMap};

use lambda_idempotency::internal::{Moment, Record};
use serde_json::Value;

use super::export::{Export, Row, key_prefix};
use super::template::Template;
use crate::args::Records;
use crate::record_id::RecordId;
use crate::records::{Scan, State, Step, age};

/// A record that has the step, or is unfinished.
pub(super) struct Entry<'a> {
    pub(super) id: &'a RecordId,
    pub(super) record: &'a Record,
    pub(super) state: State,
    pub(super) is_unfinished: bool,
    pub(super) step: Option<Step<'a>>,
    /// When the record was last written, in seconds since the epoch. For a record that is given up, that
    /// is the end of its last lease.
    pub(super) written: Option<u64>,
    pub(super) rows: Vec<&'a Row>,
    /// Whether one of these rows also belongs to another record.
    pub(super) shares_row: bool,
}

impl Entry<'_> {
    pub(super) fn began(&self) -> Option<u64> {
        self.step.as_ref()?.began
    }

    pub(super) fn is_completed(&self) -> bool {
        matches!(self.state, State::Completed | State::DoneAndExpired)
    }

    /// Returns `None` if the record lacks the step, or if it is a `#redrive` record.
    pub(super) fn downstream_key(&self) -> Option<String> {
        self.step.as_ref()?.downstream_key(self.id)
    }

    /// Returns the step's saved result, if it is readable.
    pub(super) fn result(&self) -> Option<Value> {
        self.step.as_ref()?.saved?.parse().ok()
    }

    /// Returns the ids of the wanted rows.
    pub(super) fn charge_ids(&self, is_wanted: fn(&Row) -> bool) -> BTreeSet<String> {
        let rows = self.rows.iter().filter(|row| is_wanted(row));
        rows.filter_map(|row| row.id()).collect()
    }

    /// Returns whether the record has rows, and none of them is paid.
    pub(super) fn has_only_unpaid_rows(&self) -> bool {
        !self.rows.is_empty() && !self.rows.iter().any(|row| row.is_paid)
    }

    /// Returns the rows of which the template makes the saved result.
    pub(super) fn rows_with_result(&self, template: &Template) -> impl Iterator<Item = &Row> {
        let result = self.result();
        let rows = self.rows.iter().copied();
        rows.filter(move |row| result.is_some() && template.render(row) == result)
    }
}

pub(super) struct Ledger<'a> {
    pub(super) entries: Vec<Entry<'a>>,
    /// The number of paid rows that have the key of no entry.
    pub(super) paid_rows_without_record: usize,
}

pub(super) fn join<'a>(
    scan: &'a Scan,
    export: &'a Export,
    step: &str,
    options: &Records,
    now: Moment,
) -> Ledger<'a> {
    let mut entries = Vec::new();
    let mut by_key = HashMap::new();
    for (id, record) in scan.records() {
        let step = Step::find(record, step);
        let is_unfinished = scan.is_unfinished(id, record);
        if step.is_none() && !is_unfinished {
            continue;
        }
        // The key of a `#redrive` record is unknown, so such a record gets no rows.
        let key = step.as_ref().and_then(|step| step.downstream_key(id));
        by_key.extend(
            key.and_then(|key| key_prefix(key.as_bytes()))
                .map(|key| (key, entries.len())),
        );
        entries.push(Entry {
            id,
            record,
            state: State::from_record(record, now),
            is_unfinished,
            step,
            written: age(id, record, options, now).map(|age| age.written),
            rows: Vec::new(),
            shares_row: false,
        });
    }
    let mut paid_rows_without_record = 0;
    for rows in export.charges() {
        let keys = rows.iter().flat_map(Row::possible_keys);
        let owners: BTreeSet<usize> = keys.filter_map(|key| by_key.get(&key).copied()).collect();
        if owners.is_empty() {
            paid_rows_without_record += rows.iter().filter(|row| row.is_paid).count();
        }
        for &owner in &owners {
            if let Some(entry) = entries.get_mut(owner) {
                entry.rows.extend(rows);
                entry.shares_row |= owners.len() > 1;
            }
        }
    }
    Ledger {
        entries,
        paid_rows_without_record,
    }
}
