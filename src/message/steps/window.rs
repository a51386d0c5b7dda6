//! Limits the time in which a step without a result calls again (S11).
//!
//! A repeated call is safe only while the provider remembers its downstream key. The step's label
//! has the time of its first call. Once the step's *window* has passed since then, the step is
//! *overdue*, and only an operator or a longer window lets it go on.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::{RecordedSteps, StepBlocked, StepContext, StepName, labels};
use crate::message::HandlerError;
use crate::runtime::mutex::locked;

const HOUR: u64 = 60 * 60;

/// An hour less than the day for which most providers remember a key.
const DEFAULT: Duration = Duration::from_hours(23);

/// The window of one step. The user sets it on a future that has already been created, so that
/// future and its [`Step`](super::Step) share the value.
#[derive(Clone)]
pub(super) struct Window(Arc<Mutex<Duration>>);

impl Window {
    pub(super) fn new() -> Self {
        Self(Arc::new(Mutex::new(DEFAULT)))
    }

    pub(super) fn get(&self) -> Duration {
        *locked(&self.0)
    }

    pub(super) fn set(&self, window: Duration) {
        *locked(&self.0) = window;
    }
}

impl StepContext {
    /// Refuses a step that has no result, if it has begun before and its window has closed.
    pub(super) fn refuse_if_overdue(
        &self,
        step: &StepName,
        window: Duration,
    ) -> Result<(), HandlerError> {
        let Some(steps) = self.steps() else {
            return Ok(());
        };
        let Some(why) = why_overdue(steps, &step.text, window) else {
            return Ok(());
        };
        let refusal = StepBlocked::for_now(format!(
            "{step} has no result, and was not called again, because {why}. The provider may have \
             forgotten the key, so ask it whether the call has taken effect. If so, store its answer \
             with `lambda-idempotency resolve`; run `resolve --call-again` only if no step without \
             a result has taken effect. If a repeat does no harm, deploy a longer window with \
             `repeat_within`. More: docs/steps.md#when-a-call-is-repeated"
        ));
        for step_context in self.ancestors() {
            step_context.with_state(|state| {
                state.overdue.get_or_insert_with(|| refusal.clone());
            });
        }
        let error = self.refuse(refusal);
        steps.step_states().fail(step, &error);
        Err(error)
    }

    /// Returns the error of the first overdue step of this handler, or of a `run` inside it.
    pub(crate) fn overdue_step(&self) -> Option<StepBlocked> {
        self.with_state(|state| state.overdue.clone())
    }
}

/// Returns why the window of the step `name` counts as closed, as the end of a sentence.
fn why_overdue(steps: &RecordedSteps, name: &str, window: Duration) -> Option<String> {
    if window == Duration::MAX {
        return None;
    }
    let times = labels::times(&steps.step_states().stored, name)?;
    let Some(opened) = times.allowed_again.max(times.first_call) else {
        return Some(format!(
            "the time of its first call is unknown, so its window of {} counts as over",
            in_words(window)
        ));
    };
    let age = Duration::from_secs(steps.now_seconds().saturating_sub(opened));
    (age >= window).then(|| {
        let window = in_words(window);
        let age = in_words(age);
        format!("its window of {window} opened {age} ago")
    })
}

/// Writes a duration in whole hours, or in seconds if it is shorter than two hours.
fn in_words(duration: Duration) -> String {
    match duration.as_secs() {
        seconds if seconds < 2 * HOUR => format!("{seconds} s"),
        seconds => format!("{} hours", seconds / HOUR),
    }
}
