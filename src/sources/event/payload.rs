//! The part of an event that its producer has sent, which fingerprints are taken over.

use std::collections::BTreeMap;

use serde_json::value::RawValue;

use super::source::{Event, PipeSource};
use crate::json::Raw;

type Object<'a> = BTreeMap<String, &'a RawValue>;

/// The members that a broker adds or changes. In other records, such names may be the producer's.
///
/// RabbitMQ counts deliveries in the `basicProperties`. They are no payload, like the attributes of SQS.
const OF_BROKER: [&str; 12] = [
    "basicProperties",
    "bootstrapServers",
    "brokerInTime",
    "brokerOutTime",
    "connectionId",
    "eventSourceKey",
    "expiration",
    "messageID",
    "offset",
    "partition",
    "timestamp",
    "timestampType",
];

/// The members that Kinesis and DynamoDB add.
const OF_STREAM: [&str; 4] = [
    "approximateArrivalTimestamp",
    "eventID",
    "invokeIdentityArn",
    "sequenceNumber",
];

/// The members that SQS adds.
const OF_QUEUE: [&str; 5] = [
    "md5OfBody",
    "md5OfMessageAttributes",
    "messageAttributes",
    "messageId",
    "receiptHandle",
];

/// The members that no producer sets.
const OF_ALL: [&str; 5] = [
    "awsRegion",
    "eventSource",
    "eventSourceARN",
    "eventSourceArn",
    "redelivered",
];

impl Event {
    /// Returns what the producer sent, with what an enrichment has added. It leaves out the members of a pipe's
    /// source, which change with each delivery or sending.
    pub(super) fn payload(&self) -> String {
        let piped = || {
            let of_source: &[&str] = match self.pipe_source? {
                PipeSource::Queue => &OF_QUEUE,
                PipeSource::Stream => &OF_STREAM,
                PipeSource::Broker => &OF_BROKER,
            };
            let mut added: Object<'_> = serde_json::from_str(self.body()).ok()?;
            for name in OF_ALL.iter().chain(of_source) {
                added.remove(*name);
            }
            if self.delivery.receive_count().is_some() {
                added.remove("attributes");
            }
            let Some(body) = added
                .get("body")
                .filter(|_| self.delivery.receipt_handle().is_some())
            else {
                return serde_json::to_string(&added).ok();
            };
            let body = Raw::from(*body)
                .string()
                .unwrap_or_else(|| body.get().to_owned());
            if added.len() == 1 {
                return Some(body);
            }
            let mut members: Object<'_> = crate::json::from_str(&body).unwrap_or_default();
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

    /// Returns what tells it from another record with its id. A stream changes nothing under one `eventID`, and a
    /// queue only what describes the delivery.
    pub(super) fn content(&self) -> String {
        let whole = || {
            let mut members: Object<'_> = serde_json::from_str(self.json()).ok()?;
            if self.pipe_source == Some(PipeSource::Queue) {
                members.remove("receiptHandle");
                members.remove("redelivered");
                if self.delivery.receive_count().is_some() {
                    members.remove("attributes");
                }
            } else if self.pipe_source == Some(PipeSource::Broker)
                || members.get("eventID")?.get() == "null"
            {
                return None;
            }
            crate::json::canonical(&serde_json::to_string(&members).ok()?).ok()
        };
        whole().unwrap_or_else(|| self.payload())
    }
}
