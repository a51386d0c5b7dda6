//! Removes the JSON envelope in which SNS or EventBridge has wrapped a message.
//!
//! The delivery's body is replaced by the message inside. The envelope's id, and the attributes of
//! an SNS notification, are kept in the delivery so that keys can use them.

use crate::error::{Error, ErrorKind};
use crate::json::{self, Raw};
use crate::message::{Attribute, Delivery};
use crate::protocol::fingerprint::Wrapper;

/// The JSON object in which SNS or EventBridge wraps your message before it reaches the queue.
///
/// The crate removes the envelope before it decodes the body and before
/// [`Key::body`](crate::Key::body) looks for the key.
///
/// ```
/// use lambda_idempotency::{Envelope, HandlerError, Idempotency, Key, Message};
/// # async fn handle(_: Message<String>) -> Result<(), HandlerError> { Ok(()) }
/// # fn wrap(idempotency: Idempotency) -> Result<(), lambda_idempotency::Error> {
/// let service = idempotency.sqs(handle).envelope(Envelope::Detect).key(Key::body("/id")?);
/// # Ok(()) }
/// ```
///
/// A key from the body does not cover the removed envelope. Of two events with the same key and a
/// different `detail-type`, the second fails as `payload_mismatch`. The manual has more in
/// `docs/envelopes.md`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Envelope {
    /// There is no envelope: the SQS body is your message. This is also true of SNS with raw
    /// message delivery.
    #[default]
    None,
    /// The body is an SNS notification. Your handler gets its `Message`, and its
    /// `MessageAttributes` are added to the attributes of the SQS message.
    ///
    /// A `SubscriptionConfirmation` fails, so that it is not deleted before you have confirmed the
    /// subscription.
    Sns,
    /// The body is an EventBridge event, and your handler gets its `detail`.
    ///
    /// EventBridge Scheduler sends an object in `detail` as a JSON string. The crate parses that
    /// string as the object.
    EventBridge,
    /// The body may be an SNS notification, an EventBridge event, an event inside a notification,
    /// or a message without an envelope.
    ///
    /// As with [`Sns`](Self::Sns), a `SubscriptionConfirmation` fails, and so does a notification
    /// whose `Message` is not a string.
    Detect,
}

impl Envelope {
    /// Returns what a fingerprint notes as taken off the payload.
    pub(crate) fn wrapper(self) -> Option<Wrapper> {
        match self {
            Self::None => None,
            Self::Sns => Some(Wrapper::Sns),
            Self::EventBridge => Some(Wrapper::EventBridge),
            Self::Detect => Some(Wrapper::Detected),
        }
    }

    /// Fails if there is an envelope, because the default key does not fit one: SNS and EventBridge
    /// can deliver a message twice, and each delivery is a new SQS message with its own id.
    pub(crate) fn check_default_key(self) -> Result<(), Error> {
        let envelope_advice = match self {
            Self::None => return Ok(()),
            Self::Sns => {
                " If the message has none, use the envelope's id, `Key::sns_message_id()`."
            }
            Self::EventBridge => {
                " If the message has none, use the envelope's id, `Key::event_bridge_id()`."
            }
            // A message may come in either envelope, or in none.
            Self::Detect => "",
        };
        Err(Error::new(
            ErrorKind::Configuration,
            format!(
                "the service has an envelope but no key, so nothing was run: a second delivery by \
                 SNS or EventBridge has a new SQS message id, and would take effect again. Pass the \
                 producer's id to `key`, as in `Key::body(\"/payment_id\")`.{envelope_advice} Pass \
                 `Key::message_id()` if the function is already deployed, or receives from an \
                 outbox. More: docs/envelopes.md#remove-the-envelope"
            ),
        ))
    }

    /// Replaces the delivery's body by the message inside the envelope.
    pub(crate) fn unwrap(self, delivery: &mut Delivery) -> Result<(), Error> {
        match self {
            Self::None => Ok(()),
            Self::Sns if unwrap_sns(delivery)? => Ok(()),
            Self::Sns => Err(missing(
                "the body is not an SNS notification; if the subscription uses raw message \
                 delivery, or messages also come from elsewhere, use `Envelope::Detect`",
            )),
            Self::EventBridge if unwrap_event_bridge(delivery) => Ok(()),
            Self::EventBridge => Err(missing(
                "the body is not an EventBridge event, or its `detail` is null; if the rule has an input transformer, or \
                 messages also come from elsewhere, use `Envelope::Detect`",
            )),
            Self::Detect => {
                unwrap_sns(delivery)?;
                unwrap_event_bridge(delivery);
                Ok(())
            }
        }
    }
}

