//! `Event`, and the parsers that recognize an event's source by the shape of its JSON.
//!
//! A pipe's input transformer or enrichment can remove or add fields, so the source is sometimes a
//! guess. The event's flags record such guesses for the key, the fingerprint and the log.

use std::fmt;
use std::sync::Arc;

use super::sender::{PipeSource, Redelivery, RetryUnit, Sender};
use crate::error::{Error, ErrorKind};
use crate::json::Raw;
use crate::key::envelope::{self, Envelope};
use crate::message::source::sealed::Sealed;
use crate::message::{Attribute, Delivery, Origin, Source};
use crate::sources::sqs::record::SqsRecord;

/// The event that a [`Message`](crate::Message) came from, if you use
/// [`Idempotency::event`](crate::Idempotency::event).
///
/// The body that your handler gets is the part of the event that the producer sent:
///
/// | event from | body |
/// | --- | --- |
/// | SNS | the `Message` of the notification |
/// | EventBridge | the `detail` of the event |
/// | S3, and other services that send `Records` | one entry of `Records` |
/// | a pipe | the whole record, as the pipe sends it |
/// | your own invocation | the whole payload |
///
/// `Debug` prints neither the body nor the values of attributes.
///
/// The crate recognizes the source by the shape of the payload. If you forward an AWS event and add
/// fields at its top level, or next to `Sns` in an SNS record, those fields are not part of the
/// body.
///
/// The crate reads the send time only from an SQS message that a pipe delivers. Other events have
/// no [`Origin::sent_at`], and their reports have no [`age`](crate::Report::age).
#[derive(Clone)]
pub struct Event {
    pub(super) sender: Sender,
    json: Arc<str>,
    /// The body, id and attributes in the form of an SQS message, so that the code for keys and
    /// envelopes can be shared.
    pub(super) delivery: Delivery,
    /// Whether later events of the invocation have to wait until this one is done.
    pub(super) is_ordered: bool,
    /// The source that a pipe's record names, or shows by fields that only SQS sets. `sender` has a
    /// guess if there is none, and takes an SQS message without its id for a stream's record.
    pub(super) named_source: Option<PipeSource>,
    /// Whether another event of this batch has the same id, and is no second delivery of this one.
    /// This happens if the enrichment of an EventBridge pipe splits one message into several events.
    /// The id then can't serve as the key.
    pub(super) shares_id: bool,
    /// Whether different records of a pipe may have this event's default key. That happens if its
    /// `messageId` may be the user's own field instead of an id from SQS, or if several records
    /// carry the same original message id.
    pub(super) has_ambiguous_id: bool,
    /// Whether the record is assumed to come from SQS only because it has a `messageId`, which may
    /// be a field of the user's.
    pub(super) has_guessed_source: bool,
    /// The record's `eventID`, if it also has a `messageId` and nothing shows which of the two its
    /// source has assigned.
    pub(super) other_id: Option<String>,
    /// A hash of the fields that someone has added to an AWS event, if there are any. They are not
    /// part of the body.
    pub(super) added_members: Option<String>,
}

impl PipeSource {
    /// Finds the source in the fields that the pipe's input transformer has left in the record.
    fn named_by(record: &Delivery, event_source: Option<&str>) -> Option<Self> {
        let service = record.source_arn().and_then(|arn| arn.split(':').nth(2));
        Some(match (event_source, service) {
            (Some("aws:kafka" | "SelfManagedKafka"), _) => Self::Kafka,
            (Some("aws:amq" | "aws:mq"), _) => Self::ActiveMq,
            (Some("aws:rmq"), _) => Self::RabbitMq,
            (Some("aws:kinesis" | "aws:dynamodb"), _) | (_, Some("kinesis" | "dynamodb")) => {
                Self::Stream
            }
            (Some("aws:sqs"), _) | (_, Some("sqs")) => Self::Queue,
            _ if record.receipt_handle().is_some() || record.receive_count().is_some() => {
                Self::Queue
            }
            _ => return None,
        })
    }

    pub(super) fn is_broker(self) -> bool {
        matches!(self, Self::Kafka | Self::ActiveMq | Self::RabbitMq)
    }
}

/// The fields of an entry of `Records`, or of a pipe's record, that show which service sent it.
#[derive(Default)]
pub(super) struct Header<'a> {
    /// The name of the service that made the record, such as `aws:sns`.
    pub(super) source: Option<String>,
    notification: Option<Raw<'a>>,
    event_id: Option<Raw<'a>>,
}

