//! Reads a record outside an attempt, with retries.

use std::panic::AssertUnwindSafe;

use futures_util::FutureExt as _;

use super::Engine;
#[cfg(any(feature = "http", feature = "streams"))]
use super::Success;
use super::attempt::errors;
use super::deadlines::Deadlines;
use super::group::store_panicked;
use super::requests::{NO_ANSWER, RequestOutcome, RetryBudget};
use crate::error::{Error, RecordError};
use crate::store::{Record, RecordView, StoreError};

impl Engine {
    /// Reads a record, and retries for up to `max_retry_time`. A record that can't be parsed is an
    /// error and not `None`, because the caller must not act as if the key were unused.
    pub(crate) async fn read_with_retries(
        &self,
        id: &str,
        deadlines: Deadlines,
    ) -> Result<Option<Record>, Error> {
        let mut budget = RetryBudget::until(self.group_until(deadlines), self.clock.as_ref());
        let view = loop {
            let view = self.read_within(id, &budget).await;
            let may_pass = view
                .as_ref()
                .is_err_and(|error| error.failure().is_worth_retrying());
            if !may_pass || !budget.back_off().await {
                break view;
            }
        };
        match view {
            Ok(RecordView::Record(record)) => Ok(Some(record)),
            Ok(RecordView::Nothing) => Ok(None),
            Ok(RecordView::Unreadable(problem)) => Err(RecordError::Unreadable(problem).into()),
            Err(error) => Err(errors::store_failed(
                "the record can't be read, and nothing was written",
                error,
            )),
        }
    }

    /// Reads a record with one request, and returns the result for a duplicate if it is completed.
    /// Returns `None` also if the read fails.
    #[cfg(feature = "http")]
    pub(crate) async fn read_duplicate(
        &self,
        protection: &super::Protection,
        deadlines: Deadlines,
    ) -> Option<Success> {
        let budget = RetryBudget::until(self.group_until(deadlines), self.clock.as_ref());
        match self.read_within(protection.record_id()?, &budget).await {
            Ok(RecordView::Record(record)) => {
                self.duplicate(record, protection.fingerprints.to_store.as_ref())
            }
            Ok(RecordView::Nothing | RecordView::Unreadable(_)) | Err(_) => None,
        }
    }

    /// Returns the result for a duplicate if the record is completed, has not expired, and does not
    /// contradict the fingerprint.
    #[cfg(any(feature = "http", feature = "streams"))]
    pub(super) fn duplicate(
        &self,
        record: Record,
        fingerprint: Option<&crate::protocol::fingerprint::Fingerprint>,
    ) -> Option<Success> {
        let now = crate::protocol::record::Moment::at(self.clock.now());
        let is_duplicate =
            record.is_completed() && !record.is_free(now) && !record.contradicts(fingerprint);
        is_duplicate.then(|| Success::from_completed(record))
    }

    async fn read_within(
        &self,
        id: &str,
        budget: &RetryBudget<'_>,
    ) -> Result<RecordView, StoreError> {
        let read = AssertUnwindSafe(self.store.read(id)).catch_unwind();
        match budget.call(read).await {
            RequestOutcome::Answered(view) => {
                view.unwrap_or_else(|panic| Err(store_panicked(panic)))
            }
            RequestOutcome::NoAnswer | RequestOutcome::NoTime => {
                Err(StoreError::unknown(NO_ANSWER))
            }
        }
    }
}

#[cfg(any(feature = "event", feature = "http", feature = "streams"))]
impl super::Success {
    pub(crate) fn from_completed(record: Record) -> Self {
        Self::Duplicate {
            data: record.data,
            expiration: record.expiration,
        }
    }
}
