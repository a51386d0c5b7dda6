//! The setup of a seed: the number of workers and messages, the options, the faults and their
//! rates.

use std::ops::Range;

use lambda_idempotency_testing::Mode;

use super::faults::{OUTAGES, REFUSED};
use super::fingerprint::Comparison;
use crate::rng::Rng;
use crate::world::{MILLI, MINUTE, SECOND};

/// The modes that the invocations use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Modes {
    One(Mode),
    /// Each invocation uses one of those without groups, on the same keys.
    Mixed,
    /// Each invocation uses one of all.
    MixedWithGroups,
}

#[derive(Clone, Debug)]
pub struct Outage {
    pub time: Range<u64>,
    /// The number of the fault that every request meets.
    pub fault: u64,
}

#[derive(Clone, Debug)]
pub struct Setup {
    pub workers: usize,
    pub modes: Modes,
    /// The time that a commit waits for others, if commits are grouped.
    pub linger: u64,
    pub concurrency: usize,
    pub batch_size: usize,
    /// The timeout of an invocation.
    pub timeout: u64,
    pub min_lease: u64,
    pub max_retry_time: u64,
    /// Set if handlers call a provider in a step.
    pub has_steps: bool,
    pub stores_results: bool,
    pub comparison: Comparison,
    /// Set if the key attributes of all tables are declared. Otherwise only those of the entries
    /// are, and a put on another table can't be grouped.
    pub all_keys_known: bool,
    /// The number of completed keys that an invocation caches.
    pub remembered: usize,
    /// The offset of each worker's clock, in microseconds; all zero if the clocks are equal.
    pub skews: Vec<i64>,
    /// Set if deadlines follow the true clock instead of the worker's.
    pub true_deadlines: bool,
    pub visibility: (u64, u64),

    pub is_fifo: bool,
    pub groups: u64,
    pub messages: u64,
    /// The number of accounts, seats and profiles that they are about.
    pub items: u64,
    /// The percentage of messages that the producer repeats, with the same or with another payload.
    pub repeated: u64,
    pub reused: u64,
    /// The percentage of messages whose key has a record of an earlier life, past its retention,
    /// that the table has not deleted.
    pub past: u64,

    /// The time at which the faults end.
    pub faults_end: u64,
    /// The percentage of requests with a fault.
    pub request_faults: u64,
    /// The percentage of claims after which another process takes the key at once. Only with clocks
    /// that differ.
    pub rivals: u64,
    /// The periods in which every request fails.
    pub outages: Vec<Outage>,
    /// The period in which one business item is throttled.
    pub hot: Option<Range<u64>>,
    /// Set if all messages pay into that item.
    pub all_are_hot: bool,
    /// Set if all messages come at once, and meet on one account, cart, profile or quota.
    pub is_contended: bool,
    /// The percentage of messages without a key and without writes, which run unprotected.
    pub keyless: u64,
    /// The percentage of handler runs with a fault.
    pub handler_faults: u64,
    /// The percentage of invocations that are dropped.
    pub canceled: u64,
    /// The percentage of invocations that stall.
    pub stalled: u64,
}

