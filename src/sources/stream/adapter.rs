//! Turns a stream record into a message: finds its key and fingerprint, and prepares its parking.
//!
//! This takes two stages. `read_record` finds the key, so that the prefetch (a batch read of
//! idempotency records before any handler runs) can look it up. With the default key, the body is
//! decoded only later, in `prepare`, and only if the record is not a known duplicate.
//!
//! A stream record's *identity* is its default key, made of the ids that the stream has given it.

use std::borrow::Cow;
use std::fmt;
use std::mem::replace;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::SystemTime;

use super::decoder::{Decoder, read_fingerprint};
use super::parking::{ParkedKey, ParkingContext};
use super::payload::{HEADERS, PAYLOAD, payload_text};
use super::reader::Reader;
use super::record::StreamRecord;
use crate::engine::{self, AttemptReport, Success, WorkError};
use crate::error::{Error, ErrorKind};
use crate::idempotency::ParkedMark;
use crate::key::KeySource;
use crate::message::steps::Ended;
use crate::message::{Attempt, Message, Source};
use crate::protocol::fingerprint::{ChosenPart, Comparison, Fingerprint, Scheme};
use crate::protocol::hash::sha256_hex;
use crate::protocol::record_id::{RecordKey, present};
use crate::protocol::retention::Retention;
use crate::protocol::verdict::Redelivery;
use crate::report::Report;
use crate::runtime::panic;
use crate::sources::batch::{
    AROUND_THE_HANDLER, Adapter, Again, Circumstances, ErasedHandler, Lane, MESSAGES, ReadyMessage,
    ReadyOrSkipped, RecordMetadata, ReportFields,
};
use crate::transaction::Prepared;
use crate::transaction::item_id::KeyAttributes;

/// The settings that turn a record into a message with a key.
pub(super) struct StreamAdapter<B, S> {
    pub(super) handler: Arc<dyn ErasedHandler<B, S>>,
    pub(super) reader: Reader<S>,
    pub(super) decoder: Decoder<B, S>,
    /// Where the key comes from: the record's identity in its stream, or a function of the body.
    pub(super) key: KeySource<(), B>,
    /// `None` if no records are kept.
    pub(super) retention: Option<Retention>,
    /// Whether the mode of the `Idempotency` needs keys.
    pub(super) needs_key: bool,
    pub(super) comparison: Comparison,
    /// The name of the parking table, if parking is enabled.
    pub(super) parking: Option<Arc<str>>,
}

/// A stream record after the search for its key. It holds the message that is ready for an attempt,
/// or the error that keeps the record from running.
pub(super) struct KeyedRecord<B, S> {
    report_fields: ReportFields,
    pub(super) lane: Lane,
    /// Further ids of idempotency records to look up before the attempt. With `key_by`, an earlier
    /// delivery may have been parked under the stream record's identity instead of its key, and
    /// must not run again (invariant P2). An id is removed once it has been looked up.
    pub(super) other_ids: Vec<OtherId>,
    pub(super) ready: Result<ReadyMessage<Body<B>, S>, Error>,
}

/// The id of another idempotency record under which the message may be completed or parked. If the
/// fingerprint in that record differs from `content`, the record belongs to a different message.
pub(super) struct OtherId {
    pub(super) id: Arc<str>,
    pub(super) content: Option<Fingerprint>,
}

/// The body of a message, with what is needed to park the message.
pub(super) struct Body<B> {
    /// The decoded body, or the decoder's error. It is `None` until it is needed, so that a
    /// duplicate is not decoded.
    decoded: Option<Result<B, Error>>,
    parking: Option<Arc<ParkingContext>>,
    /// Whether the attempt before this one has lost a race, in the same delivery.
    is_rerun: bool,
}

/// The key of a stream record, with what its search has found on the way.
struct Keyed<B> {
    key: String,
    /// The body, if the key comes from it.
    body: Option<B>,
    /// The default fingerprint, if the default comparison applies.
    read_fingerprint: Option<Fingerprint>,
}

