//! Decides what the default comparison covers of an event whose key comes from its producer.
//!
//! A producer that publishes a payment twice gets two envelopes from AWS, with different ids and
//! times, and a pipe's enrichment can add other values to each delivery. None of that may make the
//! second copy fail, so this module finds the producer's part of the event.

use super::payload::{CHANGE_METADATA, COMMON_METADATA};
use super::sender::PipeSource;
use super::source::Event;
use crate::error::{Cause, Compared, ENDS_COMPARISON, Error, Progress, RecordError};
use crate::json::{self, Pointer, Raw};
use crate::key::envelope::Envelope;
use crate::message::Delivery;
use crate::protocol::fingerprint::{Fingerprint, Form, ReadPayload};
use crate::sources::aws_events::{AwsEvent, count_even_if_skipped, is_s3_record};
use crate::sources::fingerprint::{Carrier, default_fingerprint};

impl Event {
    /// Returns the default fingerprint, or `None` if the payload is in S3, where each copy has another
    /// pointer. `skipped` has the values of the body that the handler's type has skipped.
    ///
    /// One payload looks different in an entry of S3's `Records`, and in each form of a pipe's record.
    /// So each has a scheme of its own, and a new route or input transformer causes no mismatch.
    pub(super) fn fingerprint_by_default(
        &self,
        skipped: Vec<&str>,
        except: &[Pointer],
    ) -> Option<Fingerprint> {
        let Some(source) = self.likely_source() else {
            let payload = ReadPayload {
                detail_type: self.delivery.fields.detail_type.as_deref(),
                ..ReadPayload::new(self.body(), skipped)
            };
            let mut fingerprint = default_fingerprint(Carrier::Event, payload, except)?;
            if json::from_str(self.body()).is_ok_and(is_s3_record) {
                fingerprint = fingerprint.in_form(Form::S3Record);
            }
            return Some(match &self.added_members {
                Some(hash) => fingerprint.with_additions(hash),
                None => fingerprint,
            });
        };
        let record = json::from_str(self.body()).ok()?;
        let fingerprint = match self.message_in_record() {
            Some(message) => {
                let payload = ReadPayload::new(message.body(), Vec::new());
                default_fingerprint(Carrier::Event, payload, except)?.in_form(Form::PipeMessage)
            }
            None => self.fingerprint_record(source, record, skipped, except)?,
        };
        // An enrichment may have changed values that count, also inside the message. But the source
        // never delivers two payloads under one id, so a redelivery always matches.
        Some(match self.id_in_source(record) {
            Some(id) => fingerprint.matching_id(&id),
            None => fingerprint,
        })
    }

    /// Adds to a mismatch of the default comparison what has been compared, if that is more or less
    /// than the body. The error's advice to call `fingerprint_except` would not be enough there.
    /// Next to begun steps, no option helps, so that error stays as it is.
    pub(super) fn explain_mismatch(&self, error: Error) -> Error {
        let Cause::Record(RecordError::OtherPayload {
            progress: Progress::Claimed { .. } | Progress::Completed { .. },
            compared: Compared::ByDefault,
        }) = error.cause()
        else {
            return error;
        };
        if self.added_members.is_some() {
            return error.with_note(&format!(
                "the fields that were added to the AWS event count, too. If those differ between \
                 copies, name the fields of the body to compare with `fingerprint_at`, \
 {ENDS_COMPARISON}"
            ));
        }
        match self.message_in_record() {
            Some(_) => error.with_note(
                "in a pipe, even the fields that your handler does not read count. The pointer of \
                 `fingerprint_except` starts at the producer's message inside the pipe's record",
            ),
            None => error,
        }
    }

    /// Returns the producer's message if the pipe's record still has it as text, without Base64 and
    /// without the envelope of SNS.
    fn message_in_record(&self) -> Option<Delivery> {
        let source = self.likely_source()?;
        let record = json::from_str::<Raw<'_>>(self.body()).ok()?;
        let payload_text = |source: PipeSource| {
            let text = record.member(source.metadata().payload)?.string()?;
            if source == PipeSource::Queue {
                return Some((text, self.delivery.receipt_handle().is_some()));
            }
            let decoded = String::from_utf8(json::decode_base64(&text)?);
            Some((decoded.unwrap_or(text), self.named_source.is_some()))
        };
        let is_guessed = self.named_source.is_none();
        let (text, is_source_field) = match payload_text(source) {
            None if is_guessed => payload_text(PipeSource::Queue)?,
            found => found?,
        };
        // An input transformer may have made a field of the same name, such as the `body` of a mail.
        if !is_source_field && json::from_str::<Raw<'_>>(&text).is_err() {
            return None;
        }
        let mut message = Delivery::with_body(&text);
        // A message that is no notification stays as it is.
        let _ = Envelope::Sns.unwrap(&mut message);
        Some(message)
    }

    /// Returns the fingerprint of a pipe's record that has no message as text. It covers what the
    /// handler's type reads of the source's payload if that is an object, as DynamoDB's change is.
    /// Otherwise it covers what the type reads of all fields that are not the source's.
    fn fingerprint_record<'a>(
        &'a self,
        source: PipeSource,
        record: Raw<'a>,
        mut skipped: Vec<&'a str>,
        except: &[Pointer],
    ) -> Option<Fingerprint> {
        let metadata = source.metadata();
        let parsed = self.named_source.map(|_| metadata.payload);
        let object = ["dynamodb"].into_iter().chain(parsed).find_map(|name| {
            let value = record.member(name)?;
            value.members().map(|_| (name, value))
        });
        if let Some((kept, object)) = object {
            // A handler may read only what an enrichment has made of the payload.
            count_even_if_skipped(object, &mut skipped);
            if let Some(event) = AwsEvent::recognize(object) {
                event.leave_out_envelope(&mut skipped);
            }
            skipped.extend(object.values(|name| CHANGE_METADATA.contains(&name)));
            skipped.extend(record.values(|name| name != kept && name != "eventName"));
        } else {
            let has_payload = record.member(metadata.payload).is_some();
            skipped.extend(record.values(|name| {
                self.is_set_by_source(source, name)
                    || (has_payload && metadata.next_to_payload.contains(&name))
            }));
        }
        let payload = ReadPayload::new(self.body(), skipped);
        let form = if object.is_some() {
            Form::PipeObject
        } else {
            Form::PipeRecord
        };
        Some(default_fingerprint(Carrier::PipeRecord, payload, except)?.in_form(form))
    }

    fn is_set_by_source(&self, source: PipeSource, name: &str) -> bool {
        let is_set_by = |source: PipeSource| source.metadata().source_fields.contains(&name);
        let is_set_by_either = || is_set_by(PipeSource::Queue) || is_set_by(PipeSource::Stream);
        COMMON_METADATA.contains(&name)
            || is_set_by(source)
            || (self.named_source.is_none() && is_set_by_either())
            || (name == "attributes" && self.delivery.receive_count().is_some())
    }

    /// Returns what identifies the record in its source. Returns `None` if the id may be a field of
    /// the user's. The parts of a split message share that id, but never a key (`parts.rs`).
    pub(super) fn id_in_source(&self, record: Raw<'_>) -> Option<String> {
        let names = self.named_source?.metadata().id;
        let parts = names.iter().map(|name| record.member(name).map(Raw::get));
        let id = parts.collect::<Option<Vec<_>>>()?.join(",");
        let arn = self.delivery.source_arn().unwrap_or_default();
        (!id.is_empty()).then(|| format!("{arn},{id}"))
    }
}
