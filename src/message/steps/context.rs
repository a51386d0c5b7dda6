//! What one attempt knows about its steps: whether another call may begin, and whether the attempt
//! may commit.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::panic::Location;
use std::sync::{Arc, Mutex, MutexGuard};

use super::entries::result_names;
use super::states::StepStates;
use super::unchosen_key::UnchosenKey;
use super::{Lineage, ParkedAge, RecordedSteps, RunFailure, StepBlocked, StepName};
use crate::message::HandlerError;
use crate::runtime::mutex::locked;

/// The state of one attempt's steps. The handler, the tasks that it spawns and the engine share it.
pub(crate) struct StepContext {
    pub(super) storage: StepStorage,
    /// Whether errors and logs show the names of steps, and not only their hashes (`log_keys`).
    pub(super) shows_names: bool,
    pub(super) lineage: Lineage,
    state: Mutex<State>,
}

/// What has happened in a handler, apart from the state of each step.
#[derive(Default)]
pub(super) struct State {
    /// The first error that the crate itself, and not a call, has returned for a step. Once this is
    /// set, the engine commits none of the handler's writes, even if the handler ignores that
    /// error.
    pub(super) refused: Option<StepBlocked>,
    /// The error of the first step that may not call again (S11), also in a `run` inside this
    /// handler.
    pub(super) overdue: Option<StepBlocked>,
    /// Whether the handler has awaited any step.
    pub(super) has_made_step: bool,
    /// Whether the handler has asked for a downstream key, to call a service without a step.
    pub(super) has_taken_key: bool,
    /// Set if this is the handler of a queue's message, and its service has no chosen key.
    pub(super) unchosen_key: Option<UnchosenKey>,
    /// Set if this is a `run` that reprocesses a parked stream record.
    pub(super) parked_age: Option<ParkedAge>,
    /// The failed `run`s inside this handler, by the id of their record. An entry is removed if a later
    /// `run` with the same key succeeds.
    pub(super) failed_runs: BTreeMap<String, RunFailure>,
    /// Whether a `run` inside this handler has returned `Ok`, or its closure has awaited a step or
    /// asked for a downstream key. Such a `run` may have taken effect even if the handler commits
    /// nothing.
    pub(super) has_effective_run: bool,
    /// Whether a `run` inside this handler has failed although one of its steps has a result.
    pub(super) has_result_in_failed_run: bool,
}

/// Where an attempt saves the results of its steps.
pub(crate) enum StepStorage {
    /// Results are not saved, so each step makes its call every time. This applies in a unit test
    /// of a handler, and to a message without a key.
    NoRecord(Box<Mutex<StepStates>>),
    /// Steps are not available. Each step fails with this text as the reason.
    Off(&'static str),
    /// Results are saved in the idempotency record.
    Record(RecordedSteps),
}

impl StepStorage {
    pub(crate) fn no_record() -> Self {
        Self::NoRecord(Box::default())
    }

    pub(crate) fn for_test() -> Self {
        let mut step_states = StepStates::default();
        step_states.is_in_test = true;
        Self::NoRecord(Box::new(Mutex::new(step_states)))
    }

    /// The storage if steps were not turned on in the [builder](crate::IdempotencyBuilder).
    pub(crate) const NOT_ENABLED: Self = Self::Off(
        "steps are off, so its result would not be saved. Call `.strict_steps()` on the builder \
         of `Idempotency`. If the function is already deployed, first read \
         docs/changing.md#change-steps",
    );

    /// The storage with [`Claim::ByVersion`](crate::Claim::ByVersion).
    pub(crate) const BY_VERSION: Self = Self::Off(
        "`Claim::ByVersion` keeps no record, so its result would not be saved. Use \
         `.strict_steps()` and an idempotency table instead of that mode",
    );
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

    /// Reads or changes the state. `access` must not call a method of any context, so that this lock is
    /// never held together with one that is taken later.
    pub(super) fn with_state<T>(&self, access: impl FnOnce(&mut State) -> T) -> T {
        access(&mut locked(&self.state))
    }

    /// Returns the first error that the crate has returned for a step.
    pub(super) fn refused_step(&self) -> Option<StepBlocked> {
        self.with_state(|state| state.refused.clone())
    }

    /// Forbids the handler to commit or to begin another call, unless it has an earlier refusal.
    pub(super) fn keep_refusal(&self, refusal: &StepBlocked) {
        self.with_state(|state| {
            state.refused.get_or_insert_with(|| refusal.clone());
        });
    }

    pub(crate) fn steps(&self) -> Option<&RecordedSteps> {
        match &self.storage {
            StepStorage::Record(steps) => Some(steps),
            StepStorage::NoRecord(_) | StepStorage::Off(_) => None,
        }
    }

    pub(super) fn step_states(&self) -> Option<MutexGuard<'_, StepStates>> {
        match &self.storage {
            StepStorage::Record(steps) => Some(steps.step_states()),
            StepStorage::NoRecord(step_states) => Some(locked(step_states)),
            StepStorage::Off(_) => None,
        }
    }