impl<B, S> StreamAdapter<B, S> {
    pub(super) fn has_key_by(&self) -> bool {
        self.key.place().is_none()
    }
}

impl<B, S: Source> StreamAdapter<B, S> {
    /// Finds a record's key and fingerprint, and prepares its parking, without a request to
    /// DynamoDB.
    pub(super) fn read_record(
        &self,
        position: usize,
        record: StreamRecord<S>,
        consumer_and_time: (&Arc<str>, u64),
    ) -> KeyedRecord<B, S> {
        let StreamRecord {
            source,
            problem,
            mut identity,
            lane,
            ..
        } = record;
        let other_id = |identity: &str, content| OtherId {
            id: MESSAGES.record_id(consumer_and_time.0, identity).into(),
            content,
        };
        let mut other_ids = Vec::new();
        let mut content_fingerprint = self.tell_parts_apart(&source, &lane, &mut identity);
        if !self.has_key_by() {
            content_fingerprint = content_fingerprint.or_else(|| (self.reader.content)(&source));
        } else if let (Some(identity), Some(_)) = (&mut identity, &self.parking)
            && let Some(content) = (self.reader.content)(&source)
        {
            // Kafka can reuse an identity, so the record would be parked under its identity plus a
            // hash of its content. An earlier delivery may have been stored under the plain
            // identity, so that id is looked up, too.
            let own = format!("{identity}#{}", self.content_hash(&source, &lane));
            other_ids.push(other_id(&replace(identity, own), Some(content)));
        }
        let report_fields = ReportFields {
            source: source.origin().kind,
            position,
            message_id: source.origin().id.map(str::to_owned),
            receive_count: None,
            requests: 0,
            age: None,
        };
        let (mut fingerprint, problem) = match self.chosen_fingerprint(&source) {
            Ok(fingerprint) => (content_fingerprint.or(fingerprint), problem),
            Err(error) => (content_fingerprint, problem.or(Some(error))),
        };
        let read = match problem {
            Some(problem) => Err(problem),
            // I6. A panic of your decoder or key function fails its own record.
            None => catch_unwind(AssertUnwindSafe(|| self.read(&source, identity.as_deref())))
                .unwrap_or_else(|panic| Err(engine::panicked(AROUND_THE_HANDLER, panic))),
        };
        let parking_for = |key: &str, is_read: bool| {
            let table = Arc::clone(self.parking.as_ref()?);
            let key = self.parked_key(key.to_owned(), is_read, identity.as_deref());
            let Reader { keys, payload, .. } = self.reader;
            let kept = (self.reader.share)(&source);
            let content = move || {
                let mut content = keys(&kept);
                content.insert(PAYLOAD.to_owned(), payload(&kept));
                content
            };
            Some(ParkingContext::new(
                table,
                consumer_and_time,
                key,
                source.origin(),
                content,
            ))
        };
        if read.is_ok() && self.has_key_by() && self.parking.is_some() {
            other_ids.extend(identity.as_deref().map(|identity| other_id(identity, None)));
        }
        let found = match (read, &identity) {
            (
                Ok(Keyed {
                    key,
                    body,
                    read_fingerprint,
                }),
                _,
            ) => {
                fingerprint = fingerprint.or(read_fingerprint);
                Ok((body.map(Ok), parking_for(&key, true), key))
            }
            // Without a key, the record is parked under its identity.
            (Err(error), Some(key)) if self.parks(&error) => {
                Ok((Some(Err(error)), parking_for(key, false), key.clone()))
            }
            (Err(error), _) => Err(error),
        };
        let ready = found.map(|(decoded, parking, key)| ReadyMessage {
            body: Body {
                decoded,
                parking,
                is_rerun: false,
            },
            source,
            key: Some(RecordKey::Own(key)),
            fingerprint,
            // There is no receive count, so every record may have been here before.
            may_be_done: true,
            known_duplicate: None,
        });
        KeyedRecord {
            report_fields,
            lane,
            other_ids,
            ready,
        }
    }