/// Adds advice to `error` if the body is still wrapped in an envelope, and `decodes` takes the
/// message inside it. A handler that reads the envelope itself, such as EventBridge's
/// `detail-type`, gets no advice, because removing the envelope would fail all its messages.
pub(crate) fn noting_envelope(
    error: Error,
    delivery: &Delivery,
    decodes: impl FnOnce(&Delivery) -> bool,
) -> Error {
    let sender = match Notification::parse(delivery.body()) {
        Some(_) => "SNS",
        None if Event::parse(delivery.body()).is_some() => "EventBridge",
        None => return error,
    };
    let mut unwrapped = delivery.clone();
    // If the envelope can't be removed, as from a `SubscriptionConfirmation`, the advice leads to
    // an error that explains it.
    if Envelope::Detect.unwrap(&mut unwrapped).is_ok() && !decodes(&unwrapped) {
        return error;
    }
    error.with_note(&format!(
        "the body is still wrapped in an {sender} envelope. To read the message inside it, add \
         `.envelope(Envelope::Detect)` to the service, and choose a key if it has none. That can \
         change its keys, so if it has processed other messages, first read \
         docs/changing.md#change-the-key-or-the-consumer"
    ))
}

/// Returns the `MessageId` of a body that is an SNS notification.
pub(crate) fn sns_message_id(body: &str) -> Result<Option<String>, Error> {
    match Notification::parse(body) {
        Some(sent) if sent.is_message()? => Ok(sent.message_id.and_then(Raw::id)),
        _ => Ok(None),
    }
}

/// Returns the `id` of a body that is an EventBridge event.
pub(crate) fn event_bridge_id(body: &str) -> Option<String> {
    Event::parse(body)?.id.id()
}

/// EventBridge Scheduler sends an event's `detail` as a string of JSON, which the crate unquotes to
/// get the body. This function returns such a body quoted again, and `None` for any other body.
/// Stored fingerprints are computed from the quoted form, and a handler whose body type is `String`
/// needs that form, too.
pub(crate) fn as_sent(delivery: &Delivery) -> Option<String> {
    delivery
        .fields
        .was_text
        .then(|| serde_json::Value::from(delivery.body()).to_string())
}

fn missing(message: &str) -> Error {
    Error::new(ErrorKind::Decode, message)
}

/// Replaces a body that is an SNS notification with the message inside, and returns whether it was
/// a notification. It is an error if the message can't be taken out. Otherwise the notification
/// would count as a body without an envelope, and the key would be looked for in the wrong place.
fn unwrap_sns(delivery: &mut Delivery) -> Result<bool, Error> {
    let Some(notification) = Notification::parse(&delivery.fields.body) else {
        return Ok(false);
    };
    if !notification.is_message()? {
        return Ok(false);
    }
    let raw = notification.message;
    let Some(message) = raw.string() else {
        return Err(missing(if raw.get().starts_with('"') {
            "the `Message` of the SNS notification is not valid Unicode: it has half of a surrogate \
             pair"
        } else {
            "the `Message` of the SNS notification is not a string. SNS always sends a string, so \
             fix the program that built this notification: it must put the JSON text into a string"
        }));
    };
    let attributes = notification
        .attributes
        .and_then(|all| all.to_map(sns_attribute));
    let message_id = notification.message_id.and_then(Raw::id);
    let fields = delivery.fields_mut();
    for (name, attribute) in attributes.unwrap_or_default() {
        fields.message_attributes.entry(name).or_insert(attribute);
    }
    fields.sns_message_id = message_id;
    fields.body = message;
    Ok(true)
}

fn unwrap_event_bridge(delivery: &mut Delivery) -> bool {
    let Some(event) = Event::parse(&delivery.fields.body) else {
        return false;
    };
    let scheduled = event.scheduler_object();
    let was_text = scheduled.is_some();
    let detail = scheduled.unwrap_or_else(|| event.detail.get().to_owned());
    let id = event.id.id();
    let detail_type = event.detail_type;
    let fields = delivery.fields_mut();
    fields.was_text = was_text;
    fields.event_bridge_id = id;
    fields.detail_type = Some(detail_type);
    fields.body = detail;
    true
}

/// Anything that SNS sends: a notification, or a request to confirm a subscription.
struct Notification<'a> {
    kind: String,
    message_id: Option<Raw<'a>>,
    message: Raw<'a>,
    attributes: Option<Raw<'a>>,
}

