//! The rows that the relay may not send or has left, and its alarm about them.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use crate::error::{Error, ErrorKind};
use crate::runtime::clock::epoch_millis;
use crate::transaction::convert::from_item;
use crate::transaction::messages::Row;
use crate::transaction::write::Item;

/// The delay from which a row fails the run, so that the alarm is Lambda's own metric `Errors`.
const OVERDUE: Duration = Duration::from_secs(10 * 60);

/// The delay from which a copy could outlive its receiver's record: the default retention, less 14 days in a queue.
const HELD_AFTER: Duration = Duration::from_secs(14 * 24 * 60 * 60);

#[derive(Default)]
pub(super) struct Waiting {
    /// The number of rows that this pass has left.
    rows: usize,
    /// Their earliest `due`, and the id of its row.
    oldest: Option<(u64, Arc<str>)>,
    first_unreadable: Option<Arc<str>>,
    first_held: Option<Arc<str>>,
    /// The earliest `due` of all rows that were read.
    earliest: Option<u64>,
    /// The time ended before the table did.
    pub(super) is_behind: bool,
}

pub(super) fn id_of(item: &Item) -> Option<&String> {
    item.get("id")?.as_s().ok()
}

fn due_of(item: &Item) -> Option<u64> {
    item.get("due")?.as_n().ok()?.parse().ok()
}

fn delay(due: u64, now: SystemTime) -> Duration {
    Duration::from_millis(epoch_millis(now).saturating_sub(due))
}

impl Waiting {
    /// Returns the row in an item, if the relay may send it.
    pub(super) fn read(&mut self, item: Item, now: SystemTime) -> Option<Row> {
        let due = due_of(&item).unwrap_or(0);
        let id: Arc<str> = id_of(&item)?.as_str().into();
        // The error is dropped, because it may quote a body.
        let row: Option<Row> = from_item(item).ok();
        let mut messages = row.iter().flat_map(|row| row.messages.values());
        // Someone else's item is neither changed nor named.
        if !Row::is_id(&id) && !messages.any(|message| message.to.contains("://")) {
            return None;
        }
        self.earliest = Some(self.earliest.map_or(due, |earliest| earliest.min(due)));
        let first = match row {
            Some(row) if delay(due, now) < HELD_AFTER || row.messages.is_empty() => {
                return Some(row);
            }
            Some(_) => &mut self.first_held,
            None => &mut self.first_unreadable,
        };
        first.get_or_insert_with(|| id.clone());
        self.extend([(due, id)]);
        None
    }

    /// Counts rows that stay, each with its `due` and id.
    pub(super) fn extend(&mut self, rows: impl IntoIterator<Item = (u64, Arc<str>)>) {
        for row in rows {
            self.rows += 1;
            if self.oldest.as_ref().is_none_or(|oldest| row < *oldest) {
                self.oldest = Some(row);
            }
        }
    }

    pub(super) fn begin_pass(&mut self) {
        (self.rows, self.oldest) = (0, None);
    }

    /// Logs what waits, or fails if it is overdue.
    pub(super) fn report(
        self,
        table: &str,
        of_queues: Option<String>,
        now: SystemTime,
    ) -> Result<(), Error> {
        let (due, found) = match (self.is_behind, self.earliest, self.oldest) {
            (true, Some(due), _) => (
                due,
                "the relay is behind, and its next run goes on; the oldest row that it has read"
                    .to_owned(),
            ),
            (_, _, Some((due, id))) => (
                due,
                format!("{} rows wait, and the oldest, {id:?},", self.rows),
            ),
            _ => return Ok(()),
        };
        let late = delay(due, now);
        let mut what = format!("in the outbox {table:?}, {found} ");
        match due {
            0 => what += "has no valid `due`",
            _ => what += &format!("is {} s overdue", late.as_secs()),
        }
        if let Some(reasons) = of_queues {
            what += &format!(
                "; {reasons}. The relay tries again in each run. Check that the queue exists, \
                 that the relay's role has sqs:SendMessage on it, and that a relay in a VPC can \
                 reach SQS. More: docs/outbox.md#if-the-relay-fails"
            );
        } else if !self.is_behind && self.first_unreadable.is_none() && self.first_held.is_none() {
            what += "; the relay is behind, and its next run goes on";
        }
        if let Some(id) = self.first_unreadable {
            what += &format!(
                "; the row {id:?} can't be read: update the relay, or fix the row (`due` is a number)"
            );
        }
        if let Some(id) = self.first_held {
            what += &format!(
                "; rows older than 14 days are held, such as {id:?}, because their receiver may \
                 no longer recognize a second copy. Delete the messages that were already \
                 processed from the row, then set `due` to {} to send the rest. \
                 More: docs/outbox.md#if-messages-wait-for-a-long-time",
                epoch_millis(now)
            );
        }
        if late > OVERDUE {
            return Err(Error::new(ErrorKind::Undone, what));
        }
        tracing::warn!("{what}");
        Ok(())
    }
}
