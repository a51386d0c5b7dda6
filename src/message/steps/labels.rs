//! Labels: entries in the record's `steps` that tell later attempts about steps without a result.
//!
//! Suppose that a step's call times out. The card may have been charged, so the next attempt must
//! not commit unless it *reaches* that step, which means that it runs a step of the same name. Each
//! step therefore writes the label `ended#begun#<hash of its name>#<time>` before its call (S7). The
//! value is a JSON object with the step's name and `"open"`. The time is in seconds since the epoch,
//! and opens the step's window (S11). Stored format 3 has no time. An operator opens the window anew
//! with the label `ended#again#<hash of the name>#<time>`, whose value says `"undecided"`.
//!
//! Records of stored formats 2 and 3 can have two more kinds of labels, which are only read (S4.3,
//! S4.4):
//!
//! - `together#<attempt>#<group>#<number>`: a JSON array of the names of steps that ran at the same
//!   time.
//! - `ended#<attempt>`: a JSON object with the [`StepEnd`] of each step without a result.
//!
//! No attempt changes a label, so the order in which they arrive does not matter.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::entries::{LABEL, is_note, result_names};
use crate::protocol::hash::sha256;
use crate::protocol::record::{Moment, Record, StepResults};

const TOGETHER: &str = "together#";
const ENDED: &str = "ended#";
const BEGUN: &str = "%label#ended#begun#";
const AGAIN: &str = "%label#ended#again#";

/// How a step has ended without giving the handler a result. It is stored in the record's `ended#`
/// labels, so that later attempts know which steps they have to run again, and which calls may have
/// taken effect.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum StepEnd {
    /// The step has begun. No later attempt may commit unless it runs a step of this name.
    Open,
    /// The engine has canceled the handler, for example at the deadline, before the step finished.
    CutOff,
    /// The call has failed with an error that is not permanent, so it may have taken effect.
    Undecided,
    /// The call has failed with a permanent error.
    #[serde(rename = "refused")]
    FailedPermanently,
}

/// What one attempt has noted in the record about its steps, parsed from its `together#` and
/// `ended#` labels.
#[derive(Default)]
struct AttemptLabels {
    /// The names of steps that ran at the same time, by the number of their group.
    groups: BTreeMap<String, BTreeSet<String>>,
    /// How each step without a result has ended, by the step's name.
    ends: BTreeMap<String, StepEnd>,
}

impl AttemptLabels {
    /// Parses the record's labels, and returns them grouped by the attempt that wrote them.
    fn all(stored: &StepResults) -> impl Iterator<Item = Self> {
        let mut by_attempt: BTreeMap<&str, Self> = BTreeMap::new();
        for (entry, json) in stored {
            let label = entry.strip_prefix(LABEL).unwrap_or_default();
            let id = label
                .strip_prefix(TOGETHER)
                .and_then(|id| id.rsplit_once('#'));
            if let Some((attempt, group)) = id.and_then(|(id, _)| id.split_once('#')) {
                let names: Vec<String> = serde_json::from_str(json).unwrap_or_default();
                let groups = &mut by_attempt.entry(attempt).or_default().groups;
                groups.entry(group.to_owned()).or_default().extend(names);
            } else if let Some(attempt) = label.strip_prefix(ENDED) {
                by_attempt.entry(attempt).or_default().ends =
                    serde_json::from_str(json).unwrap_or_default();
            }
        }
        by_attempt.into_values()
    }

    /// Returns the steps that a crash or the engine interrupted before they had a result. Only the
    /// groups of concurrent steps that `is_wanted` accepts are searched.
    fn cut_off<'t>(
        &'t self,
        stored: &'t StepResults,
        is_wanted: impl Fn(&&BTreeSet<String>) -> bool,
    ) -> impl Iterator<Item = &'t String> {
        self.groups
            .values()
            .filter(is_wanted)
            .flatten()
            .filter(|name| {
                !stored.contains_key(*name)
                    && self
                        .ends
                        .get(*name)
                        .is_none_or(|end| *end == StepEnd::CutOff)
            })
    }

    fn ended(&self, is_wanted: fn(StepEnd) -> bool) -> impl Iterator<Item = &String> {
        let wanted = self.ends.iter().filter(move |(_, end)| is_wanted(**end));
        wanted.map(|(name, _)| name)
    }
}