impl<'a> Notification<'a> {
    fn parse(body: &'a str) -> Option<Self> {
        let [kind, topic, message_id, message, attributes] = object(body)?.pick([
            "Type",
            "TopicArn",
            "MessageId",
            "Message",
            "MessageAttributes",
        ])?;
        topic?.text()?;
        Some(Self {
            kind: kind?.string()?,
            message_id,
            message: message?,
            attributes,
        })
    }

    /// Returns whether this is a notification with a message. A request to confirm a subscription
    /// is an error.
    fn is_message(&self) -> Result<bool, Error> {
        match self.kind.as_str() {
            kind @ ("SubscriptionConfirmation" | "UnsubscribeConfirmation") => {
                Err(missing(&format!(
                    "the body is the `{kind}` of an SNS topic that does not deliver to this queue. Find \
                     this message in the queue or its dead-letter queue, open its `SubscribeURL` if you \
                     want to subscribe to its `TopicArn`, and then delete it. \
                     More: docs/envelopes.md#remove-the-envelope"
                )))
            }
            kind => Ok(kind == "Notification"),
        }
    }
}

/// Converts a message attribute of an SNS notification. An attribute that can't be read is kept as
/// unreadable, so that a key which uses it fails as invalid instead of counting as missing.
fn sns_attribute(attribute: Raw<'_>) -> Attribute {
    let members = attribute.pick(["Type", "Value"]).unwrap_or_default();
    match members.map(|member| member?.text()) {
        [Some(kind), Some(value)] if kind.starts_with("Binary") => Attribute::binary(kind, &value),
        [Some(kind), Some(value)] => Attribute::text(kind, value),
        _ => Attribute::unreadable(""),
    }
}

/// An event of EventBridge.
struct Event<'a> {
    id: Raw<'a>,
    detail_type: String,
    is_from_scheduler: bool,
    detail: Raw<'a>,
}

impl<'a> Event<'a> {
    fn parse(body: &'a str) -> Option<Self> {
        let [id, kind, source, detail] =
            object(body)?.pick(["id", "detail-type", "source", "detail"])?;
        Some(Self {
            detail_type: kind?.text()?.into_owned(),
            id: id.filter(|id| id.text().is_some())?,
            is_from_scheduler: source?.text()? == "aws.scheduler",
            detail: detail?,
        })
    }

    /// Returns the object that EventBridge Scheduler has put into `detail` as text.
    fn scheduler_object(&self) -> Option<String> {
        let detail = self.detail.string()?;
        (self.is_from_scheduler && object(&detail).is_some()).then_some(detail)
    }
}

fn object(body: &str) -> Option<Raw<'_>> {
    // The first byte rules out most other bodies.
    json::without_bom(body)
        .trim_start()
        .starts_with('{')
        .then(|| json::from_str(body).ok())?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detect_takes_off_one_envelope_within_the_other() {
        let event = r#"{"id":"e-1","detail-type":"Paid","source":"shop","detail":{"n":1.50}}"#;
        let notification = serde_json::json!({
            "Type": "Notification", "MessageId": "n-1", "TopicArn": "arn:aws:sns:x", "Message": event,
        });
        let mut delivery = Delivery::with_body(&notification.to_string());
        assert_eq!(
            sns_message_id(delivery.body()).unwrap().as_deref(),
            Some("n-1")
        );
        Envelope::Detect.unwrap(&mut delivery).unwrap();
        assert_eq!(delivery.body(), r#"{"n":1.50}"#);
        assert_eq!(delivery.sns_message_id(), Some("n-1"));
        assert_eq!(delivery.event_bridge_id(), Some("e-1"));
    }

    #[test]
    fn a_body_that_only_resembles_an_envelope_is_unchanged() {
        for body in [
            "hello",
            "[]",
            "null",
            r#"{"Type":"Notification"}"#,
            r#"{"Type":5,"Message":"x","TopicArn":"t"}"#,
            r#"{"id":"1","detail":{}}"#,
            r#"{"id":1,"detail-type":"t","source":"s","detail":{}}"#,
        ] {
            let mut delivery = Delivery::with_body(body);
            Envelope::Detect.unwrap(&mut delivery).unwrap();
            assert_eq!(delivery.body(), body);
            assert_eq!(
                Envelope::Sns.unwrap(&mut delivery).unwrap_err().kind(),
                ErrorKind::Decode
            );
            let error = Envelope::EventBridge.unwrap(&mut delivery).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Decode);
        }
    }
}
