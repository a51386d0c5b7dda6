//! Decides whether another message of the batch may start.
//!
//! A message does not start if it would probably not finish, judged by the average time of this
//! batch's successes, or if several messages in a row have found DynamoDB failing.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use crate::engine::{Deadlines, StoreHealth};
use crate::report::Reason;

/// After this many messages in a row have found DynamoDB failing, no more messages are started.
const MAX_STORE_FAILURES: u32 = 3;

/// Keeps a batch from starting more messages when DynamoDB is failing or too little time is left.
pub(super) struct Admission {
    deadlines: Deadlines,
    store_failures: AtomicU32,
    finished: AtomicU64,
    finished_micros: AtomicU64,
}

impl Admission {
    pub(super) fn new(deadlines: Deadlines) -> Self {
        Self {
            deadlines,
            store_failures: AtomicU32::new(0),
            finished: AtomicU64::new(0),
            finished_micros: AtomicU64::new(0),
        }
    }

    /// Checks that a message may start now: DynamoDB is not failing, and the handler would get
    /// enough time (see `has_time`). The error is the reason to report for the unprocessed message.
    pub(super) fn check(&self, now: SystemTime, commit_reserve: Duration) -> Result<(), Reason> {
        if self.store_failures.load(Ordering::Relaxed) >= MAX_STORE_FAILURES {
            return Err(Reason::Store);
        }
        if self.has_time(now, commit_reserve) {
            Ok(())
        } else {
            Err(Reason::Deadline)
        }
    }

    /// Returns whether a handler that starts now gets as much time as this batch's successful
    /// messages took on average. `commit_reserve` is the most time that is kept back for the
    /// commit.
    pub(super) fn has_time(&self, now: SystemTime, commit_reserve: Duration) -> bool {
        let finished = self.finished.load(Ordering::Relaxed);
        let total = self.finished_micros.load(Ordering::Relaxed);
        let average = Duration::from_micros(total.checked_div(finished).unwrap_or_default());
        self.deadlines.has_time(average, now, commit_reserve)
    }

    pub(super) fn time_is_up(&self, now: SystemTime) -> bool {
        now >= self.deadlines.stop_at
    }

    /// Counts the messages in a row that found DynamoDB failing. A message that says nothing about
    /// DynamoDB's health leaves the count as it is, such as one that failed because of one of the
    /// user's items.
    pub(super) fn note_health(&self, health: StoreHealth) {
        match health {
            StoreHealth::Fails => {
                self.store_failures.fetch_add(1, Ordering::Relaxed);
            }
            StoreHealth::Works => self.store_failures.store(0, Ordering::Relaxed),
            StoreHealth::NotTested => {}
        }
    }

    /// Adds the duration of a successful message to the average.
    pub(super) fn count_time(&self, took: Duration) {
        self.finished.fetch_add(1, Ordering::Relaxed);
        let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        self.finished_micros.fetch_add(micros, Ordering::Relaxed);
    }
}