/// The times that the labels of one step have, in seconds since the epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StepTimes {
    /// When the step began its first call. It is `None` if an earlier version of the crate has begun
    /// the step.
    pub first_call: Option<u64>,
    /// When an operator last allowed the step to call again.
    pub allowed_again: Option<u64>,
}

/// Leaves out the label's time. `kind` is [`BEGUN`] or [`AGAIN`].
fn label_name(kind: &str, name: &str) -> String {
    format!("{kind}{:.32}", sha256(name))
}

/// Returns the time and the value of each label of this `kind` about the step `name`.
fn find_labels<'s>(
    stored: &'s StepResults,
    kind: &str,
    name: &str,
) -> impl Iterator<Item = (Option<u64>, &'s String)> + use<'s> {
    let label = label_name(kind, name);
    let from_label = stored.range(label.clone()..);
    from_label.map_while(move |(entry, json)| {
        let time = entry.strip_prefix(&label)?.strip_prefix('#');
        Some((time.and_then(|time| time.parse().ok()), json))
    })
}

fn encode_value(name: &str, end: StepEnd) -> String {
    serde_json::json!({ name: end }).to_string()
}

/// Returns the name and the value of the record's entry that says that the step `name` has begun.
/// This entry is written before the step's call (S7.1).
pub(super) fn begun_entry(name: &str, first_call: Option<u64>) -> (String, String) {
    let time = first_call.map(|seconds| format!("#{seconds}"));
    let entry = label_name(BEGUN, name) + time.as_deref().unwrap_or_default();
    (entry, encode_value(name, StepEnd::Open))
}

/// Returns whether the attempt's own record says that the step `name` has begun. An entry that
/// [`for_reprocessing`] has taken from a parked record does not count.
pub(super) fn has_begun_entry(stored: &StepResults, name: &str) -> bool {
    find_labels(stored, BEGUN, name).any(|(_, json)| *json == encode_value(name, StepEnd::Open))
}

pub(super) fn is_begun_entry(entry: &str) -> bool {
    entry.starts_with(BEGUN)
}

/// Returns the steps that the record names: those with a result, and those stored as
/// `StepEnd::Open`. An attempt has to run all of them before it begins a new step (S9).
pub(super) fn named(stored: &StepResults) -> BTreeSet<String> {
    let mut names: BTreeSet<_> = result_names(stored).cloned().collect();
    for attempt_labels in AttemptLabels::all(stored) {
        names.extend(attempt_labels.ended(|end| end == StepEnd::Open).cloned());
    }
    names
}

/// Returns the steps that the labels require an attempt to reach before it commits (S4.3, S4.4).
/// `is_reached` says whether the attempt has reached a step. A step that was cut off is required
/// only if the attempt has reached a step that ran next to it.
pub(super) fn required(
    stored: &StepResults,
    is_reached: impl Fn(&str) -> bool,
) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for attempt_labels in AttemptLabels::all(stored) {
        names.extend(attempt_labels.ended(|end| end == StepEnd::Open).cloned());
        let is_entered = |group: &&BTreeSet<String>| group.iter().any(|name| is_reached(name));
        names.extend(attempt_labels.cut_off(stored, is_entered).cloned());
    }
    names
}

/// Returns the steps that have no result, and that an `ended#` label lists without a permanent
/// error. Their calls may have taken effect.
pub(super) fn in_doubt(stored: &StepResults) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for attempt_labels in AttemptLabels::all(stored) {
        names.extend(
            attempt_labels
                .ended(|end| end != StepEnd::FailedPermanently)
                .cloned(),
        );
    }
    names.retain(|name| !stored.contains_key(name));
    names
}

/// Returns the steps that any label names, which shows that an attempt has begun them.
fn mentioned(stored: &StepResults) -> impl Iterator<Item = String> {
    AttemptLabels::all(stored).flat_map(|AttemptLabels { groups, ends }| {
        ends.into_keys().chain(groups.into_values().flatten())
    })
}

/// Returns the times of a step, or `None` if no attempt has begun it.
pub(super) fn times(stored: &StepResults, name: &str) -> Option<StepTimes> {
    let times = |kind| find_labels(stored, kind, name).filter_map(|(time, _)| time);
    mentioned(stored)
        .any(|begun| begun == name)
        .then(|| StepTimes {
            first_call: times(BEGUN).min(),
            allowed_again: times(AGAIN).max(),
        })
}

