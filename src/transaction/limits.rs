//! Checks a transaction against DynamoDB's limits before anything is sent.
//!
//! The [limits] are 100 actions and 4 MB per transaction, 400 KB per item, and no item twice. The
//! idempotency record takes one of the actions.
//!
//! Sizes can only be estimated. To reject a transaction, the crate uses a lower bound that counts
//! only what DynamoDB [certainly counts][sizes], so it never rejects what DynamoDB would accept.
//!
//! [limits]: https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/Constraints.html
//! [sizes]: https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/CapacityUnitCalculations.html

use std::collections::HashSet;

use aws_sdk_dynamodb::types::AttributeValue;

use super::dynamodb_limits::{
    MAX_EXPRESSION_BYTES, MAX_ITEM_BYTES, MAX_PLACEHOLDER_BYTES, MAX_RESULT_BYTES,
    MAX_TRANSACTION_BYTES, MAX_WRITES, RECORD_OVERHEAD_BYTES,
};
use super::item::Item;
use super::item_id::{self, KeyAttributes};
use super::limit_error::{LimitError, WriteFault};
use super::values;
use super::write::{Expressions, Kind, Write, describe_write};

/// Checks the writes of one transaction against DynamoDB's limits and rules, before anything is
/// sent. If one write is at fault, the error says which. `known_keys` has the names of the key
/// attributes that the user has declared for some tables.
pub(super) fn check(writes: &[Write], known_keys: &KeyAttributes) -> Result<(), LimitError> {
    if writes.len() > MAX_WRITES {
        return Err(LimitError::TooManyWrites(writes.len()));
    }
    for (at, write) in writes.iter().enumerate() {
        check_write(write).map_err(|fault| LimitError::Write(describe_write(at, writes), fault))?;
    }
    check_total(writes, 0)?;
    check_put_keys(writes, known_keys)?;
    check_no_item_twice(writes, known_keys)
}

/// Checks one write on its own: any mistake from building it, its kind and table, its values, and
/// the sizes of its expressions and its item.
pub fn check_write(write: &Write) -> Result<(), WriteFault> {
    if let Some(error) = write.error() {
        return Err(WriteFault::Built(error.to_owned()));
    }
    if matches!(write.kind(), Kind::Empty | Kind::Ambiguous) {
        return Err(WriteFault::NotOneAction);
    }
    if write.table().is_empty() {
        return Err(WriteFault::NoTable);
    }
    check_values(write).map_err(WriteFault::Value)?;
    check_expressions(write.expressions())?;
    let bytes = item_size(write.item(), min_number_size);
    if bytes > MAX_ITEM_BYTES {
        return Err(WriteFault::ItemTooLarge(bytes));
    }
    Ok(())
}

fn check_values(write: &Write) -> Result<(), String> {
    match (write.item(), write.key()) {
        (Some(item), _) => values::check_item(item)?,
        (None, Some(key)) => values::check_key(key)?,
        (None, None) => {}
    }
    let values = write.expression_values();
    values.map_or(Ok(()), values::check_expression_values)
}

/// Checks the lengths of the expressions, and the lengths and characters of their placeholders.
fn check_expressions(expressions: Expressions<'_>) -> Result<(), WriteFault> {
    for text in expressions.update.into_iter().chain(expressions.condition) {
        if text.len() > MAX_EXPRESSION_BYTES {
            return Err(WriteFault::ExpressionTooLong(text.len()));
        }
    }
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b':' | b'#');
    let name_placeholders = expressions.names.into_iter().flat_map(|names| names.keys());
    for placeholder in name_placeholders.chain(expressions.values.into_iter().flat_map(Item::keys))
    {
        if placeholder.len() > MAX_PLACEHOLDER_BYTES || !placeholder.bytes().all(is_allowed) {
            return Err(WriteFault::Placeholder(placeholder.clone()));
        }
    }
    Ok(())
}

/// Checks that the result fits into the idempotency record, and that the result and the writes
/// together fit into one transaction.
pub(super) fn check_result(json: &str, writes: &[Write]) -> Result<(), LimitError> {
    if json.len() > MAX_RESULT_BYTES {
        return Err(LimitError::ResultTooLarge(json.len()));
    }
    check_total(writes, json.len())
}

