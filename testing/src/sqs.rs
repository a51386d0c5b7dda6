//! SQS messages, batches and invocations, as Lambda delivers them.
//!
//! ```
//! use lambda_idempotency_testing::sqs;
//! use serde_json::json;
//!
//! let order = sqs::json(&json!({ "order_id": "o-1" }));
//! let urgent = sqs::text("ping").attribute("priority", 1).fifo("customer-7");
//! let event = sqs::event([&order, &urgent]);
//! assert_eq!(event["Records"][0]["body"], r#"{"order_id":"o-1"}"#);
//! assert_eq!(event["Records"][1]["attributes"]["MessageGroupId"], "customer-7");
//! ```

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use lambda_idempotency::{Delivery, SqsBatch};
use lambda_runtime::Context;
use md5::{Digest as _, Md5};
use serde::Serialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use crate::clock::millis;

/// The queue that messages come from; a FIFO queue's ARN ends in `.fifo`.
pub const QUEUE: &str = "arn:aws:sqs:eu-west-1:123456789012:payments";

const RECEIVE_COUNT: &str = "ApproximateReceiveCount";
pub(crate) const SENT: &str = "SentTimestamp";
pub(crate) const FIRST_RECEIVED: &str = "ApproximateFirstReceiveTimestamp";

/// An SQS message for a test. Create it with [`json()`] or [`text()`].
///
/// Each message has its own id. If you deliver the same value twice, that is a redelivery by SQS.
/// To simulate a producer that resends the message, use [`sent_again`](Self::sent_again).
///
/// A sandbox gives the message timestamps from its clock, unless you set them yourself. Outside a
/// sandbox, the timestamps are fixed.
#[derive(Clone, Debug, PartialEq)]
#[must_use]
pub struct SqsMessage {
    record: Value,
    receive_count: Option<u32>,
    /// How many milliseconds before its arrival in a sandbox the message was sent, or `None` if the
    /// test has set its timestamps.
    pub(crate) age: Option<u64>,
    pub(crate) delay: Option<Duration>,
}

/// Creates a message with this value as its JSON body.
///
/// # Panics
///
/// If the value can't be written as JSON.
pub fn json(body: &(impl Serialize + ?Sized)) -> SqsMessage {
    match serde_json::to_string(body) {
        Ok(body) => text(body),
        Err(error) => panic!("the body of the message can't be written as JSON: {error}"),
    }
}

/// Creates a message with this string as its body.
pub fn text(body: impl Into<String>) -> SqsMessage {
    let record = json!({
        "messageId": next_id(),
        "body": body.into(),
        "attributes": {
            "ApproximateReceiveCount": "1",
            "SentTimestamp": "1545082649183",
            "SenderId": "AIDAIENQZJOLO23YVJ4VO",
            "ApproximateFirstReceiveTimestamp": "1545082649185"
        },
        "messageAttributes": {},
        "eventSource": "aws:sqs",
        "eventSourceARN": QUEUE,
        "awsRegion": "eu-west-1"
    });
    SqsMessage {
        record,
        receive_count: None,
        age: Some(2000),
        delay: None,
    }
}

pub(crate) fn md5(text: &str) -> String {
    hex::encode(Md5::digest(text))
}

/// Returns a receipt handle without the number of its receive.
#[cfg(feature = "sqs-visibility")]
pub(crate) fn receipt_in(handle: &str) -> &str {
    handle.rfind('#').map_or(handle, |at| &handle[..=at])
}

const ID_PREFIX: &str = "00000000-0000-4000-8000-";

/// Returns an id that no other message of this process has.
pub(crate) fn next_id() -> String {
    static MESSAGES: AtomicU64 = AtomicU64::new(1);
    let number = MESSAGES.fetch_add(1, Ordering::Relaxed);
    format!("{ID_PREFIX}{number:012}")
}

/// If the kit has generated this id or sequence number, returns one of the same form that depends
/// only on `number`.
pub(crate) fn constant_id(id: &str, number: usize) -> Option<String> {
    if id.starts_with(ID_PREFIX) {
        // Another prefix, so that no later id of the kit is equal.
        return Some(format!("00000000-0000-4000-9000-{number:012}"));
    }
    let is_sequence_number = (FIRST_SEQUENCE..next_sequence()).contains(&id.parse().ok()?);
    is_sequence_number.then(|| (FIRST_SEQUENCE + number as u128).to_string())
}