/// Removes a step from a label's JSON. Returns `false` if that was the label's only step, so that
/// the label should be deleted.
fn remove_from_label(json: &mut String, name: &str) -> bool {
    let mut value: Value = serde_json::from_str(json).unwrap_or_default();
    let names_others = match &mut value {
        Value::Array(names) if names.iter().any(|listed| listed == name) => {
            names.retain(|listed| listed != name);
            !names.is_empty()
        }
        Value::Object(ends) if ends.contains_key(name) => {
            ends.remove(name);
            !ends.is_empty()
        }
        _ => return true,
    };
    *json = value.to_string();
    names_others
}

/// Returns the steps that some attempt has left with neither a result nor a permanent error. Their
/// calls may have taken effect. The list can include a step for which another attempt has saved a
/// result.
fn possibly_applied(stored: &StepResults) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for attempt_labels in AttemptLabels::all(stored) {
        names.extend(attempt_labels.cut_off(stored, |_| true).cloned());
        names.extend(
            attempt_labels
                .ended(|end| end != StepEnd::FailedPermanently)
                .cloned(),
        );
    }
    names
}

impl Record {
    /// Returns the names of the steps that have begun but have no saved result. Their calls may
    /// have taken effect at the provider.
    #[must_use]
    pub fn unsettled_steps(&self) -> BTreeSet<String> {
        let mut names = possibly_applied(&self.steps);
        names.retain(|name| !self.steps.contains_key(name));
        names
    }

    /// Returns the names of the steps that have begun but have no saved result. Unlike
    /// [`unsettled_steps`](Self::unsettled_steps), it includes those that are stored as `refused`.
    #[must_use]
    pub fn steps_without_result(&self) -> BTreeSet<String> {
        let names = mentioned(&self.steps);
        names
            .filter(|name| !self.steps.contains_key(name))
            .collect()
    }

    /// Returns when the step `name` began, or `None` if no label of the record names that step.
    #[must_use]
    pub fn step_times(&self, name: &str) -> Option<StepTimes> {
        times(&self.steps, name)
    }

    /// Opens the window of each step that has begun and has no result anew, at `now` (S11.1). Returns
    /// the names of those steps.
    ///
    /// This changes only the `Record` in memory, not the item in the table.
    pub fn allow_calls_again(&mut self, now: Moment) -> BTreeSet<String> {
        let names = self.steps_without_result();
        for name in &names {
            let label = label_name(AGAIN, name);
            self.steps.retain(|entry, _| !entry.starts_with(&label));
            let entry = format!("{label}#{}", now.seconds);
            self.steps
                .insert(entry, encode_value(name, StepEnd::Undecided));
        }
        names
    }

    /// Removes a step from [`steps`](Self::steps), so that the record neither holds its result nor
    /// requires later attempts to reach it. Returns `false` if the record has no step of this name.
    ///
    /// This changes only the `Record` in memory, not the item in the table.
    pub fn forget_step(&mut self, name: &str) -> bool {
        let before = self.steps.clone();
        self.steps.retain(|entry, json| {
            if entry.starts_with(LABEL) {
                remove_from_label(json, name)
            } else {
                entry != name
            }
        });
        self.steps != before
    }
}

/// Prepares the step entries of a parked record for the `run` that reprocesses it. A person has
/// examined the failure by then, so the `run` may skip the unfinished steps and `run`s (S10). Those
/// steps are therefore marked as `StepEnd::Undecided`. Their labels keep their names, and so the
/// times of S11.
pub(super) fn for_reprocessing(mut stored: StepResults) -> StepResults {
    let [together, ended] = [TOGETHER, ENDED].map(|kind| [LABEL, kind].concat());
    let unfinished = possibly_applied(&stored).into_iter();
    let unfinished = BTreeMap::from_iter(unfinished.map(|name| (name, StepEnd::Undecided)));
    stored.retain(|entry, json| {
        if entry.starts_with(&ended) {
            let mut ends: BTreeMap<String, StepEnd> =
                serde_json::from_str(json).unwrap_or_default();
            for end in ends
                .values_mut()
                .filter(|end| **end != StepEnd::FailedPermanently)
            {
                *end = StepEnd::Undecided;
            }
            *json = serde_json::json!(ends).to_string();
        }
        !entry.starts_with(&together) && !is_note(entry)
    });
    if !unfinished.is_empty() {
        stored.insert(ended, serde_json::json!(unfinished).to_string());
    }
    stored
}
