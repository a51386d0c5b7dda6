//! Tracks which messages of each row SQS has accepted, and plans their removal from the table.
//!
//! A message is removed only after SQS has accepted it (O2). A row whose messages are all accepted
//! is deleted, together with other rows in one request. If some of its messages stay, the row is
//! *shrunk*: an update removes only the accepted messages. Sending pauses if the removals fall
//! behind.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::sync::Arc;

use super::pending::PendingMessage;
use super::table::{MAX_DELETES, Removal, Removed, SentMessages};
use crate::sending::entries::MAX_ENTRIES;
use crate::transaction::row::Row;

/// Sending pauses when this many sent messages are still in the table. A crash would send them
/// again.
const MAX_UNREMOVED: usize = 200;

/// The shortest time for which a receiver that uses this crate is expected to remember a message.
/// The relay warns when it sends an older row, because the receiver may miss a duplicate.
const MIN_RETENTION_HOURS: u64 = 14;

/// Tracks which messages of each row (one transaction's item in the outbox) SQS has accepted, and
/// lists the requests that still have to start to remove those messages from the table.
#[derive(Default)]
pub(super) struct SentRows {
    rows: HashMap<Arc<str>, RowProgress>,
    /// The ids of partly sent rows, the oldest first. Their removal waits for their other messages,
    /// so that one write can remove them all.
    half_sent: VecDeque<Arc<str>>,
    to_delete: Vec<SentMessages>,
    to_shrink: VecDeque<SentMessages>,
    /// The number of sent messages whose removal from the table is waiting to start, is in flight
    /// or has failed.
    unremoved: usize,
    /// The value of `unremoved` at which sending pauses. It is halved when a removal needs retries,
    /// as under throttling, and grows again when a removal succeeds at once.
    limit: usize,
    /// The number of messages that queues have accepted.
    pub(super) sent: usize,
}

/// How far the messages of one row have been sent and removed.
#[derive(Default)]
struct RowProgress {
    due: u64,
    /// The positions in the row of the messages that the sender has not lined up for sending yet.
    untaken: BTreeSet<String>,
    /// The number of the row's messages that are lined up for sending or are in a request.
    under_way: usize,
    /// The number of messages that no queue has accepted.
    unsent: usize,
    /// The positions of the messages that SQS has accepted, and whose removal from the table is not
    /// scheduled yet.
    accepted: Vec<String>,
    /// The number of this row's removals that are scheduled and have not succeeded yet. A removal
    /// takes messages that SQS has accepted out of the table.
    removals: usize,
    /// Whether the relay has seen this row in its current reading of the table. Only such rows are
    /// reported as waiting, because the count starts again with each reading.
    is_read: bool,
}

impl SentRows {
    pub(super) fn new() -> Self {
        Self {
            limit: MAX_UNREMOVED,
            ..Self::default()
        }
    }

    /// Starts to track a row, unless it is already tracked. Returns the row's messages that have
    /// not been lined up for sending yet, so that a row that is read twice is sent only once (O6).
    pub(super) fn open(&mut self, row: Row) -> Vec<PendingMessage> {
        let id: Arc<str> = row.id.into();
        // If two senders have each sent and removed a part of a row, the row stays in the table
        // without any messages. It only has to be deleted.
        let is_emptied = row.messages.is_empty() && !self.rows.contains_key(&id);
        let progress = self.rows.entry(id.clone()).or_insert_with(|| RowProgress {
            due: row.due,
            untaken: row.messages.keys().cloned().collect(),
            unsent: row.messages.len(),
            ..RowProgress::default()
        });
        progress.is_read = true;
        let trace = Arc::new(row.trace);
        let untaken = row
            .messages
            .into_iter()
            .filter(|(position, _)| progress.untaken.contains(position));
        let messages = untaken
            .map(|(position, outgoing)| PendingMessage {
                row: id.clone(),
                position,
                outgoing,
                trace: Arc::clone(&trace),
            })
            .collect();
        if is_emptied {
            self.plan_removal(id);
        }
        messages
    }

    /// Notes that the sender has lined up a message for sending, so that `open` does not return the
    /// message again.
    pub(super) fn take(&mut self, message: &PendingMessage) {
        if let Some(progress) = self.rows.get_mut(&message.row) {
            progress.untaken.remove(&message.position);
            progress.under_way += 1;
        }
    }

