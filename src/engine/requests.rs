//! Sends requests within a time limit, and backs off between retries.
//!
//! The outcome tells a request that timed out from one that was never sent, because only the first
//! may have been applied.

use std::pin::pin;
use std::time::SystemTime;

use futures_util::future::{Either, select};

use super::deadlines::{Backoff, left};
use crate::runtime::clock::Clock;
use crate::runtime::fairness::unconstrained;

pub(super) const NO_ANSWER: &str = "no answer came in the time left";

/// The result of sending a request.
pub(crate) enum RequestOutcome<T> {
    /// The store has returned. That includes a failure such as the store's own timeout of a single
    /// request, after which the machine usually asks for a retry.
    Answered(T),
    /// It was sent, and the time for it and all its retries ended before its answer came.
    NoAnswer,
    /// There was no time left to send it.
    NoTime,
}

/// Waits for `future`. Returns `None` if it is still pending at `until`.
pub(super) async fn timeout_at<F: Future + Unpin>(
    until: SystemTime,
    clock: &dyn Clock,
    future: F,
) -> Option<F::Output> {
    let timer = pin!(async {
        let time = left(until, clock.now());
        if !time.is_zero() {
            // A busy handler can use up Tokio's cooperative budget for this task. Tokio would then
            // report the sleep as pending, so the sleep has to ignore that budget.
            unconstrained(clock.sleep(time)).await;
        }
    });
    match select(future, timer).await {
        Either::Left((output, _)) => Some(output),
        Either::Right(_) => None,
    }
}

/// The time for one request and all its retries, with the backoff between them.
#[derive(Clone)]
pub(crate) struct RetryBudget<'e> {
    clock: &'e dyn Clock,
    until: SystemTime,
    backoff: Backoff,
}

impl<'e> RetryBudget<'e> {
    pub(crate) fn until(until: SystemTime, clock: &'e dyn Clock) -> Self {
        Self {
            clock,
            until,
            backoff: Backoff::new(),
        }
    }

    /// Returns a budget that ends after `time`, or when this budget ends if that is sooner.
    pub(crate) fn at_most(&self, time: std::time::Duration) -> Self {
        Self::until(self.until.min(self.clock.now() + time), self.clock)
    }

    #[cfg(feature = "sqs-visibility")]
    pub(crate) fn now(&self) -> SystemTime {
        self.clock.now()
    }

    pub(super) fn end(&self) -> SystemTime {
        self.until
    }

    pub(super) fn is_over(&self) -> bool {
        self.clock.now() >= self.until
    }

    /// Sends one request and waits for its answer for as long as there is time.
    pub(crate) async fn call<T>(
        &self,
        request: impl Future<Output = T> + Unpin,
    ) -> RequestOutcome<T> {
        if self.is_over() {
            return RequestOutcome::NoTime;
        }
        let answer = timeout_at(self.until, self.clock, unconstrained(request)).await;
        answer.map_or(RequestOutcome::NoAnswer, RequestOutcome::Answered)
    }

    /// Backs off before the same request is sent again; `false` if there is no time for that.
    pub(crate) async fn back_off(&mut self) -> bool {
        if self.is_over() {
            return false;
        }
        let pause = self.backoff.next(self.clock);
        if pause >= left(self.until, self.clock.now()) {
            return false;
        }
        unconstrained(self.clock.sleep(pause)).await;
        true
    }

    /// Resets the backoff, for a different request that shares this budget.
    pub(super) fn forget_backoff(&mut self) {
        self.backoff = Backoff::new();
    }
}
