//! The items that the writes of transactions touch.

use std::collections::HashSet;

use aws_sdk_dynamodb::types::ReturnValuesOnConditionCheckFailure::AllOld;
use lambda_idempotency::Write;
use lambda_idempotency::internal::CommitRequest;

/// Returns the table and the `id` of the item that a handler's write targets.
pub fn target(write: &Write) -> (&str, &str) {
    let action = write.action();
    let id = if let Some(put) = &action.put {
        &put.item["id"]
    } else if let Some(update) = &action.update {
        &update.key["id"]
    } else if let Some(delete) = &action.delete {
        &delete.key["id"]
    } else {
        &action.condition_check.as_ref().unwrap().key["id"]
    };
    (write.table(), id.as_s().unwrap())
}

pub(super) fn has_condition(write: &Write) -> bool {
    let action = write.action();
    (action.put()).is_some_and(|put| put.condition_expression.is_some())
        || (action.update()).is_some_and(|update| update.condition_expression.is_some())
        || (action.delete()).is_some_and(|delete| delete.condition_expression.is_some())
        || action.condition_check.is_some()
}

/// Returns whether DynamoDB returns the stored item if the write's condition is false.
pub(super) fn asks_for_the_item(write: &Write) -> bool {
    let action = write.action();
    let asked = if let Some(put) = &action.put {
        put.return_values_on_condition_check_failure()
    } else if let Some(update) = &action.update {
        update.return_values_on_condition_check_failure()
    } else if let Some(delete) = &action.delete {
        delete.return_values_on_condition_check_failure()
    } else {
        let check = action.condition_check.as_ref().unwrap();
        check.return_values_on_condition_check_failure()
    };
    asked == Some(&AllOld)
}

/// Returns whether two of these commits touch the same item.
pub fn has_an_item_twice(commits: &[&CommitRequest]) -> bool {
    let mut records = HashSet::new();
    let mut items = HashSet::new();
    commits.iter().any(|commit| {
        let completion = commit.completion.as_ref();
        completion.is_some_and(|completion| !records.insert(&completion.record_id))
            || !commit
                .writes
                .iter()
                .all(|write| items.insert(target(write)))
    })
}
