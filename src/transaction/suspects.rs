//! Writes that may have caused an error in which DynamoDB names no write.

use aws_sdk_dynamodb::types::AttributeValue;

use super::write::{Item, Write};

/// Returns the positions of the writes that an error of DynamoDB can mean, as far as its words tell.
pub(crate) fn suspects(said: &str, writes: &[Write]) -> Vec<usize> {
    let all = || (0..writes.len()).collect::<Vec<_>>();
    let narrowed: Vec<usize> = writes
        .iter()
        .enumerate()
        .filter(|(_, write)| may_be_meant(said, write, writes))
        .map(|(at, _)| at)
        .collect();
    if narrowed.is_empty() { all() } else { narrowed }
}

/// Returns whether an error of DynamoDB says that an item's key is not the one that its table has.
pub(crate) fn is_about_the_key(said: &str) -> bool {
    [
        "Missing the key ",
        "Type mismatch for key ",
        "key element does not match",
        "required keys was not given",
    ]
    .iter()
    .any(|words| said.contains(words))
}

fn may_be_meant(said: &str, write: &Write, writes: &[Write]) -> bool {
    let expressions = write.expressions();
    let attributes = write.item().or(write.key());
    if let Some(name) = word_after(said, "Missing the key ") {
        return attributes.is_some_and(|item| !item.contains_key(name));
    }
    if let Some(name) = word_after(said, "Type mismatch for key ") {
        return attributes.is_some_and(|item| item.contains_key(name));
    }
    if let Some(name) = word_after(said, "Type mismatch for Index Key ") {
        return expressions.update.is_some()
            || write.item().is_some_and(|item| item.contains_key(name));
    }
    if said.contains("update a secondary index key") {
        return expressions.update.is_some();
    }
    if said.contains("empty string value") || said.contains("empty binary value") {
        return attributes.is_some_and(|item| match word_after(said, "Key: ") {
            Some(name) => item.get(name).is_some_and(is_empty),
            None => has_empty(item),
        });
    }
    if said.contains("multiple operations on one item") {
        // Either the record is one of the writes, or two writes are on one table.
        return writes
            .iter()
            .filter(|other| other.table() == write.table())
            .count()
            > 1
            || !writes.iter().any(|one| {
                let on_its_table = writes.iter().filter(|other| other.table() == one.table());
                on_its_table.count() > 1
            });
    }
    if said.contains("key element does not match the schema") {
        return write.key().is_some();
    }
    if said.contains("UpdateExpression") {
        return expressions.update.is_some();
    }
    if said.contains("ConditionExpression") {
        return expressions.condition.is_some();
    }
    if said.contains("ExpressionAttributeValues") {
        return expressions.values.is_some();
    }
    if said.contains("ExpressionAttributeNames") {
        return expressions.names.is_some();
    }
    true
}

fn word_after<'s>(said: &'s str, before: &str) -> Option<&'s str> {
    let (_, after) = said.split_once(before)?;
    let word = after.split([' ', ',', ';', '(']).next()?;
    let word = word.trim_end_matches('.');
    (!word.is_empty() && word != "…").then_some(word)
}

fn has_empty(item: &Item) -> bool {
    item.values().any(is_empty)
}

fn is_empty(value: &AttributeValue) -> bool {
    match value {
        AttributeValue::S(text) => text.is_empty(),
        AttributeValue::B(bytes) => bytes.as_ref().is_empty(),
        _ => false,
    }
}
