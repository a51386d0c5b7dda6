//! Waits for the claim of another attempt, by reading its record until the key is free or completed
//! (W2).

use std::time::{Duration, SystemTime};

use super::deadlines::{Backoff, Deadlines};
use super::{AttemptReport, Engine};
use crate::error::Progress;
use crate::protocol::record::{Lease, Moment};
use crate::protocol::verdict::{Redelivery, Verdict};
use crate::runtime::fairness::unconstrained;

/// A claim that has kept an attempt from its key.
pub(crate) struct MetClaim {
    /// The end of its lease, if that is known.
    until: Option<SystemTime>,
}

/// What a wait has found at its end.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeyAfterWait {
    Completed,
    /// The claim was released, or its lease has ended.
    Free,
    /// The claim still holds, or its record can't be read.
    Held,
}

impl AttemptReport {
    /// Returns the claim at which this attempt has failed, if the message waits for it (W1).
    pub(crate) fn claim_to_wait_for(&self, redelivery: Redelivery) -> Option<MetClaim> {
        let error = self.result.as_ref().err()?;
        let until = match error.other_payload() {
            Some(Progress::Claimed { until }) => *until,
            _ => error.held_until(),
        };
        match error.verdict(redelivery) {
            Verdict::Wait => Some(MetClaim { until }),
            Verdict::Block
            | Verdict::FailAlone
            | Verdict::Skip
            | Verdict::Park
            | Verdict::Replay => None,
        }
    }
}

/// The waits of one message. They share one backoff, because another waiter may win the free key.
pub(crate) struct ClaimWait<'a> {
    engine: &'a Engine,
    record_id: &'a str,
    deadlines: Deadlines,
    until: SystemTime,
    backoff: Backoff,
    /// The number of reads so far.
    pub(crate) requests: u32,
}

impl<'a> ClaimWait<'a> {
    pub(crate) fn new(engine: &'a Engine, record_id: &'a str, deadlines: Deadlines) -> Self {
        Self {
            engine,
            record_id,
            deadlines,
            until: deadlines.work_until(engine.clock.now(), engine.max_commit_reserve),
            backoff: Backoff::new(),
            requests: 0,
        }
    }

    /// Waits until the claim has ended, or the time for handlers has.
    pub(crate) async fn outlast(&mut self, mut claim: MetClaim) -> KeyAfterWait {
        while self.pause(&claim).await {
            self.requests += 1;
            let read = (self.engine).read_with_retries(self.record_id, self.deadlines);
            let Ok(record) = read.await else { break };
            let now = Moment::at(self.engine.clock.now());
            match record.filter(|record| !record.is_expired(now) && !record.is_abandoned(now)) {
                None => return KeyAfterWait::Free,
                Some(record) if record.is_completed() => return KeyAfterWait::Completed,
                Some(record) => claim.until = record.lease.and_then(Lease::end),
            }
        }
        KeyAfterWait::Held
    }

    /// Pauses before the next read. Returns `false` if there is no time for that.
    async fn pause(&mut self, claim: &MetClaim) -> bool {
        let clock = self.engine.clock.as_ref();
        let limit = self.backoff.next_limit();
        let now = clock.now();
        // A lease includes its last millisecond.
        let free_at = (claim.until).and_then(|end| end.checked_add(Duration::from_millis(1)));
        let end = free_at.filter(|time| *time > now).unwrap_or(now + limit);
        now < self.until && unconstrained(clock.__pause_for_claim(limit, end.min(self.until))).await
    }
}
