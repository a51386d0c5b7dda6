//! The `Store` implementation over `Memory`, which answers each request at once.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use lambda_idempotency::internal::{
    ClaimAnswer, ClaimRequest, CommitAnswer, CommitRequest, GroupAnswer, GroupRequest, RecordView,
    ReleaseAnswer, ReleaseRequest, StepAnswer, StepRequest, Store, StoreError,
};

use super::Memory;

/// A store that answers at once, and never forgets a client token. Clones share their contents.
#[derive(Clone, Debug, Default)]
pub struct MemoryStore(Arc<Mutex<Memory>>);

impl MemoryStore {
    /// Returns its contents.
    pub fn contents(&self) -> MutexGuard<'_, Memory> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Store for MemoryStore {
    async fn claim(&self, request: &ClaimRequest) -> ClaimAnswer {
        self.contents().claim(request)
    }

    async fn claim_group(&self, requests: &[ClaimRequest]) -> Result<Vec<ClaimAnswer>, StoreError> {
        Ok(self.contents().claim_group(requests))
    }

    async fn commit(&self, request: &CommitRequest) -> CommitAnswer {
        self.contents().commit(request, Duration::ZERO, &|_| None)
    }

    async fn commit_group(&self, request: &GroupRequest) -> GroupAnswer {
        self.contents()
            .commit_group(request, Duration::ZERO, &|_| None)
    }

    async fn record_step(&self, request: &StepRequest) -> StepAnswer {
        self.contents().record_step(request)
    }

    async fn release(&self, request: &ReleaseRequest) -> ReleaseAnswer {
        self.contents().release(request)
    }

    async fn read(&self, record_id: &str) -> Result<RecordView, StoreError> {
        Ok(self.contents().view(record_id))
    }

    async fn read_group(&self, record_ids: &[&str]) -> Result<Vec<Option<RecordView>>, StoreError> {
        let views = self.contents().read_group(record_ids);
        Ok(views.into_iter().map(Some).collect())
    }
}
