//! A producer's second sending: the same data, with the new ids that AWS sets.

use aws_smithy_types::date_time::{DateTime, Format};
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};

use super::records::{self, Members};
use crate::{SqsMessage, sqs};

/// Puts the copy of a stream's record behind all others of a test.
const FURTHER: u64 = 1_000_000;

/// Returns the second sending of a message, also through SNS or EventBridge.
pub(super) fn of_message(message: &SqsMessage) -> SqsMessage {
    match of_envelope(message.body()) {
        Some(body) => message.queued_again().field("body", body),
        None => message.queued_again(),
    }
}

/// Returns the second sending of an event, if AWS gives it or its records new ids.
pub(super) fn of_event(event: &str) -> Option<String> {
    records::replace(event, of_record)
        .or_else(|| of_envelope(event))
        .or_else(|| of_request(event))
}

/// Renews the event of API Gateway or a function URL, as a client's retry does.
fn of_request(json: &str) -> Option<String> {
    let mut members: Members = serde_json::from_str(json).ok()?;
    let place = members.get_mut("requestContext")?;
    let mut context: Value = place.get().parse().ok()?;
    context
        .get("apiId")
        .or(context.get("httpMethod"))
        .or(context.get("http"))?;
    *context.get_mut("requestId")? = sqs::next_id().into();
    *place = to_raw_value(&context).ok()?;
    serde_json::to_string(&members).ok()
}

/// Renews a record of SNS, SQS, Kinesis or Kafka. A table has no producer.
fn of_record(json: &str) -> Option<Box<RawValue>> {
    let record: Value = json.parse().ok()?;
    let has = |name: &str| record.get(name).is_some();
    let mut members: Members = serde_json::from_str(json).ok()?;
    // The input transformer of a pipe may keep only one of these.
    let source = record["eventSourceARN"]
        .as_str()
        .and_then(|arn| arn.split(':').nth(2));
    let source = source.or_else(|| record["eventSource"].as_str()?.strip_prefix("aws:"));
    let changes: &[&str] = match source {
        _ if has("Sns") => &["Sns"],
        _ if has("messageId") && (source.is_some() || has("body")) => {
            &["messageId", "body", "attributes"]
        }
        Some("kinesis") => &["eventID", "sequenceNumber", "kinesis"],
        _ if has("topic") && has("partition") => &["offset"],
        _ => return RawValue::from_string(of_envelope(json)?).ok(),
    };
    for name in changes {
        if let Some(value) = record.get(name).and_then(|value| of_member(name, value)) {
            members.insert((*name).to_owned(), to_raw_value(&value).ok()?);
        }
    }
    to_raw_value(&members).ok()
}

fn of_member(name: &str, value: &Value) -> Option<Value> {
    Some(match name {
        "Sns" => of_envelope(&value.to_string())?.parse().ok()?,
        "messageId" => sqs::next_id().into(),
        "body" => of_envelope(value.as_str()?)?.into(),
        "attributes" => {
            let message = sqs::text("").field(name, value.clone());
            message.queued_again().record(1).get_mut(name)?.take()
        }
        "offset" => value.as_u64()?.saturating_add(FURTHER).into(),
        "kinesis" => {
            let mut data = value.clone();
            let number = data.get_mut("sequenceNumber")?;
            *number = of_member("sequenceNumber", number)?;
            data
        }
        _ => format!("{}{FURTHER}", value.as_str()?).into(),
    })
}

/// Renews an envelope, and those inside it. The producer's data keeps its bytes.
pub(super) fn of_envelope(json: &str) -> Option<String> {
    let mut members: Members = serde_json::from_str(json).ok()?;
    let text = |name: &str| serde_json::from_str::<String>(members.get(name)?.get()).ok();
    let (id, time, _) = [
        ("id", "time", "detail-type"),
        ("MessageId", "Timestamp", "Message"),
    ]
    .into_iter()
    .find(|(id, _, sign)| text(id).is_some() && text(sign).is_some())?;
    let renewed = [
        (id, Some(sqs::next_id())),
        (time, text(time).and_then(|time| a_second_after(&time))),
        (
            "Message",
            text("Message").and_then(|inner| of_envelope(&inner)),
        ),
    ];
    for (name, text) in renewed {
        if let Some(text) = text {
            members.insert(name.to_owned(), to_raw_value(&text).ok()?);
        }
    }
    serde_json::to_string(&members).ok()
}

fn a_second_after(time: &str) -> Option<String> {
    let time = DateTime::from_str(time, Format::DateTime).ok()?;
    let later = DateTime::from_secs_and_nanos(time.secs() + 1, time.subsec_nanos());
    later.fmt(Format::DateTime).ok()
}