/// The first sequence number. Real ones do not fit a `u64`, either.
const FIRST_SEQUENCE: u128 = 18_850_000_000_000_000_000;

fn next_sequence() -> u128 {
    static COUNT: AtomicU64 = AtomicU64::new(0);
    FIRST_SEQUENCE + u128::from(COUNT.fetch_add(1, Ordering::Relaxed))
}

impl SqsMessage {
    /// Sets the message id.
    pub fn with_id(self, id: impl Into<String>) -> Self {
        self.field("messageId", id.into())
    }

    /// Returns the message id.
    pub fn id(&self) -> &str {
        self.record["messageId"].as_str().unwrap_or_default()
    }

    /// Returns the [original message id](Delivery::identity). All copies of a message from an
    /// outbox share this id, and a message in the dead-letter queue can carry it in an attribute.
    /// For any other message, it is the same as the message id.
    pub fn identity(&self) -> &str {
        let value = &self.record["messageAttributes"][Delivery::IDENTITY_ATTRIBUTE]["stringValue"];
        match value.as_str().and_then(|value| value.rsplit_once(':')) {
            Some((identity, _))
                if !identity.trim().is_empty()
                    && *value == Delivery::identity_value(identity, self.body()) =>
            {
                identity
            }
            _ => self.id(),
        }
    }

    /// Returns the body.
    pub fn body(&self) -> &str {
        self.record["body"].as_str().unwrap_or_default()
    }

    /// Returns the value of a message attribute as a string. A binary value is Base64, as in the
    /// event.
    pub fn message_attribute(&self, name: &str) -> Option<&str> {
        let attribute = &self.record["messageAttributes"][name];
        attribute["stringValue"]
            .as_str()
            .or(attribute["binaryValue"].as_str())
    }

    /// Returns the message's X-Ray header, which is the system attribute `AWSTraceHeader`.
    pub fn trace_header(&self) -> Option<&str> {
        self.record["attributes"]["AWSTraceHeader"].as_str()
    }

    /// Returns the delay with which the message was sent to the sandbox's SQS, if it had one. A
    /// worker gets the message only after that time, but `Sandbox::deliver` does not wait for it.
    pub fn delay(&self) -> Option<Duration> {
        self.delay
    }

    /// Returns a copy with the same contents and a new message id. This is what a producer sends if
    /// it does not know that its first message has arrived.
    ///
    /// # Edge cases
    ///
    /// An SNS or EventBridge envelope keeps its id, as it does when a topic delivers one
    /// notification twice. If the publisher itself retries, the envelope gets a new id. To simulate
    /// that, wrap the message again, and pass a different id to [`sns`](Self::sns) or
    /// [`event_bridge`](Self::event_bridge).
    ///
    /// The date in the test kit's envelopes never changes.
    pub fn sent_again(&self) -> Self {
        let copy = self.clone().with_id(next_id());
        let next = next_sequence();
        let text = self.record["attributes"]["SequenceNumber"].as_str();
        match text.unwrap_or_default().parse() {
            Ok(own) if (FIRST_SEQUENCE..next).contains(&own) => {
                copy.system_attribute("SequenceNumber", next.to_string())
            }
            _ => copy.later("SequenceNumber"),
        }
    }

    /// Adds 1000 to a numeric system attribute, if the message has that attribute.
    fn later(self, name: &str) -> Self {
        let text = self.record["attributes"][name].as_str().unwrap_or_default();
        let Ok(number) = text.parse::<u128>() else {
            return self;
        };
        let later = number.saturating_add(1000);
        let width = text.len();
        self.system_attribute(name, format!("{later:0width$}"))
    }

    /// Returns the copy that SQS would hold if the same body were sent again a second later.
    pub(crate) fn queued_again(&self) -> Self {
        let mut copy = self.sent_again().later(SENT).later(FIRST_RECEIVED);
        copy.age = self.age.map(|age| age.saturating_sub(1000));
        copy
    }

    /// Returns the message as it arrives in a dead-letter queue. SQS replaces its deduplication id
    /// with its message id.
    pub(crate) fn dead_lettered(self) -> Self {
        let id = self.id().to_owned();
        if self.record["attributes"]["MessageDeduplicationId"].is_string() {
            self.system_attribute("MessageDeduplicationId", id)
        } else {
            self
        }
    }

