//! The store as a trait object, so that the rest of the crate is not generic over it. [`Store`]
//! itself can't be one, because its methods return `impl Future`.

use futures_util::future::BoxFuture;

use super::{
    ClaimAnswer, ClaimRequest, CommitAnswer, CommitRequest, GroupAnswer, GroupRequest, RecordView,
    ReleaseAnswer, ReleaseRequest, StepAnswer, StepRequest, Store, StoreError,
};

/// A [`Store`] whose methods return boxed futures. The store's method is not called before the
/// future is polled, so even a panic at its start happens where the engine catches panics.
pub(crate) trait ErasedStore: Send + Sync + 'static {
    fn claim<'a>(&'a self, request: &'a ClaimRequest) -> BoxFuture<'a, ClaimAnswer>;
    fn claim_group<'a>(
        &'a self,
        requests: &'a [ClaimRequest],
    ) -> BoxFuture<'a, Result<Vec<ClaimAnswer>, StoreError>>;
    fn commit<'a>(&'a self, request: &'a CommitRequest) -> BoxFuture<'a, CommitAnswer>;
    fn commit_group<'a>(&'a self, request: &'a GroupRequest) -> BoxFuture<'a, GroupAnswer>;
    fn record_step<'a>(&'a self, request: &'a StepRequest) -> BoxFuture<'a, StepAnswer>;
    fn release<'a>(&'a self, request: &'a ReleaseRequest) -> BoxFuture<'a, ReleaseAnswer>;
    fn read<'a>(&'a self, record_id: &'a str) -> BoxFuture<'a, Result<RecordView, StoreError>>;
    fn read_group<'a>(
        &'a self,
        record_ids: &'a [&'a str],
    ) -> BoxFuture<'a, Result<Vec<Option<RecordView>>, StoreError>>;
    fn table(&self) -> Option<&str>;
}

impl<S: Store> ErasedStore for S {
    fn claim<'a>(&'a self, request: &'a ClaimRequest) -> BoxFuture<'a, ClaimAnswer> {
        Box::pin(async move { Store::claim(self, request).await })
    }

    fn claim_group<'a>(
        &'a self,
        requests: &'a [ClaimRequest],
    ) -> BoxFuture<'a, Result<Vec<ClaimAnswer>, StoreError>> {
        Box::pin(async move { Store::claim_group(self, requests).await })
    }

    fn commit<'a>(&'a self, request: &'a CommitRequest) -> BoxFuture<'a, CommitAnswer> {
        // The future has over 8 KB. With the memory allocated first, it is built in place instead of
        // being copied there, which saves up to 2 % of a message's instructions.
        let memory = Box::new_uninit();
        let commit = Box::write(memory, async move { Store::commit(self, request).await });
        Box::<dyn Future<Output = _> + Send>::into_pin(commit)
    }

    fn commit_group<'a>(&'a self, request: &'a GroupRequest) -> BoxFuture<'a, GroupAnswer> {
        Box::pin(async move { Store::commit_group(self, request).await })
    }

    fn record_step<'a>(&'a self, request: &'a StepRequest) -> BoxFuture<'a, StepAnswer> {
        Box::pin(async move { Store::record_step(self, request).await })
    }

    fn release<'a>(&'a self, request: &'a ReleaseRequest) -> BoxFuture<'a, ReleaseAnswer> {
        Box::pin(async move { Store::release(self, request).await })
    }

    fn read<'a>(&'a self, record_id: &'a str) -> BoxFuture<'a, Result<RecordView, StoreError>> {
        Box::pin(async move { Store::read(self, record_id).await })
    }

    fn read_group<'a>(
        &'a self,
        record_ids: &'a [&'a str],
    ) -> BoxFuture<'a, Result<Vec<Option<RecordView>>, StoreError>> {
        Box::pin(async move { Store::read_group(self, record_ids).await })
    }

    fn table(&self) -> Option<&str> {
        Store::table(self)
    }
}
