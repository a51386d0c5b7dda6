//! The note that outlasts a record. `redrive` leaves it where DynamoDB may delete the record before its dead letter
//! is gone. No function reads it.

use std::time::SystemTime;

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::AttributeValue::{N, S};
use lambda_idempotency::store::{Moment, Record, Status};
use lambda_idempotency::{Delivery, Retention};

use super::{EXPIRATION, ID, NOTE, steps};
use crate::failure::{Failure, cannot};

const END: &str = "record_end";
const WORK: &str = "work";

/// The work that a record has shown, and the end that it had.
pub(crate) struct EndNote {
    pub(crate) end: u64,
    work: String,
}

impl EndNote {
    pub(crate) fn of(record: &Record) -> Option<Self> {
        let work = match record.status {
            _ if record.is_parked() => "parked".to_owned(),
            Status::Completed => "completed".to_owned(),
            _ => format!("unfinished, with the steps {}", steps(record).join(", ")),
        };
        let end = record.expiration?;
        Some(Self { end, work })
    }

    /// Says what is known of a record that is gone.
    pub(super) fn text(&self) -> String {
        format!(
            "the record is gone, but a redrive has seen it {}. A message with this key repeats that work, unless you have undone it",
            self.work
        )
    }

    pub(crate) async fn read(
        client: &Client,
        table: &str,
        record_id: &str,
    ) -> Result<Option<Self>, Failure> {
        let request = client.get_item().table_name(table).consistent_read(true);
        let found = request.key(ID, S(id(record_id))).send().await;
        let found = found.map_err(cannot(format!("read the notes of redrives in {table}")))?;
        Ok(found.item.and_then(|item| {
            let seconds = |name| item.get(name)?.as_n().ok()?.parse::<u64>().ok();
            seconds(EXPIRATION).filter(|end| *end >= now())?;
            Some(Self {
                end: seconds(END)?,
                work: item.get(WORK)?.as_s().ok()?.clone(),
            })
        }))
    }

    pub(crate) async fn write(
        self,
        client: &Client,
        table: &str,
        record_id: &str,
    ) -> Result<(), Failure> {
        let expiration = now() + Retention::default().as_secs();
        let request = client.put_item().table_name(table);
        let request = request
            .item(ID, S(id(record_id)))
            .item(END, N(self.end.to_string()))
            .item(WORK, S(self.work))
            .item(EXPIRATION, N(expiration.to_string()));
        let what = format!("note a record in {table} by dynamodb:PutItem");
        request.send().await.map(drop).map_err(cannot(what))
    }

    /// Deletes the note of a record, if it has one.
    pub(super) async fn delete(
        client: &Client,
        table: &str,
        record_id: &str,
    ) -> Result<(), Failure> {
        if Self::read(client, table, record_id).await?.is_none() {
            return Ok(());
        }
        let request = client.delete_item().table_name(table);
        let deleted = request.key(ID, S(id(record_id))).send().await;
        let what = format!("delete the note that a redrive has left of {record_id}");
        deleted.map(drop).map_err(cannot(what))
    }
}

/// Returns the id of a record's note. No record id starts with `#`, so it differs from that of a move.
fn id(record_id: &str) -> String {
    Delivery::identity_value(NOTE, &format!("#end#{record_id}"))
}

fn now() -> u64 {
    Moment::at(SystemTime::now()).seconds
}
