//! Compares how today's code retries from a moment with how the recorded code does.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::file::{Attribute, Call, Recording, Redelivery, RepeatedCall, Source};
use super::problem::{Finding, IdChange, Problem, Rejection};
use crate::wire::outage::RUN;

/// What a function has done with all inputs.
#[derive(Default)]
pub(super) struct Observed {
    /// The ids of the idempotency records that it has used.
    pub(super) records: BTreeSet<String>,
    /// The names of the steps that have saved a result.
    pub(super) steps: BTreeSet<String>,
    pub(super) calls: Vec<Call>,
    /// The inputs that the source has given up, counted from 1.
    pub(super) failed_inputs: BTreeSet<usize>,
    /// Each input that it has failed, parked, skipped or answered with 4xx, by its number.
    pub(super) rejections: BTreeMap<usize, Rejection>,
    /// Whether it has changed an item of the user's tables, or has run a handler without protection.
    pub(super) writes: bool,
    /// The user's tables at the end.
    pub(super) final_values: BTreeMap<Attribute, Value>,
    pub(super) timeline: String,
}

/// Returns what later code must match of this retry, which has started at a moment with these
/// `records`, after these `calls`.
pub(super) fn standard(retry: &Observed, records: &BTreeSet<&str>, calls: &[Call]) -> Redelivery {
    let mut repeated_calls = Vec::new();
    for call in calls {
        // Without a key, each call takes effect, whatever the code.
        if !call.key.trim().is_empty()
            && let Some(repeat) = find_repeat(call, &retry.calls)
        {
            repeated_calls.push(RepeatedCall {
                call: call.clone(),
                values: &values(call) & &values(repeat),
            });
        }
    }
    let reached = retry
        .records
        .iter()
        .filter(|id| records.contains(id.as_str()));
    Redelivery {
        records: reached.cloned().collect(),
        rejected_inputs: retry.rejections.keys().copied().collect(),
        repeated_calls,
        writes: retry.writes,
    }
}

/// Returns the attributes whose final value depends on the moment from which the same code retries,
/// such as times and random ids. As in [`find_other_final_value`], only those of the last retry count.
pub(super) fn varying(retries: &[Observed]) -> BTreeSet<Attribute> {
    let mut varying = BTreeSet::new();
    for (attribute, value) in retries
        .last()
        .into_iter()
        .flat_map(|last| &last.final_values)
    {
        if !retries
            .iter()
            .all(|retry| retry.ends_with(attribute, value))
        {
            varying.insert(attribute.clone());
        }
    }
    varying
}

impl Observed {
    fn ends_with(&self, attribute: &Attribute, value: &Value) -> bool {
        self.final_values.get(attribute) == Some(value)
    }
}

/// Returns the first way in which `today` does worse than the recorded retry from the moment at this
/// position.
pub(super) fn find_problem(
    recording: &Recording,
    position: usize,
    today: &Observed,
) -> Option<Problem> {
    let recorded = &recording.moments.get(position)?.retry;
    let missed = recorded.records.difference(&today.records).next();
    if let Some(old) = missed {
        let mut new_ids = today.records.difference(&recording.records);
        if let Some(new) = new_ids.find(|new| new.contains(RUN) == old.contains(RUN)) {
            return Some(Problem::OtherRecord {
                recorded: old.clone(),
                today: new.clone(),
                change: id_change(recording.source, old, new),
            });
        }
    }
    let mut rejections = today.rejections.iter();
    if let Some((_, rejection)) =
        rejections.find(|(number, _)| !recorded.rejected_inputs.contains(number))
    {
        return Some(Problem::Rejected(rejection.clone()));
    }
    if let Some(old) = missed
        && !today.records.is_empty()
    {
        return Some(Problem::MissedRecord(old.clone()));
    }
    // Without records, as with `Claim::ByVersion`, only the tables show whether work is repeated.
    let is_end = position + 1 == recording.moments.len();
    if is_end && today.writes && !recorded.writes {
        if today.records.is_empty() {
            return Some(Problem::WritesAgainWithoutRecords);
        }
        if recorded.records.is_empty() {
            return Some(Problem::WritesAgainWithNewRecords);
        }
    }
    let mut repeated_calls = recorded.repeated_calls.iter();
    repeated_calls.find_map(|repeated| find_changed_call(recording, repeated, &today.calls))
}

/// Finds a retry that ends with a different value than each version does alone. `retries` has one
/// for each moment. From the first moment, today's code does all the work, and at the last, the
/// recorded code has done it all.
pub(super) fn find_other_final_value<'r>(
    recording: &'r Recording,
    retries: &[Observed],
) -> Option<Finding<'r>> {
    let varying = recording.varying.as_ref()?;
    let first = retries.first()?;
    for (attribute, expected) in &retries.last()?.final_values {
        if varying.contains(attribute) || !first.ends_with(attribute, expected) {
            continue;
        }
        for (moment, retry) in recording.moments.iter().zip(retries) {
            if !retry.ends_with(attribute, expected) {
                return Some(Finding {
                    problem: Problem::OtherFinalValue {
                        attribute: attribute.clone(),
                        expected: expected.clone(),
                        found: retry.final_values.get(attribute).cloned(),
                    },
                    moment: Some(moment),
                    timeline: retry.timeline.clone(),
                });
            }
        }
    }
    None
}

fn id_change(source: Source, recorded: &str, today: &str) -> IdChange {
    if recorded.split('#').next() != today.split('#').next() {
        IdChange::Consumer
    } else if recorded.contains(RUN) {
        IdChange::RunKey
    } else if source == Source::Requests {
        IdChange::Request
    } else {
        IdChange::Key
    }
}

fn find_changed_call(
    recording: &Recording,
    repeated: &RepeatedCall,
    todays_calls: &[Call],
) -> Option<Problem> {
    let recorded = repeated.call.clone();
    if let Some(repeat) = find_repeat(&recorded, todays_calls) {
        if repeated.values.is_subset(&values(repeat)) {
            return None;
        }
        let today = repeat.clone();
        return Some(Problem::OtherAnswer { recorded, today });
    }
    // A call with a recorded name and key belongs to another input, or to a later part of this one.
    let is_new = |call: &&Call| find_repeat(call, &recording.calls).is_none();
    let mut new_calls = todays_calls.iter().filter(is_new);
    if let Some(namesake) = new_calls.clone().find(|call| call.name == recorded.name) {
        let today = namesake.clone();
        return Some(Problem::OtherCallKey { recorded, today });
    }
    let today = new_calls.next()?.clone();
    Some(Problem::OtherCall { recorded, today })
}

fn find_repeat<'c>(call: &Call, calls: &'c [Call]) -> Option<&'c Call> {
    calls
        .iter()
        .find(|other| other.name == call.name && other.key == call.key)
}

/// Returns the quoted strings of a call's answer, and its words that have a digit. The other words
/// are left out, because the answer's type may get a new name or field.
fn values(call: &Call) -> BTreeSet<String> {
    let words = call
        .answer
        .split(|character: char| !character.is_alphanumeric());
    let has_digit = |word: &&str| word.contains(|character: char| character.is_ascii_digit());
    let values = words.filter(has_digit).chain(quoted_strings(&call.answer));
    values.map(str::to_owned).collect()
}

/// Returns the strings in the output of `Debug`, with their escapes.
fn quoted_strings(text: &str) -> impl Iterator<Item = &str> {
    let mut is_escaped = false;
    let is_delimiter = move |character: char| {
        let is_delimiter = character == '"' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        is_delimiter
    };
    text.split(is_delimiter).skip(1).step_by(2)
}
