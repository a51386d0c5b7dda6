//! Sends commits to DynamoDB.
//!
//! A commit without writes of the handler completes its record with one `PutItem` or `UpdateItem`.
//! A single write of `Claim::ByVersion` is a plain request, too.
//! Any other commit is a `TransactWriteItems` request, in which the record's write comes before the
//! handler's writes. A combined commit puts the writes of several messages into one such request.

use aws_sdk_dynamodb::error::ProvideErrorMetadata;
use aws_sdk_dynamodb::operation::transact_write_items::TransactWriteItemsError;
use aws_sdk_dynamodb::operation::transact_write_items::builders::TransactWriteItemsFluentBuilder;
use aws_sdk_dynamodb::types::{
    Put, ReturnValuesOnConditionCheckFailure, TransactWriteItem, Update,
};

use super::expressions::CompletingWrite;
use super::plain::PlainAnswer;
use super::{DynamoDbStore, classify};
use crate::protocol::answer::{
    Cancellation, CommitAnswer, Failure, GroupAnswer, StoreError, WriteResult,
};
use crate::protocol::request::{CommitRequest, Completion, GroupRequest};
use crate::transaction::Write;

impl DynamoDbStore {
    /// Completes a record without a transaction, for a commit that has no other writes.
    pub(super) async fn complete_alone(&self, completion: &Completion) -> CommitAnswer {
        let action = match self.completing_action(completion) {
            Ok(action) => action,
            Err(error) => return CommitAnswer::Failed(error),
        };
        match self
            .send_plain(action, || self.record_context("completing the record"))
            .await
        {
            PlainAnswer::Applied => CommitAnswer::Committed,
            PlainAnswer::ConditionFailed(stored) => {
                CommitAnswer::RecordRefused(self.parse_record(stored.as_ref()))
            }
            PlainAnswer::Impossible(error) => CommitAnswer::Impossible { write: None, error },
            PlainAnswer::Failed(error) => CommitAnswer::Failed(error),
        }
    }

    /// Sends the only write of a commit without a transaction, for `Claim::ByVersion`.
    pub(super) async fn write_alone(&self, request: &CommitRequest, write: &Write) -> CommitAnswer {
        match self
            .send_plain(write.action().clone(), || self.commit_context([request]))
            .await
        {
            PlainAnswer::Applied => CommitAnswer::Committed,
            PlainAnswer::ConditionFailed(stored) => CommitAnswer::Canceled(Cancellation {
                record: None,
                writes: vec![WriteResult::False(stored)],
            }),
            PlainAnswer::Impossible(error) => CommitAnswer::Impossible {
                write: Some(0),
                error,
            },
            PlainAnswer::Failed(error) => CommitAnswer::Failed(error),
        }
    }

    /// Builds the write that completes a record, for a transaction or alone.
    fn completing_action(&self, completion: &Completion) -> Result<TransactWriteItem, StoreError> {
        let action = TransactWriteItem::builder();
        let all_old = ReturnValuesOnConditionCheckFailure::AllOld;
        let built = match self.layout.completing_write(completion) {
            CompletingWrite::Update {
                key,
                update,
                condition,
            } => Update::builder()
                .table_name(&self.layout.table)
                .set_key(Some(key))
                .update_expression(update.text)
                .condition_expression(condition)
                .set_expression_attribute_names(Some(update.names))
                .set_expression_attribute_values(Some(update.values))
                .return_values_on_condition_check_failure(all_old)
                .build()
                .map(|update| action.update(update)),
            CompletingWrite::Put { item, condition } => Put::builder()
                .table_name(&self.layout.table)
                .set_item(Some(item))
                .condition_expression(condition.text)
                .set_expression_attribute_names(Some(condition.names))
                .set_expression_attribute_values(Some(condition.values))
                .return_values_on_condition_check_failure(all_old)
                .build()
                .map(|put| action.put(put)),
        };
        built.map(|action| action.build()).map_err(|error| {
            StoreError::new(Failure::Rejected, "the record's write could not be built")
                .with_source(error)
        })
    }

    /// Sends one message's commit as a `TransactWriteItems` request. If DynamoDB cancels it, the
    /// answer says why, such as a failed condition of the record or of the handler's writes.
    pub(super) async fn transact(&self, request: &CommitRequest) -> CommitAnswer {
        let mut actions = Vec::with_capacity(request.writes.len() + 1);
        if let Err(error) = self.add_actions(&mut actions, request) {
            return CommitAnswer::Failed(error);
        }
        let token = &request.client_token;
        let Err(error) = self.transaction(actions, token).send().await else {
            return CommitAnswer::Committed;
        };
        let whole = || classify::store_error(&self.commit_context([request]), &error);
        if let Some(TransactWriteItemsError::TransactionCanceledException(canceled)) =
            error.as_service_error()
            && let reasons = canceled.cancellation_reasons()
            && classify::has_cause(reasons)
            && let Some(answer) =
                classify::canceled(reasons, request, &self.layout, || Some(whole()))
        {
            return answer;
        }
        match error.code() {
            Some("IdempotentParameterMismatchException") => CommitAnswer::TokenReused(whole()),
            _ if classify::is_impossible(&error) => CommitAnswer::Impossible {
                write: None,
                error: whole(),
            },
            _ => CommitAnswer::Failed(whole()),
        }
    }

    /// Sends the commits of several messages as one `TransactWriteItems` request. If DynamoDB
    /// cancels it, the answer says which commits caused that, as far as DynamoDB's reasons show it.
    pub(super) async fn transact_group(&self, request: &GroupRequest) -> GroupAnswer {
        let counts = request.commits.iter().map(|commit| commit.writes.len() + 1);
        let mut actions = Vec::with_capacity(counts.sum());
        for commit in &request.commits {
            if let Err(error) = self.add_actions(&mut actions, commit) {
                return GroupAnswer::Undecided(error);
            }
        }
        let token = &request.client_token;
        let Err(error) = self.transaction(actions, token).send().await else {
            return GroupAnswer::Committed;
        };
        if let Some(TransactWriteItemsError::TransactionCanceledException(canceled)) =
            error.as_service_error()
        {
            let reasons = canceled.cancellation_reasons();
            let commits = &request.commits;
            if let Some(answers) = classify::canceled_group(reasons, commits, &self.layout) {
                return GroupAnswer::Canceled(answers);
            }
            // Nothing was written. Each message now commits on its own, which shows whose writes
            // have caused the cancellation.
            let error = "the transaction was canceled, and its reasons name no message";
            return GroupAnswer::Undecided(StoreError::new(Failure::Unclassified, error));
        }
        let commits = request.commits.iter().map(|commit| &**commit);
        let error = classify::store_error(&self.commit_context(commits), &error);
        match error.failure() {
            Failure::Rejected => GroupAnswer::Undecided(error),
            _ => GroupAnswer::Failed(error),
        }
    }

    /// Adds the record's write and the handler's writes of one commit. They share a transaction, so
    /// that all of them are applied or none (I3).
    fn add_actions(
        &self,
        actions: &mut Vec<TransactWriteItem>,
        request: &CommitRequest,
    ) -> Result<(), StoreError> {
        if let Some(completion) = &request.completion {
            actions.push(self.completing_action(completion)?);
        }
        actions.extend(request.writes.iter().map(|write| write.action().clone()));
        Ok(())
    }

    fn transaction(
        &self,
        actions: Vec<TransactWriteItem>,
        client_token: &str,
    ) -> TransactWriteItemsFluentBuilder {
        self.client
            .transact_write_items()
            .set_transact_items(Some(actions))
            .client_request_token(client_token)
    }
}
