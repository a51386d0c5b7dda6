//! Extracts the part of an event that steps and the chosen fingerprints compare.
//!
//! A pipe's record mixes the producer's data with fields of the source, such as a receipt handle,
//! which differ between copies of one message. This module lists those fields for each source, and
//! removes them.

use std::collections::BTreeMap;

use super::sender::{PipeSource, Sender};
use super::source::Event;
use crate::json::{self, Raw, RawBuf};
use crate::protocol::hash::sha256;
use crate::sources::batch::SkippedContent;

type Object<'a> = BTreeMap<String, Raw<'a>>;

/// The names of the fields in a pipe's record, for one kind of source. They separate the producer's
/// data from the fields that a fingerprint has to leave out.
pub(super) struct Metadata {
    /// The fields that the source sets. They can change when the message is delivered or sent
    /// again.
    pub(super) source_fields: &'static [&'static str],
    /// The fields that together identify a record in its source, if it has any.
    pub(super) id: &'static [&'static str],
    /// The field that holds the payload. The pipe's input transformer may have replaced it.
    pub(super) payload: &'static str,
    /// Headers and routing keys. They are left out only if the record has the `payload` field,
    /// because otherwise they may be fields of the user's.
    pub(super) next_to_payload: &'static [&'static str],
}

impl PipeSource {
    pub(super) fn metadata(self) -> Metadata {
        match self {
            Self::Queue => Metadata {
                source_fields: &[
                    "md5OfBody",
                    "md5OfMessageAttributes",
                    "messageAttributes",
                    "messageId",
                    "receiptHandle",
                ],
                id: &["messageId"],
                payload: "body",
                next_to_payload: &[],
            },
            Self::Stream => Metadata {
                source_fields: &[
                    "approximateArrivalTimestamp",
                    "eventID",
                    "invokeIdentityArn",
                    "sequenceNumber",
                ],
                id: &["eventID"],
                payload: "data",
                next_to_payload: &["partitionKey"],
            },
            Self::Kafka => Metadata {
                source_fields: &[
                    "bootstrapServers",
                    "eventSourceKey",
                    "offset",
                    "partition",
                    "timestamp",
                    "timestampType",
                ],
                id: &["topic", "partition", "offset"],
                payload: "value",
                next_to_payload: &["headers", "key"],
            },
            Self::ActiveMq => Metadata {
                source_fields: &[
                    "brokerInTime",
                    "brokerOutTime",
                    "connectionId",
                    "expiration",
                    "messageID",
                    "timestamp",
                ],
                id: &["messageID"],
                payload: "data",
                next_to_payload: &[
                    "correlationID",
                    "correlationId",
                    "deliveryMode",
                    "destination",
                    "priority",
                    "properties",
                    "replyTo",
                ],
            },
            // The properties count the deliveries.
            Self::RabbitMq => Metadata {
                source_fields: &["basicProperties", "eventSourceKey"],
                id: &[],
                payload: "data",
                next_to_payload: &[],
            },
        }
    }
}

/// The fields that a DynamoDB stream adds next to the images in a record's `dynamodb`. They are
/// left out of fingerprints, because they describe the stream record and not the item.
pub(super) const CHANGE_METADATA: [&str; 3] =
    ["ApproximateCreationDateTime", "SequenceNumber", "SizeBytes"];

/// The fields of AWS that are left out for every kind of source.
pub(super) const COMMON_METADATA: [&str; 5] = [
    "awsRegion",
    "eventSource",
    "eventSourceARN",
    "eventSourceArn",
    "redelivered",
];

/// The paths of the fields in which two deliveries of one message from a broker differ.
const DELIVERY_FIELDS: [&[&str]; 4] = [
    &["redelivered"],
    &["brokerOutTime"],
    &["connectionId"],
    &["basicProperties", "headers", "x-delivery-count"],
];

