//! The requests to the outbox's DynamoDB table.
//!
//! `Scan` finds the rows that are due. `BatchWriteItem` deletes rows whose messages are all sent,
//! and `UpdateItem` *shrinks* a partly sent row by removing its sent messages. Another
//! `UpdateItem` notes the time of a sweep. Each request is retried with backoff after throttling, a
//! server error or a timeout, within the run's limits.

use std::collections::HashMap;
use std::error::Error as StdError;
use std::sync::Arc;

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::error::{ProvideErrorMetadata, SdkError};
use aws_sdk_dynamodb::operation::scan::ScanOutput;
use aws_sdk_dynamodb::operation::update_item::UpdateItemError;
use aws_sdk_dynamodb::types::{AttributeValue, DeleteRequest, WriteRequest};

use super::limits::SendLimits;
use super::request::{NO_ANSWER, is_overload};
use crate::engine::{RequestOutcome, RetryBudget};
use crate::error::{Error, ErrorKind};
use crate::runtime::clock::epoch_millis;
use crate::sending::entries::{NO_TIME, reason};
use crate::sending::sweep_note::SweepNote;
use crate::transaction::item::Item;

const MAX_ROWS_PER_PAGE: i32 = 1_000;

/// The number of segments in which a table of more than one page is scanned. The relay may pick its
/// first segment by the time in seconds. With a prime number, a relay on a usual schedule, such as
/// once a minute, starts at every segment sooner or later.
pub(super) const SEGMENTS: u8 = 17;

/// The most deletions of one `BatchWriteItem`.
pub(super) const MAX_DELETES: usize = 25;

/// The outbox's table, with the time limits of the function or relay that is sending its messages.
#[derive(Clone, Copy)]
pub(super) struct Table<'a> {
    pub(super) client: &'a Client,
    pub(super) name: &'a str,
    pub(super) limits: SendLimits<'a>,
}

/// Where a page of the scan starts. The default is the start of the whole table, without segments.
#[derive(Clone, Default)]
pub(super) struct ScanCursor {
    pub(super) segment: Option<u8>,
    /// The `LastEvaluatedKey` of the previous page.
    pub(super) after: Option<Item>,
}

/// The messages of one row (one transaction's item in the table) that SQS has accepted, and that
/// can therefore be removed from the table.
pub(super) struct SentMessages {
    pub(super) row: Arc<str>,
    pub(super) positions: Vec<String>,
}

/// One request that removes sent messages from the table.
pub(super) enum Removal {
    /// Deletes rows whose messages have all been sent.
    Delete(Vec<SentMessages>),
    /// Removes the sent messages from a row that also has unsent ones.
    Shrink(SentMessages),
}

/// Whether a successful removal needed retries, which is a sign that the table is overloaded.
#[derive(Clone, Copy)]
pub(super) enum Removed {
    AtOnce,
    AfterRetries,
}

/// Why a request to the table has failed.
pub(super) struct TableFailure {
    pub(super) reason: String,
    /// Whether the request ran out of time, as opposed to being rejected with a permanent error.
    pub(super) is_timeout: bool,
}

impl Removal {
    pub(super) fn rows(&self) -> &[SentMessages] {
        match self {
            Self::Delete(rows) => rows,
            Self::Shrink(row) => std::slice::from_ref(row),
        }
    }
}

