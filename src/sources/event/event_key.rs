//! Finds the idempotency key of an event: the id that its source has given it, or a value in its
//! body.

use std::fmt;

use super::Event;
use crate::error::{Error, ErrorKind};
use crate::key::Key;
use crate::message::{Delivery, Source as _, SourceKind};
use crate::protocol::record_id::{RecordKey, whole_key};

/// Specifies where an event's idempotency key comes from. Pass it to
/// [`EventService::key`](crate::EventService::key).
///
/// The default is the id that the source assigned to the event, which is the same in every
/// delivery:
///
/// | event from | default key |
/// | --- | --- |
/// | SNS | [`sns_message_id`](Self::sns_message_id) |
/// | EventBridge | [`event_bridge_id`](Self::event_bridge_id) |
/// | S3 | [`s3_object`](Self::s3_object) |
/// | a pipe | the `eventSourceARN` with the `messageId` or the `eventID`; none for Kafka and Amazon MQ |
/// | your own invocation, or another service | none: choose [`body`](Self::body) or [`key_by`] |
///
/// If a producer publishes the same event twice, the two copies have different ids. To recognize
/// them as duplicates, take the key from the body:
///
/// ```
/// use lambda_idempotency::EventKey;
///
/// let key = EventKey::body("/payment_id")?;
/// # Ok::<(), lambda_idempotency::Error>(())
/// ```
///
/// The id must identify one event, not an item that changes: see `docs/keys.md`. To change the key
/// of a deployed function, follow `docs/changing.md#change-the-key-or-the-consumer`.
///
/// [`key_by`]: crate::EventService::key_by
#[derive(Clone, Default)]
pub struct EventKey(KeyKind);

#[derive(Clone, Default)]
enum KeyKind {
    #[default]
    Own,
    S3Object,
    /// A kind of key that SQS messages support, too. An event and an SQS message with the same key
    /// share one idempotency record.
    Shared(Key),
}

impl EventKey {
    /// Uses the default key, which for a pipe from SQS is the `eventSourceARN` with the `messageId`.
    ///
    /// If you use steps with such a pipe, you must choose a key, because an SQS redrive gives a
    /// message a new id. Choose this one if the function is already deployed, or receives messages
    /// from an outbox.
    pub fn message_id() -> Self {
        Self::default()
    }

    /// Uses the `id` of the EventBridge event. AWS does not say that an event keeps its `id` if you
    /// replay it from an archive: see `docs/events.md#choose-a-key`.
    pub fn event_bridge_id() -> Self {
        Self(KeyKind::Shared(Key::event_bridge_id()))
    }

    /// Uses the `MessageId` of the SNS notification.
    pub fn sns_message_id() -> Self {
        Self(KeyKind::Shared(Key::sns_message_id()))
    }

    /// Uses the bucket, the object's key and the `sequencer` of an S3 notification. S3 assigns a
    /// new sequencer to each write and each deletion of an object.
    ///
    /// Other kinds of notification, such as that of a restored object, [have no sequencer of their
    /// own][structure]. For those, the event's name and time are part of the key, too. A
    /// notification without any sequencer fails.
    ///
    /// [structure]: https://docs.aws.amazon.com/AmazonS3/latest/userguide/notification-content-structure.html
    pub fn s3_object() -> Self {
        Self(KeyKind::S3Object)
    }

    /// Uses the string, number or boolean at a JSON pointer such as `/order/id` in the event's
    /// [body](Event::body), as [`Key::body`](crate::Key::body) does for SQS. The body is the
    /// `detail` of an EventBridge event, or the `Message` of an SNS notification, even if you have
    /// your own decoder.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if the string is not a JSON
    /// pointer. A pointer is empty or starts with `/`, and has `~` only in `~0` and `~1`.
    pub fn body(pointer: &str) -> Result<Self, Error> {
        Key::body(pointer).map(|key| Self(KeyKind::Shared(key)))
    }

