//! Shards: their records, their checkpoint, and how they split and merge.

use std::collections::BTreeSet;
use std::ops::{Range, RangeInclusive};
use std::time::{Duration, SystemTime};

use super::record::Record;

#[derive(Clone, Debug)]
pub(super) struct Shard {
    /// The range of ordering-key hashes that belong to this shard.
    hashes: RangeInclusive<u64>,
    /// The shards that have to be done before this one.
    parents: Vec<usize>,
    /// Whether the shard was split or merged, and so takes no more records.
    pub(super) is_closed: bool,
    pub(super) records: Vec<Record>,
    /// The first record that is not done.
    checkpoint: usize,
    /// The end positions of the batches to retry, with the next one last. A failed batch is retried
    /// with the same records, or in halves if it is bisected.
    ends: Vec<usize>,
    /// The number of failures of the next batch.
    failures: u32,
    /// The number of the batch that is under way.
    pub(super) under_way: Option<u64>,
    /// Whether the shard waits for the pause before the retry of a batch.
    pub(super) is_paused: bool,
}

impl Shard {
    fn new(hashes: RangeInclusive<u64>, parents: Vec<usize>) -> Self {
        Self {
            hashes,
            parents,
            is_closed: false,
            records: Vec::new(),
            checkpoint: 0,
            ends: Vec::new(),
            failures: 0,
            under_way: None,
            is_paused: false,
        }
    }

    /// Creates this many shards, which share all ordering keys.
    pub(super) fn among(shards: u64) -> Vec<Self> {
        let width = u64::MAX / shards;
        let range = |at: u64| {
            if at + 1 == shards {
                at * width..=u64::MAX
            } else {
                at * width..=(at + 1) * width - 1
            }
        };
        (0..shards)
            .map(|at| Self::new(range(at), Vec::new()))
            .collect()
    }

    pub(super) fn waiting(&self) -> &[Record] {
        self.records.get(self.checkpoint..).unwrap_or_default()
    }

    pub(super) fn is_done(&self) -> bool {
        self.checkpoint == self.records.len()
    }

    /// Removes some of the records that wait.
    pub(super) fn remove(&mut self, is_removed: impl Fn(&Record) -> bool) {
        let removed = self
            .records
            .extract_if(self.checkpoint.., |record| is_removed(record));
        if removed.count() > 0 {
            self.ends.clear();
        }
    }

    /// Moves the checkpoint past the records that are too old, and returns their positions.
    pub(super) fn skip_old(&mut self, now: SystemTime, oldest: Duration) -> Range<usize> {
        let start = self.checkpoint;
        let is_old = |record: &&Record| {
            let age = now.duration_since(record.arrived).unwrap_or_default();
            age > oldest
        };
        let end = start + self.waiting().iter().take_while(is_old).count();
        if end > start {
            self.resume_at(end);
        }
        start..end
    }

    /// Returns the records of the next batch, if there are any.
    pub(super) fn next(&self, batch_size: usize) -> Option<Range<usize>> {
        let longest = self
            .checkpoint
            .saturating_add(batch_size)
            .min(self.records.len());
        let end = self.ends.last().copied().unwrap_or(longest);
        (self.checkpoint < end).then_some(self.checkpoint..end)
    }

    /// Moves the checkpoint to this record.
    pub(super) fn resume_at(&mut self, record: usize) {
        self.checkpoint = record;
        self.ends.retain(|end| *end > record);
        self.failures = 0;
    }

    /// Remembers where a failed batch ends, so that its retry includes no further records.
    pub(super) fn comes_again(&mut self, end: usize) {
        if self.ends.last() != Some(&end) {
            self.ends.push(end);
        }
    }

    /// Moves the records at these positions to the end of their batch. Returns the number of the
    /// other records, which now come first.
    pub(super) fn put_last(&mut self, batch: &Range<usize>, positions: &BTreeSet<usize>) -> usize {
        let mut records = Vec::from_iter(self.records[batch.clone()].iter().cloned().enumerate());
        records.sort_by_key(|(at, _)| positions.contains(at));
        let records = records.into_iter().map(|(_, record)| record);
        self.records.splice(batch.clone(), records);
        batch.len() - positions.len()
    }

    /// Counts a failure of the batch, and returns whether its retries are used up. With `is_split`,
    /// a batch of several records is bisected instead, which does not count as a retry.
    pub(super) fn failed(
        &mut self,
        records: &Range<usize>,
        is_split: bool,
        retries: Option<u32>,
    ) -> bool {
        self.comes_again(records.end);
        if is_split && records.len() > 1 {
            self.ends.push(records.start + records.len() / 2);
            return false;
        }
        self.failures += 1;
        retries.is_some_and(|retries| self.failures > retries)
    }

