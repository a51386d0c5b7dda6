//! Requests within the time left: the only place that sends one, waits for it or backs off.

use std::time::SystemTime;

use super::deadlines::{Backoff, left};
use super::timer::Timer;
use crate::runtime::clock::Clock;
use crate::runtime::fairness::unconstrained;

pub(super) const NO_ANSWER: &str = "no answer came in the time left";

/// The result of sending a request.
pub(crate) enum RequestOutcome<T> {
    Answered(T),
    /// It was sent, and the time ended before its answer came.
    NoAnswer,
    /// There was no time left to send it.
    NoTime,
}

/// The time in which one question has to be answered, however often it is asked.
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

    /// Returns the part of the window that begins now and lasts this long.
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
        self.call_on(&mut Timer::new(self.clock), request).await
    }

    /// Sends a request like [`call`](Self::call), on a timer that serves several.
    pub(super) async fn call_on<T>(
        &self,
        timer: &mut Timer<'_>,
        request: impl Future<Output = T> + Unpin,
    ) -> RequestOutcome<T> {
        if self.is_over() {
            return RequestOutcome::NoTime;
        }
        let answer = timer.limit(self.until, unconstrained(request)).await;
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

    /// Begins again with short pauses, for another request in the same time.
    pub(super) fn forget_backoff(&mut self) {
        self.backoff = Backoff::new();
    }
}
