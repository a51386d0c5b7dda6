//! The wait for a connection, which times out while no thread is free to resolve the host's name.

use std::time::Duration;

use crate::runtime::threads::{Threads, TimedOut};

/// The SDK's words for its timeouts, whose types are private.
pub(super) const CONNECT_TIMEOUT: &str = "HTTP connect timeout";
const ATTEMPT_TIMEOUT: &str = "operation attempt timeout";

#[derive(Clone, Default)]
pub(super) struct Connecting {
    /// The timeout that ends the wait, and its words.
    timeout: (Duration, &'static str),
    threads: Threads,
}

impl Connecting {
    pub(super) fn set_timeouts(&mut self, connect: Duration, attempt: Duration) {
        self.timeout = if connect < attempt {
            (connect, CONNECT_TIMEOUT)
        } else {
            (attempt, ATTEMPT_TIMEOUT)
        };
    }

    /// Notes the error of a request, and returns whether blocked threads explain it.
    pub(super) fn is_blocked_after(&self, error: &str) -> bool {
        let (timeout, words) = self.timeout;
        error.contains(words)
            && self
                .threads
                .are_blocked_after(TimedOut::Connecting, timeout)
    }
}
