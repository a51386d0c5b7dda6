//! The amounts of an update that only adds to counters. A write keeps them, so that the writes of
//! several messages can be summed.

use std::collections::BTreeMap;

use super::values;
use crate::json;

/// The amounts that an update adds to the attributes of one item, as exact decimal numbers.
#[derive(Clone, Default)]
pub(super) struct Amounts(BTreeMap<String, String>);

impl Amounts {
    /// Adds to the amount for an attribute. Returns `None` if DynamoDB could not hold the sum.
    pub(super) fn add(&mut self, attribute: &str, amount: &str) -> Option<()> {
        let sum = match self.0.get(attribute) {
            Some(earlier) => json::sum(earlier, amount)?,
            None => amount.to_owned(),
        };
        values::number_fault(&sum).is_none().then(|| {
            self.0.insert(attribute.to_owned(), sum);
        })
    }

    /// Returns each attribute with its amount.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&String, &String)> {
        self.0.iter()
    }
}
