//! Labels: entries in the record's `steps` that tell later attempts about steps without a result
//! (S4.3, S4.4).
//!
//! Suppose that a handler races two steps, and the function crashes after saving one result. The
//! next attempt gets that result at once, and could finish before it has even created the other
//! step, whose call may have taken effect. So a label names both steps, and the next attempt fails
//! unless it *reaches* both, which means that it runs steps with those names.
//!
//! Which labels a function writes depends on how the user has turned steps on.
//!
//! With `strict_steps`, each step has the label `ended#begun#<hash of its name>`, which is written
//! before its call (S7).
//!
//! With `steps`, nothing is written before a call, and there are two kinds of labels:
//!
//! - `together#<attempt>#<group>#<number>`, written with a result: a JSON array of the names of
//!   steps that ran at the same time.
//! - `ended#<attempt>`, written after the handler: a JSON object with the [`StepEnd`] of each step
//!   without a result.
//!
//! The label of a strict step has the format of an `ended#` label, so that a function with `steps`
//! has to reach that step, too. No label ever changes, so the order in which they arrive does not
//! matter.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::entries::{LABEL, names_of_results};
use super::states::{ConcurrentSteps, StepStates};
use super::{RecordedSteps, StepContext, StepName};
use crate::protocol::hash::sha256_of;
use crate::protocol::record::{FencingToken, Record, StepResults};

const TOGETHER: &str = "together#";
const ENDED: &str = "ended#";
const BEGUN: &str = "%label#ended#begun#";

/// The most `together#` labels that are written in one request with a step's result. DynamoDB
/// limits an update expression to 4 KB.
const MOST_IN_A_WRITE: usize = 100;

/// The size limit of all labels of a record together (S4.5). The rest of the record is for results.
const MOST_BYTES: usize = 64 * 1024;

/// How a step has ended without giving the handler a result. It is stored in the record's `ended#`
/// labels, so that later attempts know which steps they have to run again, and which calls may have
/// taken effect.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum StepEnd {
    /// The handler has continued without the step's result. No later attempt may commit unless it
    /// runs a step of this name.
    Open,
    /// The engine has canceled the handler, for example at the deadline, before the step finished.
    CutOff,
    /// The call has failed with an error that is not permanent, so it may have taken effect.
    Undecided,
    /// The call has failed with a permanent error.
    Refused,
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

fn entry_of(kind: &str, attempt: &FencingToken) -> String {
    [LABEL, kind, attempt.as_str()].concat()
}

/// Returns the name and the value of the record's entry that says that the step `name` has begun.
/// With `strict_steps`, this entry is written before the step's call (S7.1).
pub(super) fn begun_entry(name: &str) -> (String, String) {
    let value = serde_json::json!({ name: StepEnd::Open });
    (format!("{BEGUN}{:.32}", sha256_of(name)), value.to_string())
}

pub(super) fn is_begun_entry(entry: &str) -> bool {
    entry.starts_with(BEGUN)
}

/// Returns the steps that the record names: those with a result, and those stored as
/// `StepEnd::Open`. With `strict_steps`, an attempt has to run all of them before it begins a new
/// step (S9).
pub(super) fn named(stored: &StepResults) -> BTreeSet<String> {
    let mut names: BTreeSet<_> = names_of_results(stored).cloned().collect();
    for attempt_labels in AttemptLabels::all(stored) {
        names.extend(attempt_labels.ended(|end| end == StepEnd::Open).cloned());
    }
    names
}

