//! Compares how today's code retries from a moment with how the recorded code does.

use std::collections::{BTreeMap, BTreeSet};

use super::file::{Call, Recording, RepeatedCall, Retry};
use crate::wire::outage::RUN;

/// What a function has done with all inputs.
#[derive(Default)]
pub(super) struct Observed {
    /// The ids of the idempotency records that it has used.
    pub(super) records: BTreeSet<String>,
    pub(super) calls: Vec<Call>,
    /// The inputs that the source has given up, counted from 1.
    pub(super) failed_inputs: BTreeSet<usize>,
    /// A description of each input that it has failed, parked, skipped or refused, by its number.
    pub(super) rejections: BTreeMap<usize, String>,
    /// Whether it has changed an item of the user's tables, or has run a handler without protection.
    pub(super) writes: bool,
    pub(super) timeline: String,
}

/// Returns what later code must match of this retry, which has started at a moment with these
/// `records`, after these `calls`.
pub(super) fn standard(retry: &Observed, records: &BTreeSet<&str>, calls: &[Call]) -> Retry {
    let mut repeated_calls = Vec::new();
    for call in calls {
        // Without a key, each call takes effect, whatever the code.
        if !call.key.trim().is_empty()
            && let Some(repeat) = find_repeat(call, &retry.calls)
        {
            repeated_calls.push(RepeatedCall {
                call: call.clone(),
                numbers: &numbers(call) & &numbers(repeat),
            });
        }
    }
    let reached = retry
        .records
        .iter()
        .filter(|id| records.contains(id.as_str()));
    Retry {
        records: reached.cloned().collect(),
        rejected_inputs: retry.rejections.keys().copied().collect(),
        repeated_calls,
        writes: retry.writes,
    }
}

/// Describes the first way in which `today` does worse than the recorded retry from the moment at this
/// position.
pub(super) fn find_problem(
    recording: &Recording,
    position: usize,
    today: &Observed,
) -> Option<String> {
    let recorded = &recording.moments.get(position)?.retry;
    let missed = recorded.records.difference(&today.records).next();
    if let Some(old) = missed {
        let mut new_ids = today.records.difference(&recording.records);
        if let Some(new) = new_ids.find(|new| new.contains(RUN) == old.contains(RUN)) {
            let cause = if old.contains(RUN) {
                "The key of a `run` call has changed"
            } else {
                "The consumer, the key, the scope or the path has changed"
            };
            return Some(format!(
                "it uses the record {new:?} instead of {old:?}, so work can take effect twice. {cause}."
            ));
        }
    }
    let mut rejections = today.rejections.iter();
    if let Some((_, rejection)) =
        rejections.find(|(number, _)| !recorded.rejected_inputs.contains(number))
    {
        return Some(rejection.clone());
    }
    if let Some(old) = missed
        && !today.records.is_empty()
    {
        return Some(format!(
            "it never reaches the record {old:?}, so that work can be left unfinished or take effect \
             twice. A `run` call may have been removed."
        ));
    }
    // Without records, as with `Claim::ByVersion`, only the tables show whether work is repeated.
    let is_end = position + 1 == recording.moments.len();
    if is_end && today.writes && !recorded.writes {
        if today.records.is_empty() {
            return Some(
                "it keeps no records, and writes again for inputs that are done.".to_owned(),
            );
        }
        if recorded.records.is_empty() {
            let problem =
                "it writes again for inputs that the recorded code has done without records.";
            return Some(problem.to_owned());
        }
    }
    let mut repeated_calls = recorded.repeated_calls.iter();
    repeated_calls.find_map(|repeated| find_changed_call(recording, repeated, &today.calls))
}

fn find_changed_call(
    recording: &Recording,
    RepeatedCall {
        call,
        numbers: recorded_numbers,
    }: &RepeatedCall,
    todays_calls: &[Call],
) -> Option<String> {
    let Call { name, key, answer } = call;
    if let Some(repeat) = find_repeat(call, todays_calls) {
        return (!recorded_numbers.is_subset(&numbers(repeat))).then(|| {
            format!(
                "it repeats the call {name:?} with different values: {} instead of {answer}. A provider \
                 refuses a known key with different parameters.",
                repeat.answer
            )
        });
    }
    // A call with a recorded key belongs to another input.
    let is_new =
        |today: &&Call| today.name == *name && find_repeat(today, &recording.calls).is_none();
    let new_key = &todays_calls.iter().find(is_new)?.key;
    Some(format!(
        "it repeats the call {name:?} with the key {new_key:?} instead of {key:?}, so the call takes \
         effect twice."
    ))
}

fn find_repeat<'c>(call: &Call, calls: &'c [Call]) -> Option<&'c Call> {
    calls
        .iter()
        .find(|other| other.name == call.name && other.key == call.key)
}

/// Returns the words of a call's answer that have a digit. The other words are left out, because the
/// answer's type may get a new name or field.
fn numbers(call: &Call) -> BTreeSet<String> {
    let words = call
        .answer
        .split(|character: char| !character.is_alphanumeric());
    let has_digit = |word: &&str| word.contains(|character: char| character.is_ascii_digit());
    words.filter(has_digit).map(str::to_owned).collect()
}