impl Event {
    /// Returns what the producer sent, together with what an enrichment has added. The fields of a
    /// pipe's source are left out, because they can differ between copies of one message.
    pub(super) fn payload(&self) -> String {
        let piped = || {
            let metadata = self.sender.pipe_source()?.metadata();
            let mut added: Object<'_> = serde_json::from_str(self.body()).ok()?;
            let headers = if added.contains_key(metadata.payload) {
                metadata.next_to_payload
            } else {
                &[]
            };
            for name in COMMON_METADATA
                .iter()
                .chain(metadata.source_fields)
                .chain(headers)
            {
                added.remove(*name);
            }
            let images = added
                .get("dynamodb")
                .and_then(|change| extract_images(*change));
            if let Some(images) = &images {
                added.insert("dynamodb".to_owned(), images.as_raw());
            }
            if self.delivery.receive_count().is_some() {
                added.remove("attributes");
            }
            let body = match added.get("body") {
                Some(body) if self.delivery.receipt_handle().is_some() => body,
                _ => return serde_json::to_string(&added).ok(),
            };
            let body = body.string().unwrap_or_else(|| body.get().to_owned());
            if added.len() == 1 {
                return Some(body);
            }
            let mut members: Object<'_> = json::from_str(&body).unwrap_or_default();
            for (mut name, value) in added {
                while members.contains_key(&name) {
                    name.insert(0, '+');
                }
                members.insert(name, value);
            }
            serde_json::to_string(&members).ok()
        };
        piped().unwrap_or_else(|| self.body().to_owned())
    }

    /// Returns the payload together with the hash of any fields that were added to the AWS event. A
    /// custom decoder can read those fields, so the results of steps may depend on them (invariant
    /// S13).
    pub(super) fn payload_with_additions(&self) -> String {
        let payload = self.payload();
        match &self.added_members {
            Some(hash) => json::canonical(&payload).unwrap_or(payload) + hash,
            None => payload,
        }
    }

    /// Returns only the payload that the pipe's source has delivered, without an enrichment's
    /// additions. Returns `None` if a transformer has removed or reshaped it.
    pub(super) fn source_payload(&self) -> Option<String> {
        let members: Object<'_> = serde_json::from_str(self.body()).ok()?;
        let text = members.get(self.sender.pipe_source()?.metadata().payload);
        let images = || {
            Some(
                extract_images(*members.get("dynamodb")?)?
                    .as_raw()
                    .get()
                    .to_owned(),
            )
        };
        text.and_then(|text| text.string()).or_else(images)
    }

    /// Returns the part of a record that is equal in all its deliveries. If two records have one id
    /// but differ in this part, they are different records. For a stream it is the whole record,
    /// and for a queue it lacks the fields that describe the delivery.
    pub(super) fn content(&self) -> String {
        let whole = || {
            let mut members: Object<'_> = serde_json::from_str(self.json()).ok()?;
            if self.sender == Sender::Pipe(PipeSource::Queue) {
                members.remove("receiptHandle");
                members.remove("redelivered");
                if self.delivery.receive_count().is_some() {
                    members.remove("attributes");
                }
            } else if self.sender.pipe_source().is_some_and(PipeSource::is_broker)
                || members.get("eventID")?.get() == "null"
            {
                return None;
            }
            json::canonical(&serde_json::to_string(&members).ok()?).ok()
        };
        whole().unwrap_or_else(|| self.payload())
    }

    /// Returns the whole record as the pipe has sent it. Its hash depends neither on the order of its
    /// fields nor on those that describe a delivery.
    pub(super) fn skipped_content(&self) -> SkippedContent {
        let json = self.json();
        let record = serde_json::from_str::<Raw<'_>>(json).ok();
        let find = |path: &&[&str]| {
            path.iter()
                .try_fold(record?, |value, name| value.member(name))
        };
        let left_out = DELIVERY_FIELDS.iter().filter_map(find).map(Raw::get);
        let canonical = json::canonical_without(json, left_out.collect());
        SkippedContent {
            json: json.to_owned(),
            hash: sha256(canonical.as_deref().unwrap_or(json)),
        }
    }
}

fn extract_images(change: Raw<'_>) -> Option<RawBuf> {
    let mut members: Object<'_> = serde_json::from_str(change.get()).ok()?;
    members.retain(|name, _| !CHANGE_METADATA.contains(&name.as_str()));
    RawBuf::from_value(&members).ok()
}
