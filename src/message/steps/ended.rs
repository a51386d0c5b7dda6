//! What the steps mean for a handler that has ended: whether its transaction may be committed (S4,
//! S8.1), and whether its permanent error counts as permanent (S5, S8.3).

use std::sync::Arc;

use super::{Blocked, RunFailure, StepContext, StepName};
use crate::error::{BlockedStep, OpenSteps, StepOutcome, Unsettled};

/// The engine's view of the steps and `run`s of a handler that has ended.
///
/// Only the open steps are fixed when the handler ends. A task that the handler has spawned can still
/// change the rest, for example when its step fails, so each method reads the context anew.
pub(crate) struct Ended {
    context: Arc<StepContext>,
    /// The steps that [`StepContext::close`] has returned.
    pub(crate) open: Vec<StepName>,
}

impl Ended {
    pub(crate) fn new(context: &Arc<StepContext>, open: Vec<StepName>) -> Self {
        let context = Arc::clone(context);
        Self { context, open }
    }

    /// Returns why the handler's transaction may not be committed although no step is open: a step
    /// was blocked, or a step or a `run` has failed (S4.1, S8.1).
    pub(crate) fn commit(&self) -> Result<(), Blocked> {
        let context = &self.context;
        if let Some(blocked) = context.with_state(|state| state.blocked_by_step_or_run()) {
            return Err(blocked);
        }
        let mut contexts = context.ancestors();
        let blocked = contexts.find_map(|context| context.step_states()?.blocked_by_failure());
        blocked.map_or(Ok(()), Err)
    }

    /// Returns the crate's error that the handler may have replaced with one of its own. After the
    /// permanent error of a `run` there is none, because the advice to retry that `run` would be
    /// wrong.
    pub(crate) fn ignored_error(&self) -> Option<Blocked> {
        self.context.with_state(|state| match state.run_failure() {
            Some(RunFailure::Permanent) => state.blocked.clone(),
            _ => state.blocked_by_step_or_run(),
        })
    }

    /// Returns why a permanent error of the handler may not count as permanent (S5.1): a call may have
    /// taken effect, or the crate has blocked a step for a temporary reason. The handler may have
    /// mistaken either error for the provider's answer.
    pub(crate) fn unsettled(&self) -> Option<Unsettled> {
        if !self.open.iter().all(StepName::is_from_earlier_attempt) {
            let names = StepName::list(&self.open);
            Some(Unsettled::OpenSteps { names })
        } else if !self.open.is_empty() {
            let error = Blocked::Skipped(self.open.clone()).to_string();
            Some(Unsettled::SkippedSteps { error })
        } else if self.has_undecided_call() || self.run_failure() == Some(RunFailure::Temporary) {
            // S8.3. The next attempt has to learn the outcome of the call, or to finish the `run`.
            Some(Unsettled::FailedCall)
        } else if (self.ignored_error()).is_some_and(|error| !error.is_permanent()) {
            Some(Unsettled::BlockedStep)
        } else {
            None
        }
    }

    /// Returns what the handler's error tells an HTTP service, or the handler around a `run`.
    pub(crate) fn outcome(&self) -> StepOutcome {
        let open = if self.open.iter().any(StepName::is_from_earlier_attempt) {
            Some(OpenSteps::Skipped)
        } else {
            (!self.open.is_empty() || self.has_undecided_call()).then_some(OpenSteps::Begun)
        };
        // The handler may have got an error of the crate in place of a provider's answer. It has not if
        // the closure of a `run` has only returned an error of its own.
        let blocked =
            self.context
                .with_state(|state| match (&state.blocked, state.run_failure()) {
                    (Some(blocked), _) => Some(blocked.kind()),
                    (None, Some(RunFailure::ResultLost)) => Some(BlockedStep::ResultLost),
                    (None, Some(RunFailure::Interrupted)) => Some(BlockedStep::Temporary),
                    (None, _) => None,
                });
        StepOutcome {
            open,
            blocked,
            has_unfinished_run: self.run_failure() == Some(RunFailure::Temporary),
            has_done_step: self.context.has_result_here_or_in_run(),
            ..StepOutcome::default()
        }
    }

    /// Returns the open steps whose calls had returned, and whose results were on their way to the
    /// record.
    pub(crate) fn being_saved(&self) -> Vec<StepName> {
        self.context.step_states().map_or_default(|step_states| {
            let mut steps = self.open.clone();
            steps.retain(|step| step_states.being_saved.contains(&step.text));
            steps
        })
    }

    /// If a new step was blocked because the handler skipped an earlier attempt's step, returns its
    /// error.
    pub(crate) fn waited_in_vain(&self) -> Option<Blocked> {
        let step = self.context.step_states()?.waiting.stuck_step.clone()?;
        let skipped = Blocked::Skipped(self.context.unreached_steps());
        Some(Blocked::because(step, skipped))
    }

    /// Returns whether a call has failed without the provider's answer, in a step or in a `run`.
    fn has_undecided_call(&self) -> bool {
        let step_states = self.context.step_states();
        let is_in_step = step_states.is_some_and(|states| !states.undecided().is_empty());
        is_in_step || self.run_failure() == Some(RunFailure::Interrupted)
    }

    fn run_failure(&self) -> Option<RunFailure> {
        self.context.with_state(|state| state.run_failure())
    }
}

/// What a stream needs to know to park a record.
#[cfg(feature = "streams")]
impl Ended {
    /// Returns an error if no retry is likely to get past a step. That step is overdue (S11), or the
    /// handler has skipped it although an earlier attempt has begun it, and has then tried to begin a
    /// new step (S9) or returned successfully (S10, S12). `has_succeeded` says whether the handler has
    /// returned successfully.
    pub(crate) fn blocks_retries(&self, has_succeeded: bool) -> Option<Blocked> {
        let overdue = self.context.with_state(|state| state.overdue.clone());
        overdue.or_else(|| self.waited_in_vain()).or_else(|| {
            let mut skipped = self.context.unreached_steps();
            skipped.extend(self.context.unreached_run_steps());
            (has_succeeded && !skipped.is_empty()).then_some(Blocked::Skipped(skipped))
        })
    }

    /// Returns whether the attempt continues or replaces the record of an earlier one.
    pub(crate) fn follows_another(&self) -> bool {
        self.context.follows_another()
    }

    /// Returns whether this attempt or an earlier one may have called another service, directly or
    /// in a `run`.
    pub(crate) fn may_have_called(&self) -> bool {
        self.context.with_state(|state| state.has_called())
            || self.context.has_result()
            || self.follows_another()
    }
}
