//! Writes that were built with the AWS SDK.

use aws_sdk_dynamodb::types::{ConditionCheck, Delete, Put, TransactWriteItem, Update};

use super::convert::unwrap_json;
use super::write::{Item, Write};

impl From<TransactWriteItem> for Write {
    /// Turns the numbers and the raw JSON of `serde_json`, which `serde_dynamo` takes for maps, into what they stand for.
    fn from(action: TransactWriteItem) -> Self {
        let mut action = Box::new(action);
        let error = items_of(&mut action).flatten().find_map(|(name, value)| {
            let error = unwrap_json(value).err()?;
            Some(format!("{name:?} can't be written: {error}"))
        });
        Self::new(action).with_error(error)
    }
}

/// Returns the item or key of an action, and the values of its expressions.
fn items_of(action: &mut TransactWriteItem) -> impl Iterator<Item = &mut Item> {
    let (put, update) = (action.put.as_mut(), action.update.as_mut());
    let (delete, check) = (action.delete.as_mut(), action.condition_check.as_mut());
    let parts = [
        put.map(|put| (&mut put.item, &mut put.expression_attribute_values)),
        update.map(|update| (&mut update.key, &mut update.expression_attribute_values)),
        delete.map(|delete| (&mut delete.key, &mut delete.expression_attribute_values)),
        check.map(|check| (&mut check.key, &mut check.expression_attribute_values)),
    ];
    let parts = parts.into_iter().flatten();
    parts.flat_map(|(item, values)| values.iter_mut().chain([item]))
}

impl From<Put> for Write {
    fn from(put: Put) -> Self {
        TransactWriteItem::builder().put(put).build().into()
    }
}

impl From<Update> for Write {
    fn from(update: Update) -> Self {
        TransactWriteItem::builder().update(update).build().into()
    }
}

impl From<Delete> for Write {
    fn from(delete: Delete) -> Self {
        TransactWriteItem::builder().delete(delete).build().into()
    }
}

impl From<ConditionCheck> for Write {
    fn from(check: ConditionCheck) -> Self {
        let action = TransactWriteItem::builder().condition_check(check).build();
        action.into()
    }
}
