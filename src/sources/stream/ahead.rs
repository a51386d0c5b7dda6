//! The work before a record starts: finding its key, and reading whether it is done or parked.

use std::sync::{Arc, Once};

use super::door::{Arrived, OtherId, StreamDoor};
use super::record::StreamRecord;
use crate::engine::{self, Success, Times};
use crate::error::{Chain, Error, ErrorKind};
use crate::idempotency::ParkedMark;
use crate::message::Source;
use crate::report::Outcome;
use crate::runtime::clock::epoch_seconds;
use crate::sources::batch::{Invocation, Lane, LaneState, MESSAGES, Processor};

/// Prepares the records of one batch.
pub(super) struct Ahead<'a, B, S> {
    pub(super) processor: &'a Processor<StreamDoor<B, S>>,
    pub(super) read_warning: &'a Once,
}

/// A record that waits for its turn.
pub(super) enum Queued<B, S> {
    Keyed(Box<Arrived<B, S>>),
    /// The record at this position, which a slow decoder has not reached.
    Unread(usize, Box<StreamRecord<S>>),
}

impl<B, S> Queued<B, S> {
    pub(super) fn lane(&mut self) -> Lane {
        match self {
            Self::Keyed(record) => std::mem::replace(&mut record.lane, Lane::Alone),
            Self::Unread(_, record) => record.lane.clone(),
        }
    }
}

impl<B: Send + 'static, S: Source> Ahead<'_, B, S> {
    /// Finds keys for up to a quarter of the time, so that shared reads can find those that are done.
    pub(super) async fn prepare(
        &self,
        records: Vec<StreamRecord<S>>,
        times: Times,
    ) -> Vec<Queued<B, S>> {
        let clock = self.processor.clock();
        let until = clock.now() + engine::left(times.stop_at, clock.now()) / 4;
        let mut records = records.into_iter().enumerate();
        let mut keyed = Vec::new();
        while clock.now() < until
            && let Some((position, record)) = records.next()
        {
            keyed.push(self.arrive(position, record));
        }
        self.look_ahead(&mut keyed, times).await;
        let rest = records.map(|(position, record)| Queued::Unread(position, Box::new(record)));
        keyed.into_iter().map(Queued::Keyed).chain(rest).collect()
    }

    /// Finishes the preparation of a record whose turn has come, and processes it.
    pub(super) async fn process(
        &self,
        record: Queued<B, S>,
        mut lane: LaneState,
        invocation: &Invocation,
    ) -> Outcome {
        let mut record = match record {
            Queued::Keyed(record) => record,
            Queued::Unread(position, mut record) => {
                lane = self.processor.admit(lane, invocation);
                if let LaneState::Stopped(_) = lane {
                    record.problem = Some(Error::new(ErrorKind::Undone, "it was not started"));
                }
                self.arrive(position, *record)
            }
        };
        if self.processor.idempotency.shared().is_disabled {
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

    fn arrive(&self, position: usize, record: StreamRecord<S>) -> Box<Arrived<B, S>> {
        let shared = self.processor.idempotency.shared();
        let now = epoch_seconds(shared.engine.clock.now());
        Box::new(
            self.processor
                .door
                .arrive(position, record, (&shared.consumer, now)),
        )
    }

    /// Finds the records that are done, with one read per 100.
    async fn look_ahead(&self, records: &mut [Box<Arrived<B, S>>], times: Times) {
        let shared = self.processor.idempotency.shared();
        if shared.is_disabled {
            return;
        }
        let id_of = |record: &Arrived<B, S>| {
            let key = record.ready.as_ref().ok()?.key.as_ref()?;
            Some(Arc::<str>::from(key.record_id(MESSAGES, &shared.consumer)))
        };
        let ids: Vec<_> = records.iter().map(Box::as_ref).map(id_of).collect();
        let others = records.iter().flat_map(|record| &record.other_ids);
        let ahead = ids
            .iter()
            .flatten()
            .chain(others.map(|other| &other.id))
            .cloned()
            .collect();
        let is_needed = |result: &String| {
            !shared.observers.is_empty() || ParkedMark::read(Some(result)).is_some()
        };
        let ahead = shared.engine.look_ahead(ahead, times, is_needed).await;
        if let Some(error) = &ahead.refused {
            self.read_warning.call_once(|| {
                tracing::warn!(
                    "records of a stream are looked up one by one, because the store refuses to read several in \
                     one request: {}",
                    Chain(error)
                );
            });
        }
        for (record, id) in records.iter_mut().zip(ids) {
            if let (Some(id), Ok(ready)) = (&id, &mut record.ready)
                && ready.fingerprint.is_none()
            {
                // A record that is done must not be decoded again, or a slow decoder never reaches the others.
                ready.done = shared.engine.cached_without_fingerprint(id).map(Box::new);
            }
            let end = id.and_then(|id| ahead.seen.get(&id));
            if let (Some(end), Ok(ready)) = (end, &mut record.ready) {
                // With another fingerprint it is no duplicate. Its attempt reports the mismatch.
                let done = end
                    .clone()
                    .filter(|record| !record.contradicts(ready.fingerprint.as_ref()));
                ready.done = done.map(|record| Box::new(Success::duplicate_of(record)));
                ready.may_be_done = end.is_some();
            }
            for other in std::mem::take(&mut record.other_ids) {
                match ahead.seen.get(&other.id) {
                    Some(Some(done)) if !done.contradicts(other.content.as_ref()) => {
                        record.end_early(Ok(Success::duplicate_of(done.clone())));
                    }
                    Some(_) => {}
                    None => record.other_ids.push(other),
                }
            }
        }
        if let Some(first) = records.first_mut() {
            first.add_requests(ahead.requests);
        }
    }
}