    /// Returns the message after a redrive by SQS, with a new message id and sender id. Its
    /// deduplication id is the message id from before the redrive.
    pub(crate) fn moved(&self) -> Self {
        let copy = self.clone().dead_lettered().queued_again();
        if self.record["attributes"]["SenderId"].is_string() {
            copy.system_attribute("SenderId", next_id())
        } else {
            copy
        }
    }

    /// Adds a message attribute: a string or a number.
    ///
    /// # Panics
    ///
    /// If the value is neither.
    pub fn attribute(mut self, name: &str, value: impl Into<Value>) -> Self {
        let (data_type, text) = match value.into() {
            Value::String(text) => ("String", text),
            Value::Number(number) => ("Number", number.to_string()),
            other => panic!("the attribute {name:?} is {other}, neither a string nor a number"),
        };
        self.record["messageAttributes"][name] =
            json!({ "dataType": data_type, "stringValue": text });
        self
    }

    /// Sets an attribute that SQS itself adds to a message, such as `SentTimestamp`.
    pub fn system_attribute(mut self, name: &str, value: impl Into<Value>) -> Self {
        let had_clock_times = self.age.is_some();
        self.age.take_if(|_| [SENT, FIRST_RECEIVED].contains(&name));
        // SQS delivers every system attribute as a string.
        let value = match value.into() {
            Value::Number(number) => number.to_string().into(),
            other => other,
        };
        if name == RECEIVE_COUNT {
            self.receive_count = value.to_string().trim_matches('"').parse().ok();
        }
        // Move the first receive along, so that the message is not received before it is sent.
        if name == SENT && had_clock_times {
            self.record["attributes"][FIRST_RECEIVED] = value.clone();
        }
        self.record["attributes"][name] = value;
        self
    }

    /// Sends the message to a FIFO queue, in this message group. It gets its sequence number now,
    /// so build the messages of a group in the order in which you send them.
    pub fn fifo(self, group: &str) -> Self {
        let sequence = next_sequence();
        let queue = self.record["eventSourceARN"].as_str().unwrap_or(QUEUE);
        let queue = format!("{}.fifo", queue.trim_end_matches(".fifo"));
        let attributes = &self.record["attributes"];
        let deduplication_id = match attributes["MessageDeduplicationId"].as_str() {
            Some(given) if attributes["SequenceNumber"].is_null() => given.to_owned(),
            _ => sequence.to_string(),
        };
        self.field("eventSourceARN", queue)
            .system_attribute("MessageGroupId", group)
            .system_attribute("MessageDeduplicationId", deduplication_id)
            .system_attribute("SequenceNumber", sequence.to_string())
    }

    /// Returns the message group, if the message has one.
    pub fn group(&self) -> Option<&str> {
        self.record["attributes"]["MessageGroupId"].as_str()
    }

    pub(crate) fn source_arn(&self) -> &Value {
        &self.record["eventSourceARN"]
    }

    /// Returns the prefix that all receipt handles of this message share.
    #[cfg(feature = "sqs-visibility")]
    pub(crate) fn receipt(&self) -> String {
        match self.record["receiptHandle"].as_str() {
            Some(own) => receipt_in(own).to_owned(),
            None => format!("{}#", self.id()),
        }
    }

    /// Returns the message's sequence number in a FIFO queue, or null.
    #[cfg(feature = "sqs-visibility")]
    pub(crate) fn sequence_number(&self) -> &Value {
        &self.record["attributes"]["SequenceNumber"]
    }

    /// Returns the queue's ARN and the message group, if the message is in a FIFO queue. On a
    /// standard queue, a group only names a tenant, and does not keep an order.
    pub(crate) fn fifo_group(&self) -> Option<(&str, &str)> {
        let queue = self.record["eventSourceARN"].as_str().unwrap_or_default();
        let has_sequence = self.record["attributes"]["SequenceNumber"].is_string();
        (queue.ends_with(".fifo") || has_sequence)
            .then_some(queue)
            .zip(self.group())
    }