/// Returns whether these attributes and the usual attributes of an idempotency record are likely to
/// fit into one item.
pub(crate) fn may_fit_record(attributes: &Item) -> bool {
    item_size(Some(attributes), min_number_size) + RECORD_OVERHEAD_BYTES <= MAX_ITEM_BYTES
}

/// Checks the total size of the writes and the result. For an update only the key is counted,
/// because the size of the updated item is unknown here.
fn check_total(writes: &[Write], result_bytes: usize) -> Result<(), LimitError> {
    let sizes = writes.iter().map(|write| {
        let item_or_key = write.item().or(write.key());
        item_size(item_or_key, min_number_size)
    });
    let total = result_bytes + sizes.sum::<usize>();
    if total > MAX_TRANSACTION_BYTES {
        return Err(LimitError::TransactionTooLarge(total));
    }
    Ok(())
}

/// Returns an upper bound of the bytes of these writes, for packing several commits into one
/// transaction.
pub(crate) fn max_writes_size(writes: &[Write]) -> usize {
    writes
        .iter()
        .map(|write| {
            item_size(write.item().or(write.key()), max_number_size)
                + item_size(write.expression_values(), max_number_size)
        })
        .sum()
}

/// Checks that the item of each put has valid key attributes, if the names of its table's key
/// attributes are known.
fn check_put_keys(writes: &[Write], known_keys: &KeyAttributes) -> Result<(), LimitError> {
    for (at, write) in writes.iter().enumerate() {
        let Some(item) = write.item() else { continue };
        for name in item_id::key_attributes(write.table(), writes, known_keys) {
            let checked = match item.get(name) {
                Some(value) => values::check_key_attribute(name, value).map_err(WriteFault::Value),
                None => Err(WriteFault::MissingKeyAttribute(name.to_owned())),
            };
            checked.map_err(|fault| LimitError::Write(describe_write(at, writes), fault))?;
        }
    }
    Ok(())
}

fn check_no_item_twice(writes: &[Write], known_keys: &KeyAttributes) -> Result<(), LimitError> {
    if writes.len() < 2 {
        return Ok(());
    }
    let mut written = HashSet::new();
    for (at, item) in item_id::touched(writes, known_keys).into_iter().enumerate() {
        if item.is_some_and(|item| !written.insert(item)) {
            return Err(LimitError::SameItemTwice(describe_write(at, writes)));
        }
    }
    Ok(())
}

/// Estimates the size of an item. `number` estimates the size of one number, and so decides whether
/// the result is a lower or an upper bound.
fn item_size(item: Option<&Item>, number: fn(&str) -> usize) -> usize {
    item.into_iter()
        .flatten()
        .map(|(name, value)| name.len() + value_size(value, number))
        .sum()
}

fn value_size(value: &AttributeValue, number: fn(&str) -> usize) -> usize {
    match value {
        AttributeValue::S(text) => text.len(),
        AttributeValue::N(text) => number(text),
        AttributeValue::B(bytes) => bytes.as_ref().len(),
        AttributeValue::Bool(_) | AttributeValue::Null(_) => 1,
        AttributeValue::Ss(texts) => texts.iter().map(String::len).sum(),
        AttributeValue::Ns(numbers) => numbers.iter().map(|text| number(text)).sum(),
        AttributeValue::Bs(all) => all.iter().map(|bytes| bytes.as_ref().len()).sum(),
        AttributeValue::L(values) => {
            let values = values.iter().map(|value| 1 + value_size(value, number));
            3 + values.sum::<usize>()
        }
        AttributeValue::M(members) => 3 + members.len() + item_size(Some(members), number),
        _ => 0,
    }
}

/// Returns a lower bound of the size of a number. DynamoDB counts one byte, plus one for every two
/// significant digits. Zero has no significant digit, and every other number has at least one.
fn min_number_size(text: &str) -> usize {
    let mut coefficient = text.bytes().take_while(|byte| !matches!(byte, b'e' | b'E'));
    if coefficient.any(|byte| matches!(byte, b'1'..=b'9')) {
        2
    } else {
        1
    }
}

/// Returns an upper bound of the size of a number: one byte, one more for the sign, and half a byte
/// for each digit, rounded up on each side of the point.
fn max_number_size(text: &str) -> usize {
    text.len() / 2 + 3
}
