//! One step, from its creation to its result.
//!
//! [`OpenStep::result`] checks that the step may begin, and looks for a saved result. If there is none,
//! it makes the call and waits until the result is saved. In both cases the handler gets the value
//! that is decoded from the stored text, so all attempts see the same value (S2).
//!
//! Every step has to stand outside of other steps, wait for the steps of earlier attempts, and have
//! time, a valid name and room (`RecordedSteps::begin`). A step that has to call also needs an open
//! window, and passes the gate before and after it writes its name (`prepare_call`).

use std::future::poll_fn;
use std::panic::Location;
use std::sync::Arc;
use std::task::Context;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::blocked::{Limit, Misuse};
use super::context::StepOrRun;
use super::entries::{UNREADABLE, read, written};
use super::window::Window;
use super::{Blocked, RecordedSteps, Step, StepContext, StepName, StepStorage, task};
use crate::message::handler_error::HandlerError;
use crate::runtime::mutex::locked;

/// A step that the handler has created. It is tracked from its creation and not from its first
/// poll, so that the crate notices if the handler never awaits it (S4).
pub(crate) struct OpenStep {
    context: Arc<StepContext>,
    name: StepName,
    has_begun: bool,
}

impl OpenStep {
    #[track_caller]
    pub(crate) fn new(context: Arc<StepContext>, name: String) -> Self {
        let name = context.name(name, Some(Location::caller()));
        if let Some(mut step_states) = context.step_states() {
            step_states.create(&name);
        }
        Self {
            context,
            name,
            has_begun: false,
        }
    }

    /// Returns the future that the handler awaits. `key` is the step's downstream key.
    pub(crate) fn calling<T, E, F, Fut>(
        self,
        key: String,
        call: F,
    ) -> Step<impl Future<Output = Result<T, HandlerError>>>
    where
        T: Serialize + DeserializeOwned,
        E: Into<HandlerError>,
        F: FnOnce(String) -> Fut,
        Fut: Future<Output = Result<T, E>>,
    {
        let window = Window::new();
        Step::new(self.result(key, window.clone(), call), window)
    }

    /// Returns the step's saved result. If there is none, calls `call` with the downstream `key`,
    /// and saves the result first.
    async fn result<T, E, F, Fut>(
        mut self,
        key: String,
        window: Window,
        call: F,
    ) -> Result<T, HandlerError>
    where
        T: Serialize + DeserializeOwned,
        E: Into<HandlerError>,
        F: FnOnce(String) -> Fut,
        Fut: Future<Output = Result<T, E>>,
    {
        let context = &self.context;
        let name = &self.name;
        context.with_state(|state| state.has_awaited_step = true);
        self.require_not_nested()?;
        context.yield_if_needed().await;
        let steps = match &context.storage {
            StepStorage::NoRecord(step_states) => {
                let begun = locked(step_states).begin_without_record(name);
                let is_repeated = begun.map_err(|blocked| self.block(blocked))?;
                self.has_begun = true;
                // A unit test may pass its message to the handler again after a step has failed. The
                // steps before that one have to run first.
                if !is_repeated {
                    self.admit()?;
                }
                let result = call(key).await.map_err(Into::into);
                match &result {
                    Ok(_) => locked(step_states).deliver(name),
                    Err(error) => locked(step_states).fail(name, error),
                }
                return result;
            }
            StepStorage::Off(reason) => {
                return Err(self.block(Blocked::Misuse(name.clone(), Misuse::StepsOff(reason))));
            }
            StepStorage::Record(steps) => steps,
        };
        let is_known = steps.step_states().reach(name);
        if !is_known {
            self.wait_for_named_steps().await?;
        }
        let saved = steps.begin(name).map_err(|blocked| self.block(blocked))?;
        self.has_begun = true;
        let stored = match saved {
            Some(stored) => stored,
            None => {
                self.prepare_call(steps, &window).await?;
                let result = match task::as_step_call(context, call(key)).await {
                    (Ok(value), has_run) => {
                        if has_run {
                            self.require_successful_runs(steps)?;
                        }
                        written(&value)
                    }
                    (Err(error), _) => {
                        let error = error.into();
                        steps.step_states().fail(name, &error);
                        return Err(error);
                    }
                };
                // S2. If an overlapping attempt has saved a result first, continue with that
                // result, as every later attempt will.
                steps.record(name, result).await?
            }
        };
        // S4. There is no await after this line, so the step can't be canceled before the handler
        // has the result.
        steps.step_states().deliver(name);
        read(&stored).map_err(|problem| {
            let step = name.clone();
            self.block(if stored.starts_with(UNREADABLE) {
                Blocked::ResultLost { step, problem }
            } else {
                Blocked::ResultType { step, problem }
            })
        })
    }

