//! The deadlines and timeouts for sending.
//!
//! A function and the relay use the same sender, and differ only in these limits. A function gives
//! up early, because its response waits and the relay will send the rest. The relay retries for
//! longer. Each run has three deadlines in a row: for starting requests, for the answers of queues,
//! and for removing the sent messages from the table.

use std::time::{Duration, SystemTime};

use crate::engine::{RetryBudget, left};
use crate::runtime::clock::Clock;

/// The longest time that an invocation waits for an answer of a queue or of the table.
pub(super) const MAX_WAIT: Duration = Duration::from_secs(2);

/// The longest time that a function spends on sending the messages that it has committed, including
/// their removal from the table.
pub(super) const MAX_FLUSH_TIME: Duration = Duration::from_secs(12);

/// The time that a request to SQS or DynamoDB is assumed to take, for estimates.
pub(super) const TIME_PER_REQUEST: Duration = Duration::from_millis(50);

/// The longest time that the relay waits for one answer of a queue or of the table.
const RELAY_REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the relay may continue after it has stopped sending, to get its last answers and to
/// remove the sent messages.
const RELAY_GRACE: Duration = Duration::from_secs(4);

/// The deadlines and timeouts for sending outbox messages, either in a function after its batch or
/// in one invocation of the relay.
#[derive(Clone, Copy)]
pub(super) struct SendLimits<'a> {
    pub(super) clock: &'a dyn Clock,
    /// The time from which no scan or send starts. A later send might be cut off after SQS has
    /// accepted its messages, which would then be sent again (O6).
    pub(super) last_start: SystemTime,
    /// The deadline for the answers of queues.
    pub(super) send_until: SystemTime,
    /// The deadline for removing sent messages from the table.
    pub(super) remove_until: SystemTime,
    /// The longest wait for one answer.
    pub(super) request_timeout: Duration,
    /// The longest time for a request with its retries.
    pub(super) retry_time: Duration,
    /// The number of failures in a row after which the sender gives up on a queue.
    pub(super) max_failures: u32,
}

impl<'a> SendLimits<'a> {
    /// Returns the limits for a function that sends the messages that it has just committed. It is
    /// done after `MAX_FLUSH_TIME`, or at `stop_at` if that is earlier.
    pub(super) fn for_function(clock: &'a dyn Clock, stop_at: SystemTime) -> Self {
        let less_reserve = |time: Duration| time - MAX_WAIT.min(time / 5);
        let now = clock.now();
        let sending = less_reserve(left(stop_at, now).min(MAX_FLUSH_TIME));
        Self {
            clock,
            last_start: now + less_reserve(sending),
            send_until: now + sending,
            remove_until: stop_at.min(now + MAX_FLUSH_TIME),
            request_timeout: MAX_WAIT,
            retry_time: MAX_WAIT,
            max_failures: 1,
        }
    }

    /// Returns the limits for an invocation of the relay that starts no scan or send after `until`.
    pub(super) fn for_relay(clock: &'a dyn Clock, until: SystemTime) -> Self {
        let grace = RELAY_GRACE.min(left(until, clock.now()) / 5 * 4);
        Self {
            clock,
            last_start: until,
            send_until: until + grace / 4,
            remove_until: until + grace,
            request_timeout: RELAY_REQUEST_TIMEOUT,
            retry_time: Duration::from_mins(1),
            max_failures: 3,
        }
    }

    /// Estimates how many removals from the table fit one after another between `send_until` and
    /// `remove_until`, but at least 1. The sender uses this to limit the removals that it puts off.
    pub(super) fn last_rounds(&self) -> usize {
        let time = left(self.remove_until, self.send_until);
        (time.as_millis() / TIME_PER_REQUEST.as_millis()).max(1) as usize
    }

    /// Returns whether it is too late to start a scan or a send.
    pub(super) fn is_over(&self) -> bool {
        self.clock.now() >= self.last_start
    }

    pub(super) fn since(&self, time: SystemTime) -> Duration {
        left(self.clock.now(), time)
    }

    /// Returns the time budget for a request that starts now, with its retries. The budget ends
    /// after `retry_time`, or at `until` if that is earlier.
    pub(super) fn budget(&self, until: SystemTime) -> RetryBudget<'a> {
        RetryBudget::until(until, self.clock).at_most(self.retry_time)
    }
}
