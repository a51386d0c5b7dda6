//! [`StepContext`]: what one attempt knows about its steps, and the gate that each call has to pass.

use std::fmt;
use std::iter::successors;
use std::panic::Location;
use std::sync::{Arc, Mutex, MutexGuard};

use super::entries::result_names;
use super::handler_state::HandlerState;
use super::states::StepStates;
#[cfg(feature = "sqs")]
use super::unchosen_key::{KeyAdvice, UnchosenKey};
use super::{Blocked, Lineage, ParkedAge, RecordedSteps, RunFailure, StepName, StepStorage};
use crate::runtime::mutex::locked;

/// The state of one attempt's steps. The handler, the tasks that it spawns and the engine share it.
///
/// It has two mutexes: one around the [`HandlerState`], and one around the [`StepStates`] in its
/// storage. No code holds two of them at once, also of different contexts, or one across an `await`.
pub(crate) struct StepContext {
    pub(super) storage: StepStorage,
    /// Whether errors and logs show the names of steps, and not only their hashes (`log_keys`).
    pub(super) shows_names: bool,
    pub(super) lineage: Lineage,
    state: Mutex<HandlerState>,
}

/// The step or `run` that is about to begin.
#[derive(Clone, Copy)]
pub(super) enum StepOrRun<'a> {
    Step(&'a StepName),
    Run {
        /// The failure of the handler's previous `run` with the same key.
        earlier: Option<RunFailure>,
    },
}

impl fmt::Display for StepOrRun<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Step(step) => step.fmt(f),
            Self::Run { .. } => f.write_str("the `run` call"),
        }
    }
}

impl StepContext {
    pub(crate) fn new(storage: StepStorage, shows_names: bool, lineage: Lineage) -> Arc<Self> {
        Arc::new(Self {
            storage,
            shows_names,
            lineage,
            state: Mutex::default(),
        })
    }

    /// Notes that a redrive by SQS changes the downstream keys of this handler, although the user has
    /// not chosen that.
    #[cfg(feature = "sqs")]
    pub(crate) fn note_unchosen_key(&self, advice: &'static KeyAdvice) {
        self.with_state(|state| state.unchosen_key = Some(UnchosenKey::new(advice)));
    }

    /// Notes that this is the context of a `run` that reprocesses a parked stream record.
    pub(crate) fn note_parked_age(&self, age: ParkedAge) {
        self.with_state(|state| state.parked_age = Some(age));
    }

    /// Notes that the handler has asked for a downstream key, and so may call another service
    /// without a step.
    pub(crate) fn note_key(&self, key: &str) {
        self.with_state(|state| {
            state.has_taken_key = true;
            if let Some(unchosen_key) = &mut state.unchosen_key {
                unchosen_key.note(key);
            }
        });
    }

