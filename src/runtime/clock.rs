//! The clock: tells the time, sleeps, and draws random pauses.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::FutureExt as _;

/// A source of the current time and of timers.
///
/// [`SystemClock`] is the default. Pass your own clock to
/// [`IdempotencyBuilder::clock`](crate::IdempotencyBuilder::clock) to test leases, deadlines and
/// backoff without waiting.
pub trait Clock: Send + Sync + 'static {
    /// Returns the current time. Leases and expirations are computed from it. Clock skew can make a
    /// handler run twice. It can't cause a second commit unless it exceeds the retention.
    fn now(&self) -> SystemTime;

    /// Completes once `duration` has passed on this clock.
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>>;

    /// Returns a random duration between zero and `limit`: the backoff delay before a request is
    /// retried.
    ///
    /// Override it if a run must be exactly reproducible.
    fn jitter(&self, limit: Duration) -> Duration {
        limit.mul_f64(fastrand::f64())
    }

    /// For the testing kit: not part of the public API. Bounds a wait that nothing else may end, so
    /// it has to complete even if this clock stands still.
    #[doc(hidden)]
    fn __timeout(&self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        self.sleep(duration)
    }

    /// For the testing kit: not part of the public API. Pauses a message that waits for the claim
    /// of another attempt, for up to `limit`. `end` is when that wait ends by itself. Returns
    /// `false` if this clock will not get there.
    #[doc(hidden)]
    fn __pause_for_claim(
        &self,
        limit: Duration,
        end: SystemTime,
    ) -> Pin<Box<dyn Future<Output = bool> + Send>> {
        let left = end.duration_since(self.now()).unwrap_or_default();
        Box::pin(self.sleep(self.jitter(limit).min(left)).map(|()| true))
    }
}

/// The clock of the operating system, with Tokio's timers.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    fn now(&self) -> SystemTime {
        SystemTime::now()
    }

    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(tokio::time::sleep(duration))
    }
}

impl fmt::Debug for dyn Clock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Clock")
    }
}

/// Returns whole seconds since the epoch. A time before it counts as zero.
pub(crate) fn epoch_seconds(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_secs()
}

/// Returns whole milliseconds since the epoch. A time before it counts as zero.
pub(crate) fn epoch_millis(time: SystemTime) -> u64 {
    let millis = time
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_millis();
    u64::try_from(millis).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jitter_stays_within_its_limit_and_varies() {
        let limit = Duration::from_millis(100);
        let drawn: Vec<Duration> = (0..64).map(|_| SystemClock.jitter(limit)).collect();
        assert!(drawn.iter().all(|pause| *pause <= limit));
        assert!(drawn.iter().any(|pause| *pause != drawn[0]));
        assert_eq!(SystemClock.jitter(Duration::ZERO), Duration::ZERO);
    }

    #[test]
    fn a_time_before_the_epoch_is_zero_not_a_panic() {
        let before = UNIX_EPOCH - Duration::from_secs(5);
        assert_eq!(epoch_seconds(before), 0);
        assert_eq!(epoch_millis(before), 0);
    }
}