    /// Tells apart the producer's records that Lambda has unpacked from one Kinesis record (an
    /// aggregate), because they share one identity. Otherwise one completed or parked part would
    /// make the others duplicates (invariant P2).
    ///
    /// With `key_by`, a hash of the content is appended to the identity. Without it, the hash is
    /// returned as a fingerprint.
    fn tell_parts_apart(
        &self,
        source: &S,
        lane: &Lane,
        identity: &mut Option<String>,
    ) -> Option<Fingerprint> {
        if !(self.reader.may_share_identity)(source) {
            return None;
        }
        let content = self.content_hash(source, lane);
        match identity {
            Some(identity) if self.has_key_by() => {
                *identity += &format!("#{content}");
                None
            }
            _ => Some(Fingerprint::from_text(Scheme::Part, &content)),
        }
    }

    /// Returns a hash of the exact ordering key (such as the partition key), payload and headers.
    /// It tells apart stream records that have the same identity.
    fn content_hash(&self, source: &S, lane: &Lane) -> String {
        let key = match lane {
            Lane::Named(key) => key.as_str(),
            _ => "",
        };
        let payload = (self.reader.payload)(source);
        let keys = (self.reader.keys)(source);
        match keys.get(HEADERS) {
            Some(headers) => sha256_hex(&[key, &payload_text(&payload), &payload_text(headers)]),
            None => sha256_hex(&[key, &payload_text(&payload)]),
        }
    }

    /// Returns `key` as a `ParkedKey`, which tells parking whether it is the user's key or the
    /// stream record's identity. If the record could not be read (`is_read` is false), `key` is the
    /// identity.
    fn parked_key(&self, key: String, is_read: bool, identity: Option<&str>) -> ParkedKey {
        match (&self.key, is_read) {
            (KeySource::Record(()), _) => ParkedKey::Identity(key),
            (KeySource::Body(_), false) => ParkedKey::Unknown(key),
            (KeySource::Body(_), true) => ParkedKey::FromBody {
                key,
                identity: identity.map(str::to_owned),
            },
        }
    }

    /// Returns the fingerprint of `fingerprint_at` or `fingerprint_body`.
    fn chosen_fingerprint(&self, source: &S) -> Result<Option<Fingerprint>, Error> {
        let Comparison::Chosen(part) = &self.comparison else {
            return Ok(None);
        };
        let payload = (self.reader.payload)(source);
        let lacks_fields = matches!(part, ChosenPart::At(_)) && (self.reader.is_deletion)(source);
        Ok(Some(if lacks_fields {
            Fingerprint::from_body(None, &payload_text(&payload)).for_deletion()
        } else {
            part.compute(None, &payload_text(&payload))?
        }))
    }

    /// Returns whether a record with this error is parked: parking is enabled, and a retry would
    /// fail in the same way.
    fn parks(&self, error: &Error) -> bool {
        use ErrorKind::{Decode, InvalidKey, MissingKey};
        #[cfg(feature = "sqs-visibility")]
        if error.retry_after().is_some() {
            return false;
        }
        self.parking.is_some() && matches!(error.kind(), Decode | MissingKey | InvalidKey)
    }

    /// Decodes the body of a record whose key comes from the producer. Also returns the default
    /// fingerprint, if the service compares that.
    fn decode_to_compare(&self, source: &S) -> Result<(B, Option<Fingerprint>), Error> {
        let Comparison::Read { except } =
            self.comparison
                .in_effect(self.retention, true, self.has_key_by())
        else {
            return Ok(((self.decoder.body)(source)?, None));
        };
        match self.decoder.with_fingerprint {
            Some(decode) => decode(source, except),
            None => {
                let payload = (self.reader.payload)(source);
                let fingerprint = read_fingerprint(&payload_text(&payload), Vec::new(), except);
                Ok(((self.decoder.body)(source)?, fingerprint))
            }
        }
    }

