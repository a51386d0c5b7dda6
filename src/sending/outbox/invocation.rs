//! Collects the rows that an invocation commits, so that they are sent together.
//!
//! A handler may call `Idempotency::run` many times, and each `run` can commit a row. Instead of
//! waiting for SQS in each `run`, the crate collects the rows in `Rows` and sends them at the end
//! of the batch. It also estimates how long that will take, so that the batch can stop in time. A
//! `run` outside of any handler sends its own rows, and `SkippedQueues` keeps the next `run` calls
//! of the invocation from waiting for a queue that was slow.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, SystemTime};

use super::limits::{MAX_FLUSH_TIME, TIME_PER_REQUEST};
use super::{Outbox, warn_about_unsent};
use crate::engine::Deadlines;
use crate::runtime::clock::Clock;
use crate::runtime::mutex::locked;
use crate::sending::entries::{CONCURRENCY, MAX_BYTES, MAX_ENTRIES};
use crate::transaction::row::{Outgoing, Row};

/// The time that a batch reserves for connecting to SQS before it sends.
const TIME_TO_START: Duration = Duration::from_millis(200);
/// The time that a batch reserves for removing each sent row from the table.
const TIME_PER_ROW: Duration = Duration::from_millis(1);

/// Once a batch holds this many bytes of outgoing messages in memory, it leaves further rows to the
/// relay.
const MAX_KEPT_BYTES: usize = 32 * 1024 * 1024;

/// How long a slow queue is skipped. A program outside of Lambda can use one deadline for many
/// minutes, and one slow answer must not leave all its later messages to the relay.
const SKIPPED_FOR: Duration = Duration::from_secs(10);

/// The rows that a batch, an HTTP request or an `Idempotency::run` has committed and not yet sent,
/// in the order of their commits. A row is the outbox's item with the outgoing messages of one
/// transaction. This includes the rows of each `run` inside its handlers.
#[derive(Clone, Default)]
pub(crate) struct Rows(Arc<Mutex<Committed>>);

impl Rows {
    fn lock(&self) -> MutexGuard<'_, Committed> {
        locked(&self.0)
    }

    pub(crate) fn push(&self, outbox: &Outbox, row: Row) {
        self.lock().push(outbox, row);
    }

    /// Returns the time that a batch has to reserve for sending these rows and removing them from
    /// the table.
    pub(crate) fn time_to_flush(&self) -> Duration {
        let committed = self.lock();
        if committed.rows.is_empty() {
            return Duration::ZERO;
        }
        MAX_FLUSH_TIME.min(TIME_TO_START + committed.concurrent.max(committed.longest_group))
    }

    /// Sends the messages of these rows, until the time is up. Inside a handler, the rows move to those
    /// of the `enclosing` batch, request or `run` instead, which sends them when it ends.
    pub(crate) async fn flush(
        &self,
        enclosing: Option<&Self>,
        deadlines: Deadlines,
        clock: &dyn Clock,
    ) {
        let Committed { rows, left_out, .. } = std::mem::take(&mut *self.lock());
        warn_about_unsent(
            left_out,
            "the batch sends more than 32 MB; use smaller batches",
        );
        if let Some(enclosing) = enclosing {
            for (outbox, rows) in rows {
                rows.into_iter()
                    .for_each(|row| enclosing.push(&outbox, row));
            }
        } else if !rows.is_empty() {
            Outbox::flush_all(rows, deadlines, clock).await;
        }
    }
}

/// The committed rows of each outbox, and an estimate of the time that it takes to send them.
#[derive(Default)]
struct Committed {
    rows: Vec<(Outbox, Vec<Row>)>,
    bytes: usize,
    /// The number of messages that were not kept because of `MAX_KEPT_BYTES`. The relay sends
    /// them.
    left_out: usize,
    /// The estimated time to send and remove all rows, if no request has to wait for another.
    concurrent: Duration,
    /// The estimated time to send each message group, by queue URL and group id. The requests of
    /// one message group are sent one after another.
    groups: BTreeMap<(String, String), Duration>,
    longest_group: Duration,
}