    /// Wraps the body in the envelope that SNS adds when raw message delivery is off. `message_id`
    /// is the id of the notification. The message's attributes move into the envelope, so set them
    /// before you call this method. The envelope has a fixed timestamp.
    pub fn sns(self, message_id: &str) -> Self {
        let mut body = json!({
            "Type": "Notification",
            "MessageId": message_id,
            "TopicArn": "arn:aws:sns:eu-west-1:123456789012:payments",
            "Message": self.body(),
            "Timestamp": "2026-09-21T12:00:00.000Z",
            "SignatureVersion": "1",
            "Signature": "EXAMPLE",
            "SigningCertURL": "https://sns.eu-west-1.amazonaws.com/example.pem",
            "UnsubscribeURL": "https://sns.eu-west-1.amazonaws.com/?Action=Unsubscribe"
        });
        for (name, attribute) in self.record["messageAttributes"]
            .as_object()
            .into_iter()
            .flatten()
        {
            let value = attribute
                .get("stringValue")
                .unwrap_or(&attribute["binaryValue"]);
            body["MessageAttributes"][name] =
                json!({ "Type": attribute["dataType"], "Value": value });
        }
        self.wrapped(body.to_string())
    }

    /// Wraps the body as the `detail` of an EventBridge event with this id. An event has no message
    /// attributes, so they are dropped. The event has a fixed timestamp.
    ///
    /// # Panics
    ///
    /// If the body is not JSON.
    pub fn event_bridge(self, id: &str) -> Self {
        let detail: &RawValue = match serde_json::from_str(self.body()) {
            Ok(detail) => detail,
            Err(error) => panic!("the detail of an event must be JSON: {error}"),
        };
        let body = json!({
            "version": "0",
            "id": id,
            "detail-type": "Payment",
            "source": "shop",
            "account": "123456789012",
            "time": "2026-09-21T12:00:00Z",
            "region": "eu-west-1",
            "resources": [],
            "detail": null
        });
        // The detail keeps its text, because a `Value` would round its numbers.
        let detail = format!(r#""detail":{detail}"#);
        self.wrapped(body.to_string().replacen(r#""detail":null"#, &detail, 1))
    }

    fn wrapped(self, envelope: String) -> Self {
        self.field("body", envelope)
            .field("messageAttributes", json!({}))
    }

    /// Sets the number of times that the message has been received, including this delivery. Every
    /// redelivery shows this same number. If you do not set it, the [`Sandbox`](crate::Sandbox)
    /// counts the deliveries.
    pub fn receive_count(mut self, count: u32) -> Self {
        self.receive_count = Some(count);
        self
    }

    /// Sets any field of the message's JSON in the Lambda event, even to a value that Lambda would
    /// never send.
    pub fn field(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.age.take_if(|_| name == "attributes");
        self.record[name] = value.into();
        self
    }

    /// Returns the message's JSON as it appears in the Lambda event, with this receive count.
    pub fn record(&self, receive: u32) -> Value {
        let receive = self.receive_count.unwrap_or(receive).to_string();
        let mut record = self.record.clone();
        if record["attributes"].is_object() {
            record["attributes"][RECEIVE_COUNT] = receive.as_str().into();
        }
        if record.get("md5OfBody").is_none() {
            record["md5OfBody"] = md5(self.body()).into();
        }
        if record.get("receiptHandle").is_none() {
            record["receiptHandle"] = format!("{}#{receive}", self.id()).into();
        }
        record
    }
}

/// Returns the event that delivers these messages for the first time.
pub fn event<'m>(messages: impl IntoIterator<Item = &'m SqsMessage>) -> Value {
    let records: Vec<Value> = messages
        .into_iter()
        .map(|message| message.record(1))
        .collect();
    json!({ "Records": records })
}

/// Returns a batch of these records, each a JSON value or a string that contains JSON.
///
/// # Panics
///
/// If a string is not valid JSON.
pub fn batch(records: impl IntoIterator<Item = impl ToString>) -> SqsBatch {
    let records = records.into_iter().map(|record| record.to_string());
    let records: Vec<String> = records.collect();
    match serde_json::from_str(&format!(r#"{{"Records":[{}]}}"#, records.join(","))) {
        Ok(batch) => batch,
        Err(error) => panic!("the records are not JSON: {error}"),
    }
}

/// Returns the message ids of these records.
pub(crate) fn message_ids(records: &[Value]) -> Vec<String> {
    let ids = records.iter().map(|record| record["messageId"].as_str());
    ids.map(|id| id.unwrap_or("-").to_owned()).collect()
}

/// Returns the context of an invocation that Lambda would stop at this time.
pub fn context(deadline: SystemTime) -> Context {
    let mut context = Context::default();
    context.deadline = millis(deadline);
    context
}