    /// Blocks a step that is started inside another step's call, or that belongs to the handler but
    /// is started inside a `run`. A retry has to reach each step again. But it would get the saved
    /// result of the outer step or `run`, and so skip the code that starts the inner step (S7.4).
    fn require_not_nested(&self) -> Result<(), HandlerError> {
        let runs = task::runs_inside(&self.context);
        let misuse = if !runs.is_empty() {
            Misuse::InsideRun
        } else if task::is_in_step_call(&self.context) {
            Misuse::InsideStep
        } else {
            return Ok(());
        };
        let blocked = Blocked::Misuse(self.name.clone(), misuse);
        // The closure of a `run` may take this error for the provider's answer, too.
        for run in runs {
            run.block(&blocked);
        }
        Err(self.block(blocked))
    }

    /// Waits until the handler has awaited all steps that earlier attempts have begun. Inside a
    /// `run`, also waits for the surrounding handlers to do the same (S9). Fails if a handler skips
    /// one of those steps.
    async fn wait_for_named_steps(&self) -> Result<(), HandlerError> {
        for context in self.context.ancestors() {
            if let Some(steps) = context.steps()
                && !context.unreached_steps().is_empty()
            {
                // A task that the handler has just spawned may be about to reach a named step, so let
                // it run first.
                tokio::task::yield_now().await;
                let poll = |cx: &mut Context<'_>| steps.step_states().poll_wait(&self.name, cx);
                if !poll_fn(poll).await {
                    let skipped = Blocked::Skipped(context.unreached_steps());
                    return Err(self.block(Blocked::because(&self.name, skipped)));
                }
            }
        }
        Ok(())
    }

    /// Checks that the call of a step without a result may begin, and writes to the record that it
    /// does (S7.1).
    async fn prepare_call(
        &self,
        steps: &RecordedSteps,
        window: &Window,
    ) -> Result<(), HandlerError> {
        let Self { context, name, .. } = self;
        if let Some(overdue) = window.overdue(steps, name) {
            for context in context.ancestors() {
                context.with_state(|state| {
                    state.overdue.get_or_insert_with(|| overdue.clone());
                });
            }
            let error = self.block(overdue);
            steps.step_states().fail(name, &error);
            // The attempt that began the step may have ended before its note. `resolve` needs that
            // note to get from the message to the step's `run`.
            steps.note_run(&context.lineage, name).await.ok();
            return Err(error);
        }
        self.admit()?;
        if !steps.record_name(name).await {
            return Err(self.block(Blocked::Limit(name.clone(), Limit::AttemptEnded)));
        }
        // S12.1. The note follows the name. Otherwise an attempt that overtakes this one could find
        // the `run` without a step, and commit just before this call.
        if let Err(limit) = steps.note_run(&context.lineage, name).await {
            steps.step_states().forget(name);
            return Err(self.block(Blocked::Limit(name.clone(), limit)));
        }
        // Another step may have failed in the meantime.
        self.admit()
    }

    /// Passes the gate. A step that may not call does not count as open.
    fn admit(&self) -> Result<(), HandlerError> {
        let admitted = self.context.admit(StepOrRun::Step(&self.name));
        if let Some(mut step_states) = self.context.step_states() {
            match admitted {
                Ok(()) => step_states.has_just_failed = false,
                Err(_) => step_states.forget(&self.name),
            }
        }
        admitted.map_err(Blocked::into_handler_error)
    }

    /// Fails if the result of a closure that has called `run` may not be saved (S4.11). The closure
    /// may have turned the failure of its `run` into that result, and every later attempt would
    /// continue with it.
    fn require_successful_runs(&self, steps: &RecordedSteps) -> Result<(), HandlerError> {
        let context = &self.context;
        let Some(blocked) = context.with_state(|state| state.blocked_by_step_or_run()) else {
            return Ok(());
        };
        steps.step_states().forget(&self.name);
        Err(self.block(blocked))
    }

    /// Keeps the attempt from committing, and returns the error for the handler.
    fn block(&self, blocked: Blocked) -> HandlerError {
        self.context.block(&blocked);
        blocked.into_handler_error()
    }
}

impl Drop for OpenStep {
    fn drop(&mut self) {
        if let Some(mut step_states) = self.context.step_states() {
            step_states.dropped(&self.name, self.has_begun);
        }
    }
}