impl<'a> Header<'a> {
    /// Reads these fields from a record. Returns `None` if the record is not a JSON object, or has
    /// one of the fields twice.
    pub(super) fn read(record: Raw<'a>) -> Option<Self> {
        let [notification, event_id] = record.pick(["Sns", "eventID"])?;
        let mut sources = record
            .members()?
            .filter(|(name, _)| matches!(name.as_deref(), Some("eventSource" | "EventSource")));
        let source = sources.next().and_then(|(_, source)| source.string());
        sources.next().is_none().then_some(Self {
            source,
            notification,
            event_id,
        })
    }
}

impl Event {
    /// Returns the body as a string, before it is decoded into your handler's type.
    pub fn body(&self) -> &str {
        self.delivery.body()
    }

    /// Returns the JSON text of the whole event, including the parts outside the body. If the
    /// payload is a list of records, it returns only this record.
    pub fn json(&self) -> &str {
        &self.json
    }

    /// Returns a message attribute of an SNS notification.
    pub fn message_attribute(&self, name: &str) -> Option<&Attribute> {
        self.delivery.message_attribute(name)
    }

    /// Adds to an error about the body which part of the event that body is. Suppose that a
    /// handler's type or a pointer expects `detail-type`. The user sees that field in the event,
    /// and would take "missing" for a fault of the producer.
    pub(super) fn explain_body(&self, error: Error) -> Error {
        match self.sender {
            Sender::EventBridge => error.with_note(
                "the body of an EventBridge event is only its `detail`, so it lacks `detail-type` \
                 and the event's other fields. More: docs/events.md#several-types-of-events",
            ),
            Sender::Sns => error.with_note(
                "the body of an SNS notification is only its `Message`, so it lacks the \
                 notification's other fields. More: docs/events.md#choose-a-key",
            ),
            Sender::S3 | Sender::Other | Sender::Pipe(_) => error,
        }
    }

    pub(super) fn detail_type(&self) -> Option<String> {
        let json = (self.sender == Sender::EventBridge).then_some(&*self.json)?;
        let [kind] = serde_json::from_str::<Raw<'_>>(json)
            .ok()?
            .pick(["detail-type"])?;
        kind?.string()
    }

    /// Returns the id for logs and for a pipe's list of failures. Returns `None` if the id is
    /// ambiguous, and for Kafka and Amazon MQ, whose pipes accept no such list.
    pub(super) fn reported_id(&self) -> Option<String> {
        match self.sender.properties().retry {
            _ if self.other_id.is_some() => None,
            RetryUnit::Invocation | RetryUnit::ByMessageId => {
                self.delivery.message_id().map(str::to_owned)
            }
            RetryUnit::ByEventId => Header::read(serde_json::from_str(&self.json).ok()?)?
                .event_id?
                .id(),
            RetryUnit::WholeBatch => None,
        }
    }

    /// Returns whether a failure of this event makes its sender deliver a whole batch again. That
    /// also happens if the sender takes a list of failures, but the event has no id for that list.
    pub(super) fn failure_repeats_batch(&self) -> bool {
        match self.sender.properties().retry {
            RetryUnit::Invocation => false,
            RetryUnit::ByMessageId | RetryUnit::ByEventId => self.reported_id().is_none(),
            RetryUnit::WholeBatch => true,
        }
    }

    pub(super) fn is_redelivery(&self) -> bool {
        match self.sender.properties().redelivery {
            Redelivery::ReceiveCount => self.delivery.receive_count() > Some(1),
            Redelivery::Unseen => false,
        }
    }

    /// Reads a payload that is a single event: an EventBridge event if it has that shape, and
    /// otherwise the input of a direct invocation.
    pub(super) fn alone(payload: &str) -> Self {
        let mut delivery = Delivery::with_body(payload);
        let sender = match Envelope::EventBridge.unwrap(&mut delivery) {
            Ok(()) => Sender::EventBridge,
            Err(_) => Sender::Other,
        };
        let fields = delivery.fields_mut();
        fields.message_id = fields.event_bridge_id.clone();
        Self::new(sender, payload, delivery)
    }