    /// Finds the key, and decodes the body if that is needed for it.
    fn read(&self, source: &S, identity: Option<&str>) -> Result<Keyed<B>, Error> {
        let identity = |_: &()| present(identity.map(str::to_owned), "the identity of the record");
        if !self.has_key_by() {
            return Ok(Keyed {
                key: identity(&())?,
                body: None,
                read_fingerprint: None,
            });
        }
        let (body, read_fingerprint) = self.decode_to_compare(source)?;
        let key = self
            .key
            .extract(&body, identity)
            .or_else(|error| match error.kind() {
                // Without records, the key only serves to derive downstream keys.
                ErrorKind::MissingKey if !self.needs_key => identity(&()),
                _ => Err(error),
            });
        match key {
            Ok(key) => Ok(Keyed {
                key,
                body: Some(body),
                read_fingerprint,
            }),
            Err(error) => {
                panic::drop_contained(body, "the body");
                Err(error)
            }
        }
    }
}

impl<B, S> KeyedRecord<B, S> {
    /// Sets the record's result without an attempt. Either it was found completed or parked under
    /// another id, or that lookup has failed.
    pub(super) fn end_early(&mut self, end: Result<Success, Error>) {
        self.other_ids.clear();
        match (end, &mut self.ready) {
            (Ok(done), Ok(ready)) => ready.known_duplicate = Some(Box::new(done)),
            (Ok(_), Err(_)) => {}
            (Err(error), ready) => panic::drop_contained(replace(ready, Err(error)), "the body"),
        }
    }

    /// Adds DynamoDB requests, such as those of the batch's prefetch, to this record's report.
    pub(super) fn add_requests(&mut self, requests: u32) {
        self.report_fields.requests += requests;
    }
}

impl<B, S: Source> RecordMetadata for KeyedRecord<B, S> {
    fn report_fields(&self) -> ReportFields {
        self.report_fields.clone()
    }

    fn sent_at(&self) -> Option<SystemTime> {
        self.ready.as_ref().ok()?.source.origin().sent_at
    }

    fn trace_header(&self) -> Option<&str> {
        None
    }

    fn is_known_duplicate(&self) -> bool {
        self.ready
            .as_ref()
            .is_ok_and(|ready| ready.known_duplicate.is_some())
    }
}

