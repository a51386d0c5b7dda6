//! Scans the outbox's table for the relay, and gives the rows that are due to the sender.
//!
//! A *pass* reads the table once. The first pass never waits for a queue, so a slow queue can't
//! keep it from finding the messages for other queues (O5). To limit memory, it skips the messages
//! whose backlog is full. Later passes read the skipped messages again, and pause until a full
//! backlog has drained, so that they do not read faster than the queues accept messages.
//!
//! A pass begins with one page of the whole table, which is usually all of it. If there is more,
//! the pass reads the table in segments, so that different sweeps can start at different points.

use std::collections::{BTreeMap, HashSet, VecDeque};
use std::future::pending;
use std::pin::pin;

use aws_sdk_dynamodb::operation::scan::ScanOutput;
use futures_util::future::{Either, select};

use super::memory::FullBacklog;
use super::sender::Sender;
use super::table::{SEGMENTS, ScanCursor, Table};
use super::waiting::{Waiting, row_id};
use crate::error::Error;
use crate::runtime::clock::epoch_seconds;
use crate::transaction::row::Row;

/// The progress of one invocation of the relay in scanning the outbox's table. It may read the
/// table several times, and each reading is called a pass.
pub(super) struct TableScan<'a> {
    table: Table<'a>,
    /// The number of this pass, from 0.
    pass: usize,
    /// The parts of the table that this pass has yet to read.
    cursors: VecDeque<ScanCursor>,
    /// Where the relay's previous invocation stopped reading.
    resume_at: Option<ScanCursor>,
    /// Whether this pass began in the middle of a segment. Another pass is then needed to read the
    /// start of that segment.
    has_gap: bool,
    /// The ids of the rows on the first page of this pass. The segments return these rows again,
    /// and they are then skipped.
    first_page: HashSet<String>,
    /// The lists of unsent messages in memory that were too full to take another message, each with
    /// the number of the last pass that skipped a message for that reason.
    skipped: BTreeMap<FullBacklog, usize>,
    waiting: Waiting,
}

impl<'a> TableScan<'a> {
    pub(super) fn new(table: Table<'a>, resume_at: Option<ScanCursor>) -> Self {
        Self {
            table,
            pass: 0,
            resume_at,
            has_gap: false,
            cursors: [ScanCursor::default()].into(),
            first_page: HashSet::new(),
            skipped: BTreeMap::new(),
            waiting: Waiting::default(),
        }
    }

    /// Scans the table, and sends the messages of each row (one transaction's item) whose time
    /// `due` has passed. Returns a summary of the rows that stay in the table.
    pub(super) async fn run(&mut self, sender: &mut Sender<'_>) -> Result<Waiting, Error> {
        let is_done = self.read_all(sender).await;
        while sender.step().await {}
        self.waiting.is_behind = !is_done?;
        self.waiting.extend(sender.sent_rows.forget(true));
        Ok(std::mem::take(&mut self.waiting))
    }

    /// Returns where the relay's next invocation should continue to scan, or `None` if the whole
    /// table was read at least once.
    pub(super) fn unread(mut self) -> Option<ScanCursor> {
        let next = self.cursors.pop_front()?;
        if self.pass > 0 {
            return None;
        }
        Some(self.resume_at.unwrap_or(next))
    }

    /// Reads the table again and again until the sender has taken every message that it can send.
    /// One reading may not be enough, because messages that don't fit into memory are skipped.
    /// Returns `false` if the sender or the time for scanning ends before that.
    async fn read_all(&mut self, sender: &mut Sender<'_>) -> Result<bool, Error> {
        loop {
            while let Some(cursor) = self.cursors.front().cloned() {
                // O6. Finished rows may be forgotten only between two pages. A page that was
                // requested before a row's removal may still contain that row, and a forgotten row
                // would be sent again.
                self.waiting.extend(sender.sent_rows.forget(false));
                let page = self.table.scan(cursor.clone(), self.pass > 0);
                let Some(page) = while_sending(sender, page).await? else {
                    return Ok(false);
                };
                self.cursors.pop_front();
                for row in self.read(cursor, page) {
                    if self.pass > 0 && !self.wait_for_room(sender).await {
                        return Ok(false);
                    }
                    self.offer(row, sender);
                }
            }
            self.skipped.retain(|_, pass| *pass == self.pass);
            if !self.wait_for_room(sender).await {
                return Ok(false);
            }
            if !std::mem::take(&mut self.has_gap) && self.skipped.is_empty() {
                return Ok(true);
            }
            self.pass += 1;
            self.cursors.push_back(ScanCursor::default());
            self.first_page.clear();
            self.waiting.begin_pass();
            sender.sent_rows.begin_pass();
        }
    }

    /// Notes which pages to read after this one. Returns the rows of this page that the relay may
    /// send, the oldest first.
    fn read(&mut self, ScanCursor { segment, .. }: ScanCursor, page: ScanOutput) -> Vec<Row> {
        let now = self.table.limits.clock.now();
        let mut items = page.items.unwrap_or_default();
        items.retain(|item| row_id(item).is_some_and(|id| !self.first_page.contains(id)));
        match (segment, page.last_evaluated_key) {
            (_, None) => {}
            (Some(_), after) => self.cursors.push_front(ScanCursor { segment, after }),
            (None, Some(_)) => {
                self.first_page = items.iter().filter_map(row_id).cloned().collect();
                let ScanCursor { segment, mut after } = self.resume_at.take().unwrap_or_default();
                self.has_gap = after.is_some();
                // O5. A new execution environment does not know where the last sweep stopped. The
                // clock then picks the first segment, so that no segment is always read last.
                let first = segment.unwrap_or((epoch_seconds(now) % u64::from(SEGMENTS)) as u8);
                self.cursors
                    .extend((first..SEGMENTS).chain(0..first).map(|segment| ScanCursor {
                        segment: Some(segment),
                        after: after.take(),
                    }));
            }
        }
        let rows = items
            .into_iter()
            .filter_map(|item| self.waiting.read(item, now));
        let mut rows: Vec<_> = rows.collect();
        rows.sort_by_key(|row| row.due);
        rows
    }

    /// Gives the sender those messages of a row that fit within its memory limits. For the others,
    /// it notes which limit was reached, so that the table is read again once there is room.
    fn offer(&mut self, row: Row, sender: &mut Sender<'_>) {
        sender.take(row, |sender, message| {
            let Some(full) = FullBacklog::at(sender, message) else {
                return true;
            };
            self.skipped.insert(full, self.pass);
            false
        });
    }

    /// Keeps sending until there is room in memory for some of the messages that the scan has
    /// skipped, or until no skipped message has a working queue. Returns `false` if the sender
    /// stops first, for example because its time is over.
    async fn wait_for_room(&mut self, sender: &mut Sender<'_>) -> bool {
        loop {
            self.skipped.retain(|full, _| !sender.is_down(&full.url));
            if self.skipped.is_empty() || self.skipped.keys().any(|full| full.has_drained(sender)) {
                return true;
            }
            if !sender.step().await {
                return false;
            }
        }
    }
}

/// Awaits `work`, such as the next page of the scan, and meanwhile lets the sender send messages.
async fn while_sending<T>(sender: &mut Sender<'_>, work: impl Future<Output = T>) -> T {
    let sending = async {
        while sender.step().await {}
        pending().await
    };
    let (Either::Left((output, _)) | Either::Right((output, _))) =
        select(pin!(sending), pin!(work)).await;
    output
}
