//! Checks for attribute values that DynamoDB rejects in every table, such as an empty set or a
//! number with too many digits.
//!
//! The rules come from DynamoDB's [data types] and [limits]. A borderline value passes, so that
//! nothing is rejected here that DynamoDB would accept.
//!
//! [data types]: https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/HowItWorks.NamingRulesDataTypes.html
//! [limits]: https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/Constraints.html

use std::collections::HashSet;
use std::hash::Hash;

use aws_sdk_dynamodb::types::AttributeValue;

use super::item::Item;
use crate::json::Exact;

/// The deepest nesting of lists and maps in an attribute of an item, or in a value of an expression.
const MAX_NESTING: usize = 31;

/// The size limit of a partition key. Sort keys have a lower limit, but the crate does not know
/// which attribute is the sort key, so DynamoDB has to check that.
const MAX_KEY_BYTES: usize = 2048;

const MAX_SIGNIFICANT_DIGITS: usize = 38;

/// The range of numbers that DynamoDB can store. If a number other than zero is written as
/// `0.digits * 10^p`, then `p` has to be in this range.
const POWERS: std::ops::RangeInclusive<i128> = -129..=126;

/// Checks that an item has no attribute name or value that DynamoDB rejects. The error says which
/// attribute is wrong, and why.
pub(crate) fn check_item(item: &Item) -> Result<(), String> {
    check(item, "attribute")
}

/// Checks that DynamoDB accepts the values of an expression's placeholders, such as `:n`. The error
/// says which value is wrong, and why.
pub(crate) fn check_expression_values(values: &Item) -> Result<(), String> {
    check(values, "value")
}

/// Checks that the primary key of an update, delete or condition check has one or two attributes,
/// and that each is valid in a key.
pub(crate) fn check_key(key: &Item) -> Result<(), String> {
    match key.len() {
        0 => return Err("its key has no attributes; give it the partition key".to_owned()),
        1 | 2 => {}
        many => {
            return Err(format!(
                "its key has {many} attributes; a key has a partition key and at most a sort key"
            ));
        }
    }
    check_item(key)?;
    for (name, value) in key {
        check_key_attribute(name, value)?;
    }
    Ok(())
}

/// Checks that an attribute of a primary key is a number, or a string or binary value that is
/// neither empty nor too long.
pub(crate) fn check_key_attribute(name: &str, value: &AttributeValue) -> Result<(), String> {
    let bytes = match value {
        AttributeValue::S(text) => text.len(),
        AttributeValue::B(bytes) => bytes.as_ref().len(),
        AttributeValue::N(_) => return Ok(()),
        _ => {
            return Err(format!(
                "the key attribute {name:?} is not a string, a number or binary"
            ));
        }
    };
    if bytes == 0 {
        Err(format!("the key attribute {name:?} is empty"))
    } else if bytes > MAX_KEY_BYTES {
        Err(format!(
            "the key attribute {name:?} has {bytes} bytes; DynamoDB takes 2,048 in a partition key and \
             1,024 in a sort key"
        ))
    } else {
        Ok(())
    }
}

fn check(item: &Item, noun: &str) -> Result<(), String> {
    for (name, value) in item {
        if name.is_empty() {
            return Err(format!("an {noun} has an empty name"));
        }
        if let Some(fault) = fault(value, MAX_NESTING) {
            return Err(format!("the {noun} {name:?} {fault}"));
        }
    }
    Ok(())
}

/// Returns what is wrong with a value, as the end of a sentence. `nesting` is the number of further
/// levels of lists and maps that are allowed.
fn fault(value: &AttributeValue, nesting: usize) -> Option<&'static str> {
    match value {
        AttributeValue::N(number) => number_fault(number),
        AttributeValue::Ss(texts) => set_fault(texts.iter()),
        AttributeValue::Ns(numbers) => {
            let wrong = numbers.iter().find_map(|number| number_fault(number));
            wrong.or_else(|| set_fault(numbers.iter()))
        }
        AttributeValue::Bs(all) => set_fault(all.iter().map(|bytes| bytes.as_ref())),
        AttributeValue::L(values) => values.iter().find_map(|value| fault_within(value, nesting)),
        AttributeValue::M(members) => members.iter().find_map(|(name, value)| {
            if name.is_empty() {
                return Some("has a map with an empty name in it");
            }
            fault_within(value, nesting)
        }),
        _ => None,
    }
}

fn fault_within(value: &AttributeValue, nesting: usize) -> Option<&'static str> {
    match nesting.checked_sub(1) {
        Some(nesting) => fault(value, nesting),
        None => Some("is nested too deeply: DynamoDB takes 32 levels"),
    }
}

fn set_fault<T: Hash + Eq>(members: impl ExactSizeIterator<Item = T>) -> Option<&'static str> {
    let mut distinct = HashSet::with_capacity(members.len());
    let mut is_empty = true;
    for member in members {
        is_empty = false;
        if !distinct.insert(member) {
            return Some("is a set with an element twice");
        }
    }
    is_empty.then_some("is an empty set")
}

/// Returns why DynamoDB can't store this number, as the end of a sentence, or `None` if no reason
/// is found.
pub(super) fn number_fault(number: &str) -> Option<&'static str> {
    // Most numbers are short and whole.
    if (1..=MAX_SIGNIFICANT_DIGITS).contains(&number.len())
        && number.bytes().all(|byte| byte.is_ascii_digit())
    {
        return None;
    }
    let Some(exact) = Exact::parse(number) else {
        return Some("is not a number that DynamoDB can hold, such as NaN");
    };
    // Zero has no magnitude, so it passes here and DynamoDB judges its exponent.
    let (power, digits) = exact.magnitude()?;
    if digits.len() > MAX_SIGNIFICANT_DIGITS {
        Some("is a number with more than 38 significant digits")
    } else if power > *POWERS.end() {
        Some("is too large a number: DynamoDB takes less than 1E126")
    } else if power < *POWERS.start() {
        Some("is too small a number: DynamoDB takes 1E-130 and more, and zero")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_rejected_at_dynamodb_s_own_limits() {
        let nines = "9".repeat(38);
        let taken = [
            "0",
            "-0",
            "0.0",
            "0e126",
            "1",
            "-1",
            "+.5",
            "5.",
            "00042",
            "1e+2",
            "1E-130",
            "9.9E125",
            "-9.9E125",
            "0.1e126",
            "123.4500",
            "1000e-133",
            &nines,
        ];
        for number in taken {
            assert_eq!(number_fault(number), None, "{number}");
        }
        let digits = "1".repeat(39);
        let zeros = format!("1{}", "0".repeat(126));
        let rejected = [
            ("", "not a number"),
            ("NaN", "not a number"),
            ("-inf", "not a number"),
            ("1_000", "not a number"),
            (" 5", "not a number"),
            ("1.2.3", "not a number"),
            (".", "not a number"),
            ("1e", "not a number"),
            ("1e99999999999999999999", "not a number"),
            (&digits, "38"),
            ("0.00123456789012345678901234567890123456789012", "38"),
            ("1E126", "too large"),
            (&zeros, "too large"),
            ("-1e126", "too large"),
            ("1e9223372036854775807", "too large"),
            ("1E-131", "too small"),
            ("0.01e-129", "too small"),
        ];
        for (number, expected) in rejected {
            let fault = number_fault(number).unwrap_or_default();
            assert!(fault.contains(expected), "{number}: {fault}");
        }
    }
}
