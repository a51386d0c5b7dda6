//! The payload of a stream record, in the form of the attribute that a parked item has.

use std::borrow::Cow;

use aws_sdk_dynamodb::primitives::Blob;
use aws_sdk_dynamodb::types::AttributeValue;

use crate::protocol::hash::sha256_of;

/// The attribute of a parked item that holds the payload.
pub(super) const PAYLOAD: &str = "payload";

/// The attribute with the headers of a Kafka record.
pub(super) const HEADERS: &str = "headers";

/// Returns bytes as an attribute: a string if they are UTF-8, otherwise binary.
pub(super) fn payload_of(bytes: &[u8]) -> AttributeValue {
    match std::str::from_utf8(bytes) {
        Ok(text) => AttributeValue::S(text.to_owned()),
        Err(_) => AttributeValue::B(Blob::new(bytes)),
    }
}

/// Returns the text from which a payload's fingerprint is computed. Binary data and lists are
/// represented by their hash.
pub(super) fn text_of(payload: &AttributeValue) -> Cow<'_, str> {
    match payload {
        AttributeValue::S(text) => text.into(),
        AttributeValue::B(bytes) => sha256_of(bytes).into(),
        AttributeValue::L(values) => {
            let texts: serde_json::Value = values.iter().map(text_of).collect();
            sha256_of(texts.to_string()).into()
        }
        // A Kafka tombstone has to differ from an empty value.
        _ => "null".into(),
    }
}
