//! Claims of several messages in one request.
//!
//! Each claim is decided for itself. One gets its answer here only if it would get the same alone;
//! otherwise it is sent alone, and that answer decides.
//!
//! One consistent `BatchGetItem` reads the records that refused. A conflict, throttling or an unknown result is the
//! claim's answer. If an entry of the answer is missing, all claim alone. If the request itself is refused, the
//! process stops grouping claims. A claim joins one group at most, so the worst case costs two more requests per
//! batch.

use std::panic::AssertUnwindSafe;

use futures_util::FutureExt as _;

use super::{Engine, Waiting, count_request, store_panicked};
use crate::engine::deadlines::Deadlines;
use crate::engine::requests::{RequestOutcome, RetryBudget};
use crate::error::Chain;
use crate::store::{ClaimAnswer, ClaimRequest, Failure, StoreError};

/// The most statements of one `BatchExecuteStatement`.
const MAX_CLAIMS: usize = 25;

type WaitingClaim = Waiting<ClaimRequest, ClaimAnswer>;

/// Splits claims into groups that fit into one request each.
pub(super) fn split(claims: Vec<WaitingClaim>) -> impl Iterator<Item = Vec<WaitingClaim>> {
    let groups = claims.len().div_ceil(MAX_CLAIMS);
    let mut claims = claims.into_iter();
    (0..groups).map(move |_| claims.by_ref().take(MAX_CLAIMS).collect())
}

impl Engine {
    /// Sends claims together, and reads together what refuses them.
    pub(super) async fn claim_together(&self, mut group: Vec<WaitingClaim>, deadlines: Deadlines) {
        group.retain(|waiting| !waiting.is_gone());
        if group.len() < 2 || self.claims_go_alone.is_completed() {
            return;
        }
        let budget = RetryBudget::until(self.group_until(deadlines), self.clock.as_ref());
        let requests: Vec<ClaimRequest> = group.iter().map(|one| one.request.clone()).collect();
        count_request(&group);
        let answer = AssertUnwindSafe(self.store.claim_group(&requests)).catch_unwind();
        let answers = match budget.call(answer).await {
            RequestOutcome::Answered(answer) => {
                answer.unwrap_or_else(|panic| Err(store_panicked(panic)))
            }
            RequestOutcome::NoAnswer | RequestOutcome::NoTime => return,
        };
        let answers = match answers {
            Ok(answers) if answers.len() == group.len() => answers,
            // The missing entry may be anyone's.
            Ok(_) => return,
            Err(error) if error.failure() == Failure::Rejected => {
                return self.claim_alone_from_now_on(&error);
            }
            Err(error) => {
                let text = Chain(&error).to_string();
                for waiting in group {
                    let error = StoreError::new(error.failure(), text.clone());
                    waiting.answer(ClaimAnswer::Failed(error));
                }
                return;
            }
        };
        let mut refused = Vec::new();
        for (waiting, answer) in group.into_iter().zip(answers) {
            match answer {
                ClaimAnswer::Refused(_) => refused.push(waiting),
                // Its error alone says more, and it may be about the request of the group.
                ClaimAnswer::Failed(error) if error.failure() == Failure::Rejected => {}
                answer => waiting.answer(answer),
            }
        }
        self.read_refusals(refused, &budget).await;
    }

    /// Reads the records that were in the way. A claim that could take its record goes alone.
    async fn read_refusals(&self, mut refused: Vec<WaitingClaim>, budget: &RetryBudget<'_>) {
        refused.retain(|waiting| !waiting.is_gone());
        // A claim alone shows one record as well, and takes it if it can.
        if refused.len() < 2 {
            return;
        }
        let ids: Vec<&str> = refused
            .iter()
            .map(|one| one.request.record_id.as_str())
            .collect();
        count_request(&refused);
        let answer = AssertUnwindSafe(self.store.read_group(&ids)).catch_unwind();
        let views = match budget.call(answer).await {
            RequestOutcome::Answered(Ok(Ok(views))) if views.len() == refused.len() => views,
            RequestOutcome::Answered(Ok(Err(error))) if error.failure() == Failure::Rejected => {
                return self.claim_alone_from_now_on(&error);
            }
            RequestOutcome::Answered(Err(panic)) => return drop(store_panicked(panic)),
            RequestOutcome::Answered(Ok(_)) | RequestOutcome::NoAnswer | RequestOutcome::NoTime => {
                return;
            }
        };
        for (waiting, view) in refused.into_iter().zip(views) {
            if let Some(view) = view
                && waiting.request.is_refused_by(&view)
            {
                waiting.answer(ClaimAnswer::Refused(view));
            }
        }
    }

    /// Gives up grouping claims in this process: only a person can change the store's mind.
    fn claim_alone_from_now_on(&self, error: &StoreError) {
        self.claims_go_alone.call_once(|| {
            tracing::warn!(
                "messages claim their keys one by one, which takes more requests, because DynamoDB \
                 rejected a request with several claims: {}",
                Chain(error)
            );
        });
    }
}
