//! The things that the calls of `run` in one invocation share, so that they do not each wait for SQS.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use super::limits::{LONGEST_FLUSH, TIME_PER_REQUEST};
use super::{Outbox, warn_of_left};
use crate::sending::entries::{CONCURRENCY, MOST_BYTES, MOST_ENTRIES};
use crate::transaction::messages::{Outgoing, Row};

/// The time that a batch keeps free: to connect, and to remove a row.
const TIME_TO_START: Duration = Duration::from_millis(200);
const TIME_PER_ROW: Duration = Duration::from_millis(1);

/// The bytes of messages from which a batch keeps no more in memory.
const MOST_KEPT_BYTES: usize = 32 * 1024 * 1024;

tokio::task_local! {
    /// The rows of the batch, request or call whose handler runs.
    static ENCLOSING: Rows;
}

/// The committed rows of a batch, request or call, and of the calls in its handlers, in the order of their commits.
#[derive(Clone, Default)]
pub(crate) struct Rows(Arc<Mutex<Committed>>);

impl Rows {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Committed> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs a handler, and collects the rows that its calls commit.
    pub(crate) fn collect<F: Future>(
        &self,
        handler: F,
    ) -> impl Future<Output = F::Output> + use<F> {
        ENCLOSING.scope(self.clone(), handler)
    }

    /// Takes the rows to send now. Within a handler there are none: they leave at the end of its batch.
    pub(crate) fn take(&self) -> Vec<(Outbox, Vec<Row>)> {
        let committed = std::mem::take(&mut *self.lock());
        warn_of_left(
            committed.left_out,
            "the batch sends more than 32 MB; use smaller batches",
        );
        let mut all = committed.rows;
        if let Ok(enclosing) = ENCLOSING.try_get() {
            for (outbox, rows) in all.drain(..) {
                rows.into_iter()
                    .for_each(|row| enclosing.lock().push(&outbox, row));
            }
        }
        all
    }
}

/// Rows, and an estimate of the time that they take to send.
#[derive(Default)]
pub(crate) struct Committed {
    rows: Vec<(Outbox, Vec<Row>)>,
    bytes: usize,
    /// The number of messages that found no room, and are only in the table.
    left_out: usize,
    /// The time of all requests, if none has to wait for another.
    concurrent: Duration,
    /// The time of each group, whose requests follow each other, by URL and name.
    groups: BTreeMap<(String, String), Duration>,
    longest_group: Duration,
}

impl Committed {
    pub(crate) fn push(&mut self, outbox: &Outbox, row: Row) {
        if self.bytes >= MOST_KEPT_BYTES {
            self.left_out += row.messages.len();
            return;
        }
        self.bytes += row.messages.values().map(Outgoing::bytes).sum::<usize>();
        self.concurrent += TIME_PER_ROW;
        let mut count_by_group = BTreeMap::new();
        for message in row.messages.values() {
            let per_request = (MOST_BYTES / (message.body.len() + 1)).clamp(1, MOST_ENTRIES);
            let share = TIME_PER_REQUEST / per_request as u32;
            self.concurrent += share / CONCURRENCY as u32;
            if let Some(group) = &message.group {
                let time = self
                    .groups
                    .entry((message.to.clone(), group.clone()))
                    .or_default();
                let earlier = count_by_group.entry((&message.to, group)).or_insert(0);
                *time += match *earlier {
                    0 => share,
                    1..MOST_ENTRIES => TIME_PER_REQUEST,
                    // I6. One transaction must not keep the rest of its batch from starting.
                    _ => Duration::ZERO,
                };
                *earlier += 1;
                self.longest_group = self.longest_group.max(*time);
            }
        }
        // Only the clones of an outbox share this pointer, and so its clients.
        let is_same = |other: &Outbox| Arc::ptr_eq(&other.routes.table, &outbox.routes.table);
        match self.rows.iter_mut().find(|(other, _)| is_same(other)) {
            Some((_, rows)) => rows.push(row),
            None => self.rows.push((outbox.clone(), vec![row])),
        }
    }

    /// Returns the time that a batch keeps free to send and remove them.
    pub(crate) fn time_to_flush(&self) -> Duration {
        if self.rows.is_empty() {
            return Duration::ZERO;
        }
        LONGEST_FLUSH.min(TIME_TO_START + self.concurrent.max(self.longest_group))
    }
}

/// The URLs whose messages are left to the relay, by the deadline of the invocation that has waited for them.
#[derive(Clone, Default)]
pub(super) struct SkippedQueues(Arc<Mutex<BTreeMap<SystemTime, BTreeSet<String>>>>);

impl SkippedQueues {
    pub(super) fn of(&self, deadline: SystemTime) -> BTreeSet<String> {
        self.lock().get(&deadline).cloned().unwrap_or_default()
    }

    pub(super) fn add(&self, deadline: SystemTime, url: &str, now: SystemTime) {
        let mut all = self.lock();
        all.retain(|deadline, _| now < *deadline);
        all.entry(deadline).or_default().insert(url.to_owned());
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<SystemTime, BTreeSet<String>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