    /// Yields to Tokio before a step or a `run` begins, if another step is running, has failed or
    /// was blocked.
    ///
    /// Suppose that the handler has just aborted a task with a running step. Tokio drops that step
    /// only when the task is next scheduled, and [`Self::admit`] has to know of the drop. Yielding
    /// also keeps a loop that retries a failed step without a pause from starving the rest of its
    /// batch (I6).
    pub(super) async fn yield_if_needed(&self) {
        let is_due = |step_states: MutexGuard<'_, StepStates>| {
            step_states.has_just_failed || step_states.has_running_step()
        };
        let is_blocked = self.with_state(|state| state.blocked_by_step_or_run().is_some());
        if is_blocked || self.step_states().is_some_and(is_due) {
            tokio::task::yield_now().await;
        }
    }

    /// Decides whether the call of a step, or a `run`, may begin. If an earlier step or `run` has
    /// ended without a result, the new call might be a second charge in place of the first.
    pub(super) fn admit(&self, next: StepOrRun<'_>) -> Result<(), Blocked> {
        // S4.6. A step of this handler, or of one around it, was blocked.
        let after_blocked_step = || {
            let mut contexts = self.ancestors();
            let earlier =
                contexts.find_map(|context| context.with_state(|state| state.blocked.clone()))?;
            Some(Blocked::after(next, earlier))
        };
        // S4.6. Such a step was dropped halfway. The error names the outermost.
        let after_dropped_step = || {
            let dropped = self
                .ancestors()
                .filter_map(|context| context.step_states()?.abandoned());
            Some(Blocked::because(next, Blocked::Dropped(dropped.last()?)))
        };
        // S4.9. A `run` of this handler has failed. That does not block the retry of an unfinished
        // `run`, because two such `run`s would each block the retry of the other.
        let after_failed_run = || match next {
            StepOrRun::Run { earlier } if earlier.is_some_and(RunFailure::is_unfinished) => None,
            StepOrRun::Run { .. } | StepOrRun::Step(_) => {
                let earlier = self.with_state(|state| state.run_failure())?.blocked()?;
                Some(Blocked::after(next, earlier))
            }
        };
        let blocked = after_blocked_step()
            .or_else(after_dropped_step)
            .or_else(after_failed_run);
        let blocked = match (next, blocked) {
            // S8.1. A step of this handler, or of one around it, has failed.
            (_, None) => self.block_after_failed_step(next),
            // A blocked `run` leaves no trace, so that the handler can still retry its failed `run`.
            (StepOrRun::Run { .. }, blocked) => blocked,
            // The handler may take a step's error for the provider's answer, so it may not continue.
            // S8.1 applies as well, because it also keeps a surrounding handler from committing.
            (StepOrRun::Step(_), Some(blocked)) => {
                self.block(&blocked);
                self.block_after_failed_step(next);
                Some(blocked)
            }
        };
        blocked.map_or(Ok(()), Err)
    }

    /// Returns the error for `next` if this handler, or one around it, has a failed step. The innermost
    /// such handler then can't commit. The retry of a failed step is blocked only by a failed step of a
    /// surrounding handler.
    fn block_after_failed_step(&self, next: StepOrRun<'_>) -> Option<Blocked> {
        let is_retry = match next {
            StepOrRun::Step(step) => self.step_states()?.has_failed(&step.text),
            StepOrRun::Run { .. } => false,
        };
        let mut contexts = self.ancestors().skip(usize::from(is_retry));
        contexts.find_map(|context| context.step_states()?.block_after_failure(next))
    }

    /// Forbids the handler to commit or to begin another call. Only the first reason is kept.
    pub(super) fn block(&self, blocked: &Blocked) {
        self.with_state(|state| {
            state.blocked.get_or_insert_with(|| blocked.clone());
        });
    }

    /// Notes that the handler has ended, so that no more steps begin. Returns the open steps, which
    /// forbid the commit (S4): those whose result or error the handler has not received, and those
    /// of earlier attempts that this attempt had to run again but has skipped.
    pub(crate) fn close(&self) -> Vec<StepName> {
        let Some(mut step_states) = self.step_states() else {
            return Vec::new();
        };
        let mut open = step_states.close();
        open.extend(self.stored_names(step_states.required_but_skipped()));
        drop(step_states);
        open.extend(self.unreached_run_steps());
        open
    }

    /// Returns the steps that have a result, of this attempt or of an earlier one.
    pub(super) fn done_steps(&self) -> Vec<StepName> {
        let Some(step_states) = self.steps().map(RecordedSteps::step_states) else {
            return self
                .step_states()
                .map_or_default(|step_states| step_states.delivered());
        };
        let with_location = |text: &String| match step_states.created(text) {
            Some(name) => name.clone(),
            None => self.name(text.clone(), None),
        };
        result_names(&step_states.stored)
            .map(with_location)
            .collect()
    }

    /// Returns whether [`Self::done_steps`] has any step, without building that list.
    pub(super) fn has_result(&self) -> bool {
        match self.steps() {
            Some(steps) => steps.have_results(),
            None => !self.done_steps().is_empty(),
        }
    }

    /// Returns whether a step of this handler, or of a failed `run` inside it, has a result.
    pub(super) fn has_result_here_or_in_run(&self) -> bool {
        self.has_result()
            || self.with_state(|state| {
                state.has_result_in_failed_run && state.has_failed_run_with_step()
            })
    }

    /// Returns the steps of earlier attempts that the handler has to reach before a new step (S9).
    pub(super) fn unreached_steps(&self) -> Vec<StepName> {
        self.step_states()
            .map_or_default(|states| self.stored_names(states.waiting.all_unreached().cloned()))
    }

    /// Returns the steps of the unfinished `run`s that the handler has not reached (S12).
    pub(super) fn unreached_run_steps(&self) -> Vec<StepName> {
        let Some(step_states) = self.step_states() else {
            return Vec::new();
        };
        let run_step = |text: &String| StepName {
            is_from_nested_run: true,
            ..self.name(text.clone(), None)
        };
        let texts = step_states.unreached_runs.values().flatten();
        texts.map(run_step).collect()
    }

    /// Returns whether this attempt continues or replaces the record of an earlier attempt, which
    /// may have called other services. This is `false` if steps are not saved in a record.
    pub(super) fn follows_another(&self) -> bool {
        let step_states = self.steps().map(RecordedSteps::step_states);
        step_states.is_some_and(|step_states| step_states.is_continued || step_states.took_over)
    }

    /// Returns this context, followed by the contexts around it, from the inside out.
    pub(super) fn ancestors(&self) -> impl Iterator<Item = &Self> {
        successors(Some(self), |context| context.lineage.parent.as_deref())
    }

    /// Reads or changes the handler's state. `access` must not call a method of any context.
    pub(super) fn with_state<T>(&self, access: impl FnOnce(&mut HandlerState) -> T) -> T {
        access(&mut locked(&self.state))
    }

    /// Returns the steps if they are saved in a record.
    pub(crate) fn steps(&self) -> Option<&RecordedSteps> {
        match &self.storage {
            StepStorage::Record(steps) => Some(steps),
            StepStorage::NoRecord(_) | StepStorage::Off(_) => None,
        }
    }

    /// Locks the states of the steps. Returns `None` if steps are off.
    pub(super) fn step_states(&self) -> Option<MutexGuard<'_, StepStates>> {
        match &self.storage {
            StepStorage::Record(steps) => Some(steps.step_states()),
            StepStorage::NoRecord(step_states) => Some(locked(step_states)),
            StepStorage::Off(_) => None,
        }
    }

    pub(super) fn name(
        &self,
        text: String,
        location: Option<&'static Location<'static>>,
    ) -> StepName {
        StepName {
            text,
            location,
            is_shown: self.shows_names,
            is_from_nested_run: false,
        }
    }

    /// Returns the names of steps that are known only from the record.
    pub(super) fn stored_names(&self, texts: impl IntoIterator<Item = String>) -> Vec<StepName> {
        let texts = texts.into_iter();
        texts.map(|text| self.name(text, None)).collect()
    }
}
