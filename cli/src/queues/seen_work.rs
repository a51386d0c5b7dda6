//! Remembers the work that records have shown, beyond the time at which DynamoDB deletes them.
//!
//! A dead letter can wait for longer than its record is kept. It then looks new, and a move would
//! repeat its work. So the command remembers each record with work while it runs, and `redrive`
//! stores an [`EndNote`] for later commands if the record may expire before its dead letter.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashSet};
use std::time::{Duration, SystemTime};

use aws_sdk_dynamodb::Client;
use futures_util::future::try_join_all;
use lambda_idempotency::Forecast;
use lambda_idempotency::internal::{Moment, Record, Status};

use super::assessment::Assessment;
use crate::failure::Failure;
use crate::output::tell;
use crate::record_id::RecordId;
use crate::records::{EndNote, has_work};

const MAX_QUEUE_RETENTION: Duration = Duration::from_hours(14 * 24);

const NOT_NOTED: &str = "warning: records are not noted. Once DynamoDB has deleted one, the next redrive moves its message, \
    which repeats its work";

pub(super) struct SeenWork {
    client: Client,
    table: String,
    /// Whether notes are written to the table. Only a redrive that is not a dry run writes them.
    leaves_notes: Cell<bool>,
    /// Whether `--all` was passed, so that done messages are moved, too.
    moves_all: bool,
    /// The work that this command or an earlier redrive has seen, by each record id that was looked
    /// up.
    known: RefCell<BTreeMap<RecordId, Option<EndNote>>>,
    /// The notes that this command has stored.
    written: RefCell<BTreeMap<RecordId, EndNote>>,
    warnings: RefCell<HashSet<&'static str>>,
}

impl SeenWork {
    pub(super) fn new(client: Client, table: &str) -> Self {
        Self {
            client,
            table: table.to_owned(),
            leaves_notes: Cell::new(false),
            moves_all: false,
            known: RefCell::default(),
            written: RefCell::default(),
            warnings: RefCell::default(),
        }
    }

    /// Turns on the writing of notes.
    pub(super) fn leave_notes(&mut self, moves_all: bool) {
        self.leaves_notes = true.into();
        self.moves_all = moves_all;
    }

    /// Returns whether the message has or had a record with work.
    pub(super) fn has(&self, assessment: &Assessment) -> bool {
        let id = assessment.record_id.as_deref().map(RecordId::parse);
        id.is_some_and(|id| matches!(self.known.borrow().get(&id), Some(Some(_))))
    }

    /// Returns whether each note could be read or written.
    pub(super) fn is_complete(&self) -> bool {
        self.warnings.borrow().is_empty()
    }

    /// Sets `repeats_work` for each message whose key had work that its record no longer shows,
    /// because the record was deleted or created anew. An earlier read or the note of an earlier
    /// redrive tells of that work. It also stores the notes that later commands need.
    pub(super) async fn compare(
        &self,
        assessments: &mut [Assessment],
        runs: &[Option<Record>],
    ) -> Result<(), Failure> {
        let each = assessments
            .iter_mut()
            .zip(runs)
            .map(async |(assessment, run)| {
                let Some(id) = assessment.record_id.as_deref().map(RecordId::parse) else {
                    return Ok(());
                };
                let may_run = !matches!(assessment.forecast, Forecast::Duplicate);
                // A moved message can wait in its queue, and then as a dead letter again.
                let max_wait = MAX_QUEUE_RETENTION * if may_run || self.moves_all { 2 } else { 1 };
                let horizon = Moment::at(SystemTime::now() + max_wait).seconds;
                let needs_storing = |note: &EndNote| self.leaves_notes.get() && note.end <= horizon;
                let run = id.run().map(|id| (id, run));
                for (id, record) in [(id, &assessment.record)].into_iter().chain(run) {
                    let record = record.as_ref().filter(|record| has_work(record));
                    let own = record.map(EndNote::from_record);
                    let is_completed =
                        record.is_some_and(|record| record.status == Status::Completed);
                    let needs_note = own.as_ref().is_some_and(needs_storing);
                    let earlier = if (may_run && !is_completed) || needs_note {
                        self.look_up(&id).await?
                    } else {
                        None
                    };
                    let earlier = earlier.filter(|note| note.knows_more_than(record));
                    assessment.repeats_work |= may_run && !is_completed && earlier.is_some();
                    if let Some(note) = earlier.or(own) {
                        (self.known.borrow_mut()).insert(id.clone(), Some(note.clone()));
                        if needs_storing(&note) {
                            self.store(id, note).await?;
                        }
                    }
                }
                Ok(())
            });
        try_join_all(each).await.map(drop)
    }

    /// Returns the work that was seen under this id. The table is asked once.
    async fn look_up(&self, id: &RecordId) -> Result<Option<EndNote>, Failure> {
        if let Some(known) = self.known.borrow().get(id) {
            return Ok(known.clone());
        }
        let note = match EndNote::read(&self.client, &self.table, id).await {
            Err(why) if why.is_denial() => {
                self.warn("not checked: work whose record is gone", &why);
                None
            }
            note => note?,
        };
        let mut known = self.known.borrow_mut();
        Ok(known.entry(id.clone()).or_insert(note).clone())
    }

    /// Stores a note, unless this command has already stored it. The note of an earlier redrive is
    /// written again to extend its expiration, because its key still has a dead letter.
    async fn store(&self, id: RecordId, note: EndNote) -> Result<(), Failure> {
        if self.written.borrow().get(&id) == Some(&note) {
            return Ok(());
        }
        match note.clone().write(&self.client, &self.table, &id).await {
            Err(why) if why.is_denial() => {
                self.leaves_notes.set(false);
                self.warn(NOT_NOTED, &why);
            }
            Err(why) => return Err(why),
            Ok(()) => drop(self.written.borrow_mut().insert(id, note)),
        }
        Ok(())
    }

    fn warn(&self, warning: &'static str, why: &Failure) {
        if self.warnings.borrow_mut().insert(warning) {
            tell(&format!("{warning}: {why}"));
        }
    }
}
