//! The limits of one run. Only these differ between a function's sender and the relay's.

use std::time::{Duration, SystemTime};

use crate::engine::{RetryBudget, left};
use crate::runtime::clock::Clock;

/// The longest time that an invocation waits for an answer of a queue or of the table.
pub(super) const LONGEST_WAIT: Duration = Duration::from_secs(2);

/// The longest time that an invocation sends to queues that answer, with the time that it keeps to remove.
pub(super) const LONGEST_FLUSH: Duration = Duration::from_secs(12);

/// The time that is planned for a request.
pub(super) const TIME_PER_REQUEST: Duration = Duration::from_millis(50);

/// The longest time that the relay waits for one answer. `LONGEST_TURN` caps it for queues.
const RELAY_REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The time after its end in which a sweep gets its last answers, and removes.
const RELAY_GRACE: Duration = Duration::from_secs(4);

#[derive(Clone, Copy)]
pub(super) struct SendLimits<'a> {
    pub(super) clock: &'a dyn Clock,
    /// The time from which nothing is read or sent. A request that is cut off would be repeated (O6).
    pub(super) last_start: SystemTime,
    /// The end of waiting for queues.
    pub(super) send_until: SystemTime,
    /// The end of waiting for the table.
    pub(super) remove_until: SystemTime,
    /// The longest wait for one answer.
    pub(super) request_timeout: Duration,
    /// The longest time for a request with its retries.
    pub(super) retry_time: Duration,
    /// The number of failures in a row after which a queue is down for this run.
    pub(super) most_failures: u32,
}

impl<'a> SendLimits<'a> {
    /// Returns the pace of a function that should be done within `time`.
    pub(super) fn of_function(clock: &'a dyn Clock, time: Duration, stop_at: SystemTime) -> Self {
        let less_reserve = |time: Duration| time - LONGEST_WAIT.min(time / 5);
        let (now, sending) = (clock.now(), less_reserve(time.min(LONGEST_FLUSH)));
        Self {
            clock,
            last_start: now + less_reserve(sending),
            send_until: now + sending,
            remove_until: stop_at.min(now + LONGEST_FLUSH),
            request_timeout: LONGEST_WAIT,
            retry_time: LONGEST_WAIT,
            most_failures: 1,
        }
    }

    pub(super) fn of_relay(clock: &'a dyn Clock, until: SystemTime) -> Self {
        let grace = RELAY_GRACE.min(left(until, clock.now()) / 5 * 4);
        Self {
            clock,
            last_start: until,
            send_until: until + grace / 4,
            remove_until: until + grace,
            request_timeout: RELAY_REQUEST_TIMEOUT,
            retry_time: Duration::from_secs(60),
            most_failures: 3,
        }
    }

    /// Returns how many removals can follow each other after the last wait for a queue.
    pub(super) fn last_rounds(&self) -> usize {
        let time = left(self.remove_until, self.send_until);
        (time.as_millis() / TIME_PER_REQUEST.as_millis()).max(1) as usize
    }

    pub(super) fn is_over(&self) -> bool {
        self.clock.now() >= self.last_start
    }

    pub(super) fn since(&self, time: SystemTime) -> Duration {
        left(self.clock.now(), time)
    }

    /// Returns the time for a request that starts now, with its retries.
    pub(super) fn budget(&self, until: SystemTime) -> RetryBudget<'a> {
        RetryBudget::until(until, self.clock).at_most(self.retry_time)
    }
}