impl Setup {
    pub fn by(rng: &mut Rng) -> Self {
        let workers = rng.between(2, 4);
        let comparison = rng.pick(&[Comparison::Default, Comparison::Payload, Comparison::Off]);
        let timeout = rng.pick(&[2, 6, 6, 30, 30, 60, 900]) * SECOND;
        let faults_end = rng.between(1, 10) * MINUTE;
        let skew = rng.percent(50);
        let skews = (0..workers).map(|_| match skew {
            true => i64::try_from(rng.below(20 * MINUTE)).unwrap() - 600_000_000,
            false => 0,
        });
        let skews = skews.collect();
        let keyless = rng.pick(&[0, 0, 20, 50]);
        let mut outages: Vec<Outage> = (0..rng.pick(&[0, 0, 1, 2]))
            .map(|_| {
                let start = rng.below(faults_end);
                Outage {
                    time: start..start + rng.between(SECOND, MINUTE),
                    fault: rng.pick(&OUTAGES),
                }
            })
            .collect();
        if keyless == 50 {
            // A store that refuses everything ends messages fast, so that many messages with keys
            // fail in a batch, with unprotected ones between them.
            outages.push(Outage {
                time: 0..faults_end / 2,
                fault: REFUSED,
            });
        }
        let hot = rng.percent(25).then(|| {
            let start = rng.below(faults_end);
            start..start + rng.between(SECOND, faults_end)
        });
        let modes = rng.pick(&[
            Modes::One(Mode::ClaimFirst),
            Modes::One(Mode::ClaimFirst),
            Modes::One(Mode::AtCommit),
            Modes::One(Mode::Grouped),
            Modes::One(Mode::Grouped),
            Modes::One(Mode::ClaimFirstGrouped),
            Modes::One(Mode::ClaimFirstGrouped),
            Modes::Mixed,
            Modes::Mixed,
            Modes::MixedWithGroups,
            Modes::MixedWithGroups,
        ]);
        // Enough at once that several are ready together.
        let scale = if may_group(modes) { 3 } else { 1 };
        let setup = Self {
            workers: usize::try_from(workers).unwrap(),
            modes,
            linger: rng.pick(&[20, 20, 200]) * MILLI,
            concurrency: usize::try_from(rng.between(scale, 10)).unwrap(),
            batch_size: usize::try_from(rng.between(scale, 10)).unwrap(),
            timeout,
            min_lease: rng.pick(&[0, 0, 0, 90]) * SECOND,
            max_retry_time: rng.pick(&[20, 20, 2]) * SECOND,
            has_steps: has_claims_first(modes) && rng.percent(60),
            stores_results: rng.percent(70),
            comparison,
            all_keys_known: rng.percent(70),
            remembered: rng.pick(&[0, 0, 1, 20]),
            skews,
            true_deadlines: rng.percent(30),
            visibility: match rng.percent(50) {
                true => (SECOND, timeout.max(2 * SECOND)),
                false => (timeout, timeout + 5 * timeout.min(MINUTE)),
            },
            is_fifo: rng.percent(40),
            groups: rng.between(1, 4 * scale),
            messages: rng.between(4 * scale, 24 * scale),
            items: rng.pick(&[2, 2, 10]),
            repeated: rng.pick(&[0, 10, 30]),
            reused: rng.pick(&[0, 10, 30]),
            past: rng.pick(&[0, 0, 30]),
            faults_end,
            rivals: if skew { rng.pick(&[0, 10, 40]) } else { 0 },
            request_faults: rng.pick(&[0, 5, 20, 20, 50]),
            outages,
            hot,
            all_are_hot: false,
            is_contended: false,
            keyless,
            handler_faults: rng.pick(&[0, 10, 40]),
            canceled: rng.pick(&[0, 10, 40]),
            stalled: rng.pick(&[0, 10, 40]),
        };
        match rng.below(100) {
            0..6 => setup.with_one_hot_item(),
            6..26 => setup.with_contention(),
            _ => setup,
        }
    }

    /// Makes many messages of a batch meet on one item.
    fn with_contention(self) -> Self {
        Self {
            concurrency: 10,
            batch_size: 10,
            is_fifo: false,
            messages: self.messages.max(30),
            request_faults: self.request_faults.min(20),
            is_contended: true,
            ..self
        }
    }

    /// Makes message after message of a batch fail because of one business item, with time for more: none of
    /// them says anything about the store.
    fn with_one_hot_item(self) -> Self {
        Self {
            modes: Modes::One(Mode::AtCommit),
            has_steps: false,
            concurrency: self.concurrency.min(3),
            batch_size: 10,
            timeout: MINUTE,
            max_retry_time: 2 * SECOND,
            is_fifo: false,
            messages: self.messages.max(20),
            request_faults: self.request_faults.min(5),
            outages: Vec::new(),
            hot: Some(0..self.faults_end),
            all_are_hot: true,
            keyless: 0,
            canceled: 0,
            stalled: 0,
            ..self
        }
    }

    pub fn mode(&self, rng: &mut Rng) -> Mode {
        match self.modes {
            Modes::One(mode) => mode,
            Modes::Mixed => rng.pick(&[Mode::ClaimFirst, Mode::AtCommit]),
            Modes::MixedWithGroups => rng.pick(&Mode::ALL),
        }
    }

    /// Returns whether invocations may commit several messages together.
    pub fn may_group(&self) -> bool {
        may_group(self.modes)
    }

    pub fn clocks_are_equal(&self) -> bool {
        self.skews.iter().all(|skew| *skew == 0)
    }
}

/// Returns whether every invocation claims first, which steps need.
fn has_claims_first(modes: Modes) -> bool {
    matches!(
        modes,
        Modes::One(Mode::ClaimFirst | Mode::ClaimFirstGrouped)
    )
}

fn may_group(modes: Modes) -> bool {
    match modes {
        Modes::One(mode) => mode.groups(),
        Modes::Mixed => false,
        Modes::MixedWithGroups => true,
    }
}
