//! The work that records have shown. DynamoDB deletes a record after its end, and its dead letter then looks new.

use std::cell::RefCell;
use std::collections::{HashMap, HashSet};
use std::time::{Duration, SystemTime};

use aws_sdk_dynamodb::Client;
use futures_util::future::try_join_all;
use lambda_idempotency::store::{Moment, Record, Status};
use lambda_idempotency::{Forecast, Preview};

use super::forecast::is_near;
use crate::failure::Failure;
use crate::output::tell;
use crate::records::{EndNote, has_work, id_of_run};

/// The longest time for which SQS keeps a dead letter.
const LONGEST_STAY: Duration = Duration::from_secs(14 * 24 * 60 * 60);

pub(super) struct SeenWork {
    client: Client,
    table: String,
    /// It notes the records that a dead letter can outlast, for later commands.
    pub(super) leaves_notes: bool,
    /// The work that this command or an earlier redrive has seen, by each record id that was looked up.
    known: RefCell<HashMap<String, Option<EndNote>>>,
    /// The warnings about notes so far.
    told: RefCell<HashSet<&'static str>>,
}

impl SeenWork {
    pub(super) fn new(client: Client, table: &str) -> Self {
        Self {
            client,
            table: table.to_owned(),
            leaves_notes: false,
            known: RefCell::default(),
            told: RefCell::default(),
        }
    }

    /// Returns whether the message has or had a record with work.
    pub(super) fn has(&self, preview: &Preview) -> bool {
        let id = preview.record_id.as_deref();
        id.is_some_and(|id| self.note_of(id).is_some())
    }

    /// Returns whether each note could be read or written.
    pub(super) fn is_complete(&self) -> bool {
        self.told.borrow().is_empty()
    }

    /// Counts work as expired if its record is gone or has begun anew, but an earlier read or an earlier redrive has seen it.
    pub(super) async fn compare(
        &self,
        previews: &mut [Preview],
        runs: &[Option<Record>],
    ) -> Result<(), Failure> {
        let each = previews.iter_mut().zip(runs).map(async |(preview, run)| {
            let Some(id) = preview.record_id.clone() else {
                return Ok(());
            };
            let may_run = !matches!(preview.forecast, Forecast::Duplicate);
            for (id, record) in [(id.to_string(), &preview.record), (id_of_run(&id), run)] {
                let record = record.as_ref().filter(|record| has_work(record));
                let is_completed = record.is_some_and(|one| one.status == Status::Completed);
                if may_run && !is_completed {
                    self.look_up(&id).await?;
                }
                match (self.note_of(&id), record) {
                    (Some(note), _) if note.knows_more_than(record) => {
                        preview.repeats_work |= may_run;
                    }
                    (_, Some(record)) => self.add(id, EndNote::of(record)).await,
                    (_, None) => {}
                }
            }
            Ok(())
        });
        try_join_all(each).await.map(drop)
    }

    fn note_of(&self, id: &str) -> Option<EndNote> {
        self.known.borrow().get(id).cloned().flatten()
    }

    async fn add(&self, id: String, note: EndNote) {
        let before = self
            .known
            .borrow_mut()
            .insert(id.clone(), Some(note.clone()));
        if self.leaves_notes
            && note.end < Moment::at(SystemTime::now() + LONGEST_STAY).seconds
            && before.flatten().as_ref() != Some(&note)
            && let Err(why) = note.write(&self.client, &self.table, &id).await
        {
            self.warn("warning: once DynamoDB has deleted a record without a note, the next redrive moves its message, which repeats its work", &why);
        }
    }

    /// Reads the note of an earlier redrive, once for each id.
    async fn look_up(&self, id: &str) -> Result<(), Failure> {
        if self.known.borrow().contains_key(id) {
            return Ok(());
        }
        let note = match EndNote::read(&self.client, &self.table, id).await {
            Err(why) if why.is_denial() => {
                self.warn("not checked: work whose record is gone", &why);
                None
            }
            // A record that is gone long before its end was deleted on purpose.
            note => note?.filter(|note| is_near(note.end)),
        };
        self.known.borrow_mut().entry(id.to_owned()).or_insert(note);
        Ok(())
    }

    fn warn(&self, what: &'static str, why: &Failure) {
        if self.told.borrow_mut().insert(what) {
            tell(&format!("{what}: {why}"));
        }
    }
}
