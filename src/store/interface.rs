//! The trait through which the engine sends its requests. Besides `DynamoDbStore`, only this
//! repository's tests and benchmarks implement it.

use std::future::Future;
use std::sync::Arc;

use crate::protocol::answer::{
    ClaimAnswer, CommitAnswer, Failure, GroupAnswer, RecordView, ReleaseAnswer, StepAnswer,
    StoreError,
};
use crate::protocol::request::{
    ClaimRequest, CommitRequest, GroupRequest, ReleaseRequest, StepRequest,
};

/// A store of records with conditional writes.
///
/// Each method sends one request and reports its result; the caller does the retrying. The same
/// request may be sent more than once, always with the same contents and tokens. A copy of it may
/// still arrive after the answer to another.
#[doc(hidden)]
pub trait Store: Send + Sync + 'static {
    /// Takes the key for one attempt, if no record exists or its retention or lease has ended.
    fn claim(&self, request: &ClaimRequest) -> impl Future<Output = ClaimAnswer> + Send;

    /// Claims the keys of several attempts in one request. Each claim succeeds or fails on its own,
    /// and succeeds only if no record exists. The answers are in the order of the requests, and a
    /// refusal need not include the record.
    ///
    /// The crate calls this method for streams and with [`group`](crate::SqsService::group). A
    /// store that does not implement it gets one claim at a time.
    fn claim_group(
        &self,
        requests: &[ClaimRequest],
    ) -> impl Future<Output = Result<Vec<ClaimAnswer>, StoreError>> + Send {
        let _ = requests;
        std::future::ready(Err(StoreError::new(
            Failure::Rejected,
            "this store does not support groups of claims",
        )))
    }

    /// Completes the record and applies the writes, all or nothing.
    fn commit(&self, request: &CommitRequest) -> impl Future<Output = CommitAnswer> + Send;

    /// Applies the commits of several messages, all or nothing. Called for streams, and with
    /// [`group`](crate::SqsService::group).
    ///
    /// A store that does not implement it commits one message at a time.
    fn commit_group(&self, request: &GroupRequest) -> impl Future<Output = GroupAnswer> + Send {
        let _ = request;
        std::future::ready(GroupAnswer::Undecided(StoreError::new(
            Failure::Rejected,
            "this store does not support group commits",
        )))
    }

    /// Saves the result of a finished step, unless the record already has a result for that step.
    /// Called only with [steps](crate::IdempotencyBuilder::strict_steps).
    ///
    /// A store that does not implement it rejects the request, and the message fails.
    fn record_step(&self, request: &StepRequest) -> impl Future<Output = StepAnswer> + Send {
        let _ = request;
        std::future::ready(StepAnswer::Failed(StoreError::new(
            Failure::Rejected,
            "this store does not support steps",
        )))
    }

    /// Releases the key after a failure, if this claim still holds it.
    fn release(&self, request: &ReleaseRequest) -> impl Future<Output = ReleaseAnswer> + Send;

    /// Reads the record with strong consistency.
    fn read(&self, record_id: &str) -> impl Future<Output = Result<RecordView, StoreError>> + Send;

    /// Reads several records with strong consistency, and returns them in the order of their ids.
    /// An entry is `None` if the store did not get to read that record, for example under
    /// throttling. Called for streams and pipes, and after [`claim_group`](Self::claim_group).
    fn read_group(
        &self,
        record_ids: &[&str],
    ) -> impl Future<Output = Result<Vec<Option<RecordView>>, StoreError>> + Send {
        let _ = record_ids;
        std::future::ready(Err(StoreError::new(
            Failure::Rejected,
            "this store does not read several records at once",
        )))
    }

    /// Returns the name or ARN of the idempotency table, if the store has one. The crate rejects a
    /// DynamoDB stream of this table, because each record that it writes would be delivered as
    /// another change.
    fn table(&self) -> Option<&str> {
        None
    }

    /// Checks that the store's own configuration can work. Called once, when building.
    ///
    /// # Errors
    ///
    /// A sentence that says what is wrong and what to write instead.
    fn check(&self) -> Result<(), String> {
        Ok(())
    }
}

impl<S: Store> Store for Arc<S> {
    fn claim(&self, request: &ClaimRequest) -> impl Future<Output = ClaimAnswer> + Send {
        S::claim(self, request)
    }

    fn claim_group(
        &self,
        requests: &[ClaimRequest],
    ) -> impl Future<Output = Result<Vec<ClaimAnswer>, StoreError>> + Send {
        S::claim_group(self, requests)
    }

    fn commit(&self, request: &CommitRequest) -> impl Future<Output = CommitAnswer> + Send {
        S::commit(self, request)
    }

    fn commit_group(&self, request: &GroupRequest) -> impl Future<Output = GroupAnswer> + Send {
        S::commit_group(self, request)
    }

    fn record_step(&self, request: &StepRequest) -> impl Future<Output = StepAnswer> + Send {
        S::record_step(self, request)
    }

    fn release(&self, request: &ReleaseRequest) -> impl Future<Output = ReleaseAnswer> + Send {
        S::release(self, request)
    }

    fn read(&self, record_id: &str) -> impl Future<Output = Result<RecordView, StoreError>> + Send {
        S::read(self, record_id)
    }

    fn read_group(
        &self,
        record_ids: &[&str],
    ) -> impl Future<Output = Result<Vec<Option<RecordView>>, StoreError>> + Send {
        S::read_group(self, record_ids)
    }

    fn table(&self) -> Option<&str> {
        S::table(self)
    }

    fn check(&self) -> Result<(), String> {
        S::check(self)
    }
}
