//! One step, from its creation to its result.
//!
//! [`OpenStep::make`] checks that the step may begin, and looks for a saved result. If there is none,
//! it makes the call and waits until the result is saved. In both cases the handler gets the value
//! that is decoded from the stored text, so all attempts see the same value (S2).

use std::panic::Location;
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::entries::{UNREADABLE, read, written};
use super::window::Window;
use super::{Step, StepBlocked, StepContext, StepName, StepStorage};
use crate::message::handler_error::HandlerError;
use crate::runtime::mutex::locked;

/// A step that the handler has created. It is tracked from its creation and not from its first
/// poll, so that the crate notices if the handler never awaits it (S4).
pub(crate) struct OpenStep {
    step_context: Arc<StepContext>,
    name: StepName,
    has_begun: bool,
}

impl OpenStep {
    #[track_caller]
    pub(crate) fn new(step_context: Arc<StepContext>, name: String) -> Self {
        let name = step_context.name(name, Some(Location::caller()));
        if let Some(mut step_states) = step_context.step_states() {
            step_states.create(&name);
        }
        Self {
            step_context,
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
        Step::new(self.make(key, window.clone(), call), window)
    }

    /// Returns the step's saved result. If there is none, calls `call` with the downstream `key`,
    /// and saves the result first.
    async fn make<T, E, F, Fut>(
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
        let step_context = &self.step_context;
        let name = &self.name;
        step_context.with_state(|state| state.has_made_step = true);
        step_context.refuse_if_nested(name)?;
        step_context.yield_if_needed().await;
        let not_begun = |why: &str| {
            step_context.refuse(StepBlocked {
                why: format!("{name} was not begun: {why}"),
                is_final: false,
            })
        };
        let steps = match &step_context.storage {
            StepStorage::NoRecord(step_states) => {
                let begun = locked(step_states).begin_without_record(name);
                let is_repeated = begun.map_err(not_begun)?;
                self.has_begun = true;
                // A unit test may pass its message to the handler again after a step has failed. The
                // steps before that one have to run first.
                if !is_repeated {
                    self.admit_call()?;
                }
                let result = call(key).await.map_err(Into::into);
                match &result {
                    Ok(_) => locked(step_states).deliver(name),
                    Err(error) => locked(step_states).fail(name, error),
                }
                return result;
            }
            StepStorage::Off(why) => return Err(not_begun(why)),
            StepStorage::Record(steps) => steps,
        };
        step_context.wait_for_named_steps(name).await?;
        let known = steps.begin(name).map_err(not_begun)?;
        self.has_begun = true;
        let stored = match known {
            Some(stored) => stored,
            None => {
                if let Err(overdue) = step_context.refuse_if_overdue(name, window.get()) {
                    // The attempt that began the step may have ended before its note. `resolve`
                    // needs that note to get from the message to the step's `run`.
                    step_context.note_run(name).await.ok();
                    return Err(overdue);
                }
                self.admit_call()?;
                if !steps.record_name(name).await {
                    return Err(not_begun("its attempt has ended"));
                }
                // S12.1. The note follows the name. Otherwise an attempt that overtakes this one
                // could find the `run` without a step, and commit just before this call.
                if let Err(why) = step_context.note_run(name).await {
                    steps.step_states().forget(name);
                    return Err(not_begun(why));
                }
                // Another step may have failed in the meantime.
                self.admit_call()?;
                let result = match step_context.calling(call(key)).await {
                    (Ok(value), has_run) => {
                        // S4.11. The closure may have turned the failure of its `run` into this
                        // value. If the value were saved, every later attempt would continue with
                        // it.
                        if has_run && let Some(refusal) = step_context.refusal() {
                            steps.step_states().forget(name);
                            return Err(step_context.refuse(refusal));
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
            // The call is not repeated. If only the result's type is wrong, a retry can succeed
            // after the user has corrected the type, so the error is not permanent.
            step_context.refuse(StepBlocked {
                why: format!("{name} is done, but {problem}"),
                is_final: stored.starts_with(UNREADABLE),
            })
        })
    }

    /// Checks that this step's call may begin. It may not after another step was refused or dropped
    /// halfway (S4.6), or after another step has failed (S8.1).
    fn admit_call(&self) -> Result<(), HandlerError> {
        let Self {
            step_context, name, ..
        } = self;
        let refusal = step_context.why_blocked(name);
        let after_failure = step_context.why_step_is_blocked_by_failure(name);
        let Some(mut step_states) = step_context.step_states() else {
            return Ok(());
        };
        if let Some(refusal) = refusal {
            step_states.forget(name);
            return Err(step_context.refuse(refusal));
        }
        if let Some(refusal) = after_failure {
            step_states.forget(name);
            return Err(refusal.into());
        }
        step_states.last_failed = None;
        Ok(())
    }
}

impl Drop for OpenStep {
    fn drop(&mut self) {
        if let Some(mut step_states) = self.step_context.step_states() {
            step_states.dropped(&self.name, self.has_begun);
        }
    }
}
