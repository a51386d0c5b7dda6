//! The time of the process at the near end of a wire.

use std::time::{Duration, SystemTime};

use futures_util::future::BoxFuture;
use lambda_idempotency::Clock;

use super::Wire;

/// The longest wait for the answers to others, whose futures may not be polled any more.
const LONGEST_WAIT: Duration = Duration::from_secs(5);

/// A clock whose timers wait while their process is halted. Otherwise a spawned attempt would drop its handler.
///
/// A pause between two requests passes at once, but answers take real time. So a pause lasts until the others have
/// their answers, and moves the clock only if no one waits for any.
pub(super) struct ProcessClock(pub(super) Wire);

impl ProcessClock {
    /// Returns whether requests overtake each other. In turns, a pause can't outrun any.
    fn is_racing(&self) -> bool {
        self.0.state().supervision.request_lock.is_none()
    }
}

impl Clock for ProcessClock {
    fn now(&self) -> SystemTime {
        self.0.clock.time()
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        let (sleep, wire) = (self.0.clock.sleep(duration), self.0.clone());
        let lets_others_go_first = duration.is_zero() && self.is_racing();
        Box::pin(async move {
            if lets_others_go_first {
                tokio::task::yield_now().await;
                let settled = tokio::time::timeout(LONGEST_WAIT, wire.settled());
                if settled.await.is_err() {
                    wire.clock.advance(LONGEST_WAIT);
                }
            }
            sleep.await;
            wire.process.goes_on().await;
        })
    }

    fn jitter(&self, limit: Duration) -> Duration {
        if self.is_racing() && self.0.answers_to_come() > 0 {
            Duration::ZERO
        } else {
            self.0.clock.jitter(limit)
        }
    }
}
