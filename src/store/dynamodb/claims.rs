//! Claims and reads the records of several messages in one request.
//!
//! `BatchWriteItem` has no conditions, so each claim is a PartiQL `INSERT`, which fails if its key
//! exists. Such a failure does not return the existing record, so the engine reads those records
//! afterward with `BatchGetItem`.

use std::collections::{HashMap, HashSet};

use aws_sdk_dynamodb::types::{
    BatchStatementError, BatchStatementErrorCodeEnum as Code, BatchStatementRequest,
    KeysAndAttributes,
};

use super::{DynamoDbStore, classify};
use crate::protocol::answer::{ClaimAnswer, Failure, RecordView, StoreError};
use crate::protocol::request::ClaimRequest;
use crate::transaction::item::Item;

const USUAL_STATEMENT_BYTES: usize = 256;

impl DynamoDbStore {
    /// Claims several keys with one `BatchExecuteStatement` request, and returns an answer for each
    /// claim. Any existing record refuses its claim, even if that record has expired.
    pub(super) async fn insert_records(
        &self,
        requests: &[ClaimRequest],
    ) -> Result<Vec<ClaimAnswer>, StoreError> {
        if self.layout.table.starts_with("arn:") {
            return Err(StoreError::new(
                Failure::Rejected,
                "a PartiQL statement can't name a table by its ARN; give the store the table's \
                 name",
            ));
        }
        let statements = requests
            .iter()
            .map(|request| insert(&self.layout.table, self.layout.claimed_item(request)))
            .collect::<Result<Vec<_>, _>>()?;
        let context = || self.record_context("claiming several messages");
        let answer = self
            .client
            .batch_execute_statement()
            .set_statements(Some(statements))
            .send()
            .await
            .map_err(|error| classify::store_error(&context(), &error))?;
        answer
            .responses()
            .iter()
            .map(|response| match response.error() {
                None => Ok(ClaimAnswer::Claimed),
                Some(error) => self.not_inserted(error),
            })
            .collect()
    }

    /// Returns the answer for a claim whose `INSERT` has failed. A missing permission affects every
    /// statement, so it is returned as an error of the whole request.
    fn not_inserted(&self, error: &BatchStatementError) -> Result<ClaimAnswer, StoreError> {
        let failed = || classify::statement_error(&self.record_context("the claim"), error);
        match error.code() {
            // DynamoDB doesn't show the existing item.
            Some(Code::DuplicateItem) => Ok(ClaimAnswer::Refused(RecordView::Nothing)),
            Some(Code::AccessDenied) => Err(failed()),
            _ => Ok(ClaimAnswer::Failed(failed())),
        }
    }

    /// Reads several records with one consistent `BatchGetItem`, and returns them in the order of
    /// `record_ids`. An entry is `None` if DynamoDB has left that key unprocessed.
    pub(super) async fn read_records(
        &self,
        record_ids: &[&str],
    ) -> Result<Vec<Option<RecordView>>, StoreError> {
        let table = &self.layout.table;
        let keys = record_ids.iter().map(|id| self.layout.key(id)).collect();
        let keys = KeysAndAttributes::builder()
            .set_keys(Some(keys))
            .consistent_read(true)
            .build()
            .map_err(|error| {
                StoreError::new(Failure::Rejected, "the read could not be built").with_source(error)
            })?;
        let answer = self
            .client
            .batch_get_item()
            .request_items(table, keys)
            .send()
            .await
            .map_err(|error| {
                classify::store_error(&self.record_context("reading records"), &error)
            })?;
        let id = self.layout.id_attribute();
        // The request has only one table. It is not looked up by name, because the response may use
        // the table's name where the request has used its ARN.
        let found = answer.responses().and_then(|tables| tables.values().next());
        let found: HashMap<&str, &Item> = found
            .into_iter()
            .flatten()
            .filter_map(|item| Some((item.get(id)?.as_s().ok()?.as_str(), item)))
            .collect();
        // DynamoDB leaves records unread if the answer gets too large, or under throttling.
        let unread = answer
            .unprocessed_keys()
            .and_then(|tables| tables.values().next());
        let unread: HashSet<&str> = unread
            .into_iter()
            .flat_map(KeysAndAttributes::keys)
            .filter_map(|key| Some(key.get(id)?.as_s().ok()?.as_str()))
            .collect();
        let views = record_ids.iter().map(|record_id| {
            let was_read = !unread.contains(record_id);
            was_read.then(|| self.parse_record(found.get(record_id).copied()))
        });
        Ok(views.collect())
    }
}

/// Returns the PartiQL `INSERT` that writes this item, and that fails if an item with its key
/// exists.
fn insert(table: &str, item: Item) -> Result<BatchStatementRequest, StoreError> {
    let mut statement = String::with_capacity(USUAL_STATEMENT_BYTES);
    statement.extend(["INSERT INTO \"", table, "\" VALUE {"]);
    let mut values = Vec::with_capacity(item.len());
    for (mut name, value) in item {
        if name.contains('\'') {
            name = name.replace('\'', "''");
        }
        let separator = if values.is_empty() { "" } else { ", " };
        statement.extend([separator, "'", &name, "': ?"]);
        values.push(value);
    }
    statement.push('}');
    BatchStatementRequest::builder()
        .statement(statement)
        .set_parameters(Some(values))
        .build()
        .map_err(|error| {
            StoreError::new(Failure::Rejected, "the claim could not be built").with_source(error)
        })
}
