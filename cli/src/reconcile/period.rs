//! Lets the table prove which time the export covers.
//!
//! A *witness* is a completed record whose saved result is reproduced by one of its own paid rows. Its
//! charge was made after its step began, and before the record was written. So the export covers the
//! time from the earliest write of a witness to the latest beginning of one, unless it has a gap.

use std::collections::{BTreeSet, HashSet};
use std::fmt;
use std::ops::RangeInclusive;

use serde_json::Value;

use super::ledger::Entry;
use super::template::Template;
use crate::duration::format_time;

/// The seconds that the quickest witness can plausibly take from its step to its commit. Any other time
/// shows that the assumed retention is wrong.
const QUICKEST_WITNESS: RangeInclusive<i128> = -60..=15 * 60;

/// The time that the export covers, in seconds since the epoch.
pub(super) struct Period {
    pub(super) start: u64,
    pub(super) end: u64,
    /// A saved result from that time, of a kind for which the export has no row at all. It may be a
    /// payment at a second provider, so a missing row does not prove that an order is unpaid.
    pub(super) unlisted_result: Option<Value>,
}

impl Period {
    /// The error says why the export can't be trusted.
    pub(super) fn prove(entries: &[Entry<'_>], template: &Template) -> Result<Self, String> {
        let mut period = Self::from_witnesses(entries, template)?;
        let others = period.check_results(entries, template)?;
        period.unlisted_result = find_unlisted_result(&others).cloned();
        Ok(period)
    }

    /// Times have whole seconds, so neither bound is inside.
    pub(super) fn contains(&self, time: u64) -> bool {
        self.start < time && time < self.end
    }

    fn from_witnesses(entries: &[Entry<'_>], template: &Template) -> Result<Self, String> {
        let is_witness = |entry: &&Entry<'_>| {
            entry.is_completed()
                && entry.began().is_some()
                && entry.rows_with_result(template).any(|row| row.is_paid)
        };
        let witnesses = Vec::from_iter(entries.iter().filter(is_witness));
        if witnesses.is_empty() {
            return Err(why_no_witness(entries, template).to_owned());
        }
        let times: Vec<(u64, u64)> = witnesses
            .iter()
            .filter_map(|entry| entry.began().zip(entry.written))
            .collect();
        let durations = times
            .iter()
            .map(|&(began, written)| i128::from(written) - i128::from(began));
        if !durations
            .min()
            .is_some_and(|quickest| QUICKEST_WITNESS.contains(&quickest))
        {
            return Err(
                "the paid records do not fit the assumed retention, so their ages are unknown. Pass the retention that the function has written them with, as in --retention 7d".to_owned(),
            );
        }
        let start = times.iter().map(|&(_, written)| written).min();
        let end = times.iter().map(|&(began, _)| began).max();
        match start.zip(end) {
            Some((start, end)) if start < end => Ok(Self { start, end, unlisted_result: None }),
            _ => Err(
                "the paid orders in the export span no period. Export all charges from before the outage until now, once an order has been paid after it".to_owned(),
            ),
        }
    }

    /// Looks for a gap or a filter in the export. Returns the period's other results, which are not
    /// those of paid orders.
    fn check_results<'e>(
        &self,
        entries: &'e [Entry<'e>],
        template: &Template,
    ) -> Result<Vec<(&'e Entry<'e>, Value)>, String> {
        let mut missing = Vec::new();
        let mut others = Vec::new();
        for entry in entries.iter().filter(|entry| !entry.id.may_reprocess()) {
            if entry.began().is_some_and(|began| self.contains(began))
                && let Some(result) = entry.result()
                && entry.rows_with_result(template).next().is_none()
            {
                // A decline can have the shape of a paid result, with another value for its status.
                if template.has_shape(&result) && !entry.has_only_unpaid_rows() {
                    missing.push((entry, result));
                } else {
                    others.push((entry, result));
                }
            }
        }
        if let Some((first, result)) = missing.first() {
            return Err(format!(
                "the export has no row that gives the saved result of {} orders from {self}. For example, {} has saved {result}, and --result is {template}. If a value that you have left in --result differs between paid orders, replace it with \"$COLUMN\". Otherwise export all charges again, without a filter. If a spreadsheet has saved the file, it may have changed an amount or an id",
                missing.len(),
                first.id
            ));
        }
        match others.first() {
            Some((first, _)) if others.iter().all(|(entry, _)| entry.rows.is_empty()) => {
                Err(format!(
                    "the export has no row for any of the {} orders with another kind of result, such as {}, so it may be filtered by status. Export the charges of all statuses",
                    others.len(),
                    first.id
                ))
            }
            _ => Ok(others),
        }
    }
}

impl fmt::Display for Period {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} to {}",
            format_time(self.start),
            format_time(self.end)
        )
    }
}

/// Groups the results by their keys, and returns one from a group in which no record has a row. A result
/// without keys, such as `"Declined"`, holds no id of a payment.
fn find_unlisted_result<'r>(results: &'r [(&Entry<'_>, Value)]) -> Option<&'r Value> {
    let listed: HashSet<_> = results
        .iter()
        .filter(|(entry, _)| !entry.rows.is_empty())
        .map(|(_, result)| key_paths(result))
        .collect();
    results.iter().map(|(_, result)| result).find(|result| {
        let paths = key_paths(result);
        !paths.is_empty() && !listed.contains(&paths)
    })
}

/// Returns the keys that lead to each member of each object, at any depth.
fn key_paths(value: &Value) -> BTreeSet<Vec<&str>> {
    let mut paths = BTreeSet::new();
    let mut values = vec![(Vec::new(), value)];
    while let Some((path, value)) = values.pop() {
        match value {
            Value::Array(elements) => {
                values.extend(elements.iter().map(|element| (path.clone(), element)));
            }
            Value::Object(members) => {
                for (key, member) in members {
                    let path = [&path[..], &[key.as_str()]].concat();
                    paths.insert(path.clone());
                    values.push((path, member));
                }
            }
            _ => {}
        }
    }
    paths
}

/// Names the first thing that keeps every record from being a witness.
fn why_no_witness(entries: &[Entry<'_>], template: &Template) -> &'static str {
    let completed = || entries.iter().filter(|entry| !entry.is_unfinished);
    let rows = || completed().flat_map(|entry| &entry.rows);
    if completed().next().is_none() {
        "no completed record has this step. Check --step and --consumer"
    } else if rows().next().is_none() {
        "no row has the downstream key of a completed order. The export must be that of this stack's account, begin before the outage, and have a column with at least the first 32 digits of each key"
    } else if !rows().any(|row| row.is_paid) {
        "no row of a completed order has the status of --paid. Pass the status that the export gives a successful charge"
    } else if completed().all(|entry| entry.rows_with_result(template).next().is_none()) {
        "no completed order has the result that --result gives for its row. If a spreadsheet has saved the file, export it again, because the spreadsheet may have changed its amounts or ids. Otherwise compare --result with a result in `show`, and check that the export is that of this stack's account"
    } else {
        "no completed order with a paid row shows when its step began, because an earlier version has written the records"
    }
}
