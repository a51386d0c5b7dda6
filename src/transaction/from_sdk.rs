//! Converts the AWS SDK's `Put`, `Update`, `Delete`, `ConditionCheck` and `TransactWriteItem` into
//! a [`Write`].
//!
//! Users often build the items of these writes with `serde_dynamo`, which can turn numbers and raw
//! JSON of `serde_json` into maps (see `convert`). The conversion repairs such values.

use aws_sdk_dynamodb::error::BuildError;
use aws_sdk_dynamodb::types::{ConditionCheck, Delete, Put, TransactWriteItem, Update};

use super::convert::unwrap_json;
use super::item::Item;
use super::write::Write;

impl From<TransactWriteItem> for Write {
    fn from(action: TransactWriteItem) -> Self {
        Self::from_sdk(Box::new(action))
    }
}

impl Write {
    /// Creates a write from an action of the SDK. Any number or raw JSON of `serde_json` that
    /// `serde_dynamo` has turned into a map is replaced with the value that it stands for.
    fn from_sdk(mut action: Box<TransactWriteItem>) -> Self {
        let error = unwrap_action(&mut action).err();
        Self::new(action).with_error(error)
    }

    /// Creates a write from what a builder of the SDK returns, and keeps its error for validation.
    pub(super) fn from_built(action: Result<impl Into<Self>, BuildError>) -> Self {
        match action {
            Ok(action) => action.into(),
            Err(error) => Self::with_action(|_| {}).with_error(Some(error.to_string())),
        }
    }

    /// Creates a write from an empty boxed action that `fill` fills in. An action takes about a
    /// kilobyte, which the SDK's builder would copy several times.
    fn with_action(fill: impl FnOnce(&mut TransactWriteItem)) -> Self {
        let mut action = Box::new(TransactWriteItem::builder().build());
        fill(&mut action);
        Self::from_sdk(action)
    }
}

/// Applies [`unwrap_json`] to an action's item or key, and to the values of its expressions.
fn unwrap_action(action: &mut TransactWriteItem) -> Result<(), String> {
    let put = action.put.as_mut();
    let update = action.update.as_mut();
    let delete = action.delete.as_mut();
    let check = action.condition_check.as_mut();
    let parts = [
        put.map(|put| (&mut put.item, &mut put.expression_attribute_values)),
        update.map(|update| (&mut update.key, &mut update.expression_attribute_values)),
        delete.map(|delete| (&mut delete.key, &mut delete.expression_attribute_values)),
        check.map(|check| (&mut check.key, &mut check.expression_attribute_values)),
    ];
    for (item, values) in parts.into_iter().flatten() {
        values.as_mut().map_or(Ok(()), unwrap_item)?;
        unwrap_item(item)?;
    }
    Ok(())
}

fn unwrap_item(item: &mut Item) -> Result<(), String> {
    for (name, value) in item {
        unwrap_json(value).map_err(|error| format!("{name:?} can't be written: {error}"))?;
    }
    Ok(())
}

impl From<Put> for Write {
    fn from(put: Put) -> Self {
        Self::with_action(|action| action.put = Some(put))
    }
}

impl From<Update> for Write {
    fn from(update: Update) -> Self {
        Self::with_action(|action| action.update = Some(update))
    }
}

impl From<Delete> for Write {
    fn from(delete: Delete) -> Self {
        Self::with_action(|action| action.delete = Some(delete))
    }
}

impl From<ConditionCheck> for Write {
    fn from(check: ConditionCheck) -> Self {
        Self::with_action(|action| action.condition_check = Some(check))
    }
}
