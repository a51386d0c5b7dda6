//! A note that remembers the work of a record after DynamoDB has deleted the record.
//!
//! `redrive` writes it if the record may expire while its dead letter still waits. A later redrive
//! finds the note, and holds the message instead of repeating its work. The function never reads
//! it.

use std::collections::HashMap;
use std::fmt;
use std::time::{Duration, SystemTime};

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::AttributeValue::{self, Bool, N, S};
use lambda_idempotency::Delivery;
use lambda_idempotency::internal::{Moment, Record, Status};

use super::{EXPIRATION, ID, NOTE, State, steps};
use crate::failure::{Failure, cannot};
use crate::record_id::RecordId;

/// How long a note is kept. A moved message can spend 14 days in its queue and 14 more as a dead
/// letter, and one day is added as a margin.
const KEPT_SECONDS: u64 = Duration::from_hours(29 * 24).as_secs();

const END: &str = "record_end";
const WORK: &str = "work";
const GENERATION: &str = "record_life";
const HAD_ENDED: &str = "had_ended";

/// The work that a record showed. Notes store it as text, so these words can't change.
#[derive(Clone, Debug, PartialEq)]
enum Work {
    Completed,
    Parked,
    /// The record was unfinished, and had the steps with these names.
    Unfinished(String),
    /// A note that a later version of the CLI has written.
    Unknown(String),
}

impl Work {
    const COMPLETED: &str = "completed";
    const PARKED: &str = "parked";
    const UNFINISHED: &str = "unfinished, with the steps ";

    fn from_stored(text: &str) -> Self {
        match (text, text.strip_prefix(Self::UNFINISHED)) {
            (Self::COMPLETED, _) => Self::Completed,
            (Self::PARKED, _) => Self::Parked,
            (_, Some(steps)) => Self::Unfinished(steps.to_owned()),
            (_, None) => Self::Unknown(text.to_owned()),
        }
    }

    fn is_unfinished(&self) -> bool {
        matches!(self, Self::Unfinished(_))
    }
}

impl fmt::Display for Work {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Completed => f.write_str(Self::COMPLETED),
            Self::Parked => f.write_str(Self::PARKED),
            Self::Unfinished(steps) => write!(f, "{}{steps}", Self::UNFINISHED),
            Self::Unknown(text) => f.write_str(text),
        }
    }
}

/// The work that a record showed, and when that record expires.
#[derive(Clone, PartialEq)]
pub(crate) struct EndNote {
    pub(crate) end: u64,
    work: Work,
    /// Distinguishes the record from a later record with the same id. It is the claim token of a
    /// completed record, or the origin of an unfinished one, which stays the same across attempts.
    generation: String,
    /// Whether the record had already expired when it was noted, so that no attempt could continue
    /// it.
    had_ended: bool,
}

impl EndNote {
    pub(crate) fn from_record(record: &Record) -> Self {
        let work = match record.status {
            _ if record.is_parked() => Work::Parked,
            Status::Completed => Work::Completed,
            _ => Work::Unfinished(steps(record).join(", ")),
        };
        Self {
            end: record.expiration.unwrap_or(u64::MAX),
            work,
            generation: generation(record).to_owned(),
            had_ended: record.expiration.is_some_and(|end| end < now()),
        }
    }

    /// Returns whether the note tells of work that the key's present record does not show, because
    /// the noted record was deleted or replaced by a new one.
    pub(crate) fn knows_more_than(&self, record: Option<&Record>) -> bool {
        record.is_none_or(|record| match record.status {
            // A commit removes `claim_origin`, by which the record could be told from the noted one. So
            // it counts as the continuation of the noted steps, unless those had already expired.
            Status::Completed if self.work.is_unfinished() => self.had_ended,
            Status::Completed => generation(record) != self.generation,
            _ => generation(record) != self.generation || !self.work.is_unfinished(),
        })
    }

    /// Returns the state that the noted record would have after its expiration.
    pub(crate) fn state(&self) -> State {
        match self.work {
            Work::Completed => State::DoneAndExpired,
            _ => State::Expired,
        }
    }

