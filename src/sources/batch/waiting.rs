//! Lets an event or a stream record wait for a claim that it meets, and then try again (W1 to W4).
//!
//! Suppose that a function with a timeout of five minutes crashes. Lambda retries the event after one
//! minute and after three, and both retries would find the key still claimed. The event would be
//! lost, although nothing is wrong with it.

use std::time::Duration;

use super::adapter::{Adapter, Again};
use super::processor::{MessageContext, Processor};
use crate::engine::{AttemptReport, ClaimWait, KeyAfterWait, Protection, left};
use crate::protocol::verdict::Redelivery;

/// The time that has to be left for a handler to start after a wait.
const MIN_HANDLER_TIME: Duration = Duration::from_secs(3);

impl<D: Adapter> Processor<D> {
    /// Waits for the claim that the attempt `last` has met, and makes a new attempt, for as long as
    /// there is time. Returns one report for all attempts.
    pub(super) async fn attempt_after_claim(
        &self,
        mut last: AttemptReport,
        redelivery: Redelivery,
        kept: &D::Kept,
        protection: &Protection,
        context: &MessageContext<'_>,
    ) -> AttemptReport {
        let MessageContext {
            invocation, slots, ..
        } = context;
        let engine = &self.idempotency.shared().engine;
        let deadlines = invocation.deadlines;
        // A function with Lambda's default timeout never has 3 seconds left.
        let min_time = MIN_HANDLER_TIME.min(left(deadlines.deadline, self.now()) / 2);
        let mut wait = ClaimWait::new(engine, &protection.id, deadlines);
        while let Some(claim) = last.claim_to_wait_for(redelivery) {
            let key = slots.free_during(wait.outlast(claim)).await;
            let mut protection = protection.clone();
            let now = self.now();
            protection.may_be_done = key == KeyAfterWait::Completed;
            let may_start = match key {
                KeyAfterWait::Completed => true,
                KeyAfterWait::Free => {
                    left(deadlines.deadline, now) >= min_time
                        && (self.admit_attempt(&mut protection, None, now, invocation)).is_ok()
                }
                KeyAfterWait::Held => false,
            };
            if !may_start {
                break;
            }
            let next = match self.adapter.restore(kept, Again::AfterWait) {
                Ok(message) => {
                    self.attempt_with_reruns(message, kept, &protection, now, context)
                        .await
                }
                Err(error) => AttemptReport::without_requests(Err(error)),
            };
            last = next.after(last.totals);
        }
        last.totals.requests += wait.requests;
        last
    }
}