/// Removes a step from a label's JSON. Returns `false` if that was the label's only step, so that
/// the label should be deleted.
fn remove_from_label(json: &mut String, name: &str) -> bool {
    let mut value: Value = serde_json::from_str(json).unwrap_or_default();
    let names_others = match &mut value {
        Value::Array(names) if names.iter().any(|one| one == name) => {
            names.retain(|one| one != name);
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

fn has_room(step_states: &StepStates, entry: &str, json: &str) -> bool {
    let labels = step_states
        .stored
        .iter()
        .filter(|(entry, _)| entry.starts_with(LABEL));
    let used: usize = labels.map(|(entry, json)| entry.len() + json.len()).sum();
    let bytes = entry.len() + json.len();
    used + bytes <= MOST_BYTES && step_states.has_room_for(bytes)
}

/// Returns the steps that some attempt has left with neither a result nor a permanent error. Their
/// calls may have taken effect. The list can include a step for which another attempt has saved a
/// result.
fn possibly_applied(stored: &StepResults) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for attempt_labels in AttemptLabels::all(stored) {
        names.extend(attempt_labels.cut_off(stored, |_| true).cloned());
        names.extend(attempt_labels.ended(|end| end != StepEnd::Refused).cloned());
    }
    names
}

impl Record {
    /// Returns the names of the steps that have begun but have no saved result. Their calls may
    /// have taken effect at the provider.
    ///
    /// # Edge cases
    ///
    /// The list is complete only with [`strict_steps`](crate::IdempotencyBuilder::strict_steps).
    /// With [`steps`](crate::IdempotencyBuilder::steps), a call leaves no trace in the
    /// record if its attempt crashes, or if no step has a result yet.
    #[must_use]
    pub fn unsettled_steps(&self) -> BTreeSet<String> {
        let mut names = possibly_applied(&self.steps);
        names.retain(|name| !self.steps.contains_key(name));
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
/// examined the failure by then, so the `run` may skip the unfinished steps (S10). One label
/// replaces the `together#` and `ended#` labels, and marks those steps as `StepEnd::Undecided`.
pub(super) fn for_redrive(mut stored: StepResults) -> StepResults {
    let ends = possibly_applied(&stored)
        .into_iter()
        .map(|name| (name, StepEnd::Undecided));
    let ends = BTreeMap::from_iter(ends);
    let [together, ended] = [TOGETHER, ENDED].map(|kind| [LABEL, kind].concat());
    stored.retain(|entry, _| !entry.starts_with(&together) && !entry.starts_with(&ended));
    if let Some(json) = serde_json::to_string(&ends)
        .ok()
        .filter(|_| !ends.is_empty())
    {
        stored.insert(ended, json);
    }
    stored
}

impl StepContext {
    /// Returns the steps of earlier attempts that this attempt has to run again, because their
    /// calls may have taken effect, but that it has skipped. Any such step forbids the commit
    /// (S4.3, S4.4, S10).
    pub(super) fn required_but_skipped(
        &self,
        step_states: &StepStates,
    ) -> impl Iterator<Item = StepName> {
        let mut due = BTreeSet::from_iter(
            step_states
                .strict
                .iter()
                .flat_map(|strict| &strict.required_but_skipped)
                .cloned(),
        );
        for attempt_labels in AttemptLabels::all(&step_states.stored) {
            due.extend(attempt_labels.ended(|end| end == StepEnd::Open).cloned());
            let cut_off = attempt_labels.cut_off(&step_states.stored, |group| {
                group.iter().any(|name| step_states.knows(name))
            });
            due.extend(cut_off.cloned());
        }
        due.retain(|name| !step_states.knows(name));
        due.into_iter().map(|name| self.name(name, None))
    }

    /// Returns the steps whose calls may have taken effect according to the record, for the summary
    /// in errors and logs. An `ended#` label lists them without a permanent error, and they still
    /// have no result.
    pub(super) fn unsettled(&self) -> Vec<StepName> {
        let Some(step_states) = self.step_states() else {
            return Vec::new();
        };
        let mut names = BTreeSet::new();
        for attempt_labels in AttemptLabels::all(&step_states.stored) {
            names.extend(attempt_labels.ended(|end| end != StepEnd::Refused).cloned());
        }
        names.retain(|name| !step_states.stored.contains_key(name));
        names
            .into_iter()
            .map(|name| self.name(name, None))
            .collect()
    }
}

impl RecordedSteps {
    /// Returns the `together#` labels to write in the same request as a step's result. They name
    /// the steps that are running at the same time, so that the next attempt knows of them if the
    /// function crashes after this write (S4.4).
    pub(crate) fn labels_of_running(&self, attempt: &FencingToken) -> Vec<(String, String)> {
        let mut step_states = self.step_states();
        let mut running = step_states.running();
        if running.len() > 1 && step_states.strict.is_none() {
            let ConcurrentSteps { names, group, .. } = &mut step_states.concurrent;
            let all = running.len();
            running.retain(|name| !names.contains(name));
            *group += usize::from(running.len() == all);
            let entry = format!("{}#{group}#{}", entry_of(TOGETHER, attempt), names.len());
            let json = Value::from(running.as_slice()).to_string();
            if !running.is_empty() && has_room(&step_states, &entry, &json) {
                step_states.concurrent.names.extend(running);
                step_states.concurrent.unconfirmed.push((entry, json));
            }
        }
        let labels = step_states
            .concurrent
            .unconfirmed
            .iter()
            .take(MOST_IN_A_WRITE);
        labels.cloned().collect()
    }

    /// Asks the engine to write this attempt's `ended#` label, which says how the open and the
    /// failed steps have ended. `end` applies to the steps in `open`.
    ///
    /// Nothing is written if later attempts would learn nothing new. A record without results gets
    /// no label either, because a corrected payload could then no longer use the key.
    pub(crate) fn note_ends(
        &self,
        open: &[StepName],
        end: StepEnd,
        may_commit: bool,
        attempt: &FencingToken,
    ) {
        let step_states = self.step_states();
        if step_states.strict.is_some() {
            return;
        }
        let is_concurrent = |step: &StepName| step_states.concurrent.names.contains(&step.text);
        let own = open.iter().filter(|step| !step.is_of_earlier_attempt());
        let refused = step_states.failed(false).into_iter().filter(is_concurrent);
        let failed_retryably = step_states
            .failed(true)
            .into_iter()
            .filter(|step| !may_commit || is_concurrent(step));
        // If a step is in several of these lists, the last list decides.
        let mut ends: BTreeMap<String, StepEnd> = (refused
            .map(|step| (step.text, StepEnd::Refused)))
        .chain(failed_retryably.map(|step| (step.text, StepEnd::Undecided)))
        .chain(own.map(|step| (step.text.clone(), end)))
        .collect();
        if ends.is_empty() || names_of_results(&step_states.stored).next().is_none() {
            return;
        }
        // A stream may retry for days, and a label for each attempt would fill the record. So leave
        // out what an earlier label already says, except for steps in this attempt's `together#`
        // labels, which would otherwise look as if a crash had interrupted them.
        for attempt_labels in AttemptLabels::all(&step_states.stored) {
            ends.retain(|name, end| {
                step_states.concurrent.names.contains(name)
                    || attempt_labels.ends.get(name) != Some(end)
            });
        }
        let text = entry_of(ENDED, attempt);
        let json = serde_json::to_string(&ends).ok();
        if let Some(json) =
            json.filter(|json| !ends.is_empty() && has_room(&step_states, &text, json))
        {
            drop(step_states);
            self.submit(
                StepName {
                    text,
                    location: None,
                    is_shown: false,
                },
                json,
            );
        }
    }
}
