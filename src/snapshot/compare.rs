//! Compares attribute values by their meaning: numbers by value, and sets without their order.

use std::collections::{BTreeMap, BTreeSet};

use aws_sdk_dynamodb::types::AttributeValue;

use crate::json;
use crate::transaction::item::Item;

/// Returns whether DynamoDB's `=` holds for two values.
pub(super) fn is_equal(one: &AttributeValue, other: &AttributeValue) -> bool {
    one == other || Form::new(one, Lists::Ordered) == Form::new(other, Lists::Ordered)
}

/// Returns whether two values are equal but for the order of their lists. A `HashSet` is written as
/// a list, and has another order each time that it is read.
pub(super) fn is_equal_in_any_order(one: &AttributeValue, other: &AttributeValue) -> bool {
    one == other || Form::new(one, Lists::Unordered) == Form::new(other, Lists::Unordered)
}

/// Returns the first attribute in which two items differ by more than the order of a list.
pub(super) fn difference<'a>(one: &'a Item, other: &'a Item) -> Option<&'a str> {
    let differs = |name: &&str| match (one.get(*name), other.get(*name)) {
        (Some(one), Some(other)) => !is_equal_in_any_order(one, other),
        _ => true,
    };
    names_in(one, other).find(differs)
}

/// Returns an attribute of `key` for which `item` has another value.
pub(super) fn other_key<'a>(key: &'a Item, item: &Item) -> Option<&'a str> {
    let mut attributes = key.iter();
    let other = attributes.find(|(name, value)| match item.get(*name) {
        Some(own) => !is_equal(own, value),
        None => false,
    });
    other.map(|(name, _)| name.as_str())
}

/// Returns the names that either item has, in order.
pub(super) fn names_in<'a>(one: &'a Item, other: &'a Item) -> impl Iterator<Item = &'a str> {
    let names = one.keys().chain(other.keys()).map(String::as_str);
    names.collect::<BTreeSet<_>>().into_iter()
}

/// Returns whether a value says no more than a missing attribute does.
pub(super) fn is_empty(value: &AttributeValue) -> bool {
    match value {
        AttributeValue::Null(_) => true,
        AttributeValue::S(text) => text.is_empty(),
        AttributeValue::B(bytes) => bytes.as_ref().is_empty(),
        AttributeValue::L(elements) => elements.is_empty(),
        AttributeValue::M(members) => members.is_empty(),
        _ => false,
    }
}

pub(super) fn is_empty_set(value: &AttributeValue) -> bool {
    match value {
        AttributeValue::Ss(set) | AttributeValue::Ns(set) => set.is_empty(),
        AttributeValue::Bs(set) => set.is_empty(),
        _ => false,
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Lists {
    Ordered,
    Unordered,
}

/// A value in a form that is the same for all equal values.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Form<'a> {
    Null,
    Bool(bool),
    Text(&'a str),
    Number(String),
    Bytes(&'a [u8]),
    Set(BTreeSet<Self>),
    List(Vec<Self>),
    Map(BTreeMap<&'a str, Self>),
}

impl<'a> Form<'a> {
    fn new(value: &'a AttributeValue, lists: Lists) -> Self {
        let text = |text: &'a String| Self::Text(text);
        let number = |number: &String| Self::Number(json::decimal(number));
        match value {
            AttributeValue::Bool(flag) => Self::Bool(*flag),
            AttributeValue::S(string) => text(string),
            AttributeValue::N(digits) => number(digits),
            AttributeValue::B(blob) => Self::Bytes(blob.as_ref()),
            AttributeValue::Ss(set) => Self::Set(set.iter().map(text).collect()),
            AttributeValue::Ns(set) => Self::Set(set.iter().map(number).collect()),
            AttributeValue::Bs(set) => {
                Self::Set(set.iter().map(|blob| Self::Bytes(blob.as_ref())).collect())
            }
            AttributeValue::L(elements) => {
                let mut elements: Vec<_> = elements
                    .iter()
                    .map(|element| Self::new(element, lists))
                    .collect();
                if lists == Lists::Unordered {
                    elements.sort_unstable();
                }
                Self::List(elements)
            }
            AttributeValue::M(members) => {
                let member =
                    |(name, value): (&'a String, _)| (name.as_str(), Self::new(value, lists));
                Self::Map(members.iter().map(member).collect())
            }
            // Null, or a type that this version of the SDK does not know and so can't compare.
            _ => Self::Null,
        }
    }
}
