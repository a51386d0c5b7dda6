//! What the steps mean for a handler that has ended: whether its transaction may be committed (S4,
//! S8.1), and whether its permanent error counts as permanent (S5, S8.3).

use super::{Blocked, RunFailure, StepContext, StepName};
use crate::error::{BlockedStep, OpenSteps, StepOutcome, Unsettled};

/// The facts about the steps and `run`s of a handler that has ended.
///
/// A task that the handler has spawned can still change the [`StepContext`], for example when its
/// step fails. So read these facts right before the decision that needs them, and not when the
/// handler ends. Only the open steps are fixed at that moment.
#[cfg_attr(not(feature = "streams"), allow(dead_code))]
pub(crate) struct Ended {
    /// The steps that [`StepContext::close`] has returned.
    pub(crate) open: Vec<StepName>,
    /// The open steps whose calls had returned, and whose results were on their way to the record.
    pub(crate) being_saved: Vec<StepName>,
    /// Whether the attempt continues or replaces the record of an earlier one.
    pub(crate) follows_another: bool,
    /// Whether this attempt may have called another service, or the record has a step's result.
    has_called: bool,
    /// The error of the first blocked step.
    blocked_step: Option<Blocked>,
    /// The error of the first overdue step, also in a `run`.
    overdue_step: Option<Blocked>,
    /// The error that is due to a failed step, of this handler or of one around it.
    after_failed_step: Option<Blocked>,
    /// The most severe failure among the handler's `run`s.
    run_failure: Option<RunFailure>,
    /// Whether a step's call has failed with a temporary error, such as a timeout.
    has_undecided_step: bool,
    /// Whether a step of the handler, or of a failed `run` inside it, has a result.
    has_done_step: bool,
    /// The steps of earlier attempts that hold back new steps (S9).
    unreached: Vec<StepName>,
    /// The steps of the unfinished `run`s that the handler has not reached (S12).
    unreached_in_runs: Vec<StepName>,
    /// The first new step that has waited for `unreached` in vain.
    stuck_step: Option<StepName>,
}

impl Ended {
    pub(crate) fn read(context: &StepContext, open: Vec<StepName>) -> Self {
        let (blocked_step, overdue_step, run_failure) = context.with_state(|state| {
            let run_failure = state.run_failure();
            (state.blocked.clone(), state.overdue.clone(), run_failure)
        });
        let (being_saved, has_undecided_step, stuck_step) =
            context.step_states().map_or_default(|states| {
                let mut being_saved = open.clone();
                being_saved.retain(|step| states.being_saved.contains(&step.text));
                let stuck_step = states.waiting.stuck_step.clone();
                (being_saved, !states.undecided().is_empty(), stuck_step)
            });
        Self {
            open,
            being_saved,
            follows_another: context.follows_another(),
            has_called: context.has_called(),
            blocked_step,
            overdue_step,
            after_failed_step: context
                .ancestors()
                .find_map(|context| context.step_states()?.blocked_by_failure()),
            run_failure,
            has_undecided_step,
            has_done_step: context.has_result_here_or_in_run(),
            unreached: context.unreached_steps(),
            unreached_in_runs: context.unreached_run_steps(),
            stuck_step,
        }
    }

    /// Returns why the handler's transaction may not be committed although no step is open: a step
    /// was blocked, or a step or a `run` has failed (S4.1, S8.1).
    pub(crate) fn commit(&self) -> Result<(), Blocked> {
        let blocked = self.blocked_by_step_or_run();
        let blocked = blocked.or_else(|| self.after_failed_step.clone());
        blocked.map_or(Ok(()), Err)
    }

    /// Returns the crate's error that the handler may have replaced with one of its own. After the
    /// permanent error of a `run` there is none, because the advice to retry that `run` would be
    /// wrong.
    pub(crate) fn ignored_error(&self) -> Option<Blocked> {
        match self.run_failure {
            Some(RunFailure::Permanent) => self.blocked_step.clone(),
            _ => self.blocked_by_step_or_run(),
        }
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
        } else if self.has_undecided_call() || self.run_failure == Some(RunFailure::Temporary) {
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
        let blocked = match (&self.blocked_step, self.run_failure) {
            (Some(blocked), _) => Some(blocked.kind()),
            (None, Some(RunFailure::ResultLost)) => Some(BlockedStep::ResultLost),
            (None, Some(RunFailure::Interrupted)) => Some(BlockedStep::Temporary),
            (None, _) => None,
        };
        StepOutcome {
            open,
            blocked,
            has_unfinished_run: self.run_failure == Some(RunFailure::Temporary),
            has_done_step: self.has_done_step,
            ..StepOutcome::default()
        }
    }

    /// If a new step was blocked because the handler skipped an earlier attempt's step, returns its
    /// error.
    pub(crate) fn waited_in_vain(&self) -> Option<Blocked> {
        let step = self.stuck_step.as_ref()?;
        let skipped = Blocked::Skipped(self.unreached.clone());
        Some(Blocked::because(step, skipped))
    }

    /// Returns an error if no retry is likely to get past a step. That step is overdue (S11), or the
    /// handler has skipped it although an earlier attempt has begun it, and has then tried to begin a
    /// new step (S9) or returned successfully (S10, S12). `has_succeeded` says whether the handler has
    /// returned successfully.
    #[cfg(feature = "streams")]
    pub(crate) fn blocks_retries(&self, has_succeeded: bool) -> Option<Blocked> {
        let blocked = self.overdue_step.clone();
        blocked.or_else(|| self.waited_in_vain()).or_else(|| {
            let skipped = [self.unreached.as_slice(), &self.unreached_in_runs].concat();
            (has_succeeded && !skipped.is_empty()).then_some(Blocked::Skipped(skipped))
        })
    }

    /// Returns whether this attempt or an earlier one may have called another service, directly or
    /// in a `run`.
    #[cfg(feature = "streams")]
    pub(crate) fn may_have_called(&self) -> bool {
        self.has_called || self.follows_another
    }

    fn blocked_by_step_or_run(&self) -> Option<Blocked> {
        let by_run = || self.run_failure?.blocked();
        self.blocked_step.clone().or_else(by_run)
    }

    /// Returns whether a call has failed without the provider's answer, in a step or in a `run`.
    fn has_undecided_call(&self) -> bool {
        self.has_undecided_step || self.run_failure == Some(RunFailure::Interrupted)
    }
}
