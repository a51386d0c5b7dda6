//! Finds the keys of a stream's records before they start, and reads their idempotency records
//! together.
//!
//! The prefetch decides only one thing: a message is a duplicate if its record is `COMPLETED` and
//! the fingerprints do not contradict each other. Every other message gets a normal attempt.

use std::sync::Once;

use super::adapter::{KeyedRecord, OtherId, StreamAdapter};
use super::record::StreamRecord;
use crate::engine::{Deadlines, Success};
use crate::error::{Error, ErrorKind};
use crate::message::Source;
use crate::runtime::clock::epoch_seconds;
use crate::sources::batch::{Invocation, Lane, LaneEffect, LaneState, Processor};

/// Finds the keys of one batch's stream records, reads their idempotency records together to find
/// duplicates, and then passes each stream record on for processing.
pub(super) struct Prefetcher<'a, B, S> {
    pub(super) processor: &'a Processor<StreamAdapter<B, S>>,
    pub(super) read_warning: &'a Once,
}

/// A stream record that has not started yet.
pub(super) enum Queued<B, S> {
    Keyed(Box<KeyedRecord<B, S>>),
    /// A record, with its position, whose key was not found before the time for the prefetch ran
    /// out.
    Unkeyed(usize, Box<StreamRecord<S>>),
}

impl<B, S> Queued<B, S> {
    pub(super) fn take_lane(&mut self) -> Lane {
        match self {
            Self::Keyed(record) => std::mem::replace(&mut record.lane, Lane::Alone),
            Self::Unkeyed(_, record) => record.lane.clone(),
        }
    }
}

impl<B: Send + 'static, S: Source> Prefetcher<'_, B, S> {
    /// Finds the keys of as many records as a quarter of the remaining time allows, and prefetches
    /// their idempotency records. Takes records with their positions, and returns them in order.
    pub(super) async fn prepare(
        &self,
        records: Vec<(usize, StreamRecord<S>)>,
        deadlines: Deadlines,
    ) -> Vec<Queued<B, S>> {
        let clock = self.processor.clock();
        let until = self.processor.find_keys_until(deadlines);
        let mut records = records.into_iter();
        let mut keyed = Vec::new();
        while clock.now() < until
            && let Some((position, record)) = records.next()
        {
            keyed.push(self.read_record(position, record));
        }
        self.prefetch(&mut keyed, deadlines).await;
        let rest = records.map(|(position, record)| Queued::Unkeyed(position, Box::new(record)));
        keyed.into_iter().map(Queued::Keyed).chain(rest).collect()
    }

    /// Processes one stream record. If the prefetch has not done so, first finds its key, and
    /// checks whether it was completed or parked under another id. `lane` says whether the record
    /// may start, which it may not if an earlier record with the same ordering key has failed.
    pub(super) async fn process(
        &self,
        record: Queued<B, S>,
        mut lane: LaneState,
        invocation: &Invocation,
    ) -> LaneEffect {
        let mut record = match record {
            Queued::Keyed(record) => record,
            Queued::Unkeyed(position, mut record) => {
                lane = self.processor.admit(lane, invocation);
                if let LaneState::Stopped(_) = lane {
                    record.problem = Some(Error::new(ErrorKind::Undone, "it was not started"));
                }
                self.read_record(position, *record)
            }
        };
        if !self.processor.idempotency.shared().keeps_records() {
            record.other_ids.clear();
        }
        while let Some(OtherId { id, content }) = record.other_ids.pop() {
            lane = self.processor.admit(lane, invocation);
            if let LaneState::Open(_) = lane {
                record.add_requests(1);
                let end = self.processor.look_alone(&id, content.as_ref(), invocation);
                if let Some(end) = end.await.transpose() {
                    record.end_early(end);
                }
            }
        }
        self.processor.process(*record, lane, invocation).await
    }

    fn read_record(&self, position: usize, record: StreamRecord<S>) -> Box<KeyedRecord<B, S>> {
        let shared = self.processor.idempotency.shared();
        let now = epoch_seconds(shared.engine.clock.now());
        Box::new(
            self.processor
                .adapter
                .read_record(position, record, (&shared.consumer, now)),
        )
    }

    /// Marks the stream records that are already completed or parked, so that they need no attempt.
    /// It takes one request to read 100 idempotency records.
    async fn prefetch(&self, records: &mut [Box<KeyedRecord<B, S>>], deadlines: Deadlines) {
        if !self.processor.idempotency.shared().keeps_records() {
            return;
        }
        let id_to_read =
            |record: &KeyedRecord<B, S>| self.processor.id_to_read(record.ready.as_ref().ok()?);
        let ids: Vec<_> = records.iter().map(Box::as_ref).map(id_to_read).collect();
        let others = records.iter().flat_map(|record| &record.other_ids);
        let all_ids = ids
            .iter()
            .flatten()
            .chain(others.map(|other| &other.id))
            .cloned()
            .collect();
        let prefetched = self
            .processor
            .prefetch(all_ids, deadlines, self.read_warning)
            .await;
        for (record, id) in records.iter_mut().zip(ids) {
            if let (Some(id), Ok(ready)) = (id, &mut record.ready) {
                self.processor.apply_prefetched(ready, &id, &prefetched);
            }
            for other in std::mem::take(&mut record.other_ids) {
                match prefetched.seen.get(&other.id) {
                    Some(Some(done)) if !done.contradicts(other.content.as_ref()) => {
                        record.end_early(Ok(Success::from_completed(done.clone())));
                    }
                    Some(_) => {}
                    None => record.other_ids.push(other),
                }
            }
        }
        if let Some(first) = records.first_mut() {
            first.add_requests(prefetched.requests);
        }
    }
}
