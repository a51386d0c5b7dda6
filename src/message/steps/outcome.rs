//! What the steps mean for a handler that has failed (S5, S8.3).
//!
//! Below, `open` lists the steps that have no result when the handler ends.

use super::{RunFailure, StepBlocked, StepContext, StepName};
use crate::error::{OpenSteps, Refused, StepOutcome, Unsettled};

impl StepContext {
    pub(crate) fn outcome(&self, open: &[StepName]) -> StepOutcome {
        let open_steps = if open.iter().any(StepName::is_from_earlier_attempt) {
            Some(OpenSteps::Skipped)
        } else {
            (!open.is_empty() || self.has_call_in_doubt()).then_some(OpenSteps::Begun)
        };
        let run_failure = self.run_failure();
        // The handler may have got an error of the crate in place of a provider's answer. It has not if
        // the closure of a `run` has only returned an error of its own.
        let refused = match (self.refused_step(), run_failure) {
            (Some(refusal), _) => Some(refusal.duration()),
            (None, Some(RunFailure::ResultLost)) => Some(Refused::ResultLost),
            (None, Some(RunFailure::Interrupted)) => Some(Refused::ForNow),
            (None, _) => None,
        };
        StepOutcome {
            open: open_steps,
            refused,
            has_unfinished_run: run_failure == Some(RunFailure::Temporary),
            has_done_step: self.has_done_step(),
            ..StepOutcome::default()
        }
    }

    /// Returns why a permanent error of the handler may not count as permanent (S5.1): a call may have
    /// taken effect, or the crate has refused a step for a temporary reason. The handler may have
    /// mistaken either error for the provider's answer.
    pub(crate) fn unsettled(&self, open: &[StepName]) -> Option<Unsettled> {
        if !open.iter().all(StepName::is_from_earlier_attempt) {
            let names = StepName::list(open);
            Some(Unsettled::OpenSteps { names })
        } else if !open.is_empty() {
            let refusal = StepBlocked::skipped(open).to_string();
            Some(Unsettled::SkippedSteps { refusal })
        } else if self.has_undecided_call() {
            Some(Unsettled::FailedCall)
        } else if self.refusal().is_some_and(|refusal| !refusal.is_final)
            && !self.is_blocked_only_by_permanent_runs()
        {
            Some(Unsettled::RefusedStep)
        } else {
            None
        }
    }

    /// Returns whether nothing forbids the commit but `run`s that have ended with a permanent error.
    pub(crate) fn is_blocked_only_by_permanent_runs(&self) -> bool {
        self.run_failure() == Some(RunFailure::Permanent) && self.refused_step().is_none()
    }
}
