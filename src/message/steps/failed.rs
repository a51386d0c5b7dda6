//! What an attempt may still do after a step's call has failed (S8).
//!
//! The call may have taken effect all the same, as after a timeout. So the attempt makes no other
//! call and commits nothing, until it has run that step again and the step has succeeded.

use std::fmt::Display;

use super::{RunFailure, StepBlocked, StepContext, StepName};

impl StepContext {
    /// Returns the error that blocks this step's call because a step has failed (S8.1). A step that
    /// has failed itself may be repeated, unless a step of a surrounding handler has failed, too.
    pub(super) fn why_step_is_blocked_by_failure(&self, step: &StepName) -> Option<StepBlocked> {
        let is_made_again = self.step_states()?.has_failed(&step.text);
        if is_made_again {
            self.parent()?.refusal_after_failure(step)
        } else {
            self.refusal_after_failure(step)
        }
    }

    /// Returns why a call may not begin, if a step of this handler or of one around it has failed
    /// (S8.1).
    pub(super) fn refusal_after_failure(&self, call: &dyn Display) -> Option<StepBlocked> {
        self.ancestors().find_map(|step_context| {
            let mut step_states = step_context.step_states()?;
            let refusal = StepBlocked::for_now(format!(
                "{call} was not begun, because {} has failed. {RETURN_OK}",
                step_states.first_failed()?
            ));
            step_states
                .refused_after_failure
                .get_or_insert_with(|| refusal.clone());
            Some(refusal)
        })
    }

    /// Returns why the handler's transaction may not be committed: a step was refused, or has failed
    /// (S4.1, S8.1). The caller checks for open steps separately.
    pub(crate) fn why_commit_is_blocked(&self) -> Option<StepBlocked> {
        self.refusal().or_else(|| {
            self.ancestors().find_map(|step_context| {
                let step_states = step_context.step_states()?;
                match step_states.first_failed() {
                    Some(step) => Some(StepBlocked::for_now(format!(
                        "{step} has failed. {RETURN_OK}"
                    ))),
                    None => step_states.refused_after_failure.clone(),
                }
            })
        })
    }

    /// Returns whether a step or a `run` has failed but may have taken effect, as after a timeout.
    /// Even a permanent error of the handler is then retried, so that the next attempt learns the
    /// outcome of the call (S8.3).
    pub(crate) fn has_undecided_call(&self) -> bool {
        self.has_call_in_doubt() || self.run_failure() == Some(RunFailure::Temporary)
    }

    /// Returns whether the outcome of a call is unknown, of the handler's own or in a `run`.
    pub(crate) fn has_call_in_doubt(&self) -> bool {
        self.step_states()
            .is_some_and(|step_states| !step_states.undecided().is_empty())
            || self.run_failure() == Some(RunFailure::Interrupted)
    }
}

const RETURN_OK: &str = "Propagate a step's error with `?`. Return a failure as `Ok` from the \
    step's closure only if it is a final answer, such as a declined card, because the step then \
    never calls again. More: docs/steps.md#a-declined-card-is-a-result-not-an-error";