impl<B: Send + 'static, S: Source> Adapter for StreamAdapter<B, S> {
    type Record = KeyedRecord<B, S>;
    type Body = Body<B>;
    type Source = S;
    type Kept = (S, Option<Arc<ParkingContext>>);

    /// Decodes the body, unless that has happened or the stream record is a known duplicate. A
    /// decode error is kept for the attempt if the record will be parked, or may still be a
    /// duplicate.
    fn prepare(&self, record: KeyedRecord<B, S>) -> ReadyOrSkipped<Body<B>, S> {
        let mut ready = record.ready?;
        if ready.known_duplicate.is_none() && ready.body.decoded.is_none() {
            // If the prefetch has not covered this record, it may already be completed. A decode
            // error is then kept for the attempt, which may find that the record is a duplicate.
            let is_unseen = ready.may_be_done && self.parking.is_none();
            ready.body.decoded = match (self.decoder.body)(&ready.source) {
                Err(error) if !self.parks(&error) && !is_unseen => return Err(error),
                decoded => Some(decoded),
            };
        }
        Ok(Some(ready))
    }

    fn payload<'a>(&self, source: &'a S) -> Option<Cow<'a, str>> {
        // The payload counts also under the default key: an operator may invoke the function with a
        // corrected record.
        Some(
            payload_text(&(self.reader.payload)(source))
                .into_owned()
                .into(),
        )
    }

    fn key_may_be_user_data(&self, _: &S) -> bool {
        self.has_key_by()
    }

    fn keep(&self, body: &Body<B>, source: &S) -> Self::Kept {
        ((self.reader.share)(source), body.parking.clone())
    }

    fn redelivery(&self, _: &KeyedRecord<B, S>) -> Redelivery {
        match self.parking {
            Some(_) => Redelivery::ShardWithParking,
            None => Redelivery::Shard,
        }
    }

    fn restore(&self, (source, parking): &Self::Kept, again: Again) -> Result<(Body<B>, S), Error> {
        let body = Body {
            decoded: None,
            parking: parking.clone(),
            is_rerun: again == Again::AfterLostRace,
        };
        Ok((body, (self.reader.share)(source)))
    }

    /// Runs the handler, and returns what to commit. If parking is enabled, returns the transaction
    /// that parks the stream record instead when its body does not decode, the handler's error is
    /// permanent, or a step of an earlier attempt is overdue or skipped.
    async fn call_handler<'a>(
        &'a self,
        (body, source, attempt): (Body<B>, S, Attempt),
        keys: &'a KeyAttributes,
    ) -> Result<Prepared, WorkError> {
        let Body {
            decoded,
            parking,
            is_rerun,
        } = body;
        let step_context = Arc::clone(&attempt.step_context);
        let body = match (
            decoded.unwrap_or_else(|| (self.decoder.body)(&source)),
            &parking,
        ) {
            (Ok(body), _) => body,
            (Err(error), Some(parking)) => return Ok(parking.park(error, &step_context)),
            (Err(error), None) => return Err(WorkError::NotRun(error)),
        };
        let message = Message::for_attempt(body, source, attempt);
        let outcome = self.handler.call(message, keys).await;
        let Some(parking) = parking else {
            return outcome;
        };
        // Open steps alone do not decide whether the record is parked, so they are left out here.
        let ended = Ended::new(&step_context, Vec::new());
        parking.note_calls(&ended);
        match outcome {
            Err(WorkError::Handler(error))
                if error.is_permanent() && ended.unsettled().is_none() =>
            {
                // S5. If a step's call has no known result, the record fails instead of being
                // parked, because the next attempt may get that result. If there already was an
                // earlier delivery, the record is parked anyway, so that it does not block its
                // shard. An attempt that has only lost a race does not count (R4).
                let open = step_context.close();
                if !open.is_empty() && (is_rerun || !ended.follows_another()) {
                    return Err(WorkError::Handler(error));
                }
                Ok(parking.park(engine::handler_failed(error, &ended), &step_context))
            }
            // A step that is overdue, or that the handler skips, would hold up its shard forever.
            // A rerun leaves that decision to the next delivery (R4).
            outcome if !is_rerun => match ended.blocks_retries(outcome.is_ok()) {
                Some(blocked) => Ok(parking.park(blocked.into(), &step_context)),
                None => outcome,
            },
            outcome => outcome,
        }
    }

    /// A record that was parked has failed, however long that took.
    fn is_typical(success: &Success) -> bool {
        match success {
            Success::Completed { data, .. } => ParkedMark::read(data.as_ref()).is_none(),
            Success::Duplicate { .. } => true,
        }
    }

    async fn conclude(
        &self,
        ended: AttemptReport,
        (source, parking): &Self::Kept,
        circumstances: Circumstances<'_>,
    ) -> Report {
        match parking {
            Some(parking) => parking.conclude(ended, circumstances).await,
            None => {
                let position = (self.reader.position)(source);
                let content = || self.reader.skipped_content(source);
                circumstances.report_or_skip(ended, position, content).await
            }
        }
    }
}

impl<B, S> Clone for StreamAdapter<B, S> {
    fn clone(&self) -> Self {
        Self {
            handler: Arc::clone(&self.handler),
            reader: self.reader,
            decoder: self.decoder.clone(),
            key: self.key.clone(),
            retention: self.retention,
            needs_key: self.needs_key,
            comparison: self.comparison.clone(),
            parking: self.parking.clone(),
        }
    }
}

impl<B, S> fmt::Debug for StreamAdapter<B, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StreamAdapter")
            .field("key_is_identity", &!self.has_key_by())
            .field("parking", &self.parking)
            .finish_non_exhaustive()
    }
}
