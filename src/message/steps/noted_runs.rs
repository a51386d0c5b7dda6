//! Makes a later attempt finish a `run` in which an earlier attempt has begun a step (S12).
//!
//! Suppose that the charge inside a `run` times out, and the retry of the message takes a path
//! without that `run`. The message would complete, and the customer would have paid for nothing. So
//! before its first call, a `run` *notes* its record's id in the records of the handlers around it.
//! A retry reads the noted records, and can't commit until it has reached each one that is
//! unfinished and names a step. Each new note removes the notes of completed `run`s, so that a job
//! with thousands of `run`s does not fill its record.

use super::blocked::Limit;
use super::entries::{MAX_RESULT_BYTES, NOTE, is_note};
use super::{Lineage, RecordedSteps, StepName, labels};
use crate::protocol::hash::sha256;
use crate::protocol::record::{Moment, Record, StepResults};

/// An expression of DynamoDB holds 4 KB.
const MAX_REMOVED_NOTES_PER_REQUEST: usize = 100;

fn note_name(record_id: &str) -> String {
    format!("{NOTE}{:.32}", sha256(record_id))
}

fn noted_in(stored: &StepResults) -> Vec<String> {
    let notes = stored.iter().filter(|(entry, _)| is_note(entry));
    notes
        .filter_map(|(_, id)| serde_json::from_str(id).ok())
        .collect()
}

impl Record {
    /// Returns the record ids of the `run`s that have begun a step inside this record's handler.
    #[must_use]
    pub fn noted_runs(&self) -> Vec<String> {
        noted_in(&self.steps)
    }
}

impl RecordedSteps {
    /// Returns the record ids of the `run`s that the record notes.
    pub(crate) fn noted_runs(&self) -> Vec<String> {
        noted_in(&self.step_states().stored)
    }

    /// Requires the handler to reach a noted `run`, if its record is unfinished and names a step.
    pub(crate) fn require_if_unfinished(&self, id: String, record: &Record, now: Moment) {
        if record.is_expired(now) {
            return;
        }
        let steps = labels::named(&record.steps);
        if record.is_completed() {
            self.outdate_note(&id);
        } else if !steps.is_empty() {
            self.step_states().unreached_runs.insert(id, steps);
        }
    }

    /// Notes that the handler no longer needs the note of this `run`, which is completed.
    pub(super) fn outdate_note(&self, record_id: &str) {
        let note = note_name(record_id);
        let mut step_states = self.step_states();
        if step_states.stored.contains_key(&note) {
            step_states.outdated_notes.insert(note);
        }
    }

    /// Returns the notes that the write of this entry removes from the record (S12.4).
    pub(crate) fn take_outdated_notes(&self, entry: &str) -> Vec<String> {
        if !is_note(entry) {
            return Vec::new();
        }
        let mut step_states = self.step_states();
        let outdated: Vec<String> = (step_states.stored.keys())
            .filter(|note| *note != entry && step_states.outdated_notes.contains(*note))
            .take(MAX_REMOVED_NOTES_PER_REQUEST)
            .cloned()
            .collect();
        for note in &outdated {
            step_states.stored.remove(note);
        }
        outdated
    }

    /// If these are the steps of a `run`, notes its record in the records around it, unless an
    /// earlier step has done so. The `run`'s record has to name `step` already.
    pub(super) async fn note_run(&self, lineage: &Lineage, step: &StepName) -> Result<(), Limit> {
        if lineage.parent.is_none() {
            return Ok(());
        }
        let record = &self.record;
        let noting = || async {
            let entry = note_name(&record.id);
            let id = serde_json::Value::from(&*record.id).to_string();
            let around: Vec<_> = lineage.records_in(record.table.as_deref()).collect();
            for steps in around {
                if steps.step_states().stored.contains_key(&entry) {
                    continue;
                }
                if !steps.leave_room_for(MAX_RESULT_BYTES) {
                    return Err(Limit::OuterRecordFull);
                }
                if !steps.record_label(step, entry.clone(), id.clone()).await {
                    return Err(Limit::OuterAttemptEnded);
                }
            }
            Ok(())
        };
        record.is_noted.get_or_try_init(noting).await.copied()
    }

    /// Notes that the handler has reached the `run` with this record.
    pub(super) fn reach_run(&self, record_id: &str) {
        self.step_states().unreached_runs.remove(record_id);
    }
}
