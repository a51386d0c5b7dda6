//! Sends one action of a transaction as a plain `PutItem`, `UpdateItem` or `DeleteItem`, which
//! costs half the write units.

use std::error::Error as StdError;

use aws_sdk_dynamodb::config::http::HttpResponse;
use aws_sdk_dynamodb::error::{ProvideErrorMetadata, SdkError};
use aws_sdk_dynamodb::operation::delete_item::DeleteItemError;
use aws_sdk_dynamodb::operation::put_item::PutItemError;
use aws_sdk_dynamodb::operation::update_item::UpdateItemError;
use aws_sdk_dynamodb::types::TransactWriteItem;
use aws_sdk_dynamodb::types::error::ConditionalCheckFailedException;

use super::DynamoDbStore;
use super::classify::{self, RequestContext};
use crate::protocol::answer::{Failure, StoreError};
use crate::transaction::item::Item;

/// DynamoDB's answer to a plain write.
pub(super) enum PlainAnswer {
    Applied,
    /// The condition is false for this stored item, or for a missing one.
    ConditionFailed(Option<Item>),
    /// The request can never succeed.
    Impossible(StoreError),
    Failed(StoreError),
}

impl DynamoDbStore {
    /// Sends a put, an update or a delete. `context` describes the request for an error.
    pub(super) async fn send_plain<'a>(
        &self,
        action: TransactWriteItem,
        context: impl FnOnce() -> RequestContext<'a>,
    ) -> PlainAnswer {
        // The SDK's three builders have the same setters, but no common trait.
        macro_rules! send {
            ($request:expr, $write:ident, $error:ident) => {{
                let sent = $request
                    .table_name($write.table_name)
                    .set_condition_expression($write.condition_expression)
                    .set_expression_attribute_names($write.expression_attribute_names)
                    .set_expression_attribute_values($write.expression_attribute_values)
                    .set_return_values_on_condition_check_failure(
                        $write.return_values_on_condition_check_failure,
                    )
                    .send();
                answer(sent.await.map(drop), context, |error| match error {
                    $error::ConditionalCheckFailedException(exception) => Some(exception),
                    _ => None,
                })
            }};
        }
        if let Some(put) = action.put {
            let request = self.client.put_item().set_item(Some(put.item));
            send!(request, put, PutItemError)
        } else if let Some(update) = action.update {
            let request = self.client.update_item().set_key(Some(update.key));
            let request = request.update_expression(update.update_expression);
            send!(request, update, UpdateItemError)
        } else if let Some(delete) = action.delete {
            let request = self.client.delete_item().set_key(Some(delete.key));
            send!(request, delete, DeleteItemError)
        } else {
            let error = "only a put, an update or a delete can be sent without a transaction";
            PlainAnswer::Impossible(StoreError::new(Failure::Rejected, error))
        }
    }
}

/// Classifies the result of a request. `as_failed_condition` recognizes a failed condition.
fn answer<'a, E>(
    result: Result<(), SdkError<E, HttpResponse>>,
    context: impl FnOnce() -> RequestContext<'a>,
    as_failed_condition: fn(&E) -> Option<&ConditionalCheckFailedException>,
) -> PlainAnswer
where
    E: ProvideErrorMetadata + StdError + Send + Sync + 'static,
{
    let Err(error) = result else {
        return PlainAnswer::Applied;
    };
    if let Some(exception) = error.as_service_error().and_then(as_failed_condition) {
        PlainAnswer::ConditionFailed(exception.item.clone())
    } else if classify::is_impossible(&error) {
        PlainAnswer::Impossible(classify::store_error(&context(), &error))
    } else {
        PlainAnswer::Failed(classify::store_error(&context(), &error))
    }
}
