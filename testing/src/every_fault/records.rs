//! Reads and edits the list of records in an event from a pipe or an event source mapping.
//!
//! The kit uses this to retry only the records that a response lists as failed, and to give records
//! new ids. Records are kept as raw JSON, so that the user's data stays the same, byte for byte.

use std::collections::BTreeMap;

use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value, json};

pub(super) type Members = BTreeMap<String, Box<RawValue>>;
type Records = Vec<Box<RawValue>>;

/// JSON pointers to the ids by which a response can list a record as failed.
const NAMES: [&str; 5] = [
    "/messageId",
    "/eventID",
    "/sequenceNumber",
    "/kinesis/sequenceNumber",
    "/dynamodb/SequenceNumber",
];

/// Applies `change` to each list of records in an event. A Kafka event has one list for each
/// partition. Returns `None` if the event has no such list.
fn edit(event: &str, mut change: impl FnMut(&mut Records)) -> Option<String> {
    if let Ok(mut records) = serde_json::from_str(event) {
        change(&mut records);
        return serde_json::to_string(&records).ok();
    }
    let mut members: Members = serde_json::from_str(event).ok()?;
    let is_from_broker = members
        .get("eventSource")
        .is_some_and(|name| name.get() == r#""aws:mq""#);
    if let Some(list) = members.get_mut(if is_from_broker {
        "messages"
    } else {
        "Records"
    }) {
        *list = RawValue::from_string(edit(list.get(), change)?).ok()?;
    } else {
        let lists = members.get_mut("records")?;
        let mut partitions: BTreeMap<String, Records> = serde_json::from_str(lists.get()).ok()?;
        partitions.values_mut().for_each(change);
        partitions.retain(|_, records| !records.is_empty());
        *lists = to_raw_value(&partitions).ok()?;
    }
    serde_json::to_string(&members).ok()
}

/// Returns the event for a retry, in which its SQS messages have higher receive counts and new
/// receipt handles. `delivery` is the queued message that wraps the event. Returns `None` for a
/// first delivery, or if nothing changes.
pub(super) fn received_again(event: &str, delivery: &Value) -> Option<String> {
    const COUNT: &str = "ApproximateReceiveCount";
    let count = |record: &Value| record["attributes"][COUNT].as_str()?.parse::<u64>().ok();
    let retries = count(delivery).filter(|count| *count > 1)? - 1;
    replace(event, |json| {
        let mut record: Value = json.parse().ok()?;
        let mut changes = Members::new();
        if let Some(handle) = record["receiptHandle"].as_str() {
            changes.insert(
                "receiptHandle".into(),
                to_raw_value(&format!("{handle}+{retries}")).ok()?,
            );
        }
        if let Some(first) = count(&record) {
            record["attributes"][COUNT] = first.saturating_add(retries).to_string().into();
            changes.insert(
                "attributes".into(),
                to_raw_value(&record["attributes"]).ok()?,
            );
        }
        if changes.is_empty() {
            return None;
        }
        let mut members: Members = serde_json::from_str(json).ok()?;
        members.extend(changes);
        to_raw_value(&members).ok()
    })
}

/// Replaces each record for which `change` returns a new one. Returns `None` if no record was
/// replaced.
pub(super) fn replace(
    event: &str,
    change: impl Fn(&str) -> Option<Box<RawValue>>,
) -> Option<String> {
    let mut is_changed = false;
    let changed = edit(event, |records| {
        for record in records {
            if let Some(other) = change(record.get()) {
                (*record, is_changed) = (other, true);
            }
        }
    });
    if is_changed { changed } else { None }
}

/// Returns whether a pipe or an event source mapping reads the failures in the response to this
/// event. SNS, S3, EventBridge and Amazon MQ ignore them.
pub(super) fn is_polled(event: &str) -> bool {
    edit(event, |_| ()).is_some() && !is_from_amazon_mq(event) && !is_asynchronous(event)
}

pub(super) fn is_from_amazon_mq(event: &str) -> bool {
    let parsed = event.parse::<Value>().unwrap_or_default();
    let source = &parsed.get(0).unwrap_or(&parsed)["eventSource"];
    matches!(source.as_str(), Some("aws:mq" | "aws:amq" | "aws:rmq"))
}

/// Returns whether the event comes from SNS, S3, SES or EventBridge, which do not wait for a
/// response. For any other JSON, the kit assumes that the caller may wait.
pub(super) fn is_asynchronous(event: &str) -> bool {
    let parsed = event.parse::<Value>().unwrap_or_default();
    let first = &parsed["Records"][0];
    ["Sns", "s3", "ses"]
        .iter()
        .any(|name| !first[name].is_null())
        || parsed["detail-type"].is_string()
}

/// Returns the names of the records that a response lists as failed.
pub(super) fn failures(response: &Value) -> Vec<&Value> {
    let failures = response["batchItemFailures"]
        .as_array()
        .into_iter()
        .flatten();
    failures.map(|failure| &failure["itemIdentifier"]).collect()
}

/// Returns the event that retries the failures which a response lists. For SQS and Kafka, it has
/// only the listed records. For a shard, it has all records from the first listed one on.
///
/// Returns `None` if the response lists no record or an unknown record. The event then succeeds or
/// fails as a whole.
pub(super) fn redelivered_event(event: &str, response: &Value) -> Option<String> {
    let listed = failures(response);
    let mut unknown = listed.clone();
    let rest = edit(event, |records| {
        let mut is_redelivered = false;
        records.retain(|record| {
            let record: Value = record.get().parse().unwrap_or_default();
            unknown.retain(|name| !has_name(&record, name));
            is_redelivered &= record["messageId"].is_null() && record["topic"].is_null();
            is_redelivered |= listed.iter().any(|name| has_name(&record, name));
            is_redelivered
        });
    });
    if listed.is_empty() || !unknown.is_empty() {
        return None;
    }
    rest
}

fn has_name(record: &Value, name: &Value) -> bool {
    if NAMES
        .iter()
        .any(|pointer| record.pointer(pointer) == Some(name))
    {
        return true;
    }
    record["topic"].as_str().is_some_and(|topic| {
        let partition = format!("{topic}-{}", record["partition"]);
        let offset = &record["offset"];
        *name == json!({ "partition": partition, "offset": offset })
    })
}
