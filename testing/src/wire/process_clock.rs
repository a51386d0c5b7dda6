//! The clock that the library gets in a sandbox: the sandbox's clock, tied to the state of a
//! process.

use std::time::{Duration, SystemTime};

use futures_util::future::BoxFuture;
use lambda_idempotency::Clock;

use super::Wire;

/// The longest real time for which a pause waits for the answers to other requests. There is a
/// limit because their futures may no longer be polled.
const MAX_WAIT: Duration = Duration::from_secs(5);

/// A clock whose timers do not fire while their process is halted. Otherwise a spawned attempt
/// would reach its deadline after a crash, and drop its handler.
///
/// A pause before a retry takes no real time, but the answers to other requests do. So that a retry
/// does not outrun them, a pause lasts until those answers have come. It moves the clock only if no
/// answer is outstanding.
pub(super) struct ProcessClock(pub(super) Wire);

impl ProcessClock {
    /// Returns whether requests may overlap. If they run one at a time, a retry cannot outrun
    /// another request.
    fn is_racing(&self) -> bool {
        self.0.state().supervision.request_lock.is_none()
    }
}

impl Clock for ProcessClock {
    fn now(&self) -> SystemTime {
        self.0.clock.time()
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        let sleep = self.0.clock.sleep(duration);
        let wire = self.0.clone();
        let lets_others_go_first = duration.is_zero() && self.is_racing();
        Box::pin(async move {
            if lets_others_go_first {
                tokio::task::yield_now().await;
                let settled = tokio::time::timeout(MAX_WAIT, wire.settled());
                if settled.await.is_err() {
                    wire.clock.advance(MAX_WAIT);
                }
            }
            sleep.await;
            wire.process.may_continue().await;
        })
    }

    fn jitter(&self, limit: Duration) -> Duration {
        if self.is_racing() && self.0.answers_to_come() > 0 {
            Duration::ZERO
        } else {
            self.0.clock.jitter(limit)
        }
    }

    fn __timeout(&self, duration: Duration) -> BoxFuture<'static, ()> {
        let timeout = self.0.clock.__timeout(duration);
        let process = self.0.process.clone();
        Box::pin(async move {
            timeout.await;
            process.may_continue().await;
        })
    }

    fn __pause_for_claim(&self, limit: Duration, end: SystemTime) -> BoxFuture<'static, bool> {
        let wire = self.0.clone();
        Box::pin(async move {
            // A waiter of a crashed process must not move the clock.
            wire.process.may_continue().await && wire.clock.__pause_for_claim(limit, end).await
        })
    }
}
