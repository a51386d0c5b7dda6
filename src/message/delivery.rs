//! [`Delivery`]: the raw body, the attributes and the queue of one SQS message.
//!
//! `sources/sqs/` fills it from the Lambda event. Keys are read from it, and the handler gets it
//! next to the decoded body.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::source::sealed::Sealed;
use super::source::{Origin, Source, SourceKind};
use crate::json::decode_base64;
use crate::trace::{TRACEPARENT, TRACESTATE, TraceContext};

/// One delivery of an SQS message, with its raw body, its attributes and its queue.
///
/// ```
/// use lambda_idempotency::{HandlerError, Message};
///
/// async fn handle(message: Message<String>) -> Result<(), HandlerError> {
///     let delivery = message.delivery();
///     let tenant = delivery.message_attribute("Tenant").and_then(|tenant| tenant.as_str());
///     println!("{tenant:?}, received {:?} times", delivery.receive_count());
///     Ok(())
/// }
/// ```
///
/// SQS can deliver a message many times, always with the same [`message_id`](Self::message_id). A
/// redrive from a dead-letter queue (DLQ) [gives the message a new id][redrive], so take your keys
/// from the body. To change a deployed key, follow `docs/changing.md#change-the-key-or-the-consumer`.
///
/// `Debug` prints neither the body nor the values of attributes.
///
/// [redrive]: https://docs.aws.amazon.com/AWSSimpleQueueService/latest/SQSDeveloperGuide/sqs-configure-dead-letter-queue-redrive.html
#[derive(Clone, Default)]
pub struct Delivery {
    /// Shared, so that each message can keep a clone for a rerun without copying its body.
    pub(crate) fields: Arc<DeliveryFields>,
}

#[derive(Clone, Default)]
pub(crate) struct DeliveryFields {
    /// The original message id, if the message has a valid attribute with it. See `identity.rs`.
    pub(crate) carried_identity: Option<Box<str>>,
    pub(crate) body: String,
    /// Whether the body is an object that EventBridge Scheduler sent as a string of JSON. `body`
    /// then holds the object, and `as_sent` in `key/envelope.rs` uses this flag to restore the
    /// string.
    pub(crate) was_text: bool,
    pub(crate) message_id: Option<String>,
    pub(crate) receipt_handle: Option<String>,
    pub(crate) source_arn: Option<String>,
    pub(crate) system_attributes: BTreeMap<String, String>,
    pub(crate) message_attributes: BTreeMap<String, Attribute>,
    pub(crate) sns_message_id: Option<String>,
    pub(crate) event_bridge_id: Option<String>,
    /// The `detail-type` of an EventBridge envelope that was taken off.
    pub(crate) detail_type: Option<String>,
}

impl Delivery {
    #[cfg(any(test, feature = "event", feature = "jmespath"))]
    pub(crate) fn with_body(body: &str) -> Self {
        let mut delivery = Self::default();
        body.clone_into(&mut delivery.fields_mut().body);
        delivery
    }

    pub(crate) fn fields_mut(&mut self) -> &mut DeliveryFields {
        Arc::make_mut(&mut self.fields)
    }

    /// Returns the id that SQS gave the message, if the event has one. A redrive changes this id,
    /// so a new function should take its keys from the body.
    pub fn message_id(&self) -> Option<&str> {
        self.fields.message_id.as_deref()
    }

    /// Returns the receipt handle of this delivery, which you need for your own requests to SQS
    /// about the message.
    pub fn receipt_handle(&self) -> Option<&str> {
        self.fields.receipt_handle.as_deref()
    }

    /// Returns the body, without its [envelope](crate::Envelope) if one was unwrapped.
    pub fn body(&self) -> &str {
        &self.fields.body
    }

    /// Returns a system attribute, such as `SentTimestamp` or `SenderId`. SQS sets these
    /// attributes. For the producer's own, see [`message_attribute`](Self::message_attribute).
    #[inline]
    pub fn system_attribute(&self, name: &str) -> Option<&str> {
        self.fields.system_attributes.get(name).map(String::as_str)
    }

