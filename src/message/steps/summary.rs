//! The facts about an attempt's calls, for its error and its log (S5).

use std::collections::BTreeMap;
use std::fmt;

use super::{StepContext, StepName};

/// The calls that an attempt leaves behind. `Display` writes them as a part of a sentence.
pub(crate) struct StepSummary {
    /// The steps with a result that this attempt has asked for.
    done: Vec<StepName>,
    /// The steps with a result that only an earlier attempt has asked for.
    skipped: Vec<StepName>,
    /// The steps whose calls have failed or were cut off, now or earlier. A permanent failure is not among them.
    no_result: Vec<StepName>,
    /// A `run`, a call with a downstream key, or a call of an earlier attempt that the record does not name.
    other_calls: bool,
}

impl StepSummary {
    pub(crate) fn is_empty(&self) -> bool {
        self.done.is_empty()
            && self.skipped.is_empty()
            && self.no_result.is_empty()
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
        ];
        let mut facts: Vec<String> = steps
            .iter()
            .filter(|(steps, _)| !steps.is_empty())
            .map(|(steps, fact)| format!("{} {fact}", StepName::list(steps)))
            .collect();
        if self.other_calls || facts.is_empty() {
            facts.push(
                "a `run`, or a call without a recorded result, may have taken effect".to_owned(),
            );
        }
        f.write_str(&facts.join("; "))
    }
}

impl StepContext {
    pub(crate) fn summary(&self) -> StepSummary {
        let no_result = self.without_result();
        let (skipped, done) = self
            .done()
            .into_iter()
            .partition(StepName::is_of_earlier_attempt);
        // The record names each call of a strict attempt.
        let has_unnamed_call = self.follows_another() && !self.is_strict();
        StepSummary {
            done,
            skipped,
            no_result,
            other_calls: self.has_taken_key() || self.has_run_with_effect() || has_unnamed_call,
        }
    }

    fn without_result(&self) -> Vec<StepName> {
        let by_text = |name: StepName| (name.text.clone(), name);
        let mut names = BTreeMap::from_iter(self.unsettled().into_iter().map(by_text));
        let Some(step_states) = self.step_states() else {
            return Vec::new();
        };
        // A strict step is named before its call. So one without its name has made no call, and one that has failed
        // permanently has its name all the same.
        let is_named_first = step_states.strict.is_some() && self.steps().is_some();
        let mut unfinished = step_states.unfinished();
        if is_named_first {
            unfinished.retain(|step| names.contains_key(&step.text));
            names.retain(|name, _| !step_states.has_failed(name));
        }
        // The names of this attempt come last, because they have a place in the code.
        names.extend(
            unfinished
                .into_iter()
                .chain(step_states.failed(true))
                .map(by_text),
        );
        names.retain(|name, _| !step_states.stored.contains_key(name));
        names.into_values().collect()
    }
}
