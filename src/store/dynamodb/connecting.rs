//! Notices when requests time out because all of Tokio's blocking threads are stuck.
//!
//! The HTTP client resolves host names on those threads, so it can't connect without a free one.
//! This module recognizes such timeouts in the SDK's errors, and passes them to [`Threads`].

use std::time::Duration;

use crate::runtime::threads::{Threads, TimedOut};

/// The texts by which the SDK's timeout errors are recognized, because their types are private.
pub(super) const CONNECT_TIMEOUT: &str = "HTTP connect timeout";
const ATTEMPT_TIMEOUT: &str = "operation attempt timeout";

#[derive(Clone, Default)]
pub(super) struct Connecting {
    /// The shorter of the store's two timeouts, which is the one that ends a wait for a connection,
    /// and the SDK's text for it.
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

    /// Returns whether this error is a timeout that stuck blocking threads explain. It also reports
    /// the timeout to `Threads`, which can end the process if the threads stay stuck.
    pub(super) fn is_blocked_after(&self, error: &str) -> bool {
        let (timeout, words) = self.timeout;
        error.contains(words)
            && self
                .threads
                .are_blocked_after(TimedOut::Connecting, timeout)
    }
}
