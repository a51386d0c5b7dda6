//! Decides which of the named records `forget` may delete. It prints nothing, and reads neither the
//! table nor the clock.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use lambda_idempotency::internal::{Moment, Record, Status};

use crate::args::{Forget, Records};
use crate::explain::Topic;
use crate::record_id::RecordId;
use crate::records::age::SKEW_SECONDS;
use crate::records::{State, has_work, may_be_parked, steps};

/// A record that the user has named, with the other records of its key.
pub(super) struct Found {
    pub(super) id: RecordId,
    pub(super) record: Record,
    /// For a message, the records of its `run` and of its reprocessing, in that order.
    pub(super) runs: Vec<(RecordId, Record)>,
    /// For a `run`, the record of the message with the same key.
    pub(super) message: Option<(RecordId, Record)>,
    /// For a reprocessing, the id of the parked record, if that exists.
    pub(super) parked: Option<RecordId>,
}

/// The records to delete. What happens to the record of a `run` depends on that of its message, so
/// the records of messages have to be decided first.
pub(super) struct Plan<'a> {
    pub(super) arguments: &'a Forget,
    pub(super) now: Moment,
    pub(super) named: BTreeSet<RecordId>,
    pub(super) deletions: Vec<Found>,
}

impl Plan<'_> {
    /// Returns why a record has to stay, or `None` if it may be deleted.
    pub(super) fn obstacle(&self, found: &Found) -> Option<(String, Topic)> {
        let mut others = found.message.iter().chain(&found.runs);
        let is_held = |record| self.is_held(record, self.now);
        if is_held(&found.record) || others.any(|(_, other)| is_held(other)) {
            let why = "a running attempt holds it or another record of its key";
            return Some((why.to_owned(), Topic::ForgetRunning));
        }
        if self.arguments.unfinished
            && let Some(work) = work(found, &self.arguments.records, self.now)
        {
            return Some((work, Topic::ForgetUnfinished));
        }
        if let Some((id, message)) = &found.message
            && self.keeps(id)
            && (has_work(message) || self.named.contains(id))
        {
            let state = State::from_record(message, self.now);
            let why = format!("the record of its message stays: {id} is {state}");
            return Some((why, Topic::ForgetRun));
        }
        let is_parked_named = self
            .kept_parked(found)
            .is_some_and(|id| self.named.contains(id));
        is_parked_named.then(|| ("its parked record stays".to_owned(), Topic::ForgetRun))
    }

    /// Returns why a planned deletion is no longer safe. `message` and `runs` are the other records
    /// of its key, which were read again after the confirmation, at the time `now`.
    pub(super) fn late_obstacle(
        &self,
        found: &Found,
        message: Option<&(RecordId, Record)>,
        runs: &[(RecordId, Record)],
        now: Moment,
    ) -> Option<(String, Topic)> {
        if let Some((id, message)) = message
            && (self.named.contains(id) || self.is_held(message, now) || has_work(message))
        {
            let why = "a delivery has written the record of its message meanwhile";
            return Some((why.to_owned(), Topic::ForgetRun));
        }
        let is_new_work = |run: &(RecordId, Record)| has_work(&run.1) && !found.runs.contains(run);
        let (run, _) = runs
            .iter()
            .find(|run| self.is_held(&run.1, now) || is_new_work(run))?;
        let why =
            format!("its `run` call or its redrive has begun or continued meanwhile, as {run}");
        Some((why, Topic::ForgetChanged))
    }

    /// Returns whether a record is deleted while another record of its key keeps its work.
    pub(super) fn splits_a_key(&self) -> bool {
        let mut all = self.deletions.iter();
        all.any(|found| self.unnamed_work(found).is_some() || self.kept_parked(found).is_some())
    }

    /// Returns the first of a message's `runs` that has work, and that the user has not named.
    pub(super) fn unnamed_work<'f>(&self, found: &'f Found) -> Option<&'f (RecordId, Record)> {
        let mut runs = found.runs.iter();
        runs.find(|(id, run)| !self.named.contains(id) && has_work(run))
    }

    pub(super) fn kept_parked<'f>(&self, found: &'f Found) -> Option<&'f RecordId> {
        found.parked.as_ref().filter(|id| self.keeps(id))
    }

    /// Returns the ids of the `run`s whose writes the messages will not repeat. An expired `run` is
    /// repeated, and so is the work of a reprocessing, which was the whole handler.
    pub(super) fn kept_writes(&self) -> impl Iterator<Item = &RecordId> {
        self.deletions.iter().filter_map(|found| {
            let (id, run) = found.runs.iter().find(|(id, _)| found.is_own_run(id))?;
            (self.keeps(id) && State::from_record(run, self.now) == State::Completed).then_some(id)
        })
    }

    pub(super) fn deletion(&self, id: &RecordId) -> Option<&Found> {
        self.deletions.iter().find(|found| found.id == *id)
    }

    fn keeps(&self, id: &RecordId) -> bool {
        self.deletion(id).is_none()
    }

    fn is_held(&self, record: &Record, now: Moment) -> bool {
        // This machine's clock may be ahead of the function's.
        let earliest = Moment {
            seconds: now.seconds.saturating_sub(SKEW_SECONDS),
            millis: now.millis.saturating_sub(SKEW_SECONDS * 1_000),
        };
        !self.arguments.force && State::from_record(record, earliest) == State::InProgress
    }
}

impl Found {
    /// Returns whether this is the id of the `run` with the same key, and not of the reprocessing.
    pub(super) fn is_own_run(&self, id: &RecordId) -> bool {
        self.id.run().as_ref() == Some(id)
    }
}

/// Returns why `--unfinished` may not delete this record, or `None` if it may.
fn work(found: &Found, records: &Records, now: Moment) -> Option<String> {
    let steps = steps(&found.record).join(", ");
    Some(if may_be_parked(&found.id, &found.record, records, now) {
        "it is or may be parked".to_owned()
    } else if is_completed(&found.record) {
        "its work is completed".to_owned()
    } else if found
        .message
        .iter()
        .any(|(_, message)| is_completed(message))
    {
        "its message is completed or parked".to_owned()
    } else if !steps.is_empty() {
        format!("it has steps: {steps}")
    } else {
        let (id, _) = found.runs.iter().find(|(_, run)| has_work(run))?;
        format!("its `run` call {id} has done or begun work")
    })
}

pub(super) fn is_completed(record: &Record) -> bool {
    record.status == Status::Completed
}
