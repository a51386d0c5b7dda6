//! Writes a change into a parked item, and reads it back.

use std::collections::HashMap;
use std::time::{Duration, UNIX_EPOCH};

use aws_sdk_dynamodb::types::AttributeValue;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::DynamoDbRecord;
use crate::error::Error;
use crate::message::SourceKind;
use crate::sources::stream::change::{Change, parked_images};
use crate::sources::stream::members::unreadable;
use crate::transaction::decode::decode;
use crate::transaction::item::Item;

/// The attributes of a parked item that describe its change.
#[derive(Deserialize)]
struct Parked {
    payload: Option<String>,
    record: Option<String>,
    key: Option<String>,
    stream: Option<String>,
    sequence_number: Option<String>,
    sent_at_ms: Option<u64>,
    #[serde(default)]
    is_expiry: bool,
}

impl DynamoDbRecord {
    /// Restores a stream record from its item in the parking table, so that you can reprocess it.
    /// Pass the item to [`join_parked`](crate::stream::join_parked) first, because large images are
    /// stored in additional items. The record has both images, its ids, the table, the time and
    /// `is_expiry`. [`Change::from_parked`] decodes the message's body, and
    /// `docs/parking.md#reprocess-a-change-of-a-dynamodb-item` has the complete program.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Decode`](crate::ErrorKind::Decode) if the item was not parked from a DynamoDB
    /// stream, if it has no image, or if an image or another attribute is invalid.
    pub fn from_parked(item: &HashMap<String, AttributeValue>) -> Result<Self, Error> {
        let source = SourceKind::DynamoDbStream.as_str();
        if !matches!(item.get("source"), Some(AttributeValue::S(found)) if found == source) {
            return Err(unreadable(format!(
                "the item's `source` is not {source:?}. Pass a whole item of the parking table, \
                 and only one that was parked from a DynamoDB stream"
            )));
        }
        let parked: Parked = decode(serde_dynamo::Item::from(item.clone()).inner()).map_err(|fault| {
            unreadable(format!(
                "the parked item can't be read: {fault}. Pass the item as the crate has stored it"
            ))
        })?;
        let payload = parked.payload.ok_or_else(|| {
            unreadable(
                "the parked item has no `payload`, so its images are unknown. If it has \
                 `payload_parts`, pass it to `join_parked` first. Otherwise read the change from \
                 its stream, or the item from its table",
            )
        })?;
        // This checks both images, too. `new_image` would take an invalid one for a removal.
        let event_name = match Change::<IgnoredAny>::from_parked(&payload)? {
            Change::Insert(_) => "INSERT",
            Change::Modify { .. } => "MODIFY",
            Change::Remove(_) => "REMOVE",
        };
        let [old, new] = parked_images(&payload)?.map(|image| image.map(Into::into));
        let since_epoch = parked.sent_at_ms.map(Duration::from_millis);
        Ok(Self {
            event_id: parked.record,
            event_name: Some(event_name.to_owned()),
            stream_arn: parked.stream,
            sequence_number: parked.sequence_number,
            changed_at: since_epoch.and_then(|time| UNIX_EPOCH.checked_add(time)),
            keys: parked.key,
            old,
            new,
            is_expiry: parked.is_expiry,
        })
    }

    /// Returns the change as JSON, with the items as DynamoDB writes them.
    pub(super) fn payload(&self) -> String {
        let [old, new] = [&self.old, &self.new].map(|image| image.as_deref().unwrap_or("null"));
        format!(r#"{{"OldImage":{old},"NewImage":{new}}}"#)
    }

    /// Returns what is parked next to the payload. If the images are too large to be parked, these
    /// attributes let an operator find the change in its stream.
    pub(super) fn parked_attributes(&self) -> Item {
        let texts = [
            ("key", &self.keys),
            ("stream", &self.stream_arn),
            ("sequence_number", &self.sequence_number),
        ];
        texts
            .into_iter()
            .filter_map(|(name, text)| Some((name.to_owned(), AttributeValue::S(text.clone()?))))
            .chain([("is_expiry".to_owned(), AttributeValue::Bool(self.is_expiry))])
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::ErrorKind;

    #[test]
    fn an_item_that_is_no_parked_change_is_rejected_without_its_values() {
        let source = ("source", SourceKind::DynamoDbStream.as_str());
        let payload = ("payload", r#"{"NewImage":{"id":{"S":"secret"}}}"#);
        let cases: [(&[_], _); 8] = [
            (&[payload], "`source` is not"),
            (&[("source", "kinesis"), payload], "`source` is not"),
            (&[source], "has no `payload`"),
            (&[source, ("payload", "secret")], "has neither"),
            (
                &[source, ("payload", r#"{"NewImage":null}"#)],
                "has neither",
            ),
            (
                &[source, ("payload", r#"{"NewImage":{"id":"secret"}}"#)],
                "`NewImage` is not a valid item",
            ),
            (
                &[source, ("payload", r#"{"OldImage":7,"NewImage":{}}"#)],
                "`OldImage` is not a valid item",
            ),
            (&[source, payload, ("is_expiry", "secret")], "is_expiry"),
        ];
        for (texts, expected) in cases {
            let attribute =
                |&(name, text): &(&str, &str)| (name.into(), AttributeValue::S(text.into()));
            let error =
                DynamoDbRecord::from_parked(&texts.iter().map(attribute).collect()).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Decode);
            let text = error.to_string();
            assert!(
                text.contains(expected) && !text.contains("secret"),
                "{text}"
            );
        }
    }
}
