//! Builds the copy that arrives when a producer sends a message again.
//!
//! The copy has the same data, but AWS gives it new ids and timestamps. This module recognizes the
//! JSON of each source and envelope, and replaces only those fields.

use aws_smithy_types::date_time::{DateTime, Format};
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};

use super::records::{self, Members};
use crate::{SqsMessage, sqs};

/// Is added to the offset, or appended to the id, of a copied stream record. That puts the copy
/// behind all other records of a test.
const FURTHER: u64 = 1_000_000;

/// Returns the copy that arrives if the producer sends this message again. An SNS or EventBridge
/// envelope gets a new id, too.
pub(super) fn resend_message(message: &SqsMessage) -> SqsMessage {
    match renew_envelope(message.body()) {
        Some(body) => message.queued_again().field("body", body),
        None => message.queued_again(),
    }
}

/// Returns the copy that arrives if the producer sends this event again, or `None` if the event has
/// no ids that AWS would replace.
pub(super) fn resend_event(event: &str) -> Option<String> {
    records::replace(event, renew_record)
        .or_else(|| renew_envelope(event))
        .or_else(|| renew_request(event))
}

/// Returns the context of a request from API Gateway, a function URL or a load balancer.
pub(super) fn request_context(json: &str) -> Option<Value> {
    let members: Members = serde_json::from_str(json).ok()?;
    let context: Value = members.get("requestContext")?.get().parse().ok()?;
    let signs = ["apiId", "httpMethod", "http", "elb"];
    signs
        .iter()
        .any(|sign| context.get(sign).is_some())
        .then_some(context)
}

/// Returns a gateway's event with new request ids, as the retry of a client has them.
pub(super) fn renew_request(json: &str) -> Option<String> {
    let ids = ["requestId", "extendedRequestId", "messageId"];
    edit_context(json, &ids, |_| Some(sqs::next_id().into()))
}

/// Gives a new request id to a request in the form that `lambda_http` passes to its service.
#[cfg(feature = "api-gateway")]
pub(super) fn renew_request_id(extensions: &mut http::Extensions) {
    use lambda_http::request::RequestContext;

    let id = match extensions.get_mut() {
        Some(RequestContext::ApiGatewayV1(context)) => &mut context.request_id,
        Some(RequestContext::ApiGatewayV2(context)) => &mut context.request_id,
        _ => return,
    };
    *id = Some(sqs::next_id());
}

/// Returns a gateway's event with new request ids, a time that differs by a second, and another
/// trace id.
pub(super) fn renew_request_at_another_time(json: &str) -> Option<String> {
    let times = ["timeEpoch", "requestTimeEpoch", "time", "requestTime"];
    edit_context(&in_another_trace(renew_request(json)?), &times, |time| {
        if let Some(millis) = time.as_u64() {
            return Some(millis.saturating_add(1000).into());
        }
        // `12/Mar/2020:19:03:58 +0000`
        let (minute, rest) = time.as_str()?.rsplit_once(':')?;
        let (second, zone) = rest.split_once(' ')?;
        let neighbor = second.parse::<u8>().ok()? ^ 1;
        Some(format!("{minute}:{neighbor:02} {zone}").into())
    })
}

/// Changes the trace id, which is the only id that a load balancer gives a request.
fn in_another_trace(json: String) -> String {
    let event: Value = json.parse().unwrap_or_default();
    let root = header(&event, "x-amzn-trace-id").and_then(|id| id.get(0).unwrap_or(id).as_str());
    match root.and_then(|id| id.split(';').find(|part| part.starts_with("Root="))) {
        Some(root) => json.replace(root, "Root=1-00000001-000000000000000001000000"),
        None => json,
    }
}

/// Returns a header of a gateway's event or of its response.
pub(super) fn header<'a>(message: &'a Value, name: &str) -> Option<&'a Value> {
    let headers = ["headers", "multiValueHeaders"].map(|all| message[all].as_object());
    let mut headers = headers.into_iter().flatten().flatten();
    headers.find_map(|(other, value)| other.eq_ignore_ascii_case(name).then_some(value))
}

