//! Delivering a stream to a function in a sandbox.

use std::collections::BTreeSet;
use std::time::Duration;

use lambda_runtime::Context;
use serde_json::Value;

use super::record::Change;
use super::{Stream, StreamBatch, shard};
use crate::Sandbox;

const MIN_PAUSE: Duration = Duration::from_secs(1);
const MAX_PAUSE: Duration = Duration::from_mins(1);

/// The growing pauses between the attempts of a batch.
pub(crate) struct Pauses(Duration);

impl Pauses {
    pub(crate) fn new() -> Self {
        Self(MIN_PAUSE)
    }

    /// Returns the pause after one more failure.
    pub(crate) fn next(&mut self) -> Duration {
        let pause = self.0;
        self.0 = (pause * 2).min(MAX_PAUSE);
        pause
    }

    /// Returns the number of pauses in a row that fit into this time.
    pub(crate) fn within(mut time: Duration) -> u32 {
        let mut pauses = Self::new();
        let mut count = 0;
        while let Some(left) = time.checked_sub(pauses.next()) {
            (time, count) = (left, count + 1);
        }
        count
    }
}

/// Guards a batch that `drain` is delivering. If the `drain` is canceled, the batch counts as
/// failed, and all shards are unpaused.
struct UnderWay<'s>(&'s mut Stream, StreamBatch);

impl Drop for UnderWay<'_> {
    fn drop(&mut self) {
        let Self(stream, batch) = self;
        if stream.shards[batch.shard].under_way == Some(batch.number) {
            stream.finish(batch, None);
            stream.unpause_shards();
        }
    }
}

impl Stream {
    /// Delivers batches until every record is done or discarded, and returns the number of
    /// invocations.
    ///
    /// After a failure, the clock advances before the batch is redelivered: by 1 second at first,
    /// and by up to a minute if the failures continue. Other shards continue before the clock
    /// advances. If a fault of the [sandbox](Sandbox) crashes or stalls the function, that counts
    /// as a failure.
    pub async fn drain<E>(
        &mut self,
        sandbox: &Sandbox,
        mut function: impl AsyncFnMut(Value, Context) -> Result<Value, E>,
    ) -> usize {
        let mut invocations = 0;
        let mut pauses = Pauses::new();
        loop {
            while let Some(batch) = self.next_batch() {
                invocations += 1;
                let mut context = sandbox.context();
                context.request_id = format!("00000000-0000-4000-9000-{:012}", batch.number);
                let work = function(batch.event().clone(), context);
                let under_way = UnderWay(self, batch);
                let response = sandbox.invoke(work).await.and_then(Result::ok);
                if under_way.0.finish_or_pause(&under_way.1, response.as_ref()) {
                    pauses = Pauses::new();
                }
            }
            if !self.unpause_shards() {
                return invocations;
            }
            // The stream may have another clock than the sandbox.
            let pause = pauses.next();
            let end = self.clock.time() + pause;
            sandbox.advance(pause);
            self.clock.move_to(end.max(self.clock.time()));
        }
    }

    /// Ends a batch as [`finish`](Self::finish) does. If the shard has made no progress, it is
    /// paused until `unpause_shards`.
    pub(crate) fn finish_or_pause(
        &mut self,
        batch: &StreamBatch,
        response: Option<&Value>,
    ) -> bool {
        let has_progressed = self.finish(batch, response);
        self.shards[batch.shard].is_paused = !has_progressed;
        has_progressed
    }

    /// Lets all shards deliver again, and returns whether any shard was paused.
    pub(crate) fn unpause_shards(&mut self) -> bool {
        let mut was_paused = false;
        for shard in &mut self.shards {
            was_paused |= std::mem::take(&mut shard.is_paused);
        }
        was_paused
    }

