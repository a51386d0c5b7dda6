//! Turns an SQS record into a message: unwraps, skips or decodes it, and finds its key and
//! fingerprint.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;
use std::time::SystemTime;

use serde::Deserialize;

use super::record::SqsRecord;
use crate::engine::WorkError;
use crate::error::{Error, ErrorKind};
use crate::idempotency::Shared;
use crate::json;
use crate::key::envelope::{Envelope, as_sent, noting_envelope};
use crate::key::missing_key::MissingKey;
use crate::key::{Key, KeySource};
use crate::message::steps::KeyAdvice;
use crate::message::{Attempt, Delivery, Message, SourceKind};
use crate::protocol::fingerprint::{ChosenPart, Comparison, Fingerprint, ReadPayload};
use crate::protocol::record_id::RecordKey;
use crate::protocol::retention::Retention;
use crate::protocol::verdict::Redelivery;
use crate::runtime::panic;
use crate::sources::batch::{
    Adapter, Again, ErasedHandler, ReadyMessage, ReadyOrSkipped, RecordMetadata, ReportFields,
};
use crate::sources::decode::{Decoded, misfit};
use crate::sources::fingerprint::{Carrier, default_fingerprint, is_s3_pointer};
use crate::trace::TraceContext;
use crate::transaction::Prepared;
use crate::transaction::item_id::KeyAttributes;

pub(super) const KEY_ADVICE: KeyAdvice = KeyAdvice {
    from_body: "`Key::body(\"/order_id\")` to `key`",
    key_type: "Key",
};

pub(super) type Decode<B> = dyn Fn(&Delivery) -> Result<Decoded<'_, B>, Error> + Send + Sync;
pub(super) type SkipIf = dyn Fn(&Delivery) -> bool + Send + Sync;

/// The handler of an `SqsService`, and the settings with which an SQS message is decoded and gets
/// its key.
pub(super) struct SqsAdapter<B> {
    handler: Arc<dyn ErasedHandler<B, Delivery>>,
    decode: Arc<Decode<B>>,
    /// Whether the user has supplied the decoder. Such a decoder may copy the message id into the
    /// body, so a key from `key_by` may depend on that id.
    pub(super) has_own_decoder: bool,
    pub(super) key: KeySource<Key, B>,
    /// Whether the user has chosen the key, even if it is the default one.
    pub(super) is_key_set: bool,
    pub(super) missing_key: MissingKey,
    /// Whether the mode of the `Idempotency` needs keys.
    needs_key: bool,
    /// `None` if no records are kept.
    retention: Option<Retention>,
    pub(super) comparison: Comparison,
    pub(super) envelope: Envelope,
    pub(super) skip_if: Option<Arc<SkipIf>>,
}

impl<B> SqsAdapter<B> {
    pub(super) fn new(
        decode: Arc<Decode<B>>,
        handler: Arc<dyn ErasedHandler<B, Delivery>>,
        shared: &Shared,
    ) -> Self {
        Self {
            handler,
            decode,
            has_own_decoder: false,
            key: KeySource::Record(Key::default()),
            is_key_set: false,
            missing_key: MissingKey::default(),
            needs_key: shared.needs_keys(),
            retention: shared.kept_retention(),
            comparison: Comparison::default(),
            envelope: Envelope::default(),
            skip_if: None,
        }
    }

    pub(super) fn lacks_chosen_key(&self) -> bool {
        self.needs_key && !self.is_key_set
    }

    /// Returns whether the key or the downstream keys may depend on the original message id. They
    /// would then change if a message loses that id in a redrive.
    pub(super) fn may_use_identity(&self) -> bool {
        let place = self.key.place();
        self.missing_key == MissingKey::RunUnprotected
            || place.map_or(self.has_own_decoder, Key::may_use_identity)
    }

