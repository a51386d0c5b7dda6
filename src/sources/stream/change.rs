//! [`Change`], and the decoding of the images of an item that a DynamoDB stream delivers.

use std::collections::HashMap;

use aws_sdk_dynamodb::types::AttributeValue;
use serde::de::DeserializeOwned;

use super::members::{Members, unreadable};
use crate::error::{Error, ErrorKind};
use crate::json::{self, Raw};
use crate::transaction::decode::decode;

/// A change to an item, with the item before and after the change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change<T> {
    /// A new item.
    Insert(T),
    /// An item that was replaced or updated.
    Modify {
        /// The item before the change.
        old: T,
        /// The item after the change.
        new: T,
    },
    /// An item that was deleted, by a request or because it had
    /// [expired](super::DynamoDbRecord::is_expiry). A deletion does not increment the item's
    /// version, so guard every change with the sequence number instead: see
    /// `docs/by-version.md#copy-a-table-from-its-stream`.
    Remove(T),
}

impl<T: DeserializeOwned> Change<T> {
    /// Decodes the `payload` attribute of a parked change, so that you can reprocess it.
    /// [`DynamoDbRecord::from_parked`](super::DynamoDbRecord::from_parked) restores its record.
    ///
    /// ```
    /// use lambda_idempotency::stream::Change;
    ///
    /// #[derive(serde::Deserialize)]
    /// struct Order { amount: i64 }
    ///
    /// let payload = r#"{"OldImage": null, "NewImage": {"amount": {"N": "40"}}}"#;
    /// let change = Change::<Order>::from_parked(payload)?;
    /// assert!(matches!(change, Change::Insert(Order { amount: 40 })));
    /// # Ok::<(), lambda_idempotency::Error>(())
    /// ```
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Decode`] if the payload has neither an old nor a new image, or if an image does
    /// not match the type `T`.
    pub fn from_parked(payload: &str) -> Result<Self, Error> {
        let [old, new] = parked_images(payload)?;
        let item = |text: Option<&str>, name| text.map(|text| image(Some(text), name)).transpose();
        match (item(old, "OldImage")?, item(new, "NewImage")?) {
            (None, Some(new)) => Ok(Self::Insert(new)),
            (Some(old), Some(new)) => Ok(Self::Modify { old, new }),
            (Some(old), None) => Ok(Self::Remove(old)),
            (None, None) => Err(no_change()),
        }
    }
}

/// Returns the texts of the old and the new image in the `payload` of a parked change.
pub(super) fn parked_images(payload: &str) -> Result<[Option<&str>; 2], Error> {
    let payload = serde_json::from_str(payload).map_err(|_| no_change())?;
    let images = Members::parse(payload).ok_or_else(no_change)?;
    let images = [images.get("OldImage")?, images.get("NewImage")?];
    Ok(images.map(|image| image.map(Raw::get)))
}

fn no_change() -> Error {
    unreadable(
        "the string has neither `OldImage` nor `NewImage`; pass the `payload` of a parked change",
    )
}

/// Decodes an item from the form that DynamoDB gives it in JSON.
pub(super) fn image<T: DeserializeOwned>(image: Option<&str>, name: &str) -> Result<T, Error> {
    decode(&parse_image(image, name)?).map_err(|fault| misfit(name, &fault))
}

pub(super) fn parse_image(
    image: Option<&str>,
    name: &str,
) -> Result<HashMap<String, serde_dynamo::AttributeValue>, Error> {
    let image = image.ok_or_else(|| no_image(name))?;
    serde_json::from_str(image).map_err(|error| {
        unreadable(format!(
            "`{name}` is not a valid item: {}. Each attribute must be in DynamoDB's JSON, such as \
             {{\"N\": \"1\"}}",
            json::describe(&error)
        ))
    })
}

pub(super) fn misfit(name: &str, fault: &str) -> Error {
    unreadable(format!(
        "`{name}` is not the item that the handler takes: {fault}"
    ))
}

/// Converts an image into the SDK's map. That can't fail in a handler, because `image` has parsed
/// the same text for the message's body.
pub(super) fn exact_image(image: &str) -> Option<HashMap<String, AttributeValue>> {
    let item: serde_dynamo::Item = serde_json::from_str(image).ok()?;
    Some(item.into())
}

pub(super) fn no_image(name: &str) -> Error {
    Error::new(
        ErrorKind::Event,
        format!(
            "the record has no `{name}`, so the stream does not have the view type \
             `NEW_AND_OLD_IMAGES`. Changing the view type replaces the stream, and a new stream \
             lacks all earlier changes, so follow the steps in the manual. \
             More: docs/streams.md#change-the-view-type"
        ),
    )
}