    /// Notes that SQS has accepted a message, or that the message stays in the table. Once no other
    /// message of its row is being sent, this schedules the removal of the row's accepted messages
    /// from the table.
    pub(super) fn finish(
        &mut self,
        PendingMessage { row, position, .. }: PendingMessage,
        is_accepted: bool,
        now_millis: u64,
    ) {
        let Some(progress) = self.rows.get_mut(&row) else {
            return;
        };
        progress.under_way -= 1;
        if is_accepted {
            if progress.accepted.is_empty() {
                warn_if_old(&row, now_millis.saturating_sub(progress.due) / 3_600_000);
                self.half_sent.push_back(row.clone());
            }
            progress.accepted.push(position);
            progress.unsent -= 1;
            self.sent += 1;
        }
        if progress.under_way == 0 && !progress.accepted.is_empty() {
            self.half_sent.retain(|other| *other != row);
            self.plan_removal(row);
        }
        self.keep_half_sent(2 * self.limit);
    }

    /// Limits the partly sent rows whose sent messages stay in the table until the rest is sent. If
    /// there are more than `max`, it schedules the removal of the sent messages of the oldest
    /// rows.
    pub(super) fn keep_half_sent(&mut self, max: usize) {
        while self.half_sent.len() > max
            && let Some(row) = self.half_sent.pop_front()
        {
            self.plan_removal(row);
        }
    }

    fn plan_removal(&mut self, row: Arc<str>) {
        let Some(progress) = self.rows.get_mut(&row) else {
            return;
        };
        let positions = std::mem::take(&mut progress.accepted);
        progress.removals += 1;
        self.unremoved += positions.len();
        match progress.unsent {
            0 => self.to_delete.push(SentMessages { row, positions }),
            _ => self.to_shrink.push_back(SentMessages { row, positions }),
        }
    }

    /// Returns whether another request may go to a queue that already has `requests` in flight. It
    /// may not if too many sent messages are still in the table, because a crash would send them
    /// again.
    pub(super) fn allows(&self, requests: usize) -> bool {
        self.unremoved + requests * MAX_ENTRIES < self.limit
    }

    /// Returns the next removal to start. If the caller `expects_more` messages to be accepted
    /// soon, deletions may be held back until they fill a `BatchWriteItem` request.
    pub(super) fn next_removal(&mut self, expects_more: bool) -> Option<Removal> {
        let count = self.to_delete.len().min(MAX_DELETES);
        let can_wait = expects_more && count < MAX_DELETES && self.unremoved < self.limit / 2;
        if count == 0 || can_wait {
            self.to_shrink.pop_front().map(Removal::Shrink)
        } else {
            Some(Removal::Delete(self.to_delete.drain(..count).collect()))
        }
    }

    /// Notes that a removal has succeeded, and adapts `limit` to whether it needed retries.
    pub(super) fn removed(&mut self, removal: &Removal, how: Removed) {
        for SentMessages { row, positions } in removal.rows() {
            self.unremoved -= positions.len();
            if let Some(progress) = self.rows.get_mut(row) {
                progress.removals -= 1;
            }
        }
        let limit = match how {
            Removed::AtOnce => self.limit + MAX_ENTRIES,
            Removed::AfterRetries => self.limit / 2,
        };
        self.limit = limit.clamp(MAX_ENTRIES, MAX_UNREMOVED);
    }

    /// Frees memory by no longer tracking the rows that have nothing left to send or remove right
    /// now, or every row if `all` is set. For the relay's report, it returns the `due` and id of
    /// each such row that still has unsent messages and was seen in the current reading of the
    /// table.
    pub(super) fn forget(&mut self, all: bool) -> impl Iterator<Item = (u64, Arc<str>)> {
        self.rows
            .extract_if(move |_, row| all || row.under_way + row.removals == 0)
            .filter(|(_, row)| row.is_read && row.unsent > 0)
            .map(|(id, row)| (row.due, id))
    }

    pub(super) fn begin_pass(&mut self) {
        self.rows.values_mut().for_each(|row| row.is_read = false);
    }
}

fn warn_if_old(row: &str, hours: u64) {
    if hours >= MIN_RETENTION_HOURS {
        tracing::warn!(
            row,
            hours,
            "the relay has sent an old row of the outbox, whose messages may have been sent \
             before. A receiver whose retention is shorter than the row's age may process them a \
             second time. More: docs/outbox.md#if-messages-wait-for-a-long-time"
        );
    }
}