    /// Finds the message's key, and its fingerprint if the service compares payloads. Both are
    /// `None` if the message has no key and may run without one.
    fn key_and_fingerprint<'a>(
        &self,
        delivery: &'a Delivery,
        body: &B,
        skipped: Vec<&'a str>,
    ) -> Result<(Option<RecordKey>, Option<Fingerprint>), Error> {
        let key = match self.key.extract(body, |key| key.extract(delivery)) {
            Ok(key) => key,
            Err(error)
                if (self.missing_key == MissingKey::RunUnprotected || !self.needs_key)
                    && error.kind() == ErrorKind::MissingKey =>
            {
                return Ok((None, None));
            }
            Err(error) => return Err(error),
        };
        let fingerprint =
            match self
                .comparison
                .in_effect(self.retention, false, self.has_producer_key())
            {
                Comparison::Read { except } => {
                    let payload = ReadPayload {
                        detail_type: delivery.fields.detail_type.as_deref(),
                        exact_key: key.exact_value(),
                        ..ReadPayload::new(delivery.body(), skipped)
                    };
                    default_fingerprint(Carrier::Queue, payload, except)
                }
                Comparison::Chosen(part) => {
                    let sent = if matches!(part, ChosenPart::Body) {
                        as_sent(delivery)
                    } else {
                        None
                    };
                    let body = sent.as_deref().unwrap_or(delivery.body());
                    Some(part.compute(self.envelope.wrapper(), body)?)
                }
                Comparison::Off => None,
            };
        Ok((Some(key), fingerprint))
    }

    pub(super) fn has_producer_key(&self) -> bool {
        self.key.place().is_none_or(Key::is_user_data)
    }
}

impl<B: Send + 'static> Adapter for SqsAdapter<B> {
    type Record = SqsRecord;
    type Body = B;
    type Source = Delivery;
    type Kept = Delivery;

    /// Removes the envelope, applies `skip_if`, decodes the body, and finds the key and the
    /// fingerprint. A record that was malformed in the event fails here.
    fn prepare(&self, record: SqsRecord) -> ReadyOrSkipped<B, Delivery> {
        let mut delivery = record.delivery;
        if let Some(problem) = record.problem {
            return Err(*problem);
        }
        if delivery.has_lost_identity() && self.needs_key && self.may_use_identity() {
            Delivery::warn_about_lost_identity();
        }
        let is_redelivered = delivery.receive_count().is_some_and(|count| count > 1);
        self.envelope.unwrap(&mut delivery)?;
        if self.skip_if.as_ref().is_some_and(|rule| rule(&delivery)) {
            return Ok(None);
        }
        let explained = |error| match self.envelope {
            Envelope::Detect => error,
            _ => noting_envelope(error, &delivery, |inner| {
                // The user's decoder may rely on the envelope, and panic on a body without it. So
                // it only gets bodies that have really arrived.
                if self.has_own_decoder {
                    return true;
                }
                let body = (self.decode)(inner);
                body.map(|body| panic::drop_contained(body, "the body"))
                    .is_ok()
            }),
        };
        let (body, skipped) = (self.decode)(&delivery).map_err(explained)?;
        let (key, fingerprint) = match self.key_and_fingerprint(&delivery, &body, skipped) {
            Ok(found) => found,
            Err(error) => {
                panic::drop_contained(body, "the body");
                return Err(explained(error));
            }
        };
        Ok(Some(ReadyMessage {
            body,
            may_be_done: is_redelivered,
            source: delivery,
            key,
            fingerprint,
            known_duplicate: None,
        }))
    }

    fn payload<'a>(&self, delivery: &'a Delivery) -> Option<Cow<'a, str>> {
        Some(delivery.body().into())
    }

    fn key_may_be_user_data(&self, _: &Delivery) -> bool {
        self.has_producer_key()
    }

    fn redelivery(&self, _: &SqsRecord) -> Redelivery {
        Redelivery::Queue
    }

    fn stable_id(delivery: &Delivery) -> Option<&str> {
        delivery.identity()
    }

    /// If the message has come through SNS, the sender's attributes are inside the envelope.
    fn sender_trace(&self, record: &SqsRecord) -> TraceContext {
        if self.envelope == Envelope::None {
            return record.delivery.trace_context();
        }
        let mut delivery = record.delivery.clone();
        // `prepare` reports an envelope that can't be removed.
        let _ = self.envelope.unwrap(&mut delivery);
        delivery.trace_context()
    }

    fn keep(&self, _: &B, delivery: &Delivery) -> Delivery {
        delivery.clone()
    }

    fn restore(&self, delivery: &Delivery, _: Again) -> Result<(B, Delivery), Error> {
        let (body, _) = (self.decode)(delivery)?;
        Ok((body, delivery.clone()))
    }

    // This is not an `async fn`, because a wrapping future would move the message once more.
    fn call_handler<'a>(
        &'a self,
        (body, delivery, attempt): (B, Delivery, Attempt),
        keys: &'a KeyAttributes,
    ) -> impl Future<Output = Result<Prepared, WorkError>> + Send {
        if self.lacks_chosen_key() {
            attempt.step_context.note_unchosen_key(&KEY_ADVICE);
        }
        self.handler
            .call(Message::for_attempt(body, delivery, attempt), keys)
    }
}