    /// Says what is known of a record that is gone.
    pub(super) fn text(&self) -> String {
        let since = match self.work {
            Work::Completed => "",
            Work::Parked => "; its item may have been run",
            _ => {
                "; a delivery may have gone on or completed it since, so check your own tables and the provider before you undo anything"
            }
        };
        format!(
            "a record is gone, but a redrive has seen it {}{since}. A message with this key repeats that work, unless you have undone it",
            self.work
        )
    }

    pub(crate) async fn read(
        client: &Client,
        table: &str,
        record_id: &RecordId,
    ) -> Result<Option<Self>, Failure> {
        let request = client.get_item().table_name(table).consistent_read(true);
        let found = request.key(ID, S(id(record_id))).send().await;
        let found = found.map_err(cannot(format!("read the notes of redrives in {table}")))?;
        Ok(found.item().and_then(Self::from_item))
    }

    /// Returns `None` if the item is no such note, or if the note has expired.
    pub(super) fn from_item(item: &HashMap<String, AttributeValue>) -> Option<Self> {
        let seconds = |name: &str| item.get(name)?.as_n().ok()?.parse::<u64>().ok();
        seconds(EXPIRATION).filter(|end| *end >= now())?;
        Some(Self {
            end: seconds(END)?,
            work: Work::from_stored(item.get(WORK)?.as_s().ok()?),
            generation: item.get(GENERATION)?.as_s().ok()?.clone(),
            had_ended: *item.get(HAD_ENDED)?.as_bool().ok()?,
        })
    }

    pub(crate) async fn write(
        self,
        client: &Client,
        table: &str,
        record_id: &RecordId,
    ) -> Result<(), Failure> {
        let expiration = now() + KEPT_SECONDS;
        let request = client.put_item().table_name(table);
        let request = request
            .item(ID, S(id(record_id)))
            .item(END, N(self.end.to_string()))
            .item(WORK, S(self.work.to_string()))
            .item(GENERATION, S(self.generation))
            .item(HAD_ENDED, Bool(self.had_ended))
            .item(EXPIRATION, N(expiration.to_string()));
        let action = format!("note a record in {table} by dynamodb:PutItem");
        request.send().await.map(drop).map_err(cannot(action))
    }

    /// Deletes the note of this record, if it has one. A note about an earlier record with the same
    /// id is kept and returned.
    pub(super) async fn delete(
        client: &Client,
        table: &str,
        (record_id, record): (&RecordId, &Record),
    ) -> Result<Option<Self>, Failure> {
        let note = Self::read(client, table, record_id).await?;
        if note
            .as_ref()
            .is_none_or(|note| note.knows_more_than(Some(record)))
        {
            return Ok(note);
        }
        let request = client.delete_item().table_name(table);
        let deleted = request.key(ID, S(id(record_id))).send().await;
        let action = format!("delete the note that a redrive has left of {record_id}");
        deleted.map(|_| None).map_err(cannot(action))
    }
}

fn generation(record: &Record) -> &str {
    let name = match record.status {
        Status::Completed => &record.token,
        _ => &record.origin,
    };
    name.as_ref().map_or("none", |token| token.as_str())
}

/// Returns the id of a record's note. No record id starts with `#`, so this id never equals that of
/// the note of a move.
pub(super) fn id(record_id: &RecordId) -> String {
    Delivery::identity_value(NOTE, &format!("#end#{record_id}"))
}

fn now() -> u64 {
    Moment::at(SystemTime::now()).seconds
}

#[cfg(test)]
mod tests {
    use super::Work;

    #[test]
    fn stored_work_keeps_its_words() {
        for (text, work) in [
            ("completed", Work::Completed),
            ("parked", Work::Parked),
            (
                "unfinished, with the steps a, b",
                Work::Unfinished("a, b".to_owned()),
            ),
            ("archived", Work::Unknown("archived".to_owned())),
        ] {
            assert_eq!(work.to_string(), text);
            assert_eq!(Work::from_stored(text), work);
        }
    }
}
