//! The work that records have shown. DynamoDB deletes a record after its end, and its dead letter then looks new.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashSet};
use std::time::{Duration, SystemTime};

use futures_util::future::try_join_all;
use lambda_idempotency::store::{Moment, Record};
use lambda_idempotency::{Forecast, Preview};

use super::forecast::is_near;
use super::notes::Notes;
use super::queue::BATCH;
use crate::failure::Failure;
use crate::output::tell;
use crate::records::{has_work, id_of_run};

/// The longest time for which SQS keeps a dead letter.
const LONGEST_STAY: Duration = Duration::from_secs(14 * 24 * 60 * 60);

#[derive(Default)]
pub(super) struct SeenWork {
    /// The ids of the records that have shown work.
    ids: RefCell<HashSet<String>>,
    /// The ends of those that a dead letter can outlast.
    ends: RefCell<BTreeMap<String, u64>>,
    /// The ids whose notes have been read.
    asked: RefCell<HashSet<String>>,
}

impl SeenWork {
    /// Counts work as expired if its record is gone, but an earlier read or an earlier redrive has seen it.
    pub(super) async fn compare(
        &self,
        notes: &Notes,
        previews: &mut [Preview],
        runs: &[Option<Record>],
    ) -> Result<(), Failure> {
        let absent = Vec::from_iter(
            previews
                .iter()
                .zip(runs)
                .map(|(preview, run)| self.add(preview, run)),
        );
        let unknown = absent.iter().flatten().filter(|id| {
            !self.ids.borrow().contains(*id) && self.asked.borrow_mut().insert((*id).clone())
        });
        try_join_all(unknown.map(async |id| {
            // A record that is gone before its end was deleted on purpose.
            if notes.end_of_work(id).await?.is_some_and(is_near) {
                self.ids.borrow_mut().insert(id.clone());
            }
            Ok::<_, Failure>(())
        }))
        .await?;
        for (preview, ids) in previews.iter_mut().zip(absent) {
            preview.repeats_work |= ids.iter().any(|id| self.ids.borrow().contains(id));
        }
        Ok(())
    }

    /// Adds the records of a message and of its `run`. If it may run, returns the ids of those that show no work.
    fn add(&self, preview: &Preview, run: &Option<Record>) -> Vec<String> {
        let Some(id) = preview.record_id.as_deref() else {
            return Vec::new();
        };
        let horizon = Moment::at(SystemTime::now() + LONGEST_STAY).seconds;
        let mut absent = Vec::new();
        for (id, record) in [(id.to_owned(), &preview.record), (id_of_run(id), run)] {
            match record.as_ref().filter(|record| has_work(record)) {
                Some(record) => {
                    let end = record.expiration.filter(|end| *end < horizon);
                    self.ends
                        .borrow_mut()
                        .extend(end.map(|end| (id.clone(), end)));
                    self.ids.borrow_mut().insert(id);
                }
                None if matches!(preview.forecast, Forecast::Duplicate) => {}
                None => absent.push(id),
            }
        }
        absent
    }

    /// Leaves a note for each record that may be gone before the next redrive.
    pub(super) async fn pass_on(&self, notes: &Notes) {
        for some in Vec::from_iter(self.ends.take()).chunks(BATCH) {
            let left = some.iter().map(|(id, end)| notes.leave_end(id, *end));
            if let Err(why) = try_join_all(left).await {
                return tell(&format!(
                    "warning: {why}. Once DynamoDB has deleted a record, the next redrive moves its message, which repeats its work"
                ));
            }
        }
    }
}
