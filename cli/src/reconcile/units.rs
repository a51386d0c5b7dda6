//! Finds out in which unit the export has the amounts of each currency.
//!
//! Only the completed orders and the file itself count. The messages never do, because their amounts
//! are what is being checked.

use std::collections::{HashMap, HashSet};

use super::amount::Unit;
use super::export::{Export, Row};
use super::ledger::Entry;
use super::template::Template;

/// Returns the currencies whose amounts are read in hundredths: those for which that reproduces more
/// completed orders than their digits do, or as many if one of their amounts has decimals.
pub(super) fn currencies_in_hundredths(
    export: &Export,
    entries: &[Entry<'_>],
    template: &Template,
) -> HashSet<String> {
    let hundredths = reproduced_orders(entries, template, Unit::Hundredths);
    let digits = reproduced_orders(entries, template, Unit::Digits);
    let shows_hundredths = |row: &&Row| {
        let currency = row.currency.as_str();
        let order = hundredths.get(currency).cmp(&digits.get(currency));
        order.is_gt() || (order.is_eq() && row.has_decimals())
    };
    let rows = export.charges().iter().flatten();
    rows.filter(shows_hundredths)
        .map(|row| row.currency.clone())
        .collect()
}

/// Counts, for each currency, the completed orders whose result one of their rows gives in this unit.
fn reproduced_orders<'a>(
    entries: &[Entry<'a>],
    template: &Template,
    unit: Unit,
) -> HashMap<&'a str, usize> {
    let mut counts = HashMap::new();
    for entry in entries.iter().filter(|entry| entry.is_completed()) {
        let Some(result) = entry.result() else {
            continue;
        };
        let mut rows = entry.rows.iter().copied();
        if let Some(row) = rows.find(|row| template.render_in(row, unit).as_ref() == Some(&result))
        {
            *counts.entry(row.currency.as_str()).or_default() += 1;
        }
    }
    counts
}
