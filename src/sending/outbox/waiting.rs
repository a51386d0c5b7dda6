//! Reports the rows that stay in the outbox after a sweep.
//!
//! A row stays if its messages could not be sent, if it can't be read, or if it is *held* because
//! it is too old to be sent safely. `Waiting` counts these rows during the scan. At the end it logs
//! a warning, or returns an error if the oldest row is more than 10 minutes overdue.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use crate::error::{Error, ErrorKind};
use crate::runtime::clock::epoch_millis;
use crate::transaction::convert::from_item;
use crate::transaction::item::Item;
use crate::transaction::row::Row;

/// The relay fails if a row is still in the table this long after its time `due`, from which the
/// relay may send it. The failure shows in Lambda's own metric `Errors`, so an alarm needs no
/// custom metric.
const OVERDUE: Duration = Duration::from_mins(10);

/// The relay no longer sends a row that has been due for this long. Its messages may have been sent
/// before, and a second copy can spend another 42 days in FIFO queues. The default retention of its
/// receiver covers both times together, but not much more.
const HELD_AFTER: Duration = Duration::from_hours(14 * 24);

/// A summary of the rows (items with unsent messages) that an invocation of the relay leaves in the
/// table. It becomes the relay's warning or error.
#[derive(Default)]
pub(super) struct Waiting {
    /// The number of rows that stay, counted since the relay last began to read the table.
    rows: usize,
    /// The time `due`, in epoch milliseconds, and the id of the oldest row that `rows` counts.
    oldest: Option<(u64, Arc<str>)>,
    /// The id of the first row that could not be deserialized.
    first_unreadable: Option<Arc<str>>,
    /// The id of the first row that is too old to be sent (see `HELD_AFTER`).
    first_held: Option<Arc<str>>,
    /// The earliest `due` of all rows that were read.
    earliest: Option<u64>,
    /// Whether the relay ran out of time before it had finished reading the table.
    pub(super) is_behind: bool,
}

pub(super) fn row_id(item: &Item) -> Option<&String> {
    item.get("id")?.as_s().ok()
}

fn due_millis(item: &Item) -> Option<u64> {
    item.get("due")?.as_n().ok()?.parse().ok()
}

fn delay(due: u64, now: SystemTime) -> Duration {
    Duration::from_millis(epoch_millis(now).saturating_sub(due))
}

impl Waiting {
    /// Deserializes a scanned item, and returns the row if the relay may send it. A row that is
    /// unreadable or too old to be sent safely (see `HELD_AFTER`) is counted as waiting instead.
    pub(super) fn read(&mut self, item: Item, now: SystemTime) -> Option<Row> {
        let due = due_millis(&item).unwrap_or(0);
        let id: Arc<str> = row_id(&item)?.as_str().into();
        // The error is dropped, because it may quote the body of a message.
        let row: Option<Row> = from_item(item).ok();
        let mut messages = row.iter().flat_map(|row| row.messages.values());
        // An item with neither the id of a row nor a queue URL is the `SweepNote`, or belongs to
        // another application, as when the wrong table is configured. The relay neither removes it
        // nor logs its id.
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

    /// Counts rows that stay in the table. Each row is given by its `due` and its id.
    pub(super) fn extend(&mut self, rows: impl IntoIterator<Item = (u64, Arc<str>)>) {
        for row in rows {
            self.rows += 1;
            if self.oldest.as_ref().is_none_or(|oldest| row < *oldest) {
                self.oldest = Some(row);
            }
        }
    }

    pub(super) fn begin_pass(&mut self) {
        self.rows = 0;
        self.oldest = None;
    }

    /// Logs a warning about the rows that stay, or returns the same text as an error if the oldest
    /// has been due for longer than `OVERDUE`. `queue_failures` says why queues have failed.
    pub(super) fn report(
        self,
        table: &str,
        queue_failures: Option<String>,
        now: SystemTime,
    ) -> Result<(), Error> {
        let (due, found) = match (self.is_behind, self.earliest, self.oldest) {
            (true, Some(due), _) => (
                due,
                "the relay is behind, and its next run continues; the oldest row that it has read"
                    .to_owned(),
            ),
            (_, _, Some((due, id))) => (
                due,
                format!("{} rows wait, and the oldest, {id:?},", self.rows),
            ),
            _ => return Ok(()),
        };
        let late = delay(due, now);
        let mut text = format!("in the outbox {table:?}, {found} ");
        match due {
            0 => text += "has no valid `due`",
            _ => text += &format!("is {} s overdue", late.as_secs()),
        }
        if let Some(reasons) = queue_failures {
            text += &format!(
                "; {reasons}. The relay tries again in each run. Check that the queue exists, \
                 that the relay's role has sqs:SendMessage on it, and that a relay in a VPC can \
                 reach SQS. More: docs/outbox.md#if-the-relay-fails"
            );
        } else if !self.is_behind && self.first_unreadable.is_none() && self.first_held.is_none() {
            text += "; the relay is behind, and its next run continues";
        }
        if let Some(id) = self.first_unreadable {
            text += &format!(
                "; the row {id:?} can't be read: update the relay, or fix the row (`due` is a number)"
            );
        }
        if let Some(id) = self.first_held {
            text += &format!(
                "; rows older than 14 days are held, such as {id:?}, because their receiver may \
                 no longer recognize a second copy. Delete the messages that were already \
                 processed from the row, then set `due` to {} to send the rest. \
                 More: docs/outbox.md#if-messages-wait-for-a-long-time",
                epoch_millis(now)
            );
        }
        if late > OVERDUE {
            return Err(Error::new(ErrorKind::Undone, text));
        }
        tracing::warn!("{text}");
        Ok(())
    }
}