    /// Reads one entry of a payload's `Records`. For SNS, the body is the notification's `Message`.
    /// For any other source, it is the whole entry.
    pub(super) fn record(record: Raw<'_>) -> Result<Self, Error> {
        let header = Header::read(record).unwrap_or_default();
        let Some(source) = header.source else {
            let text = "a record of the event does not name its source in `eventSource`";
            return Err(Error::new(ErrorKind::Decode, text));
        };
        if source != "aws:sns" {
            let sender = match source.as_str() {
                "aws:s3" => Sender::S3,
                _ => Sender::Other,
            };
            return Ok(Self::new(
                sender,
                record.get(),
                Delivery::with_body(record.get()),
            ));
        }
        let notification = header.notification.map_or("", Raw::get);
        let mut delivery = Delivery::with_body(notification);
        let id = envelope::sns_message_id(notification).unwrap_or_default();
        delivery.fields_mut().message_id = id;
        Envelope::Sns.unwrap(&mut delivery).map_err(|_| {
            let text =
                "the record of SNS has no notification in `Sns` with a string as its `Message`";
            Error::new(ErrorKind::Decode, text)
        })?;
        Ok(Self::new(Sender::Sns, record.get(), delivery))
    }

    /// Reads a record that a pipe sends. Infers the pipe's source from the fields that are present,
    /// and from that source the record's id and whether it has to run in order.
    pub(super) fn piped(record: Raw<'_>) -> Self {
        let SqsRecord {
            mut delivery,
            foreign_source,
            ..
        } = SqsRecord::read(0, record);
        record.get().clone_into(&mut delivery.fields_mut().body);
        let event_source = foreign_source.or_else(|| Header::read(record)?.source);
        let named_source = PipeSource::named_by(&delivery, event_source.as_deref());
        let source = match named_source {
            Some(PipeSource::Queue) | None if delivery.message_id().is_none() => PipeSource::Stream,
            named => named.unwrap_or(PipeSource::Queue),
        };
        let event_id = || Header::read(record)?.event_id?.id();
        let shows_no_source = delivery
            .source_arn()
            .or(delivery.receipt_handle())
            .is_none()
            && delivery.receive_count().is_none()
            && Header::read(record).is_some_and(|header| header.source.is_none());
        let is_from_queue = source == PipeSource::Queue;
        let has_guessed_source = is_from_queue && shows_no_source;
        let other_id = has_guessed_source.then(event_id).flatten();
        // In a record of a stream, a `messageId` is the user's own member.
        let event_id = (source == PipeSource::Stream || delivery.message_id().is_none())
            .then(event_id)
            .flatten();
        let has_ambiguous_id = other_id.is_some()
            || (!is_from_queue && event_id.is_none() && delivery.message_id().is_some());
        if let Some(id) = event_id {
            delivery.fields_mut().message_id = Some(id);
        }
        Self {
            is_ordered: !is_from_queue || delivery.is_fifo(),
            named_source,
            has_ambiguous_id,
            has_guessed_source,
            other_id,
            ..Self::new(Sender::Pipe(source), record.get(), delivery)
        }
    }

    fn new(sender: Sender, json: &str, delivery: Delivery) -> Self {
        Self {
            sender,
            json: json.into(),
            delivery,
            is_ordered: false,
            named_source: None,
            shares_id: false,
            has_ambiguous_id: false,
            has_guessed_source: false,
            other_id: None,
            added_members: None,
        }
    }

    /// Returns the source of a pipe's record as far as it is known, or `None` for any other event.
    pub(super) fn likely_source(&self) -> Option<PipeSource> {
        self.named_source.or(self.sender.pipe_source())
    }

    /// Returns whether a pipe has read this event from a stream or a broker, where a failed record
    /// blocks the later ones. A record that shows neither its source nor an id may be an SQS message,
    /// so it does not count.
    pub(super) fn is_from_stream(&self) -> bool {
        let is_known = self.named_source.is_some() || self.delivery.message_id().is_some();
        is_known
            && self
                .likely_source()
                .is_some_and(|source| source != PipeSource::Queue)
    }
}

impl Sealed for Event {}

impl Source for Event {
    fn origin(&self) -> Origin<'_> {
        Origin {
            kind: self.sender.properties().kind,
            id: self.delivery.message_id(),
            delivery_count: self.delivery.receive_count(),
            sent_at: self.delivery.sent_at(),
        }
    }
}

impl fmt::Debug for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Event")
            .field("kind", &self.origin().kind)
            .field("id", &self.delivery.message_id())
            .field("body_bytes", &self.body().len())
            .finish_non_exhaustive()
    }
}
