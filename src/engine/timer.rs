//! A timer that limits several consecutive waits, so that an attempt rarely needs more than one
//! sleep.

use std::future::poll_fn;
use std::task::{Context, Poll, ready};
use std::time::SystemTime;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;

use super::deadlines::left;
use crate::runtime::clock::Clock;
use crate::runtime::fairness::unconstrained;

/// Applies a time limit to one future after another, and reuses its sleep between them.
///
/// The deadlines of claim, handler and commit usually come in that order, and are rarely reached.
/// So the sleep for the first deadline keeps running. If it ends before the deadline of the current
/// wait, a new sleep covers the rest.
pub(super) struct Timer<'e> {
    clock: &'e dyn Clock,
    /// The running sleep, with its end.
    sleep: Option<(SystemTime, BoxFuture<'static, ()>)>,
}

impl<'e> Timer<'e> {
    pub(super) fn new(clock: &'e dyn Clock) -> Self {
        Self { clock, sleep: None }
    }

    /// Waits for `future`. Returns nothing if it is still pending at `until`.
    pub(super) fn limit<F: Future + Unpin>(
        &mut self,
        until: SystemTime,
        mut future: F,
    ) -> impl Future<Output = Option<F::Output>> + Unpin {
        poll_fn(move |cx| match future.poll_unpin(cx) {
            Poll::Ready(output) => Poll::Ready(Some(output)),
            Poll::Pending => self.poll_until(until, cx).map(|()| None),
        })
    }

    fn poll_until(&mut self, until: SystemTime, cx: &mut Context<'_>) -> Poll<()> {
        loop {
            match &mut self.sleep {
                Some((end, sleep)) if *end <= until => {
                    // Handlers may have spent the task's budget, and the timer must fire all the
                    // same.
                    ready!(unconstrained(sleep).poll_unpin(cx));
                    let is_reached = *end == until;
                    self.sleep = None;
                    if is_reached {
                        return Poll::Ready(());
                    }
                }
                _ => {
                    let time = left(until, self.clock.now());
                    if time.is_zero() {
                        return Poll::Ready(());
                    }
                    self.sleep = Some((until, self.clock.sleep(time)));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::sync::Arc;
    use std::sync::atomic::AtomicU64;
    use std::sync::atomic::Ordering::Relaxed;
    use std::time::Duration;

    use super::*;

    #[derive(Clone, Default)]
    struct Counting {
        seconds: Arc<AtomicU64>,
        sleeps: Arc<AtomicU64>,
    }

    impl Clock for Counting {
        fn now(&self) -> SystemTime {
            at(self.seconds.load(Relaxed))
        }

        fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
            self.sleeps.fetch_add(1, Relaxed);
            let (clock, end) = (self.clone(), self.now() + duration);
            Box::pin(poll_fn(move |_| {
                if clock.now() < end {
                    Poll::Pending
                } else {
                    Poll::Ready(())
                }
            }))
        }
    }

    fn at(seconds: u64) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_secs(seconds)
    }

    /// Polls one wait for each `(now, until)`, checks that it ends when it is due, and counts the
    /// sleeps.
    #[track_caller]
    fn sleeps(waits: &[(u64, u64)]) -> u64 {
        let clock = Counting::default();
        let mut timer = Timer::new(&clock);
        for &(now, until) in waits {
            clock.seconds.store(now, Relaxed);
            let ended = timer.limit(at(until), pending::<()>()).now_or_never();
            assert_eq!(ended.is_some(), now >= until, "at {now} of {until}");
        }
        clock.sleeps.load(Relaxed)
    }

    #[test]
    fn waits_with_later_limits_share_the_first_sleep() {
        assert_eq!(sleeps(&[(0, 20), (1, 27), (2, 29)]), 1);
    }

    #[test]
    fn each_wait_ends_at_its_own_limit() {
        assert_eq!(sleeps(&[(0, 20), (20, 27), (26, 27), (27, 27)]), 2);
        assert_eq!(sleeps(&[(0, 20), (1, 2), (2, 2)]), 2);
        assert_eq!(sleeps(&[(0, 20), (28, 27)]), 1);
    }
}
