//! Claims of several messages in one request.
//!
//! The request is not a transaction, so each claim succeeds or fails by itself. A claim is answered
//! here only if it would get the same answer alone. Otherwise it is dropped, and its attempt sends
//! it alone.
//!
//! The answer does not show the records that have refused claims, so one consistent `BatchGetItem`
//! reads them. A conflict, throttling or an unknown outcome is passed on as the claim's answer. If
//! DynamoDB rejects the request itself, the process stops combining claims. A claim joins at most
//! one group, so the worst case costs two more requests per group.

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
    /// Sends claims in one request, and answers the waiting attempts. If existing records have made
    /// some claims fail their condition, reads those records too. A claim that gets no answer here
    /// is sent alone by its attempt.
    pub(super) async fn claim_together(&self, mut group: Vec<WaitingClaim>, deadlines: Deadlines) {
        group.retain(|waiting| !waiting.is_gone());
        if group.len() < 2 || self.claims_go_alone.is_completed() {
            return;
        }
        let budget = RetryBudget::until(self.group_until(deadlines), self.clock.as_ref());
        let requests: Vec<ClaimRequest> = group.iter().map(|claim| claim.request.clone()).collect();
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
            // An answer is missing, and nothing tells whose. Every attempt claims alone.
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
                // The claim is sent alone. That gives a better error, and may succeed if only the
                // combined request was at fault.
                ClaimAnswer::Failed(error) if error.failure() == Failure::Rejected => {}
                answer => waiting.answer(answer),
            }
        }
        self.read_refusals(refused, &budget).await;
    }

    /// Reads the existing records that made these claims fail their condition, so that each attempt
    /// learns whether its key is completed or in progress. If a record turns out not to block its
    /// claim, the claim is sent alone.
    async fn read_refusals(&self, mut refused: Vec<WaitingClaim>, budget: &RetryBudget<'_>) {
        refused.retain(|waiting| !waiting.is_gone());
        // For one record, a claim that is sent alone is better than a read: it returns the record
        // too, and takes the key if it is free.
        if refused.len() < 2 {
            return;
        }
        let ids: Vec<&str> = refused
            .iter()
            .map(|claim| claim.request.record_id.as_str())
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

    /// Stops combining claims in this process. A rejection, such as a missing permission, lasts
    /// until a person fixes it.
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
