//! Converts between values that serde can serialize and DynamoDB's attribute values.
//!
//! `serde_dynamo` does most of the work, and this module corrects one case. `serde_json` serializes
//! a `RawValue` as a *wrapper*: a struct with one field of a private name, which holds JSON text.
//! With its feature `arbitrary_precision`, which any crate in a build can turn on, it does the same
//! with every number. `serde_dynamo` would store such a wrapper as a map, so this module replaces
//! the wrapper with the value that it stands for.

use std::collections::BTreeSet;

use aws_sdk_dynamodb::primitives::Blob;
use aws_sdk_dynamodb::types::AttributeValue;
use serde::Serialize;
use serde::de::{DeserializeOwned, Error as _};
use serde_dynamo::{Error, aws_sdk_dynamodb_1 as dynamo};

use super::item::Item;
use crate::json::{self, NUMBER, Node, RAW_VALUE};

/// Converts a struct or a map into an item.
#[doc(hidden)]
pub fn to_item(item: impl Serialize) -> Result<Item, Error> {
    match to_value(item)? {
        AttributeValue::M(item) => Ok(item),
        _ => Err(Error::custom(
            "it is not a map, as a struct with named fields is",
        )),
    }
}

pub(super) fn to_value(value: impl Serialize) -> Result<AttributeValue, Error> {
    let mut value = dynamo::to_attribute_value(value).map_err(|error| {
        if error.to_string().ends_with("128 is not supported") {
            Error::custom("it has an integer of 128 bits; wrap that in `Number`")
        } else {
            error
        }
    })?;
    unwrap_json(&mut value)?;
    Ok(value)
}

/// Converts elements into a DynamoDB set, and drops duplicates.
pub(super) fn to_set(
    elements: impl IntoIterator<Item = impl Serialize>,
) -> Result<AttributeValue, Error> {
    let mixed =
        || Error::custom("a set holds only strings, only numbers or only `serde_bytes` values");
    let mut texts = BTreeSet::new();
    let mut numbers = BTreeSet::new();
    let mut binary = BTreeSet::new();
    for element in elements {
        match to_value(element)? {
            AttributeValue::S(text) => texts.insert(text),
            AttributeValue::N(number) => numbers.insert(json::decimal(&number)),
            AttributeValue::B(bytes) => binary.insert(bytes.into_inner()),
            _ => return Err(mixed()),
        };
    }
    match (texts.len(), numbers.len(), binary.len()) {
        (_, 0, 0) => Ok(AttributeValue::Ss(texts.into_iter().collect())),
        (0, _, 0) => Ok(AttributeValue::Ns(numbers.into_iter().collect())),
        (0, 0, _) => Ok(AttributeValue::Bs(
            binary.into_iter().map(Blob::new).collect(),
        )),
        _ => Err(mixed()),
    }
}

/// Converts JSON into an attribute value without rounding its numbers. Returns `None` if a string
/// is not valid Unicode.
pub(crate) fn from_json(node: Node<'_>) -> Option<AttributeValue> {
    Some(match node {
        Node::Word("null") => AttributeValue::Null(true),
        Node::Word(word) => AttributeValue::Bool(word == "true"),
        Node::Number(number) => AttributeValue::N(number.to_owned()),
        Node::Text(text) => AttributeValue::S(json::content(text).ok()?.into_owned()),
        Node::Array(elements) => {
            let elements = elements.into_iter().map(from_json);
            AttributeValue::L(elements.collect::<Option<_>>()?)
        }
        Node::Object(members) => {
            let members = members
                .into_iter()
                .map(|(name, member)| Some((name.into_owned(), from_json(member)?)));
            AttributeValue::M(members.collect::<Option<_>>()?)
        }
    })
}

/// Returns the JSON text inside this map, if the map is a wrapper: the struct with one private
/// field as which `serde_json` serializes a `RawValue` or a number of arbitrary precision.
fn wrapped(members: &Item) -> Option<&str> {
    if members.len() != 1 {
        return None;
    }
    let (name, value) = members.iter().next()?;
    let json = value.as_s().ok()?;
    (name == NUMBER || name == RAW_VALUE).then_some(json)
}

