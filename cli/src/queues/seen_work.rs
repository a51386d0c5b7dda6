//! The work that records have shown. DynamoDB deletes a record after its end, and its dead letter then looks new.

use std::cell::RefCell;
use std::collections::HashSet;
use std::time::{Duration, SystemTime};

use aws_sdk_dynamodb::Client;
use futures_util::future::try_join_all;
use lambda_idempotency::store::{Moment, Record};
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
    /// The ids of the records that have shown work.
    ids: RefCell<HashSet<String>>,
    /// The ids that have no note.
    without_note: RefCell<HashSet<String>>,
    /// The warnings about notes so far.
    told: RefCell<HashSet<&'static str>>,
}

impl SeenWork {
    pub(super) fn new(client: Client, table: &str) -> Self {
        Self {
            client,
            table: table.to_owned(),
            leaves_notes: false,
            ids: RefCell::default(),
            without_note: RefCell::default(),
            told: RefCell::default(),
        }
    }

    /// Returns whether the message has or had a record with work.
    pub(super) fn has(&self, preview: &Preview) -> bool {
        let id = preview.record_id.as_deref();
        id.is_some_and(|id| self.ids.borrow().contains(id))
    }

    /// Returns whether each note could be read or written.
    pub(super) fn is_complete(&self) -> bool {
        self.told.borrow().is_empty()
    }

    /// Counts work as expired if its record is gone, but an earlier read or an earlier redrive has seen it.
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
                match record.as_ref().filter(|record| has_work(record)) {
                    Some(record) => self.add(id, record).await,
                    None if may_run => preview.repeats_work |= self.had_work(id).await?,
                    None => {}
                }
            }
            Ok(())
        });
        try_join_all(each).await.map(drop)
    }

    async fn add(&self, id: String, record: &Record) {
        let is_new = self.ids.borrow_mut().insert(id.clone());
        let horizon = Moment::at(SystemTime::now() + LONGEST_STAY).seconds;
        if is_new
            && self.leaves_notes
            && let Some(note) = EndNote::of(record).filter(|note| note.end < horizon)
            && let Err(why) = note.write(&self.client, &self.table, &id).await
        {
            self.warn("warning: once DynamoDB has deleted a record without a note, the next redrive moves its message, which repeats its work", &why);
        }
    }

    async fn had_work(&self, id: String) -> Result<bool, Failure> {
        if self.ids.borrow().contains(&id) || self.without_note.borrow().contains(&id) {
            return Ok(self.ids.borrow().contains(&id));
        }
        match EndNote::read(&self.client, &self.table, &id).await {
            // A record that is gone long before its end was deleted on purpose.
            Ok(Some(note)) if is_near(note.end) => self.ids.borrow_mut().extend([id.clone()]),
            Ok(_) => self.without_note.borrow_mut().extend([id.clone()]),
            Err(why) if why.is_denial() => {
                self.warn("not checked: work whose record is gone", &why)
            }
            Err(why) => return Err(why),
        }
        Ok(self.ids.borrow().contains(&id))
    }

    fn warn(&self, what: &'static str, why: &Failure) {
        if self.told.borrow_mut().insert(what) {
            tell(&format!("{what}: {why}"));
        }
    }
}
