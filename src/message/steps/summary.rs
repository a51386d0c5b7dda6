//! A summary of which calls to other services have, or may have, taken effect (S5.3).
//!
//! The engine builds it from the `StepContext` when the handler has ended, and adds it to errors
//! and logs. An operator can then tell what to check at the provider.

use std::collections::BTreeMap;
use std::fmt;

use super::{StepContext, StepName, labels};

/// What is known about an attempt's calls to other services. `Display` writes it as a part of a
/// sentence.
pub(crate) struct StepSummary {
    /// The steps with a result that this attempt has asked for.
    done: Vec<StepName>,
    /// The steps with a result that only an earlier attempt has asked for.
    skipped: Vec<StepName>,
    /// The steps whose calls have failed or were interrupted, in this attempt or an earlier one.
    /// Steps that have failed with a permanent error are left out.
    no_result: Vec<StepName>,
    /// The steps of the unfinished `run`s that this attempt has not reached.
    in_unreached_runs: Vec<StepName>,
    /// Whether the lists show hashes instead of names.
    hides_names: bool,
    /// Whether there may be calls that these lists do not show: a nested `run`, or a call with a
    /// downstream key.
    other_calls: bool,
}

impl StepSummary {
    pub(crate) fn is_empty(&self) -> bool {
        self.done.is_empty()
            && self.skipped.is_empty()
            && self.no_result.is_empty()
            && self.in_unreached_runs.is_empty()
            && !self.other_calls
    }

    pub(crate) fn has_skipped_step(&self) -> bool {
        !self.skipped.is_empty()
    }

    pub(crate) fn has_step_without_result(&self) -> bool {
        !self.no_result.is_empty()
    }
}

impl fmt::Display for StepSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let steps = [
            (&self.done, "had taken effect"),
            (&self.skipped, "had taken effect in an earlier attempt"),
            (
                &self.no_result,
                "may have taken effect, although no result is known",
            ),
            (
                &self.in_unreached_runs,
                "may have taken effect in an earlier attempt",
            ),
        ];
        let mut facts: Vec<String> = steps
            .iter()
            .filter(|(steps, _)| !steps.is_empty())
            .map(|(steps, fact)| format!("{} {fact}", StepName::list(steps)))
            .collect();
        let has_hashes = self.hides_names && !facts.is_empty();
        if self.other_calls || facts.is_empty() {
            facts.push(
                "a `run` call, or a call without a recorded result, may have taken effect"
                    .to_owned(),
            );
        }
        if has_hashes {
            facts.push(
                "to see the names of steps, run `lambda-idempotency show`, or turn on `log_keys`"
                    .to_owned(),
            );
        }
        f.write_str(&facts.join("; "))
    }
}

impl StepContext {
    /// Collects which calls have, or may have, taken effect, for the attempt's errors and logs.
    pub(crate) fn summary(&self) -> StepSummary {
        let no_result = self.without_result();
        let (skipped, done) = self
            .done()
            .into_iter()
            .partition(StepName::is_from_earlier_attempt);
        StepSummary {
            done,
            skipped,
            no_result,
            in_unreached_runs: self.unreached_run_steps(),
            hides_names: !self.shows_names,
            other_calls: self.has_taken_key() || self.has_run_with_effect(),
        }
    }

    /// Returns the steps that may have taken effect but have no saved result.
    fn without_result(&self) -> Vec<StepName> {
        let by_text = |name: StepName| (name.text.clone(), name);
        let Some(step_states) = self.step_states() else {
            return Vec::new();
        };
        let in_doubt = labels::in_doubt(&step_states.stored).into_iter();
        let mut names = BTreeMap::from_iter(in_doubt.map(|name| by_text(self.name(name, None))));
        // A step writes its name to the record before its call. So an unfinished step whose name is
        // missing has made no call. A step that has failed is named in the record even if its error
        // was permanent, so it is removed here, and added again below if it can be retried.
        let mut unfinished = step_states.unfinished();
        if self.steps().is_some() {
            unfinished.retain(|step| names.contains_key(&step.text));
            names.retain(|name, _| !step_states.has_failed(name));
        }
        // This attempt's names replace those from the record, because they have a file and a line.
        names.extend(
            unfinished
                .into_iter()
                .chain(step_states.undecided())
                .map(by_text),
        );
        names.retain(|name, _| !step_states.stored.contains_key(name));
        names.into_values().collect()
    }
}