/// Replaces each of `serde_json`'s wrappers in `value` (see `wrapped`) with the number or JSON that
/// it holds. Otherwise DynamoDB would store a map with a private field name in its place.
pub(crate) fn unwrap_json(value: &mut AttributeValue) -> Result<(), Error> {
    match value {
        AttributeValue::L(elements) => elements.iter_mut().try_for_each(unwrap_json),
        AttributeValue::M(members) => {
            let Some(json) = wrapped(members) else {
                // With `#[serde(flatten)]` on a `RawValue`, the wrapper's private field ends up
                // among the struct's own fields. That is rejected, because a second flattened
                // `RawValue` would silently overwrite the first.
                if members.contains_key(RAW_VALUE) {
                    return Err(Error::custom(
                        "it flattens a `RawValue`; flatten a `BTreeMap<String, Box<RawValue>>` instead",
                    ));
                }
                return members.values_mut().try_for_each(unwrap_json);
            };
            let read = Node::read(json).ok().and_then(from_json);
            *value =
                read.ok_or_else(|| Error::custom("its raw JSON is invalid or nested too deeply"))?;
            Ok(())
        }
        _ => Ok(()),
    }
}

/// Rejects an item in which one of `serde_json`'s wrappers is stored as a map. A test that reads
/// the item as a `serde_json::Value` would see a normal number and miss the mistake.
fn check_unwrapped(item: &Item) -> Result<(), String> {
    match item.iter().find(|(_, value)| has_wrapper(value)) {
        Some((name, _)) => Err(format!(
            "the attribute {name:?} holds a number or raw JSON of serde_json as a map; write it with \
             `Transaction::put` or `Update::value`"
        )),
        None => Ok(()),
    }
}

/// Deserializes an item into a `T`. With `serde_json`'s feature `arbitrary_precision`, long numbers
/// keep all their digits if `T` can hold them.
#[doc(hidden)]
pub fn from_item<T: DeserializeOwned>(item: Item) -> Result<T, Error> {
    check_unwrapped(&item).map_err(Error::custom)?;
    let has_arbitrary_precision = serde_json::Number::from_u128(u128::MAX).is_some();
    if has_arbitrary_precision {
        let mut exact = item.clone();
        exact.values_mut().for_each(wrap_long_numbers);
        // This fails if `T` has a float where a long number was wrapped. The item is then read
        // again below, without wrappers.
        if let Ok(read) = dynamo::from_item(exact) {
            return Ok(read);
        }
    }
    dynamo::from_item(item)
}

fn has_wrapper(value: &AttributeValue) -> bool {
    match value {
        AttributeValue::L(elements) => elements.iter().any(has_wrapper),
        AttributeValue::M(members) => {
            wrapped(members).is_some() || members.values().any(has_wrapper)
        }
        _ => false,
    }
}

/// Puts each number that `serde_dynamo` would round into `serde_json`'s wrapper, which keeps all
/// its digits.
fn wrap_long_numbers(value: &mut AttributeValue) {
    match value {
        AttributeValue::L(elements) => elements.iter_mut().for_each(wrap_long_numbers),
        AttributeValue::M(members) => members.values_mut().for_each(wrap_long_numbers),
        AttributeValue::Ns(numbers) => {
            *value = AttributeValue::L(numbers.drain(..).map(AttributeValue::N).collect());
            wrap_long_numbers(value);
        }
        AttributeValue::N(number) => {
            let exact = json::decimal(number);
            let fits = if exact.contains('.') {
                json::exact_float(&exact).is_some()
            } else {
                exact.parse::<i64>().is_ok() || exact.parse::<u64>().is_ok()
            };
            if !fits {
                *value = AttributeValue::M([(NUMBER.to_owned(), AttributeValue::S(exact))].into());
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::value::RawValue;

    use super::*;

    #[derive(Serialize)]
    struct Row<B> {
        id: u8,
        #[serde(flatten)]
        body: B,
    }

    fn row<B: Serialize + DeserializeOwned>() -> Result<Item, Error> {
        let body: B = serde_json::from_str(r#"{"amount": 10}"#).unwrap();
        to_item(Row { id: 1, body })
    }

    #[test]
    fn an_item_with_a_stored_wrapper_is_not_read_as_if_it_had_a_number() {
        let map = |name: &str, value| AttributeValue::M([(name.to_owned(), value)].into());
        let wrapper = map(NUMBER, AttributeValue::S("40".to_owned()));
        let in_list = AttributeValue::L(vec![wrapper.clone()]);
        for value in [map("net", wrapper.clone()), in_list, wrapper] {
            let item = Item::from([("amount".to_owned(), value)]);
            let error = from_item::<serde_json::Value>(item).unwrap_err();
            assert!(error.to_string().contains("\"amount\" holds"), "{error}");
        }
    }

    #[test]
    fn flattened_raw_json_is_rejected_with_advice_that_works() {
        let error = row::<Box<RawValue>>().unwrap_err().to_string();
        assert!(error.contains("BTreeMap<String, Box<RawValue>>"), "{error}");
        let item = row::<BTreeMap<String, Box<RawValue>>>().unwrap();
        assert_eq!(item["amount"], AttributeValue::N("10".to_owned()));
    }
}
