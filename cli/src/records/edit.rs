//! The write by which `forget --step` and `resolve` change the steps of an unfinished record.

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::operation::update_item::UpdateItemError;
use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::store::{Record, StepResults};

use super::delete::if_unchanged;
use super::read;
use crate::clients::store;
use crate::failure::{Failure, cannot};

/// What to tell the user if [`replace_steps`] returns `false`.
pub(super) const CHANGED: &str = "has changed since it was read. Check with `show` whether it \
    still needs your change";

/// Stores these steps, unless the record has changed since it was read. Returns whether the record
/// now has exactly these steps.
pub(super) async fn replace_steps(
    client: &Client,
    table: &str,
    id: &str,
    record: &Record,
    steps: &StepResults,
) -> Result<bool, Failure> {
    let unchanged = if_unchanged(table, id, record)?;
    // Another operator may have replaced a result, which leaves the number of steps as it is.
    let condition = unchanged
        .condition_expression
        .map(|of_attempts| of_attempts + " AND #steps = :old");
    let request = client
        .update_item()
        .table_name(table)
        .set_key(Some(unchanged.key))
        .set_condition_expression(condition)
        .set_expression_attribute_names(unchanged.expression_attribute_names)
        .set_expression_attribute_values(unchanged.expression_attribute_values)
        // An attempt whose lease has ended may only be stalled. With its token in the record, it
        // could still commit what it has decided by the old steps.
        .update_expression("SET #steps = :new REMOVE #t")
        .expression_attribute_values(":old", attribute(&record.steps))
        .expression_attribute_values(":new", attribute(steps));
    let Err(error) = request.send().await else {
        return Ok(true);
    };

    // After a lost reply, the SDK sends the request again. So even a failed condition can follow a
    // write that was applied.
    let in_doubt = |why| {
        Failure::new(format!(
            "{why}; it may have been changed: check with `show`"
        ))
    };
    let answer = error.as_service_error();
    if answer.is_some_and(UpdateItemError::is_conditional_check_failed_exception) {
        let found = read(&store(client.clone(), table), id)
            .await
            .map_err(in_doubt)?;
        return Ok(found.is_some_and(|record| record.steps == *steps));
    }
    let why = cannot(format!("change the record {id}"))(error);
    Err(if why.is_denial() { why } else { in_doubt(why) })
}

fn attribute(steps: &StepResults) -> AttributeValue {
    let entries = steps
        .iter()
        .map(|(name, json)| (name.clone(), AttributeValue::S(json.clone())));
    AttributeValue::M(entries.collect())
}
