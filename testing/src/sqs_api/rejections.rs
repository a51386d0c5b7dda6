//! The [rules] by which SQS rejects a `SendMessageBatch`, or one of its entries.
//!
//! [rules]: https://docs.aws.amazon.com/AWSSimpleQueueService/latest/APIReference/API_SendMessageBatch.html

use std::collections::HashSet;

use serde_json::Value;

const MAX_ENTRIES: usize = 10;
const MAX_ATTRIBUTES: usize = 10;
const MAX_BYTES: usize = 1024 * 1024;

pub(super) const INVALID: &str = "InvalidParameterValue";

/// The code of an error, and its message.
pub(super) type Rejection = (&'static str, &'static str);

/// Returns the reason to reject a whole request.
pub(super) fn check_request(entries: &[Value], is_fifo: bool) -> Option<Rejection> {
    let ids: HashSet<&str> = entries.iter().map(|entry| text(&entry["Id"])).collect();
    let one_lacks = |name| entries.iter().any(|entry| entry.get(name).is_none());
    Some(if entries.is_empty() {
        (
            "AWS.SimpleQueueService.EmptyBatchRequest",
            "a request needs an entry",
        )
    } else if entries.len() > MAX_ENTRIES {
        (
            "AWS.SimpleQueueService.TooManyEntriesInBatchRequest",
            "the limit is 10 entries",
        )
    } else if !ids.iter().all(|id| is_name(id, 80, b"-_")) {
        (
            "AWS.SimpleQueueService.InvalidBatchEntryId",
            "an id has 1 to 80 letters, digits, - or _",
        )
    } else if ids.len() < entries.len() {
        (
            "AWS.SimpleQueueService.BatchEntryIdsNotDistinct",
            "two entries have one id",
        )
    } else if entries.iter().map(bytes).sum::<usize>() > MAX_BYTES {
        (
            "AWS.SimpleQueueService.BatchRequestTooLong",
            "the limit is 1 MiB",
        )
    } else if is_fifo && one_lacks("MessageGroupId") {
        (INVALID, "a FIFO queue needs a MessageGroupId")
    } else if is_fifo && one_lacks("MessageDeduplicationId") {
        (INVALID, "this FIFO queue needs a MessageDeduplicationId")
    } else {
        return None;
    })
}

/// Returns the reason to reject one entry.
pub(super) fn check_entry(entry: &Value, is_fifo: bool) -> Option<Rejection> {
    let is_id =
        |id: &str| matches!(id.len(), 1..=128) && id.bytes().all(|byte| byte.is_ascii_graphic());
    let group = entry["MessageGroupId"].as_str();
    let copy = entry["MessageDeduplicationId"].as_str();
    let delays = 0..=if is_fifo { 0 } else { 900 };
    Some(if text(&entry["MessageBody"]).is_empty() {
        ("EmptyValue", "the body is empty")
    } else if !is_content(text(&entry["MessageBody"])) {
        (
            "InvalidMessageContents",
            "the body has a character that XML lacks",
        )
    } else if !group.into_iter().chain(copy).all(is_id) {
        (
            INVALID,
            "a group or deduplication id has 1 to 128 visible ASCII characters",
        )
    } else if !is_fifo && copy.is_some() {
        (INVALID, "only a FIFO queue takes a MessageDeduplicationId")
    } else if !delays.contains(&entry["DelaySeconds"].as_i64().unwrap_or_default()) {
        (
            INVALID,
            "only a standard queue takes a delay, of up to 900 s",
        )
    } else if attributes(entry).count() > MAX_ATTRIBUTES {
        (INVALID, "the limit is 10 message attributes")
    } else if !attributes(entry).all(is_attribute) {
        (
            INVALID,
            "a message attribute has an invalid name, type or value",
        )
    } else {
        return None;
    })
}

fn is_attribute((name, value): (&String, &Value)) -> bool {
    let has_value = match text(&value["DataType"]).split('.').next() {
        Some("String") => is_content(text(&value["StringValue"])),
        Some("Number") => text(&value["StringValue"])
            .parse()
            .is_ok_and(f64::is_finite),
        Some("Binary") => !text(&value["BinaryValue"]).is_empty(),
        _ => false,
    };
    let is_reserved = matches!(
        name.to_lowercase().split_once('.'),
        Some(("aws" | "amazon", _))
    );
    has_value && is_name(name, 256, b"-_.") && !is_reserved && !name.split('.').any(str::is_empty)
}

fn is_name(name: &str, longest: usize, signs: &[u8]) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || signs.contains(&byte);
    (1..=longest).contains(&name.len()) && name.bytes().all(is_allowed)
}

fn is_content(text: &str) -> bool {
    let is_allowed = |sign| matches!(sign, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..);
    !text.is_empty() && text.chars().all(is_allowed)
}

fn bytes(entry: &Value) -> usize {
    let attributes = attributes(entry).map(|(name, value)| {
        let binary = text(&value["BinaryValue"]).trim_end_matches('=').len() * 3 / 4;
        name.len() + text(&value["DataType"]).len() + text(&value["StringValue"]).len() + binary
    });
    text(&entry["MessageBody"]).len() + attributes.sum::<usize>()
}

fn attributes(entry: &Value) -> impl Iterator<Item = (&String, &Value)> {
    entry["MessageAttributes"].as_object().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