    /// Notes that the handler has ended, so that no more steps begin. Returns the open steps, which
    /// forbid the commit (S4): those whose result or error the handler has not received, and those
    /// of earlier attempts that this attempt had to run again but has skipped.
    pub(crate) fn end(&self) -> Vec<StepName> {
        self.end_waiting();
        let Some(mut step_states) = self.step_states() else {
            return Vec::new();
        };
        let mut open = step_states.end();
        open.extend(self.required_but_skipped(&step_states));
        drop(step_states);
        open.extend(self.unreached_run_steps());
        open
    }

    /// Returns the error that forbids this attempt to commit because a step was refused or a nested
    /// `run` was interrupted, if there is such an error.
    pub(crate) fn refusal(&self) -> Option<StepBlocked> {
        self.refused_step().or_else(|| self.refusal_after_run())
    }

    /// Yields to Tokio before a step or a `run` begins, if another step is running, has failed or
    /// was refused.
    ///
    /// Suppose that the handler has just aborted a task with a running step. Tokio drops that step
    /// only when the task is next scheduled, and the new call has to know of the drop. Yielding
    /// also keeps a loop that retries a failed step without a pause from starving the rest of its
    /// batch (I6).
    pub(super) async fn yield_if_needed(&self) {
        let is_due = |step_states: MutexGuard<'_, StepStates>| {
            step_states.last_failed.is_some() || step_states.has_running_step()
        };
        if self.refusal().is_some() || self.step_states().is_some_and(is_due) {
            tokio::task::yield_now().await;
        }
    }

    /// Returns why `call`, a step or a `run`, may not begin. If an earlier step has ended without a
    /// result, the new call might be a second charge in place of the first (S4.6).
    pub(super) fn why_blocked(&self, call: &dyn Display) -> Option<StepBlocked> {
        let after_run = || Some(self.refusal_after_run()?.for_call(call));
        self.why_blocked_for_good(call).or_else(after_run)
    }

    /// Returns why `call` may not begin for the rest of this attempt: a step of this handler, or of
    /// a handler around it, was refused or dropped halfway. Unlike [`Self::why_blocked`], this
    /// ignores failed `run`s, which the handler can repeat.
    pub(super) fn why_blocked_for_good(&self, call: &dyn Display) -> Option<StepBlocked> {
        if let Some(refusal) = self.refused_step() {
            return Some(refusal.for_call(call));
        }
        if let Some(refusal) = self
            .parent()
            .and_then(|parent| parent.why_blocked_for_good(call))
        {
            return Some(refusal);
        }
        let step_states = self
            .step_states()
            .filter(|step_states| !step_states.is_in_test)?;
        let abandoned = step_states.abandoned()?;
        Some(StepBlocked {
            why: format!(
                "{call} was not begun, because {abandoned} was dropped halfway and may have taken \
                 effect. Use `join!` instead of `try_join!` or `select!`, and put timeouts inside \
                 steps. More: docs/steps.md#put-timeouts-inside-the-step"
            ),
            is_final: false,
        })
    }

    /// Returns whether this step's call had returned when the handler ended, and its result was
    /// still on its way to the record.
    pub(crate) fn was_being_saved(&self, step: &StepName) -> bool {
        self.step_states()
            .is_some_and(|step_states| step_states.being_saved.contains(&step.text))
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

    pub(super) fn has_taken_key(&self) -> bool {
        self.with_state(|state| state.has_taken_key)
    }

    /// Returns whether the handler itself has awaited a step or asked for a downstream key.
    pub(super) fn calls_others(&self) -> bool {
        self.with_state(|state| state.has_made_step || state.has_taken_key)
    }

    /// Returns whether the handler may have called another service, directly or in a `run`, or the
    /// record holds the result of a step.
    pub(crate) fn has_called(&self) -> bool {
        self.calls_others() || self.has_run_with_effect() || !self.done().is_empty()
    }

    /// Returns whether this attempt continues or replaces the record of an earlier attempt, which
    /// may have called other services. This is `false` if steps are not saved in a record.
    pub(crate) fn follows_another(&self) -> bool {
        let step_states = self.steps().map(RecordedSteps::step_states);
        step_states.is_some_and(|step_states| step_states.is_continued || step_states.took_over)
    }

    /// Returns whether this attempt or an earlier one may have called another service, directly or
    /// in a `run`.
    #[cfg(feature = "streams")]
    pub(crate) fn may_have_called(&self) -> bool {
        self.has_called() || self.follows_another()
    }

    /// Returns the steps that have a result, of this attempt or of an earlier one.
    pub(crate) fn done(&self) -> Vec<StepName> {
        let Some(step_states) = self.steps().map(RecordedSteps::step_states) else {
            return self
                .step_states()
                .map_or_else(Vec::new, |step_states| step_states.delivered());
        };
        let describe_write = |text: &String| match step_states.made(text) {
            Some(name) => name.clone(),
            None => self.name(text.clone(), None),
        };
        result_names(&step_states.stored)
            .map(describe_write)
            .collect()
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

    /// Converts `refusal` into the error that the step returns. The attempt's first refusal is also
    /// kept, so that the engine does not commit.
    pub(super) fn refuse(&self, refusal: StepBlocked) -> HandlerError {
        self.keep_refusal(&refusal);
        if refusal.is_final {
            HandlerError::permanent(refusal)
        } else {
            refusal.into()
        }
    }
}
