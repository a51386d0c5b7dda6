//! The rows of a run: which of their messages are out, and have to be removed (O2).

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::sync::Arc;

use super::pending::PendingMessage;
use super::table::{MOST_DELETES, Removal, Removed, SentMessages};
use crate::sending::entries::MOST_ENTRIES;
use crate::transaction::messages::Row;

/// The number of messages that may wait for their removal before sending pauses. A failure would repeat them.
const MOST_UNREMOVED: usize = 200;

/// The least time for which a receiver with this crate knows a message.
const SHORTEST_RETENTION_HOURS: u64 = 14;

#[derive(Default)]
pub(super) struct SentRows {
    rows: HashMap<Arc<str>, Progress>,
    /// The rows that wait for their other messages, to be removed with one write.
    half_sent: VecDeque<Arc<str>>,
    to_delete: Vec<SentMessages>,
    to_shrink: VecDeque<SentMessages>,
    /// The messages whose removal is planned, is under way or has failed.
    unremoved: usize,
    /// The limit of `unremoved`. It falls while the table throttles.
    limit: usize,
    /// The number of messages that queues have accepted.
    pub(super) sent: usize,
}

#[derive(Default)]
struct Progress {
    due: u64,
    /// The positions that no backlog has taken.
    untaken: BTreeSet<String>,
    /// The number of letters in backlogs and requests.
    under_way: usize,
    /// The number of messages that no queue has accepted.
    unsent: usize,
    /// The accepted positions whose removal is not planned yet.
    accepted: Vec<String>,
    /// The number of planned removals that have not succeeded.
    removals: usize,
    /// The current pass of the scan has read it.
    is_read: bool,
}

impl SentRows {
    pub(super) fn new() -> Self {
        Self {
            limit: MOST_UNREMOVED,
            ..Self::default()
        }
    }

    /// Notes a row, and returns those of its letters that are not taken yet (O6).
    pub(super) fn open(&mut self, row: Row) -> Vec<PendingMessage> {
        let id: Arc<str> = row.id.into();
        // Two senders have each removed a part of it.
        let is_emptied = row.messages.is_empty() && !self.rows.contains_key(&id);
        let progress = self.rows.entry(id.clone()).or_insert_with(|| Progress {
            due: row.due,
            untaken: row.messages.keys().cloned().collect(),
            unsent: row.messages.len(),
            ..Progress::default()
        });
        progress.is_read = true;
        let untaken = row
            .messages
            .into_iter()
            .filter(|(position, _)| progress.untaken.contains(position));
        let messages = untaken
            .map(|(position, outgoing)| PendingMessage {
                row: id.clone(),
                position,
                outgoing,
            })
            .collect();
        if is_emptied {
            self.plan_removal(id);
        }
        messages
    }

    pub(super) fn take(&mut self, message: &PendingMessage) {
        if let Some(progress) = self.rows.get_mut(&message.row) {
            progress.untaken.remove(&message.position);
            progress.under_way += 1;
        }
    }

    /// Notes that a letter is accepted, or stays in its row.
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

    /// Plans to shrink the oldest rows that are half sent, until so many are left.
    pub(super) fn keep_half_sent(&mut self, most: usize) {
        while self.half_sent.len() > most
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

    /// Returns whether the table keeps up with another request of a queue that has so many under way.
    pub(super) fn allows(&self, requests: usize) -> bool {
        self.unremoved + requests * MOST_ENTRIES < self.limit
    }

    /// Takes the next removal. While more are expected, deletions wait to fill their request.
    pub(super) fn next_removal(&mut self, expects_more: bool) -> Option<Removal> {
        let count = self.to_delete.len().min(MOST_DELETES);
        let can_wait = expects_more && count < MOST_DELETES && self.unremoved < self.limit / 2;
        if count == 0 || can_wait {
            self.to_shrink.pop_front().map(Removal::Shrink)
        } else {
            Some(Removal::Delete(self.to_delete.drain(..count).collect()))
        }
    }

    pub(super) fn removed(&mut self, removal: &Removal, how: Removed) {
        for SentMessages { row, positions } in removal.rows() {
            self.unremoved -= positions.len();
            if let Some(progress) = self.rows.get_mut(row) {
                progress.removals -= 1;
            }
        }
        let limit = match how {
            Removed::AtOnce => self.limit + MOST_ENTRIES,
            Removed::AfterRetries => self.limit / 2,
        };
        self.limit = limit.clamp(MOST_ENTRIES, MOST_UNREMOVED);
    }

    /// Forgets the rows that need nothing more, or `all`. Returns `due` and id of those that this pass has left.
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
    if hours >= SHORTEST_RETENTION_HOURS {
        tracing::warn!(
            row,
            hours,
            "the relay has sent an old row of the outbox, whose messages may have been sent \
             before. A receiver whose retention is shorter than the row's age may process them a \
             second time. More: docs/outbox.md#if-messages-wait-for-a-long-time"
        );
    }
}