    /// Returns a message attribute that the producer set, on SQS or in an unwrapped SNS envelope.
    pub fn message_attribute(&self, name: &str) -> Option<&Attribute> {
        self.fields.message_attributes.get(name)
    }

    /// Returns how many times SQS has delivered the message, including this delivery. The count is
    /// approximate, so 1 does not prove that this is the first delivery.
    pub fn receive_count(&self) -> Option<u32> {
        self.system_attribute("ApproximateReceiveCount")?
            .parse()
            .ok()
    }

    /// Returns the time at which the message was sent to the queue that delivers it.
    pub fn sent_at(&self) -> Option<SystemTime> {
        self.time("SentTimestamp")
    }

    /// Returns the time of the message's first receive.
    #[cfg(feature = "sqs-visibility")]
    pub(crate) fn first_received_at(&self) -> Option<SystemTime> {
        self.time("ApproximateFirstReceiveTimestamp")
    }

    /// Returns a time that SQS gives in milliseconds since the epoch.
    fn time(&self, attribute: &str) -> Option<SystemTime> {
        let millis = self.system_attribute(attribute)?.parse().ok()?;
        UNIX_EPOCH.checked_add(Duration::from_millis(millis))
    }

    /// Returns the id of the message group. A message from a standard queue can have a group, too,
    /// but the crate keeps a group's order only for a [FIFO queue](Self::is_fifo).
    pub fn group_id(&self) -> Option<&str> {
        self.system_attribute("MessageGroupId")
    }

    /// Returns the X-Ray trace header that the message carries.
    pub fn trace_header(&self) -> Option<&str> {
        self.system_attribute("AWSTraceHeader")
    }

    /// Returns the well-formed parts of the trace context that the sender has attached.
    pub(crate) fn trace_context(&self) -> TraceContext {
        let text = |name| self.message_attribute(name)?.as_str();
        TraceContext::new(self.trace_header(), text(TRACEPARENT), text(TRACESTATE))
    }

    /// Returns the system attribute `DeadLetterQueueSourceArn`: the ARN of the queue from which SQS
    /// moved the message to a dead-letter queue (DLQ).
    pub fn dead_letter_source_arn(&self) -> Option<&str> {
        self.system_attribute("DeadLetterQueueSourceArn")
    }

    /// Returns the ARN of the queue.
    pub fn source_arn(&self) -> Option<&str> {
        self.fields.source_arn.as_deref()
    }

    /// Returns whether the message comes from a FIFO queue. That is the case if the queue's ARN
    /// ends in `.fifo`, or if the message has both a `MessageGroupId` and a `SequenceNumber`.
    ///
    /// The crate looks at these attributes because tools that run a function locally may omit the
    /// ARN or use a fake one. SQS gives a `SequenceNumber` only to messages of FIFO queues.
    pub fn is_fifo(&self) -> bool {
        let by_arn = self.source_arn().is_some_and(|arn| arn.ends_with(".fifo"));
        by_arn || (self.group_id().is_some() && self.system_attribute("SequenceNumber").is_some())
    }

    /// Returns whether the message certainly comes from a standard queue. Unlike `!is_fifo()`, this
    /// is `false` if the event has no queue ARN.
    pub(crate) fn is_standard(&self) -> bool {
        self.source_arn().is_some_and(|arn| !arn.is_empty()) && !self.is_fifo()
    }

    /// Returns the `MessageId` of the SNS envelope that was [unwrapped](crate::Envelope).
    pub fn sns_message_id(&self) -> Option<&str> {
        self.fields.sns_message_id.as_deref()
    }

    /// Returns the `id` of the EventBridge event that was [unwrapped](crate::Envelope).
    pub fn event_bridge_id(&self) -> Option<&str> {
        self.fields.event_bridge_id.as_deref()
    }
}

impl Sealed for Delivery {}