impl Table<'_> {
    /// Reads one page of the rows whose time `due` has passed, so that the relay may send them
    /// (O6). `is_later_pass` says that this invocation has read the table before, and makes the
    /// read strongly consistent.
    ///
    /// Returns `None` if the relay's time ends during any page but the very first, which is normal
    /// for a large table. It is an error if the first page can't be read, or if a page has been
    /// failing for a whole `request_timeout`.
    pub(super) async fn scan(
        self,
        cursor: ScanCursor,
        is_later_pass: bool,
    ) -> Result<Option<ScanOutput>, Error> {
        let began = self.limits.clock.now();
        let now = epoch_millis(began);
        let request = self
            .client
            .scan()
            .table_name(self.name)
            .limit(MAX_ROWS_PER_PAGE)
            // O6. An eventually consistent read could return messages that this run has already
            // removed, and they would be sent again.
            .set_consistent_read(is_later_pass.then_some(true))
            .set_segment(cursor.segment.map(i32::from))
            .set_total_segments(cursor.segment.map(|_| SEGMENTS.into()))
            .set_exclusive_start_key(cursor.after)
            // O5. Unlike `due < :now`, this also finds a row whose `due` is missing or is not a
            // number, for example after someone has edited the row by hand.
            .filter_expression("NOT due >= :now")
            .expression_attribute_values(":now", AttributeValue::N(now.to_string()));
        let mut budget = self.limits.budget(self.limits.last_start);
        let is_later_page = is_later_pass || cursor.segment.is_some();
        match self.retry(&mut budget, || request.clone().send()).await {
            Ok(page) => Ok(Some(page)),
            Err(failure)
                if failure.is_timeout
                    && is_later_page
                    && self.limits.since(began) < self.limits.request_timeout =>
            {
                Ok(None)
            }
            Err(failure) => Err(self.scan_error(&failure.reason)),
        }
    }

    /// Notes that a relay runs now (O7). Fails if DynamoDB rejects that permanently, because
    /// senders would stop. A timeout is only logged, since the next sweep tries again.
    pub(super) async fn note_sweep(self) -> Result<(), Error> {
        let now = epoch_millis(self.limits.clock.now());
        let request = self
            .client
            .update_item()
            .table_name(self.name)
            .key("id", AttributeValue::S(SweepNote::ID.to_owned()))
            .update_expression("SET #swept = :now")
            .expression_attribute_names("#swept", SweepNote::SWEPT_AT)
            .expression_attribute_values(":now", AttributeValue::N(now.to_string()));
        let budget = self.limits.budget(self.limits.last_start);
        let mut budget = budget.at_most(self.limits.request_timeout);
        let Err(failure) = self.retry(&mut budget, || request.clone().send()).await else {
            return Ok(());
        };
        let text = format!(
            "the relay could not note its run in the outbox {:?}, so senders may report that no relay \
             runs: {}. If this keeps happening, check that the relay's role has dynamodb:UpdateItem on \
             that table. More: docs/outbox.md#if-no-relay-runs",
            self.name, failure.reason
        );
        if !failure.is_timeout {
            return Err(Error::new(ErrorKind::Store, text));
        }
        tracing::warn!("{text}");
        Ok(())
    }

    pub(super) async fn remove(&self, removal: &Removal) -> Result<Removed, TableFailure> {
        let requests = match removal {
            Removal::Delete(rows) => self.delete(rows).await?,
            Removal::Shrink(row) => self.shrink(row).await?,
        };
        Ok(match requests {
            1 => Removed::AtOnce,
            _ => Removed::AfterRetries,
        })
    }

    /// Deletes rows, and returns the number of requests that this took.
    async fn delete(&self, rows: &[SentMessages]) -> Result<usize, TableFailure> {
        let deletes = rows.iter().map(|sent| {
            let delete = DeleteRequest::builder().key("id", row_key(sent)).build();
            WriteRequest::builder()
                .set_delete_request(delete.ok())
                .build()
        });
        let mut left = HashMap::from([(self.name.to_owned(), deletes.collect())]);
        let mut count = rows.len();
        let mut requests = 0;
        let mut budget = self.limits.budget(self.limits.remove_until);
        loop {
            let request = self.client.batch_write_item().set_request_items(Some(left));
            let send = || {
                requests += 1;
                request.clone().send()
            };
            left = self
                .retry(&mut budget, send)
                .await?
                .unprocessed_items
                .unwrap_or_default();
            match left.values().map(Vec::len).sum() {
                0 => return Ok(requests),
                // DynamoDB has deleted some of the rows, so the rest get a new retry budget.
                fewer if fewer < count => {
                    count = fewer;
                    budget = self.limits.budget(self.limits.remove_until);
                }
                _ => {}
            }
            if !budget.back_off().await {
                return Err(TableFailure {
                    reason: "DynamoDB leaves them unprocessed".to_owned(),
                    is_timeout: true,
                });
            }
        }
    }

    /// Removes the sent messages from a row, and returns the number of requests that this took.
    ///
    /// It removes them by position instead of writing the row again, because another sender may
    /// have removed other messages of the row in the meantime (O2).
    async fn shrink(&self, sent: &SentMessages) -> Result<usize, TableFailure> {
        let mut request = self
            .client
            .update_item()
            .table_name(self.name)
            .key("id", row_key(sent));
        let mut paths = Vec::new();
        for (number, position) in sent.positions.iter().enumerate() {
            request = request.expression_attribute_names(format!("#m{number}"), position);
            paths.push(format!("messages.#m{number}"));
        }
        let request = request
            .update_expression(format!("REMOVE {}", paths.join(", ")))
            // O5. Another sender may have deleted the row. Without this condition, the update could
            // create an incomplete item in its place.
            .condition_expression("attribute_exists(id)");
        let is_gone = UpdateItemError::is_conditional_check_failed_exception;
        let mut requests = 0;
        let send = || {
            requests += 1;
            async {
                match request.clone().send().await {
                    Err(error) if !error.as_service_error().is_some_and(is_gone) => Err(error),
                    _ => Ok(()),
                }
            }
        };
        self.retry(&mut self.limits.budget(self.limits.remove_until), send)
            .await?;
        Ok(requests)
    }

    /// Sends a request until it succeeds, DynamoDB rejects it with a permanent error, or the budget
    /// is used up.
    async fn retry<T, E, F>(
        &self,
        budget: &mut RetryBudget<'_>,
        mut send: impl FnMut() -> F,
    ) -> Result<T, TableFailure>
    where
        E: ProvideErrorMetadata + StdError + Send + Sync + 'static,
        F: Future<Output = Result<T, SdkError<E>>>,
    {
        let mut failure = TableFailure {
            reason: NO_TIME.to_owned(),
            is_timeout: true,
        };
        loop {
            match budget
                .at_most(self.limits.request_timeout)
                .call(Box::pin(send()))
                .await
            {
                RequestOutcome::Answered(Ok(answer)) => return Ok(answer),
                RequestOutcome::Answered(Err(error)) => {
                    failure.reason = reason(&error);
                    failure.is_timeout = error.as_service_error().is_none() || is_overload(&error);
                }
                RequestOutcome::NoAnswer if failure.reason == NO_TIME => {
                    NO_ANSWER.clone_into(&mut failure.reason)
                }
                // Keep the reason that is already noted. An earlier error of DynamoDB explains more
                // than a timeout.
                RequestOutcome::NoAnswer | RequestOutcome::NoTime => {}
            }
            if !(failure.is_timeout && budget.back_off().await) {
                return Err(failure);
            }
        }
    }

    fn scan_error(&self, reason: &str) -> Error {
        let text = format!(
            "the outbox {:?} can't be read, so its messages wait: {reason}. If this keeps \
             happening, check the table's name and capacity, the relay's timeout, and that the \
             relay's role has dynamodb:Scan",
            self.name
        );
        Error::new(ErrorKind::Store, text)
    }

    pub(super) fn removal_error(&self, reason: &str) -> Error {
        let text = format!(
            "sent messages can't be removed from the outbox {:?}, so the relay sends them again: \
             {reason}. If this keeps happening, check the table's capacity, that its only key is \
             `id`, and that the role has dynamodb:BatchWriteItem and UpdateItem",
            self.name
        );
        Error::new(ErrorKind::Store, text)
    }
}

fn row_key(sent: &SentMessages) -> AttributeValue {
    AttributeValue::S(sent.row.to_string())
}
