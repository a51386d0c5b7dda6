//! Compares attribute values by their meaning: numbers by value, and sets without their order.

use std::collections::{BTreeMap, BTreeSet};

use aws_sdk_dynamodb::types::AttributeValue;

use crate::json;

/// Returns whether DynamoDB's `=` holds for two values.
pub(crate) fn is_equal(one: &AttributeValue, other: &AttributeValue) -> bool {
    one == other || Form::new(one, Lists::Ordered) == Form::new(other, Lists::Ordered)
}

/// Returns whether two values are equal but for the order of their lists. A `HashSet` is written as
/// a list, and has another order each time that it is read.
pub(crate) fn is_equal_in_any_order(one: &AttributeValue, other: &AttributeValue) -> bool {
    one == other || Form::new(one, Lists::Unordered) == Form::new(other, Lists::Unordered)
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
