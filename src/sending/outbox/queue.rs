//! One queue during a run: its health, and its share of the requests (O5).

use std::time::{Duration, SystemTime};

use super::lanes::Backlog;
use super::limits::SendLimits;
use super::pending::PendingMessage;
use super::request::Reply;
use crate::sending::entries::CONCURRENCY;

/// The most requests to all queues at once. A function has 1,024 file descriptors.
const MOST_REQUESTS: usize = 256;

/// The places that a queue leaves free for others, for each request that it has under way.
const LEFT_FREE: usize = 16;

#[derive(Default)]
pub(super) struct Queue {
    pub(super) backlog: Backlog,
    health: Health,
    /// The number of its requests under way.
    pub(super) requests: usize,
    /// The number of its last request among those to all queues.
    pub(super) last_request: usize,
    /// The time that its slowest request took.
    pub(super) slowest: Duration,
    /// The reason why the first message stayed.
    pub(super) first_failure: Option<String>,
}

#[derive(Clone, Copy, Default)]
enum Health {
    #[default]
    Unknown,
    /// Its last answer took this long.
    Up(Duration),
    /// It has failed so often in a row. Concurrent requests count once.
    Failing(u32),
    Down,
}

impl Queue {
    /// Creates a queue that lines up behind those that were found before this turn.
    pub(super) fn after(last_request: usize) -> Self {
        Self {
            last_request,
            ..Self::default()
        }
    }

    pub(super) fn is_down(&self) -> bool {
        matches!(self.health, Health::Down)
    }

    /// Takes no letters in this run.
    pub(super) fn leave_out(&mut self, reason: &str) {
        self.health = Health::Down;
        self.first_failure = Some(reason.to_owned());
    }

    /// Returns whether it can start a request, next to those that `all` queues have under way.
    pub(super) fn can_send(&self, all: usize, now: SystemTime, limits: &SendLimits<'_>) -> bool {
        let (most, left_free) = match self.health {
            Health::Down => return false,
            // O6. The answer would come too late.
            Health::Up(took) if now + took > limits.send_until => return false,
            Health::Up(_) => (CONCURRENCY, 0),
            Health::Unknown => (CONCURRENCY, LEFT_FREE / 2),
            Health::Failing(_) => (1, MOST_REQUESTS / 2),
        };
        self.backlog.can_send()
            && self.requests < most
            && all + left_free + self.requests * LEFT_FREE < MOST_REQUESTS
    }

    /// Notes the end of a request. Returns the other letters that stay in their rows because of it.
    pub(super) fn on_reply(
        &mut self,
        reply: &Reply,
        limits: &SendLimits<'_>,
    ) -> Vec<PendingMessage> {
        self.requests -= 1;
        self.slowest = self.slowest.max(reply.took);
        // The end of the run is no fault of the queue.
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
            count if count < limits.most_failures => Health::Failing(count),
            _ => Health::Down,
        };
        if self.is_down() {
            self.backlog.take_all().collect()
        } else {
            self.backlog.resume(&reply.messages, &reply.failed)
        }
    }
}