    /// Returns the event's idempotency key. Fails if the chosen value is missing, or if the key
    /// would be an id that several events of the batch share.
    pub(super) fn extract(&self, event: &Event) -> Result<RecordKey, Error> {
        let origin = event.origin();
        match (&self.0, origin.kind, origin.id) {
            (KeyKind::Shared(key), SourceKind::Pipe, _) => {
                key.extract(&event.delivery).map_err(|error| {
                    error.with_note(
                        "in a pipe, the pointer starts at the whole record. Use `key_by` \
                    to read the key from the message in the record's `body` or `data`",
                    )
                })
            }
            (KeyKind::Shared(key), ..) => key.extract(&event.delivery).map_err(|mut error| {
                if event.added_members.is_some() {
                    error = error.with_note(
                        "the payload looks like an AWS event, so its body does not include \
                    the fields that were added to it",
                    );
                }
                match self.is_assigned_by_aws() {
                    true => error,
                    false => event.explain_body(error),
                }
            }),
            (KeyKind::S3Object, ..) | (KeyKind::Own, SourceKind::S3, _) => s3_object(event),
            (KeyKind::Own, ..) if event.shares_id => Err(Error::new(
                ErrorKind::InvalidKey,
                "no idempotency key: several records of the batch have the same id, \
                 probably because an enrichment has split a message. Give each part its own key \
                 with `key_by`, but only once no processed message can arrive again \
                 (docs/changing.md#change-the-key-or-the-consumer). \
                 More: docs/events.md#if-the-pipe-has-an-input-transformer-or-an-enrichment",
            )),
            (KeyKind::Own, SourceKind::Pipe, Some(_)) => {
                let source = |delivery: &Delivery| delivery.source_arn().unwrap_or("-").to_owned();
                Key::parts([Key::from_fn(source), Key::message_id()]).extract(&event.delivery)
            }
            (KeyKind::Own, _, Some(id)) => {
                whole_key(Some(id.to_owned()), "the id of the event").map(RecordKey::Own)
            }
            (KeyKind::Own, _, None) => Err(Error::new(
                ErrorKind::MissingKey,
                "no idempotency key: the event has no id from its source, or its id is empty, or \
                 its `detail` is null. Choose a key with `EventKey::body` or `key_by`, but only once \
                 no processed event can arrive again \
                 (docs/changing.md#change-the-key-or-the-consumer). If a schedule sends a constant \
                 input, put the schedule's name and the scheduled time into that input, and build \
                 the key from both, or other jobs are skipped. \
                 More: docs/events.md#choose-a-key",
            )),
        }
    }

    pub(super) fn is_default(&self) -> bool {
        matches!(self.0, KeyKind::Own)
    }

    /// Returns whether the key is an id that AWS has assigned, and not a value from the producer's
    /// data.
    pub(super) fn is_assigned_by_aws(&self) -> bool {
        !matches!(&self.0, KeyKind::Shared(key) if key.is_user_data())
    }

    /// Returns whether the producer has chosen the key. A `messageId` in the record of a stream or a
    /// broker is the producer's, although it serves as the default key.
    pub(super) fn comes_from_producer(&self, event: &Event) -> bool {
        !self.is_assigned_by_aws()
            || (self.is_default() && event.has_ambiguous_id && event.is_from_stream())
    }

    /// Returns whether the key may contain the producer's data. Such a key is not logged by
    /// default.
    pub(super) fn is_user_data(&self, event: &Event) -> bool {
        match &self.0 {
            KeyKind::Own => event.sender.properties().id_is_user_data || event.has_ambiguous_id,
            KeyKind::S3Object => true,
            KeyKind::Shared(key) => key.is_user_data(),
        }
    }
}

fn s3_object(event: &Event) -> Result<RecordKey, Error> {
    let parts = ["/s3/bucket/name", "/s3/object/key", "/s3/object/sequencer"];
    let name = Key::body("/eventName")?.extract(&event.delivery);
    let has_own_sequencer = |name: &str| {
        ["ObjectCreated:", "ObjectRemoved:", "LifecycleExpiration:"]
            .iter()
            .any(|kind| name.contains(kind))
    };
    let more: &[&str] = match name {
        Ok(RecordKey::Own(name)) if !has_own_sequencer(&name) => &["/eventName", "/eventTime"],
        _ => &[],
    };
    let parts = parts.iter().chain(more).copied().map(Key::body);
    Key::parts(parts.collect::<Result<Vec<_>, _>>()?).extract(&event.delivery)
}

impl fmt::Debug for EventKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            KeyKind::Own => f.write_str("EventKey::default"),
            KeyKind::S3Object => f.write_str("EventKey::s3_object"),
            KeyKind::Shared(key) => write!(f, "Event{key:?}"),
        }
    }
}