impl Source for Delivery {
    fn origin(&self) -> Origin<'_> {
        Origin {
            kind: SourceKind::Sqs,
            id: self.message_id(),
            delivery_count: self.receive_count(),
            sent_at: self.sent_at(),
        }
    }
}

impl fmt::Debug for Delivery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Delivery")
            .field("message_id", &self.message_id())
            .field("body_bytes", &self.fields.body.len())
            .field("receive_count", &self.receive_count())
            .field("source_arn", &self.source_arn())
            .field(
                "message_attributes",
                &self.fields.message_attributes.keys().collect::<Vec<_>>(),
            )
            .finish_non_exhaustive()
    }
}

/// A message attribute, with its data type and its value.
///
/// The value of a `Number` is available as a string, because SQS allows [38 digits][types], which
/// is more than a float can hold.
///
/// `Debug` prints only the data type.
///
/// [types]: https://docs.aws.amazon.com/AWSSimpleQueueService/latest/SQSDeveloperGuide/sqs-message-metadata.html
#[derive(Clone, PartialEq, Eq)]
pub struct Attribute {
    data_type: String,
    value: Value,
}

#[derive(Clone, PartialEq, Eq)]
enum Value {
    Text(String),
    Binary(Vec<u8>),
    Unreadable,
}

impl Attribute {
    pub(crate) fn text(data_type: impl Into<String>, text: impl Into<String>) -> Self {
        Self {
            data_type: data_type.into(),
            value: Value::Text(text.into()),
        }
    }

    /// Creates a binary attribute from Base64. Both alphabets are accepted, with or without
    /// padding, because emulators and replay tools differ in what they send.
    pub(crate) fn binary(data_type: impl Into<String>, base64: &str) -> Self {
        Self {
            data_type: data_type.into(),
            value: decode_base64(base64).map_or(Value::Unreadable, Value::Binary),
        }
    }

    pub(crate) fn unreadable(data_type: impl Into<String>) -> Self {
        Self {
            data_type: data_type.into(),
            value: Value::Unreadable,
        }
    }

    /// Returns the data type: `String`, `Number` or `Binary`, with a suffix if the producer set
    /// one, such as `Number.int64`.
    pub fn data_type(&self) -> &str {
        &self.data_type
    }

    /// Returns the value of a `String` or `Number`.
    pub fn as_str(&self) -> Option<&str> {
        match &self.value {
            Value::Text(text) => Some(text),
            _ => None,
        }
    }

    /// Returns the decoded value of a `Binary`.
    pub fn as_bytes(&self) -> Option<&[u8]> {
        match &self.value {
            Value::Binary(bytes) => Some(bytes),
            _ => None,
        }
    }

    pub(crate) fn is_number(&self) -> bool {
        self.data_type == "Number" || self.data_type.starts_with("Number.")
    }
}

impl fmt::Debug for Attribute {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Attribute")
            .field("data_type", &self.data_type)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn binary_values_are_read_in_every_spelling_of_base64() {
        for spelling in ["+/+/", "-_-_", "-/+_"] {
            let attribute = Attribute::binary("Binary", spelling);
            assert_eq!(attribute.as_bytes(), Some(&[0xfb, 0xff, 0xbf][..]));
        }
        assert_eq!(
            Attribute::binary("Binary", "YQ").as_bytes(),
            Attribute::binary("Binary", "YQ==").as_bytes()
        );
        let broken = Attribute::binary("Binary", "%%%");
        assert_eq!((broken.as_bytes(), broken.as_str()), (None, None));
    }

    #[test]
    fn debug_prints_no_content() {
        let mut delivery = Delivery::with_body("secret body");
        delivery
            .fields_mut()
            .message_attributes
            .insert("who".into(), Attribute::text("String", "secret name"));
        assert!(!format!("{delivery:?}").contains("secret"));
        let attribute = delivery.message_attribute("who");
        assert!(!format!("{attribute:?}").contains("secret"));
    }
}
