//! The additional rules of strict steps (docs/design.md, S7 to S10).
//!
//! A strict step writes its name to the record before its call, so a later attempt knows of every
//! call that may have happened, and has to reach those steps again. After a strict step has failed,
//! the attempt makes no other call and commits nothing until that step succeeds. `waiting.rs` holds
//! new steps back until the earlier ones are reached.
//!
//! Steps are *strict* if the user has called `strict_steps` on the builder. To *reach* a step means
//! to await a step of the same name.

use std::fmt::Display;
use std::sync::Arc;

use super::{RecordedSteps, RunFailure, StepBlocked, StepContext, StepName, labels};
use crate::message::handler_error::HandlerError;

impl RecordedSteps {
    /// With `strict_steps`, notes the steps that earlier attempts had begun according to the record
    /// at the time of the claim. The handler has to await all of them before it may begin a new
    /// step or commit (S9, S10).
    pub(crate) fn note_named_steps(&self) {
        let step_states = &mut *self.step_states();
        if let Some(strict) = &mut step_states.strict {
            strict.required_but_skipped = labels::named(&step_states.stored);
        }
    }

    /// Returns a future that writes a strict step's name to the record (S7.1), and yields `false`
    /// if the attempt ends first. Returns `None` if steps are not strict, or the record has the
    /// name.
    pub(super) fn record_name(&self, step: &StepName) -> Option<impl Future<Output = bool>> {
        let step_states = &mut *self.step_states();
        let strict = step_states.strict.as_mut()?;
        let (text, value) = labels::begun_entry(&step.text);
        if step_states.stored.contains_key(&text) {
            return None;
        }
        let bytes = text.len() + value.len();
        strict.unconfirmed_bytes += bytes;
        let entry = StepName { text, ..*step };
        Some(async move {
            let is_recorded = self.send(entry, value).await.is_some();
            if let Some(strict) = &mut self.step_states().strict {
                strict.unconfirmed_bytes -= bytes;
            }
            is_recorded
        })
    }
}

impl StepContext {
    pub(super) fn is_strict(&self) -> bool {
        self.step_states()
            .is_some_and(|step_states| step_states.strict.is_some())
    }

    /// Returns whether this attempt or an earlier one has begun a step.
    pub(super) fn has_begun_step(&self) -> bool {
        self.step_states().is_some_and(|step_states| {
            step_states.first_failed().is_some() || !labels::named(&step_states.stored).is_empty()
        })
    }

    /// Refuses a strict step that is started inside another step's call, or that belongs to the
    /// handler but is started inside an `Idempotency::run`. A retry has to reach each strict step
    /// again. But it would get the saved result of the outer step or `run`, and so skip the code
    /// that starts the inner step (S7.4).
    pub(super) fn refuse_if_nested(self: &Arc<Self>, step: &StepName) -> Result<(), HandlerError> {
        let why = if !self.is_strict() {
            return Ok(());
        } else if !self.current_runs().is_empty() {
            "it is a step of the handler, but was started inside a `run`. Call `step` on the \
             `Attempt` that `run` passes to its closure"
        } else if self.is_calling() {
            "it was started inside the call of another step. Run the two steps one after the \
             other"
        } else {
            return Ok(());
        };
        Err(self.refuse(StepBlocked::for_now(format!("{step} was not begun: {why}"))))
    }

    /// Returns the error that blocks this step's call because a strict step has failed (S8.1). A
    /// step that has failed itself may be repeated, unless a step of a surrounding handler has
    /// failed, too.
    pub(super) fn strict_refusal_of_step(&self, step: &StepName) -> Option<StepBlocked> {
        let is_made_again = self.step_states()?.has_failed(&step.text);
        if is_made_again {
            self.parent.get()?.strict_refusal_of(step)
        } else {
            self.strict_refusal_of(step)
        }
    }

    /// Returns why a call may not begin, if a strict step of this handler or of one around it has
    /// failed (S8).
    pub(super) fn strict_refusal_of(&self, call: &dyn Display) -> Option<StepBlocked> {
        self.and_parents().find_map(|step_context| {
            let mut step_states = step_context
                .step_states()
                .filter(|step_states| step_states.strict.is_some())?;
            let refusal = StepBlocked::for_now(format!(
                "{call} was not begun, because {} has failed. {RETURN_OK}",
                step_states.first_failed()?
            ));
            step_states
                .strict
                .as_mut()?
                .strict_refusal
                .get_or_insert_with(|| refusal.clone());
            Some(refusal)
        })
    }

    /// Returns why the handler's transaction may not be committed: a step was refused, or a strict
    /// step has failed (S4.1, S8.1). The caller checks for open steps separately.
    pub(crate) fn refusal_of_commit(&self) -> Option<StepBlocked> {
        self.refusal().or_else(|| {
            self.and_parents().find_map(|step_context| {
                let step_states = step_context.step_states()?;
                let strict_refusal = step_states.strict.as_ref()?.strict_refusal.clone();
                let failed = step_states
                    .first_failed()
                    .map(|step| format!("{step} has failed. {RETURN_OK}"));
                failed.map(StepBlocked::for_now).or(strict_refusal)
            })
        })
    }

    /// Returns whether a strict step or a `run` has failed but may have taken effect, as after a
    /// timeout. Even a permanent error of the handler is then retried, so that the next attempt
    /// learns the outcome of the call (S8.3).
    pub(crate) fn has_undecided_call(&self) -> bool {
        self.is_strict()
            && (!self.failed_retryably().is_empty()
                || self.run_failure() == Some(RunFailure::Interrupted))
    }

    /// Returns an error if a handler with `strict_steps` has skipped a step that an earlier attempt
    /// has begun, and has then tried to begin a new step (S9) or returned successfully (S10).
    /// `has_succeeded` says whether the handler has returned successfully.
    #[cfg(feature = "streams")]
    pub(crate) fn skipped_step(&self, has_succeeded: bool) -> Option<StepBlocked> {
        self.waited_in_vain().or_else(|| {
            let required_but_skipped = self.unreached_named_steps();
            (has_succeeded && !required_but_skipped.is_empty())
                .then(|| StepBlocked::skipped(&required_but_skipped))
        })
    }

    pub(super) fn unreached_named_steps(&self) -> Vec<StepName> {
        let step_states = self.step_states();
        let names = step_states
            .iter()
            .flat_map(|step_states| &step_states.strict)
            .flat_map(|strict| &strict.required_but_skipped);
        names.map(|name| self.name(name.clone(), None)).collect()
    }
}

const RETURN_OK: &str = "Pass a step's error on with `?`. Return a failure as `Ok` from the \
    step's closure only if it is a final answer, such as a declined card, because the step then \
    never calls again. More: docs/steps.md#a-declined-card-is-a-result-not-an-error";
