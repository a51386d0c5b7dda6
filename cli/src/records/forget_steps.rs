//! `forget --step`: removes steps from an unfinished record, so that its message can go on without
//! them.

use std::time::SystemTime;

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::operation::update_item::UpdateItemError;
use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::store::{Moment, Record};

use super::delete::if_unchanged;
use super::forget::confirm;
use super::{State, read, record_ids, steps};
use crate::args::Forget;
use crate::clients::{Clients, store};
use crate::failure::{Failure, cannot};
use crate::output::{Exit, print_line, tell};

const UNDO_LAST: &str = "note these keys, because their records will no longer show the call. If a later attempt \
    runs the step, it calls again with the same downstream key, so undo a call only when its message is completed \
    without it. More: docs/steps.md#if-a-message-is-stuck-on-a-step";

/// Removes the named steps from each record, after a question.
pub(crate) async fn forget_steps(arguments: Forget) -> Result<Exit, Failure> {
    let table = &arguments.records.table;
    let client = Clients::connect_for([table]).await?.dynamodb;
    let store = store(client.clone(), table);
    let names = arguments.step.join(", ");
    let (mut changes, mut exit) = (Vec::new(), Exit::Clean);
    for id in record_ids(&client, &arguments.records, &arguments.keys).await? {
        let record = read(&store, &id)
            .await?
            .ok_or_else(|| "no record".to_owned());
        match record.and_then(|record| Ok((without(&record, &arguments.step)?, record))) {
            Ok((changed, record)) => {
                print_line(&format!(
                    "{id}: has the steps {}; loses {names}",
                    steps(&record).join(", ")
                ))?;
                changes.push((id, record, changed));
            }
            Err(why) => {
                print_line(&format!("{id}: {why}"))?;
                exit = Exit::Wrong;
            }
        }
    }
    if changes.is_empty() {
        return Ok(exit);
    }
    tell(UNDO_LAST);
    if arguments.dry_run {
        return Ok(exit);
    }
    if !arguments.yes {
        confirm("Change", changes.len())?;
    }
    for (id, record, changed) in changes {
        if replace_steps(&client, table, &id, &record, changed).await? {
            print_line(&format!("{id}: removed {names}"))?;
        } else {
            print_line(&format!(
                "{id}: has changed since it was read; look at it with `show`, and try again"
            ))?;
            exit = Exit::Wrong;
        }
    }
    Ok(exit)
}

/// Returns the record without these steps, or the reason why it stays as it is.
fn without(record: &Record, names: &[String]) -> Result<Record, String> {
    let now = Moment::at(SystemTime::now());
    if !record.is_abandoned(now) {
        let state = State::of(record, now);
        return Err(format!(
            "kept, because it is {state}; steps are removed only while a record waits for its next attempt"
        ));
    }
    let mut changed = record.clone();
    match names.iter().find(|name| !changed.forget_step(name)) {
        Some(unknown) => Err(format!(
            "kept, because it has no step {unknown}; `show` lists its steps"
        )),
        None => Ok(changed),
    }
}

/// Stores the steps of the changed record. Returns `false` if an attempt has touched the record
/// since it was read.
async fn replace_steps(
    client: &Client,
    table: &str,
    id: &str,
    record: &Record,
    changed: Record,
) -> Result<bool, Failure> {
    let unchanged = if_unchanged(table, id, record)?;
    let entries = changed
        .steps
        .into_iter()
        .map(|(name, json)| (name, AttributeValue::S(json)));
    let request = client
        .update_item()
        .table_name(table)
        .set_key(Some(unchanged.key))
        .set_condition_expression(unchanged.condition_expression)
        .set_expression_attribute_names(unchanged.expression_attribute_names)
        .set_expression_attribute_values(unchanged.expression_attribute_values)
        .update_expression("SET #steps = :left")
        .expression_attribute_values(":left", AttributeValue::M(entries.collect()));
    match request.send().await {
        Err(error)
            if error
                .as_service_error()
                .is_some_and(UpdateItemError::is_conditional_check_failed_exception) =>
        {
            Ok(false)
        }
        end => end
            .map(|_| true)
            .map_err(cannot(format!("change the record {id}"))),
    }
}