    /// Forgets the batch that is under way, and goes back by up to this many records.
    pub(super) fn rewind(&mut self, records_before: usize) {
        self.under_way = None;
        self.ends.clear();
        self.resume_at(self.checkpoint.saturating_sub(records_before));
        sort(&mut self.records[self.checkpoint..]);
    }
}

/// Returns whether a shard can deliver a batch now: it has no running batch, is not paused, and all
/// its ancestors are done.
pub(super) fn may_deliver(shards: &[Shard], number: usize) -> bool {
    let shard = shards.get(number);
    shard.is_some_and(|shard| shard.under_way.is_none() && !shard.is_paused)
        && are_ancestors_done(shards, number)
}

/// Returns whether all shards that this shard was split or merged from are done. Checking the
/// parents is not enough, because an empty parent may still wait for its own parents.
fn are_ancestors_done(shards: &[Shard], number: usize) -> bool {
    // Parents have lower numbers, so each ancestor is visited once.
    let mut ancestors = BTreeSet::from_iter(&shards[number].parents);
    while let Some(&last) = ancestors.pop_last() {
        if !shards[last].is_done() {
            return false;
        }
        ancestors.extend(&shards[last].parents);
    }
    true
}

/// Returns how many shards with waiting records can deliver at the same time, either now or after
/// the closed shards are done, whichever is more.
pub(super) fn most_at_once(shards: &[Shard]) -> usize {
    let busy = (0..shards.len()).filter(|number| !shards[*number].is_done());
    let first = busy
        .clone()
        .filter(|number| are_ancestors_done(shards, *number));
    first
        .count()
        .max(busy.filter(|number| !shards[*number].is_closed).count())
}

/// Returns the open shard that takes the records of this key.
pub(super) fn for_key(shards: &[Shard], ordering_key: &str) -> usize {
    let hash = hash(ordering_key);
    let takes = |shard: &Shard| !shard.is_closed && shard.hashes.contains(&hash);
    shards.iter().position(takes).unwrap_or_default()
}

/// Hashes a key with FNV-1a, which gives the same result with every compiler. The bits are mixed
/// once more, because the highest bits choose the shard.
fn hash(ordering_key: &str) -> u64 {
    let bytes = ordering_key.bytes();
    let hash = bytes.fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    });
    (hash ^ (hash >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd)
}

pub(super) fn split(shards: &mut Vec<Shard>, number: usize) {
    let Some(parent) = shards.get_mut(number).filter(|shard| !shard.is_closed) else {
        return;
    };
    let start = *parent.hashes.start();
    let end = *parent.hashes.end();
    if start == end {
        return;
    }
    parent.is_closed = true;
    let middle = start + (end - start) / 2;
    shards.push(Shard::new(start..=middle, vec![number]));
    shards.push(Shard::new(middle + 1..=end, vec![number]));
}

pub(super) fn merge(shards: &mut Vec<Shard>, number: usize) {
    let Some(shard) = shards.get(number).filter(|shard| !shard.is_closed) else {
        return;
    };
    let (mut start, mut end) = shard.hashes.clone().into_inner();
    let is_neighbor = |other: &Shard| match end.checked_add(1) {
        Some(next) => *other.hashes.start() == next,
        None => other.hashes.end().checked_add(1) == Some(start),
    };
    let Some(neighbor) = shards
        .iter()
        .position(|other| !other.is_closed && is_neighbor(other))
    else {
        return;
    };
    for parent in [number, neighbor] {
        if let Some(parent) = shards.get_mut(parent) {
            parent.is_closed = true;
            start = start.min(*parent.hashes.start());
            end = end.max(*parent.hashes.end());
        }
    }
    shards.push(Shard::new(start..=end, vec![number, neighbor]));
}

/// Moves the records that are not done to this many new shards.
pub(super) fn spread(old: Vec<Shard>, count: u64) -> Vec<Shard> {
    let waiting = |shard: Shard| shard.records.into_iter().skip(shard.checkpoint);
    let mut records: Vec<_> = old.into_iter().flat_map(waiting).collect();
    sort(&mut records);
    let mut shards = Shard::among(count);
    for record in records {
        let at = for_key(&shards, &record.ordering_key);
        if let Some(shard) = shards.get_mut(at) {
            shard.records.push(record);
        }
    }
    shards
}

/// Puts records into the order in which they were written.
fn sort(records: &mut [Record]) {
    records.sort_by_cached_key(|record| {
        (record.sequence_number.len(), record.sequence_number.clone())
    });
}
