//! An attempt has to reach the steps that the record named at the claim. Until it has, a new step
//! waits (S9), and nothing is committed (S10).
//!
//! Under `join!`, the handler reaches those steps a moment later. A handler that has taken another
//! path never reaches them, and would wait until its deadline. To fail at once instead, the handler
//! is polled with a separate waker whose clones are counted. If only the waiting steps hold a
//! clone, no timer or request can ever wake the handler, so it is stuck.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use futures_util::FutureExt as _;

use super::states::{StepStates, Waiting};
use super::{StepBlocked, StepContext, StepName, labels};
use crate::message::handler_error::HandlerError;

/// A waker that forwards to the task's real waker. Its reference count shows how many futures could
/// still wake the handler.
struct Probe {
    waker: Waker,
    is_woken: AtomicBool,
}

impl Wake for Probe {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::SeqCst);
        self.waker.wake_by_ref();
    }
}

impl StepStates {
    /// Returns the steps that the handler has to reach before it begins a new one.
    fn all_unreached(&self) -> impl Iterator<Item = &String> {
        self.unreached.union(&self.unreached_parked)
    }
}

impl StepContext {
    /// Notes that the handler has awaited this step. A step that no earlier attempt has begun then
    /// waits until the handler has awaited all steps that earlier attempts have begun. Inside a
    /// `run`, it also waits for the surrounding handlers to do the same (S9). Fails if a handler
    /// skips one of those steps.
    pub(super) async fn wait_for_named_steps(&self, step: &StepName) -> Result<(), HandlerError> {
        if self.reach(step) {
            return Ok(());
        }
        for step_context in self
            .ancestors()
            .filter(|step_context| !step_context.unreached_named_steps().is_empty())
        {
            // A task that the handler has just spawned may be about to reach a named step, so let
            // it run first.
            tokio::task::yield_now().await;
            if !poll_fn(|context| step_context.poll_reached(step, context)).await {
                return Err(self.refuse(step_context.refusal_after_wait(step)));
            }
        }
        Ok(())
    }

    /// If a new step was blocked because the handler skipped an earlier attempt's step, returns its
    /// error.
    pub(crate) fn waited_in_vain(&self) -> Option<StepBlocked> {
        let step = self.with_waiting(|waiting| waiting.stuck_step.clone())??;
        Some(self.refusal_after_wait(&step))
    }

    /// Polls the handler, and detects a deadlock. A new step waits until the handler has reached
    /// the steps that earlier attempts began. If the handler in turn waits only for such
    /// new steps, neither can go on, so this method wakes the steps and makes them fail.
    pub(super) fn poll_handler<F: Future + Unpin>(
        &self,
        handler: &mut F,
        context: &mut Context<'_>,
    ) -> Poll<F::Output> {
        let polled = handler.poll_unpin(context);
        if polled.is_ready()
            || self
                .with_waiting(|waiting| waiting.steps.is_empty())
                .unwrap_or(true)
        {
            return polled;
        }
        let probe = Arc::new(Probe {
            waker: context.waker().clone(),
            is_woken: AtomicBool::new(false),
        });
        let waker = Waker::from(Arc::clone(&probe));
        let polled = handler.poll_unpin(&mut Context::from_waker(&waker));
        self.with_waiting(|waiting| {
            let polled_steps = waiting
                .steps
                .values()
                .filter(|(_, kept)| kept.will_wake(&waker));
            let polled_steps: Vec<_> = polled_steps.map(|(step, _)| step.clone()).collect();
            // `probe` and `waker` are the two other references.
            let is_stuck = Arc::strong_count(&probe) == polled_steps.len() + 2
                && !probe.is_woken.load(Ordering::SeqCst);
            if is_stuck
                && polled.is_pending()
                && let Some(step) = polled_steps.into_iter().next()
            {
                waiting.stuck_step = Some(step);
                waiting.wake_all();
            }
        });
        polled
    }

