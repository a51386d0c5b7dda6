//! The few update expressions that our tests' writes use. Any other panics.

use std::collections::HashMap;

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::internal::expression::{Operand, Operation, Segment, parse_update};

/// An item, by its attributes.
pub type Item = HashMap<String, AttributeValue>;

/// The values of an expression's placeholders.
pub(super) struct Placeholders<'a> {
    pub(super) names: Option<&'a HashMap<String, String>>,
    pub(super) values: Option<&'a Item>,
}

impl Placeholders<'_> {
    fn name(&self, placeholder: &str) -> &str {
        &self.names.unwrap()[placeholder]
    }

    fn value(&self, placeholder: &str) -> &AttributeValue {
        &self.values.unwrap()[placeholder]
    }

    /// Changes the item by the update expression.
    pub(super) fn update(&self, update: &str, item: &mut Item) {
        for action in parse_update(update).unwrap() {
            let name = match action.target.segments[..] {
                [Segment::Name(name)] => self.name(name).to_owned(),
                _ => panic!("the store in memory does not know the path in {update:?}"),
            };
            let value = match action.operation {
                Operation::Set(Operand::Value(value)) => self.value(value).clone(),
                Operation::Add(Operand::Value(amount)) => {
                    let sum = item.get(&name).map_or(0, number) + number(self.value(amount));
                    AttributeValue::N(sum.to_string())
                }
                _ => panic!("the store in memory does not know the update {update:?}"),
            };
            item.insert(name, value);
        }
    }
}

/// Returns the number in an attribute.
pub fn number(value: &AttributeValue) -> i64 {
    value.as_n().unwrap().parse().unwrap()
}