fn edit_context(json: &str, names: &[&str], change: fn(&Value) -> Option<Value>) -> Option<String> {
    let mut context = request_context(json)?;
    for name in names {
        if let Some(value) = context.get(name).and_then(change) {
            context[name] = value;
        }
    }
    let mut members: Members = serde_json::from_str(json).ok()?;
    members.insert("requestContext".into(), to_raw_value(&context).ok()?);
    serde_json::to_string(&members).ok()
}

/// Returns a record of SNS, SQS, Kinesis, Kafka or ActiveMQ with new ids. A record of a DynamoDB
/// stream gets none, because it has no producer that could send it again.
fn renew_record(json: &str) -> Option<Box<RawValue>> {
    let record: Value = json.parse().ok()?;
    let has = |name: &str| record.get(name).is_some();
    let mut members: Members = serde_json::from_str(json).ok()?;
    // The input transformer of a pipe may drop fields, so any one of the following fields is enough
    // to name the source.
    let source = record["eventSourceARN"]
        .as_str()
        .and_then(|arn| arn.split(':').nth(2));
    let source = source.or_else(|| record["eventSource"].as_str()?.strip_prefix("aws:"));
    let is_from_shard = record["kinesis"]["sequenceNumber"].is_string()
        || record["eventID"]
            .as_str()
            .is_some_and(|id| id.starts_with("shardId-"));
    let source = source.or(is_from_shard.then_some("kinesis"));
    let changes: &[&str] = match source {
        _ if has("Sns") => &["Sns"],
        Some("kinesis") => &["eventID", "sequenceNumber", "kinesis"],
        _ if has("messageID") && has("data") => &["messageID"],
        _ if has("topic") && has("partition") => &["offset"],
        _ if has("messageId") && !has("eventID") => &["messageId", "body", "attributes"],
        _ => return RawValue::from_string(renew_envelope(json)?).ok(),
    };
    for name in changes {
        if let Some(value) = record.get(name).and_then(|value| renew_member(name, value)) {
            members.insert((*name).to_owned(), to_raw_value(&value).ok()?);
            if let ("body", Some(md5)) = (*name, members.get_mut("md5OfBody")) {
                *md5 = to_raw_value(&sqs::md5(value.as_str()?)).ok()?;
            }
        }
    }
    to_raw_value(&members).ok()
}

fn renew_member(name: &str, value: &Value) -> Option<Value> {
    Some(match name {
        "Sns" => match renew_envelope(&value.to_string()) {
            Some(renewed) => renewed.parse().ok()?,
            // A test's event may have only the members that its function reads.
            None => {
                let mut notification = value.clone();
                *notification.get_mut("MessageId")? = sqs::next_id().into();
                notification
            }
        },
        "messageId" => sqs::next_id().into(),
        "body" => renew_envelope(value.as_str()?)?.into(),
        "attributes" => {
            let message = sqs::text("").field(name, value.clone());
            message.queued_again().record(1).get_mut(name)?.take()
        }
        "offset" => value.as_u64()?.saturating_add(FURTHER).into(),
        "kinesis" => {
            let mut data = value.clone();
            let number = data.get_mut("sequenceNumber")?;
            *number = renew_member("sequenceNumber", number)?;
            data
        }
        _ => format!("{}{FURTHER}", value.as_str()?).into(),
    })
}

/// Gives a new id and a later time to an SNS or EventBridge envelope, and to the envelopes inside
/// it. The producer's data stays the same, byte for byte.
pub(super) fn renew_envelope(json: &str) -> Option<String> {
    let mut members: Members = serde_json::from_str(json).ok()?;
    let text = |name: &str| serde_json::from_str::<String>(members.get(name)?.get()).ok();
    let (id, time, _) = [
        ("id", "time", "detail-type"),
        ("MessageId", "Timestamp", "TopicArn"),
        ("MessageId", "Timestamp", "Type"),
    ]
    .into_iter()
    .find(|(id, _, sign)| {
        text(id).is_some()
            && text(sign).is_some_and(|text| *sign != "Type" || text == "Notification")
    })?;
    let renewed = [
        (id, Some(sqs::next_id())),
        (time, text(time).and_then(|time| a_second_after(&time))),
        (
            "Message",
            text("Message").and_then(|inner| renew_envelope(&inner)),
        ),
    ];
    let detail = members
        .get("detail")
        .and_then(|inner| RawValue::from_string(renew_envelope(inner.get())?).ok());
    members.extend(detail.map(|inner| ("detail".to_owned(), inner)));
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
