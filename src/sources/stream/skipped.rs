//! The content that is saved of a skipped stream record.

use std::collections::BTreeMap;

use aws_sdk_dynamodb::types::AttributeValue;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::payload::PAYLOAD;
use super::reader::Reader;
use crate::json;
use crate::message::{Source, SourceKind};
use crate::protocol::hash::sha256;
use crate::sources::batch::SkippedContent;

impl<S: Source> Reader<S> {
    /// Returns the record's position, keys and payload, under the names that a parked item has.
    pub(super) fn skipped_content(&self, record: &S) -> SkippedContent {
        let mut payload = (self.payload)(record);
        // The attributes of an item have no order, so two deliveries may list them differently.
        if record.origin().kind == SourceKind::DynamoDbStream
            && let AttributeValue::S(images) = &mut payload
            && let Ok(sorted) = json::canonical(images)
        {
            *images = sorted;
        }
        let mut content = BTreeMap::from([
            ("position".to_owned(), json!((self.position)(record))),
            (PAYLOAD.to_owned(), to_json(payload)),
        ]);
        for (name, value) in (self.keys)(record) {
            content.insert(name, to_json(value));
        }
        let json = Value::from_iter(content).to_string();
        SkippedContent {
            hash: sha256(&json),
            json,
        }
    }
}

/// Converts the types that a `Reader` returns. Any other is the null of a Kafka tombstone.
fn to_json(value: AttributeValue) -> Value {
    match value {
        AttributeValue::S(text) => text.into(),
        AttributeValue::B(bytes) => json!({ "base64": STANDARD.encode(bytes) }),
        AttributeValue::Bool(value) => value.into(),
        AttributeValue::L(values) => values.into_iter().map(to_json).collect(),
        _ => Value::Null,
    }
}
