//! Detects a handler that waits only for new steps, which in turn wait for the handler (S9).
//!
//! A new step waits until the handler has reached the steps that earlier attempts have begun. Under
//! `join!`, the handler reaches those steps a moment later. A handler that has taken another path
//! never reaches them, and would wait until its deadline. To fail at once instead, the handler is
//! polled with a separate waker whose clones are counted. If only the waiting steps hold a clone, no
//! timer or request can ever wake the handler, so it is stuck.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use futures_util::FutureExt as _;

use super::RecordedSteps;

/// A waker that forwards to the task's real waker. Its reference count shows how many futures could
/// still wake the handler.
struct CountedWaker {
    waker: Waker,
    is_woken: AtomicBool,
}

impl Wake for CountedWaker {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::SeqCst);
        self.waker.wake_by_ref();
    }
}

/// Polls the handler. If it is stuck, wakes the waiting steps and makes them fail.
pub(super) fn poll_handler<F: Future + Unpin>(
    steps: Option<&RecordedSteps>,
    handler: &mut F,
    cx: &mut Context<'_>,
) -> Poll<F::Output> {
    let polled = handler.poll_unpin(cx);
    let Some(steps) = steps else {
        return polled;
    };
    if polled.is_ready() || !steps.step_states().waiting.has_waiting_step() {
        return polled;
    }
    let counted = Arc::new(CountedWaker {
        waker: cx.waker().clone(),
        is_woken: AtomicBool::new(false),
    });
    let waker = Waker::from(Arc::clone(&counted));
    let polled = handler.poll_unpin(&mut Context::from_waker(&waker));
    let waiting = &mut steps.step_states().waiting;
    let polled_steps = waiting.steps_with(&waker);
    // `counted` and `waker` are the two other references.
    let is_stuck = Arc::strong_count(&counted) == polled_steps.len() + 2
        && !counted.is_woken.load(Ordering::SeqCst);
    if is_stuck
        && polled.is_pending()
        && let Some(step) = polled_steps.into_iter().next()
    {
        waiting.give_up(step);
    }
    polled
}
