//! Limits the time in which a step without a result calls again (S11).
//!
//! A repeated call is safe only while the provider remembers its downstream key. The step's label
//! has the time of its first call. Once the step's *window* has passed since then, the step is
//! *overdue*, and only an operator or a longer window lets it continue.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::{Blocked, RecordedSteps, StepName, labels};
use crate::runtime::mutex::locked;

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

    /// Returns the error for a step without a result, if it has begun before and this window has
    /// closed.
    pub(super) fn overdue(&self, steps: &RecordedSteps, step: &StepName) -> Option<Blocked> {
        let window = self.get();
        if window == Duration::MAX {
            return None;
        }
        let times = labels::times(&steps.step_states().stored, &step.text)?;
        let opened = times.allowed_again.max(times.first_call);
        let age = opened.map(|opened| steps.now_seconds().saturating_sub(opened));
        let age = age.map(Duration::from_secs);
        // S11.2. Without a time, the window counts as closed.
        let is_closed = age.is_none_or(|age| age >= window);
        is_closed.then(|| Blocked::Overdue {
            step: step.clone(),
            window,
            age,
        })
    }
}