    /// Returns a copy of the stream that uses this sandbox's clock. `delivery_limit` returns how
    /// often the record with a sequence number may be delivered. If the stream's retries are
    /// limited, it discards a batch at the limit of its first record.
    pub(crate) fn copy_in(&self, sandbox: &Sandbox, delivery_limit: impl Fn(&str) -> u32) -> Self {
        let mut copy = self.clone();
        copy.clock = sandbox.clock().clone();
        // The sandbox's clock may start later, so shift the records to keep their age.
        let later = copy
            .clock
            .start()
            .duration_since(self.clock.start())
            .unwrap_or_default();
        for record in copy.shards.iter_mut().flat_map(|shard| &mut shard.records) {
            record.arrived += later;
            record.max_deliveries = delivery_limit(&record.sequence_number);
        }
        // The real time that earlier cases took must not make a record too old.
        copy.settings.max_record_age = self
            .settings
            .max_record_age
            .saturating_add(copy.clock.lag());
        copy
    }

    /// Returns an event for each waiting record, in the order in which the records were added.
    pub(crate) fn single_record_events(&self) -> Vec<Value> {
        let mut records = Vec::new();
        for (number, shard) in self.shards.iter().enumerate() {
            records.extend(shard.waiting().iter().map(|record| (number, record)));
        }
        records.sort_by_key(|(_, record)| (record.sequence_number.len(), &record.sequence_number));
        let event = |(shard, record)| self.source.batch(shard, std::slice::from_ref(record));
        records.into_iter().map(event).collect()
    }

    /// Returns the sequence numbers of the records that wait, or are discarded.
    pub(crate) fn undone(&self) -> BTreeSet<String> {
        let undone = self.shards.iter().flat_map(|shard| {
            let discarded = shard.records.iter().filter(|record| record.is_discarded);
            discarded.chain(shard.waiting())
        });
        undone
            .map(|record| record.sequence_number.clone())
            .collect()
    }

    /// Returns a copy in which the records with these sequence numbers no longer wait.
    pub(crate) fn without(&self, numbers: &BTreeSet<String>) -> Self {
        let mut copy = self.clone();
        for shard in &mut copy.shards {
            shard.remove(|record| numbers.contains(&record.sequence_number));
        }
        copy
    }

    /// Returns the shortest time until the last retry of a batch begins, if each earlier retry waits
    /// for a claim until its `timeout`. Returns `None` if the retries are not limited.
    pub(crate) fn shortest_retries(&self, timeout: Duration) -> Option<Duration> {
        let retries = self.settings.max_retry_attempts?;
        Some(MIN_PAUSE * retries + timeout * retries.saturating_sub(1))
    }

    /// Returns the time that can pass before a record is too old.
    pub(crate) fn time_left(&self) -> Duration {
        let records = self.shards.iter().flat_map(|shard| shard.waiting());
        let ages =
            records.filter_map(|record| self.clock.time().duration_since(record.arrived).ok());
        self.settings
            .max_record_age
            .saturating_sub(ages.max().unwrap_or_default())
    }

    /// Returns the number of shards that can deliver at the same time.
    pub(crate) fn busy_shards(&self) -> usize {
        shard::most_at_once(&self.shards)
    }

    /// Adds each waiting record again, as a producer's retry does, and returns whether it added
    /// any. The stream of a table has no producer, and gets no copies. `renew` returns the data for
    /// a copy, or `None` to keep the data.
    pub(crate) fn put_again(&mut self, renew: fn(&str) -> Option<String>) -> bool {
        let records = self
            .shards
            .iter()
            .flat_map(|shard| shard.waiting().to_vec());
        let records: Vec<_> = records
            .filter(|record| !matches!(record.change, Change::Images(..)))
            .collect();
        self.clock = self.clock.copy();
        self.clock.advance(Duration::from_secs(1));
        for record in &records {
            let change = match record.change.clone() {
                Change::Data(data) => Change::Data(renew(&data).unwrap_or(data)),
                other => other,
            };
            self.add(&record.ordering_key, change);
        }
        !records.is_empty()
    }

    /// Returns the number of records to deliver.
    pub(crate) fn waiting(&self) -> usize {
        self.shards.iter().map(|shard| shard.waiting().len()).sum()
    }

    pub(crate) fn has_keys_in_one_shard(&self) -> bool {
        let mut pairs = self
            .shards
            .iter()
            .flat_map(|shard| shard.waiting().windows(2));
        pairs.any(|pair| pair[0].ordering_key != pair[1].ordering_key)
    }
}
