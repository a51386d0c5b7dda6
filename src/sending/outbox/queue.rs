//! The state of one queue during a flush or sweep: its waiting messages and its health.
//!
//! All queues share a limited number of requests in flight. A queue that is failing, or has not
//! answered yet, must leave more of them free than a healthy one. A queue that keeps failing is not
//! used for the rest of the run. So a broken queue holds up only its own messages (O5).

use std::time::{Duration, SystemTime};

use super::lanes::Backlog;
use super::limits::SendLimits;
use super::pending::PendingMessage;
use super::request::QueueReply;
use crate::sending::entries::CONCURRENCY;

/// The most requests in flight to all queues together. Each needs a connection, and Lambda allows a
/// function 1,024 file descriptors.
const MAX_REQUESTS: usize = 256;

/// For each request that a queue has in flight, it must leave this many of the `MAX_REQUESTS` free
/// for other queues.
const LEFT_FREE: usize = 16;

#[derive(Default)]
pub(super) struct Queue {
    pub(super) backlog: Backlog,
    health: Health,
    /// The number of requests to this queue that are in flight.
    pub(super) requests: usize,
    /// The sequence number of this queue's last request, counted over all queues. The queue with
    /// the lowest number is served next.
    pub(super) last_request: usize,
    /// The time that the slowest request to this queue took.
    pub(super) slowest: Duration,
    /// Why the first message that failed for this queue was not sent.
    pub(super) first_failure: Option<String>,
}

#[derive(Clone, Copy, Default)]
enum Health {
    #[default]
    Unknown,
    /// The queue works, and its last request took this long.
    Up(Duration),
    /// The queue has failed this many times in a row. Requests that overlap count as one failure.
    Failing(u32),
    /// The sender has given up on the queue, and leaves its messages in the table for the relay.
    Down,
}

impl Queue {
    /// Creates the state for a queue that the sender sees for the first time. `last_request` is the
    /// number of requests started so far, so that queues that are already waiting are served first.
    pub(super) fn after(last_request: usize) -> Self {
        Self {
            last_request,
            ..Self::default()
        }
    }

    pub(super) fn is_down(&self) -> bool {
        matches!(self.health, Health::Down)
    }

    /// Marks the queue as down, so that the sender sends nothing to it. `reason` goes into the log.
    pub(super) fn leave_out(&mut self, reason: &str) {
        self.health = Health::Down;
        self.first_failure = Some(reason.to_owned());
    }

    /// Returns whether a request to this queue may start now. `all` is the number of requests that
    /// are in flight to all queues together.
    pub(super) fn can_send(&self, all: usize, now: SystemTime, limits: &SendLimits<'_>) -> bool {
        let (max_in_flight, left_free) = match self.health {
            Health::Down => return false,
            // O6. If the queue is as slow as last time, its answer will come after the deadline.
            // The messages would then stay in the table and be sent a second time.
            Health::Up(took) if now + took > limits.send_until => return false,
            Health::Up(_) => (CONCURRENCY, 0),
            Health::Unknown => (CONCURRENCY, LEFT_FREE / 2),
            Health::Failing(_) => (1, MAX_REQUESTS / 2),
        };
        self.backlog.can_send()
            && self.requests < max_in_flight
            && all + left_free + self.requests * LEFT_FREE < MAX_REQUESTS
    }

    /// Updates the queue's health after a request. Returns the waiting messages that this run will
    /// no longer send: all of them if the queue is now down, and otherwise those that must not
    /// overtake a failed message.
    pub(super) fn on_reply(
        &mut self,
        reply: &QueueReply,
        limits: &SendLimits<'_>,
    ) -> Vec<PendingMessage> {
        self.requests -= 1;
        self.slowest = self.slowest.max(reply.took);
        // A request to a healthy queue was cut off by the run's deadline. That is not the queue's
        // fault, so it is not reported as a failure of the queue.
        if !reply.is_up
            && matches!(self.health, Health::Up(_))
            && limits.clock.now() >= limits.send_until
        {
            return Vec::new();
        }
        if let Some((number, reason)) = reply.failed.first_key_value()
            && let Some(PendingMessage { row, position, .. }) = reply.messages.get(*number)
        {
            self.first_failure
                .get_or_insert_with(|| format!("{reason} (row {row:?}, message {position:?})"));
        }
        let earlier = match self.health {
            Health::Failing(count) => count,
            _ => 0,
        };
        self.health = match earlier + u32::from(self.requests == 0) {
            _ if reply.is_up => Health::Up(reply.took),
            count if count < limits.max_failures => Health::Failing(count),
            _ => Health::Down,
        };
        if self.is_down() {
            self.backlog.take_all().collect()
        } else {
            self.backlog.resume(&reply.messages, &reply.failed)
        }
    }
}
