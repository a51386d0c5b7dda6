//! The write by which `forget --step`, `resolve` and `reconcile` change the steps of a record.

use std::time::SystemTime;

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::operation::update_item::UpdateItemError;
use aws_sdk_dynamodb::types::{AttributeValue, Update};
use lambda_idempotency::internal::{Moment, Record, Status, StepResults};

use super::delete::if_unchanged;
use super::read;
use crate::clients::store;
use crate::failure::{Failure, cannot};
use crate::record_id::RecordId;

/// What to tell the user if [`replace_steps`] returns `false`.
pub(crate) const CHANGED: &str = "has changed since it was read. Check with `show` whether it \
    still needs your change";

/// Stores these steps, unless the record has changed since it was read. Returns whether the record
/// now has exactly these steps.
pub(super) async fn replace_steps(
    client: &Client,
    table: &str,
    id: &RecordId,
    record: &Record,
    steps: &StepResults,
) -> Result<bool, Failure> {
    let update = update_steps(table, id, record, steps)?;
    let request = client
        .update_item()
        .table_name(update.table_name)
        .set_key(Some(update.key))
        .update_expression(update.update_expression)
        .set_condition_expression(update.condition_expression)
        .set_expression_attribute_names(update.expression_attribute_names)
        .set_expression_attribute_values(update.expression_attribute_values);
    let Err(error) = request.send().await else {
        return Ok(true);
    };

    // After a lost reply, the SDK sends the request again. So even a failed condition can follow a
    // write that was applied.
    let answer = error.as_service_error();
    if answer.is_some_and(UpdateItemError::is_conditional_check_failed_exception) {
        let found = read(&store(client.clone(), table), id)
            .await
            .map_err(in_doubt)?;
        return Ok(found.is_some_and(|record| record.steps == *steps));
    }
    Err(in_doubt(cannot(format!("change the record {id}"))(error)))
}

/// Returns the update that stores these steps, on the condition that the record is still as it was
/// read.
pub(super) fn update_steps(
    table: &str,
    id: &RecordId,
    record: &Record,
    steps: &StepResults,
) -> Result<Update, Failure> {
    let unchanged = if_unchanged(table, id, record)?;
    // Another operator may have replaced a result, which leaves the number of steps as it is.
    let same_steps = if record.steps.is_empty() {
        " AND (attribute_not_exists(#steps) OR #steps = :old)"
    } else {
        " AND #steps = :old"
    };
    let condition = unchanged
        .condition_expression
        .map(|no_attempt| no_attempt + same_steps);
    // An attempt whose lease has ended may only be stalled. With its token in the record, it could
    // still commit what it has decided by the old steps. The token of a parked record stays,
    // because it tells an attempt that has lost its reply that the commit was its own.
    let expression = match record.status {
        Status::Completed => "SET #steps = :new",
        _ => "SET #steps = :new REMOVE #t",
    };
    Update::builder()
        .table_name(table)
        .set_key(Some(unchanged.key))
        .update_expression(expression)
        .set_condition_expression(condition)
        .set_expression_attribute_names(unchanged.expression_attribute_names)
        .set_expression_attribute_values(unchanged.expression_attribute_values)
        .expression_attribute_values(":old", attribute(&record.steps))
        .expression_attribute_values(":new", attribute(steps))
        .build()
        .map_err(|error| Failure::new(format!("can't change the record {id}: {error}")))
}

/// Returns the steps of a record with one more result.
pub(crate) fn with_result(record: &Record, name: &str, result: &str) -> StepResults {
    let mut steps = record.steps.clone();
    steps.insert(name.to_owned(), result.to_owned());
    steps
}

/// Returns the steps of a record in which each step without a result may call again from now on.
pub(crate) fn with_new_windows(record: &Record) -> StepResults {
    let mut record = record.clone();
    record.allow_calls_again(Moment::at(SystemTime::now()));
    record.steps
}

/// Adds to the failure of a write that it may have been applied, unless it was denied.
pub(super) fn in_doubt(why: Failure) -> Failure {
    if why.is_denial() {
        return why;
    }
    Failure::new(format!(
        "{why}; it may have been changed: check with `show`"
    ))
}

/// Returns a function for `map_err` that adds how many records the command has already changed.
pub(crate) fn after_changes(count: usize) -> impl FnOnce(Failure) -> Failure {
    move |why| Failure::new(format!("{why}; {count} records were changed before"))
}

fn attribute(steps: &StepResults) -> AttributeValue {
    let entries = steps
        .iter()
        .map(|(name, json)| (name.clone(), AttributeValue::S(json.clone())));
    AttributeValue::M(entries.collect())
}