impl Committed {
    /// Keeps a committed row for sending, and adds its messages to the estimate of the time that
    /// sending takes. Once `MAX_KEPT_BYTES` is reached, the row is left to the relay instead.
    fn push(&mut self, outbox: &Outbox, row: Row) {
        if self.bytes >= MAX_KEPT_BYTES {
            self.left_out += row.messages.len();
            return;
        }
        self.bytes += row.messages.values().map(Outgoing::bytes).sum::<usize>();
        self.concurrent += TIME_PER_ROW;
        let mut count_by_group = BTreeMap::new();
        for message in row.messages.values() {
            let per_request = (MAX_BYTES / (message.content_bytes() + 1)).clamp(1, MAX_ENTRIES);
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
                    1..MAX_ENTRIES => TIME_PER_REQUEST,
                    // I6. Only the first ten messages of a row to one group count. Otherwise one
                    // large transaction could reserve so much time that the rest of its batch would
                    // not start.
                    _ => Duration::ZERO,
                };
                *earlier += 1;
                self.longest_group = self.longest_group.max(*time);
            }
        }
        // Two outboxes can have the same table name and different clients. Comparing the pointers
        // matches only the clones of one outbox.
        let is_same = |other: &Outbox| Arc::ptr_eq(&other.routes.table, &outbox.routes.table);
        match self.rows.iter_mut().find(|(other, _)| is_same(other)) {
            Some((_, rows)) => rows.push(row),
            None => self.rows.push((outbox.clone(), vec![row])),
        }
    }
}

/// The queues that were slow in an invocation. For `SKIPPED_FOR`, that invocation leaves their
/// messages to the relay.
#[derive(Clone, Default)]
pub(super) struct SkippedQueues(Arc<Mutex<Skips>>);

/// When each skip ends, by the invocation's deadline and the queue's URL.
type Skips = BTreeMap<(SystemTime, String), SystemTime>;

impl SkippedQueues {
    /// Returns the URLs of the queues that the invocation with this deadline skips now.
    pub(super) fn urls(&self, deadline: SystemTime, now: SystemTime) -> BTreeSet<String> {
        let mut all = self.lock();
        all.retain(|_, until| now < *until);
        let own = all.keys().filter(|(other, _)| *other == deadline);
        own.map(|(_, url)| url.clone()).collect()
    }

    pub(super) fn add(&self, deadline: SystemTime, url: &str, now: SystemTime) {
        self.lock()
            .insert((deadline, url.to_owned()), now + SKIPPED_FOR);
    }

    fn lock(&self) -> MutexGuard<'_, Skips> {
        locked(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use aws_sdk_sqs::config::BehaviorVersion;

    use super::*;

    #[test]
    fn the_rows_that_follow_the_first_32_megabytes_are_counted_and_not_kept() {
        let version = BehaviorVersion::latest();
        let dynamodb = aws_sdk_dynamodb::Config::builder().behavior_version(version);
        let sqs = aws_sdk_sqs::Config::builder().behavior_version(version);
        let outbox = Outbox::new(
            aws_sdk_dynamodb::Client::from_conf(dynamodb.build()),
            aws_sdk_sqs::Client::from_conf(sqs.build()),
            "outbox",
        );
        let message = |position: &str| {
            let outgoing = Outgoing {
                to: "https://sqs.example/1/mail".to_owned(),
                body: "x".repeat(128 * 1024),
                group: None,
                attributes: BTreeMap::new(),
                not_before: None,
            };
            (position.to_owned(), outgoing)
        };
        let mut committed = Committed::default();
        for number in 0..131 {
            let row = Row {
                id: number.to_string(),
                due: 0,
                messages: ["00", "01"].map(message).into(),
                trace: crate::trace::TraceContext::default(),
            };
            committed.push(&outbox, row);
        }
        let kept = Vec::from_iter(committed.rows.iter().map(|(_, rows)| rows.len()));
        assert_eq!((kept, committed.left_out), (vec![128], 6));
    }
}
