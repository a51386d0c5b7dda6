//! The payload of a stream record, in the form of the attribute that a parked item has.

use std::borrow::Cow;

use aws_sdk_dynamodb::primitives::Blob;
use aws_sdk_dynamodb::types::AttributeValue;

use crate::protocol::hash::sha256;

/// The attribute of a parked item that holds the payload.
pub(super) const PAYLOAD: &str = "payload";

/// The attribute with the headers of a Kafka record.
pub(super) const HEADERS: &str = "headers";

/// Returns bytes as an attribute: a string if they are UTF-8, otherwise binary.
pub(super) fn encode_payload(bytes: &[u8]) -> AttributeValue {
    match std::str::from_utf8(bytes) {
        Ok(text) => AttributeValue::S(text.to_owned()),
        Err(_) => AttributeValue::B(Blob::new(bytes)),
    }
}

/// Returns the text from which a payload's fingerprint is computed. Binary data and lists are
/// represented by their hash.
pub(super) fn payload_text(payload: &AttributeValue) -> Cow<'_, str> {
    match payload {
        AttributeValue::S(text) => text.into(),
        AttributeValue::B(bytes) => sha256(bytes).into(),
        AttributeValue::L(values) => {
            let texts: serde_json::Value = values.iter().map(payload_text).collect();
            sha256(texts.to_string()).into()
        }
        // A Kafka tombstone has to differ from an empty value.
        _ => "null".into(),
    }
}
