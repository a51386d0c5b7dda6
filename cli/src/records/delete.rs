//! The deletion of records that are still as they were read.

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::operation::delete_item::DeleteItemError;
use aws_sdk_dynamodb::operation::transact_write_items::TransactWriteItemsError;
use aws_sdk_dynamodb::types::{AttributeValue, Delete, TransactWriteItem};
use lambda_idempotency::internal::Record;

use super::{EXPIRATION, ID, LEASE, STATUS, STEPS, TOKEN};
use crate::failure::{Failure, cannot};
use crate::record_id::RecordId;

/// Deletes all of these records, or none if an attempt has touched one since it was read. Returns
/// whether it did.
pub(super) async fn delete(
    client: &Client,
    table: &str,
    records: &[(&RecordId, &Record)],
) -> Result<bool, Failure> {
    let ids = Vec::from_iter(records.iter().map(|(id, _)| id.as_str())).join(" and ");
    let action = format!("delete the record {ids}");
    let deletes = records
        .iter()
        .map(|(id, record)| if_unchanged(table, id, record));
    let end = match <[Delete; 1]>::try_from(deletes.collect::<Result<Vec<_>, _>>()?) {
        Ok([only]) => {
            let request = client
                .delete_item()
                .table_name(only.table_name)
                .set_key(Some(only.key))
                .set_condition_expression(only.condition_expression)
                .set_expression_attribute_names(only.expression_attribute_names)
                .set_expression_attribute_values(only.expression_attribute_values);
            match request.send().await {
                Err(error)
                    if error
                        .as_service_error()
                        .is_some_and(DeleteItemError::is_conditional_check_failed_exception) =>
                {
                    return Ok(false);
                }
                end => end.map(drop).map_err(cannot(action)),
            }
        }
        Err(all) => {
            let actions = all
                .into_iter()
                .map(|delete| TransactWriteItem::builder().delete(delete).build());
            let request = client
                .transact_write_items()
                .set_transact_items(Some(actions.collect()));
            match request.send().await {
                Err(error) if error.as_service_error().is_some_and(has_met_a_change) => {
                    return Ok(false);
                }
                end => end.map(drop).map_err(cannot(action)),
            }
        }
    };
    // After any error but a denial, the record may be gone. The error may answer a retry of a
    // request that was already applied.
    end.map(|()| true).map_err(|why| {
        if why.is_denial() {
            why
        } else {
            Failure::new(format!(
                "{why}; it may have been deleted: check with `show`"
            ))
        }
    })
}

pub(super) fn has_met_a_change(error: &TransactWriteItemsError) -> bool {
    let TransactWriteItemsError::TransactionCanceledException(canceled) = error else {
        return false;
    };
    let mut codes = canceled
        .cancellation_reasons()
        .iter()
        .map(|reason| reason.code());
    codes.any(|code| code == Some("ConditionalCheckFailed"))
}

/// Returns the deletion of a record, on the condition that no attempt has touched it since it was
/// read.
pub(super) fn if_unchanged(table: &str, id: &RecordId, record: &Record) -> Result<Delete, Failure> {
    let text = |text: &str| AttributeValue::S(text.to_owned());
    let mut request = Delete::builder()
        .table_name(table)
        .key(ID, text(id.as_str()))
        .expression_attribute_names("#s", STATUS)
        .expression_attribute_names("#t", TOKEN)
        .expression_attribute_names("#l", LEASE)
        .expression_attribute_names("#steps", STEPS)
        .expression_attribute_values(":steps", AttributeValue::N(record.steps.len().to_string()))
        .expression_attribute_values(":s", text(record.status.as_str()));
    // Saving the result of a step changes neither token nor lease, so the number of steps is
    // compared, too.
    let mut condition =
        "#s = :s AND (attribute_not_exists(#steps) OR size(#steps) = :steps)".to_owned();
    match &record.token {
        Some(token) => {
            request = request.expression_attribute_values(":t", text(token.as_str()));
            condition += " AND #t = :t";
        }
        None => condition += " AND attribute_not_exists(#t)",
    }
    match record.lease {
        Some(lease) => {
            let millis = AttributeValue::N(lease.as_millis().to_string());
            request = request.expression_attribute_values(":l", millis);
            condition += " AND #l = :l";
        }
        None => condition += " AND attribute_not_exists(#l)",
    }
    // A released record has neither token nor lease. Each claim changes its expiration, so
    // comparing that detects an attempt in between.
    if let Some(end) = record.expiration {
        request = request
            .expression_attribute_names("#e", EXPIRATION)
            .expression_attribute_values(":e", AttributeValue::N(end.to_string()));
        condition += " AND #e = :e";
    }
    let request = request.condition_expression(condition).build();
    request.map_err(|error| Failure::new(format!("can't delete the record {id}: {error}")))
}