    /// Notes that the handler has awaited a step, and wakes the waiting steps if no step of an
    /// earlier attempt is missing any more. Returns `false` if the step is new, which means that
    /// the record has neither its name nor its result.
    fn reach(&self, step: &StepName) -> bool {
        let Some(mut step_states) = self.step_states() else {
            return true;
        };
        let has_result = step_states.stored.contains_key(&step.text);
        let was_named = step_states.unreached.remove(&step.text);
        let was_parked = step_states.unreached_parked.remove(&step.text);
        if step_states.all_unreached().next().is_none() {
            step_states.waiting.wake_all();
        }
        was_named
            || was_parked
            || has_result
            || labels::has_begun_entry(&step_states.stored, &step.text)
    }

    /// Polls the wait of the new step `step`. Is ready with `true` once the handler has awaited all
    /// steps that earlier attempts have begun, and with `false` if it never will.
    fn poll_reached(&self, step: &StepName, context: &Context<'_>) -> Poll<bool> {
        let Some(mut step_states) = self.step_states() else {
            return Poll::Ready(true);
        };
        if step_states.has_ended || step_states.waiting.stuck_step.is_some() {
            return Poll::Ready(false);
        }
        if step_states.all_unreached().next().is_none() {
            return Poll::Ready(true);
        }
        let entry = (step.clone(), context.waker().clone());
        step_states.waiting.steps.insert(step.text.clone(), entry);
        Poll::Pending
    }

    /// Makes the steps that are still waiting fail, because their handler has ended. Such steps can
    /// remain in tasks that the handler has spawned.
    pub(super) fn end_waiting(&self) {
        self.with_waiting(|waiting| {
            let first = waiting.steps.values().next().map(|(step, _)| step.clone());
            waiting.stuck_step = waiting.stuck_step.take().or(first);
            waiting.wake_all();
        });
    }

    fn refusal_after_wait(&self, step: &StepName) -> StepBlocked {
        let skipped = StepBlocked::skipped(&self.unreached_named_steps());
        StepBlocked::for_now(format!("{step} was not begun, because {skipped}"))
    }

    fn with_waiting<T>(&self, act: impl FnOnce(&mut Waiting) -> T) -> Option<T> {
        Some(act(&mut self.steps()?.step_states().waiting))
    }

    fn unreached_named_steps(&self) -> Vec<StepName> {
        let step_states = self.step_states();
        let names = step_states.iter().flat_map(|states| states.all_unreached());
        names.map(|name| self.name(name.clone(), None)).collect()
    }

    /// Returns the steps of earlier attempts that this attempt has to run again, because their
    /// calls may have taken effect, but that it has skipped. Any such step forbids the commit
    /// (S4.3, S4.4, S10).
    pub(super) fn required_but_skipped(&self, step_states: &StepStates) -> Vec<StepName> {
        let mut required = labels::required(&step_states.stored, |name| step_states.knows(name));
        required.extend(step_states.unreached.iter().cloned());
        let skipped = required.into_iter().filter(|name| !step_states.knows(name));
        skipped.map(|name| self.name(name, None)).collect()
    }

    /// Returns an error if no retry is likely to get past a step. That step is overdue (S11), or the
    /// handler has skipped it although an earlier attempt has begun it, and has then tried to begin a
    /// new step (S9) or returned successfully (S10, S12). `has_succeeded` says whether the handler has
    /// returned successfully.
    #[cfg(feature = "streams")]
    pub(crate) fn stuck_step(&self, has_succeeded: bool) -> Option<StepBlocked> {
        let refusal = self.overdue_step();
        refusal.or_else(|| self.waited_in_vain()).or_else(|| {
            let mut unreached = self.unreached_named_steps();
            unreached.extend(self.unreached_run_steps());
            (has_succeeded && !unreached.is_empty()).then(|| StepBlocked::skipped(&unreached))
        })
    }
}
