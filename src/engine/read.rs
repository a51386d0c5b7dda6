//! Reads a record outside an attempt, with retries.

use std::panic::AssertUnwindSafe;

use futures_util::FutureExt as _;

use super::Engine;
use super::attempt::errors;
use super::deadlines::Deadlines;
use super::group::store_panicked;
use super::requests::{NO_ANSWER, RequestOutcome, RetryBudget};
use crate::error::Error;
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
            let view = match budget
                .call(AssertUnwindSafe(self.store.read(id)).catch_unwind())
                .await
            {
                RequestOutcome::Answered(view) => {
                    view.unwrap_or_else(|panic| Err(store_panicked(panic)))
                }
                RequestOutcome::NoAnswer | RequestOutcome::NoTime => {
                    Err(StoreError::unknown(NO_ANSWER))
                }
            };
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
            Ok(RecordView::Unreadable(problem)) => Err(errors::unreadable(&problem)),
            Err(error) => Err(errors::store_failed(
                "the record can't be read, and nothing was written",
                error,
            )),
        }
    }
}
