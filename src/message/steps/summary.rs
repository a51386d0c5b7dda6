//! A summary of which calls to other services have, or may have, taken effect (S5.3).
//!
//! The engine adds it to errors and logs, so that an operator can tell what to check at the
//! provider. It is read anew for each of them, because a task that the handler has spawned can still
//! finish a step or take a downstream key after the handler has ended.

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
    /// Whether the handler may have called another service, or the record has a step's result.
    pub(crate) has_called: bool,
    /// Whether a `run` inside the handler has failed or was dropped, and may have taken effect.
    pub(crate) has_failed_run: bool,
    /// Whether a step may not call again (S11), also in a `run`.
    pub(crate) has_overdue_step: bool,
}

impl StepSummary {
    pub(crate) fn read(context: &StepContext) -> Self {
        let no_result = without_result(context);
        let done = context.done_steps();
        let has_result = !done.is_empty();
        let (skipped, done) = done
            .into_iter()
            .partition(StepName::is_from_earlier_attempt);
        let in_unreached_runs = context.unreached_run_steps();
        context.with_state(|state| Self {
            done,
            skipped,
            no_result,
            in_unreached_runs,
            hides_names: !context.shows_names,
            other_calls: state.has_call_outside_steps(),
            has_called: has_result || state.has_called(),
            has_failed_run: state.run_failure().is_some(),
            has_overdue_step: state.overdue.is_some(),
        })
    }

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

/// Returns the steps that may have taken effect but have no saved result.
fn without_result(context: &StepContext) -> Vec<StepName> {
    let by_text = |name: StepName| (name.text.clone(), name);
    let Some(step_states) = context.step_states() else {
        return Vec::new();
    };
    let in_doubt = context.stored_names(labels::in_doubt(&step_states.stored));
    let mut names = BTreeMap::from_iter(in_doubt.into_iter().map(by_text));
    // A step writes its name to the record before its call. So an unfinished step whose name is
    // missing has made no call. A step that has failed is named in the record even if its error
    // was permanent, so it is removed here, and added again below if it can be retried.
    let mut unfinished = step_states.unfinished();
    if context.steps().is_some() {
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
