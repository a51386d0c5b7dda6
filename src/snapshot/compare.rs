//! Finds the attributes in which two items differ, and the values that count as missing.

use std::collections::BTreeSet;

use aws_sdk_dynamodb::types::AttributeValue;

use crate::transaction::equality::{is_equal, is_equal_in_any_order};
use crate::transaction::item::Item;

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