impl RecordMetadata for SqsRecord {
    fn report_fields(&self) -> ReportFields {
        ReportFields {
            source: SourceKind::Sqs,
            position: self.position,
            message_id: self.delivery.message_id().map(str::to_owned),
            receive_count: self.delivery.receive_count(),
            requests: 0,
            age: None,
        }
    }

    fn sent_at(&self) -> Option<SystemTime> {
        self.delivery.sent_at()
    }

    fn trace_header(&self) -> Option<&str> {
        self.delivery.trace_header()
    }

    fn queue_name(&self) -> Option<&str> {
        self.delivery.source_arn()?.rsplit(':').next()
    }
}

impl<B> Clone for SqsAdapter<B> {
    fn clone(&self) -> Self {
        Self {
            handler: Arc::clone(&self.handler),
            decode: Arc::clone(&self.decode),
            has_own_decoder: self.has_own_decoder,
            key: self.key.clone(),
            is_key_set: self.is_key_set,
            missing_key: self.missing_key,
            needs_key: self.needs_key,
            retention: self.retention,
            comparison: self.comparison.clone(),
            envelope: self.envelope,
            skip_if: self.skip_if.clone(),
        }
    }
}

impl<B> fmt::Debug for SqsAdapter<B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SqsAdapter")
            .field("key", &self.key)
            .field("missing_key", &self.missing_key)
            .field("envelope", &self.envelope)
            .finish_non_exhaustive()
    }
}

/// Decodes the body as JSON. This is the default decoder. It rejects the S3 pointer that an
/// extended client sends in place of a large body.
pub(crate) fn decode_body<B: for<'de> Deserialize<'de>>(
    delivery: &Delivery,
) -> Result<Decoded<'_, B>, Error> {
    let body = delivery.body();
    // This comes first, because some types would accept the pointer, such as `Value`.
    if is_s3_pointer(body) {
        return Err(Error::new(
            ErrorKind::Decode,
            format!("the body is a pointer to its payload: {POINTER_ADVICE}"),
        ));
    }
    json::from_str_with_skipped(body).or_else(|error| {
        if let Some(Ok(text)) = as_sent(delivery).map(|sent| json::from_str(&sent)) {
            return Ok((text, Vec::new()));
        }
        Err(misfit::<B>(body, &error))
    })
}

/// The advice in the error for a message whose body only points to a payload in S3.
const POINTER_ADVICE: &str = "the producer uses the SNS or SQS extended client, which stored the \
     payload in S3. Decode the pointer with `sqs_with` or `event_with` and fetch the payload in \
     your handler, or have the producer send the payload itself. More: docs/outcomes.md#decode";
