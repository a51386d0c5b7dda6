//! Turns an event into a message: decodes it, and finds its key and fingerprint.

use std::borrow::Cow;
use std::fmt;
use std::future::ready;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::SystemTime;

use futures_util::future::Either;

use super::sender::{PipeSource, Sender};
use super::{Event, EventKey};
use crate::engine::{self, AttemptReport, WorkError};
use crate::error::{Error, ErrorKind, ForeignSteps, RecordError};
use crate::key::KeySource;
use crate::message::steps::KeyAdvice;
use crate::message::{Attempt, Delivery, Message, Source as _, SourceKind};
use crate::protocol::fingerprint::{ChosenPart, Comparison, Fingerprint, Scheme};
use crate::protocol::hash::sha256;
use crate::protocol::retention::Retention;
use crate::protocol::verdict::Redelivery;
use crate::report::Report;
use crate::sources::batch::{
    AROUND_THE_HANDLER, Adapter, Again, Circumstances, ErasedHandler, Lane, ReadyMessage,
    ReadyOrSkipped, RecordMetadata, ReportFields,
};
use crate::sources::decode::Decoded;
use crate::trace::TraceContext;
use crate::transaction::Prepared;
use crate::transaction::item_id::KeyAttributes;

pub(super) const KEY_ADVICE: KeyAdvice = KeyAdvice {
    from_body: "a function to `key_by` that finds the id in the record's `body`",
    key_type: "EventKey",
};

pub(super) type Decode<B> = dyn Fn(&Event) -> Result<Decoded<'_, B>, Error> + Send + Sync;

/// One event of an invocation with its position, or the error from parsing it.
pub(super) struct PendingEvent<B> {
    position: usize,
    pub(super) event: Result<Event, Error>,
    /// The decoded message, if it had to be decoded before the batch started.
    pub(super) read: Option<Box<Read<B>>>,
    /// The number of prefetch requests to count in this event's report. The first event gets those
    /// of the whole batch.
    pub(super) requests: u32,
}

/// A decoded message with its key, or the error from reading it. Its `source` is `()` until
/// `prepare` moves the event there.
type Read<B> = Result<ReadyMessage<B, ()>, Error>;

impl<B> PendingEvent<B> {
    pub(super) fn new((position, event): (usize, Result<Event, Error>)) -> Self {
        Self {
            position,
            event,
            read: None,
            requests: 0,
        }
    }

    /// Returns the event's lane, which is the group of events that have to run in order with it. An
    /// invocation has at most one ordered source, so the FIFO message group is enough as the lane's
    /// name. All records of a stream share the empty name.
    pub(super) fn lane(&mut self) -> Lane {
        match &self.event {
            Ok(event) if event.is_ordered => {
                Lane::Named(event.delivery.group_id().unwrap_or_default().to_owned())
            }
            _ => Lane::Alone,
        }
    }
}

impl<B> RecordMetadata for PendingEvent<B> {
    fn report_fields(&self) -> ReportFields {
        let origin = self.event.as_ref().ok().map(Event::origin);
        ReportFields {
            source: origin.map_or(SourceKind::Invocation, |origin| origin.kind),
            position: self.position,
            // I5. Without an id, a record that is not done fails the invocation.
            message_id: self.event.as_ref().ok().and_then(Event::reported_id),
            receive_count: origin.and_then(|origin| origin.delivery_count),
            requests: self.requests,
            age: None,
        }
    }

    fn sent_at(&self) -> Option<SystemTime> {
        self.event.as_ref().ok()?.origin().sent_at
    }

    fn trace_header(&self) -> Option<&str> {
        self.event.as_ref().ok()?.delivery.trace_header()
    }

    fn is_known_duplicate(&self) -> bool {
        matches!(self.read.as_deref(), Some(Ok(message)) if message.known_duplicate.is_some())
    }
}

/// The settings that turn an event into a message with a key.
pub(super) struct EventAdapter<B> {
    pub(super) handler: Arc<dyn ErasedHandler<B, Event>>,
    pub(super) decode: Arc<Decode<B>>,
    pub(super) key: KeySource<EventKey, B>,
    /// Whether the user has chosen the key, even if it is the default one.
    pub(super) is_key_set: bool,
    /// Whether the mode of the `Idempotency` needs keys.
    pub(super) needs_key: bool,
    /// `None` if no records are kept.
    pub(super) retention: Option<Retention>,
    pub(super) comparison: Comparison,
}

impl<B: Send + 'static> EventAdapter<B> {
    /// Returns whether the event is an SQS message whose key no one has chosen.
    pub(super) fn lacks_chosen_key(&self, event: &Event) -> bool {
        self.needs_key && !self.is_key_set && event.sender == Sender::Pipe(PipeSource::Queue)
    }

    /// Returns whether the default comparison applies to the event only if the retention is long enough.
    pub(super) fn comparison_needs_retention(&self, event: &Event) -> bool {
        self.comparison.is_default() && self.has_producer_key(event) && !event.is_from_stream()
    }

    fn has_producer_key(&self, event: &Event) -> bool {
        self.key
            .place()
            .is_none_or(|key| key.comes_from_producer(event))
    }

    /// Like `read`, but a panic of the user's decoder or key function fails only this event (I6).
    pub(super) fn read_contained(&self, event: &Event) -> Read<B> {
        catch_unwind(AssertUnwindSafe(|| self.read(event)))
            .unwrap_or_else(|panic| Err(engine::panicked(AROUND_THE_HANDLER, panic)))
    }

    /// Decodes an event, and finds its key and fingerprint.
    fn read(&self, event: &Event) -> Read<B> {
        if self.needs_key
            && event.delivery.has_lost_identity()
            && event.sender.pipe_source().is_some()
            && !self.key_may_be_user_data(event)
        {
            Delivery::warn_about_lost_identity();
        }
        let (body, skipped) = (self.decode)(event)?;
        let key = match self.key.extract(&body, |key| key.extract(event)) {
            Err(error) if !self.needs_key && error.kind() == ErrorKind::MissingKey => None,
            key => Some(key?),
        };
        let fingerprint = self.fingerprint(event, skipped)?;
        Ok(ReadyMessage {
            body,
            may_be_done: event.is_redelivery(),
            source: (),
            key,
            fingerprint,
            known_duplicate: None,
        })
    }

    /// Returns the default fingerprint, or the one that the user has chosen. If different events may
    /// share an id of AWS, the fingerprint also covers what distinguishes them: the `eventID` of a
    /// record that also has a `messageId`, or the fields that someone has added to an AWS event.
    fn fingerprint(&self, event: &Event, skipped: Vec<&str>) -> Result<Option<Fingerprint>, Error> {
        let comparison = self.comparison.in_effect(
            self.retention,
            event.is_from_stream(),
            self.has_producer_key(event),
        );
        let chosen = match comparison {
            Comparison::Read { except } => {
                return Ok(event.fingerprint_by_default(skipped, except));
            }
            // The fingerprint's scheme does not name the envelope. Fingerprints are compared only
            // if their schemes are equal, and a different payload with this key may come through
            // another AWS service.
            Comparison::Chosen(part) => {
                let chosen = part.compute(None, &event.payload());
                Some(chosen.map_err(|error| event.explain_body(error))?)
            }
            Comparison::Off => None,
        };
        // I2. If two different events may have this id, the fingerprint makes the second fail
        // instead of being dropped as a duplicate.
        let key_is = |is_true: fn(&EventKey) -> bool| self.key.place().is_some_and(is_true);
        let do_additions_count =
            !self.has_chosen_fields() && !matches!(self.comparison, Comparison::Off);
        let (scheme, difference) = match (&event.other_id, &event.added_members) {
            (Some(id), _) if key_is(EventKey::is_default) => {
                (Scheme::SecondId(chosen.as_ref()), id)
            }
            (_, Some(hash)) if do_additions_count && key_is(EventKey::is_assigned_by_aws) => {
                (Scheme::AddedMembers(chosen.as_ref()), hash)
            }
            _ => return Ok(chosen),
        };
        let chosen = chosen.as_ref().map_or_default(Fingerprint::as_str);
        Ok(Some(scheme.fingerprint(&[difference, chosen])))
    }

    fn has_chosen_fields(&self) -> bool {
        matches!(self.comparison, Comparison::Chosen(ChosenPart::At(_)))
    }

    /// Fails if an event with another `detail-type` has saved results of steps under this key
    /// (invariant S13). A payment's capture and its refund may have the same key and body, and must
    /// not share results. The type is stored next to those results, because only the default
    /// fingerprint covers it.
    fn bind_steps(&self, event: &Event, attempt: &Attempt) -> Result<(), Error> {
        let counts = self.key_may_be_user_data(event) && !self.has_chosen_fields();
        if counts
            && let Some(steps) = attempt.step_context.steps()
            && let Some(kind) = event.detail_type()
            && !steps.bind("detail-type", &sha256(&kind))
        {
            return Err(RecordError::ForeignSteps(ForeignSteps::DetailType).into());
        }
        Ok(())
    }
}

impl<B: Send + 'static> Adapter for EventAdapter<B> {
    type Record = PendingEvent<B>;
    type Body = B;
    type Source = Event;
    type Kept = Event;

    fn prepare(&self, record: PendingEvent<B>) -> ReadyOrSkipped<B, Event> {
        let event = record.event?;
        let read = record
            .read
            .map_or_else(|| self.read(&event), |read| *read)?;
        Ok(Some(ReadyMessage {
            body: read.body,
            source: event,
            key: read.key,
            fingerprint: read.fingerprint,
            may_be_done: read.may_be_done,
            known_duplicate: read.known_duplicate,
        }))
    }

    fn payload<'a>(&self, event: &'a Event) -> Option<Cow<'a, str>> {
        // The transformer of a pipe may add members that change with each delivery.
        if event.origin().kind == SourceKind::Pipe && !self.key_may_be_user_data(event) {
            event.source_payload().map(Cow::Owned)
        } else {
            Some(event.payload_with_additions().into())
        }
    }

    fn key_may_be_user_data(&self, event: &Event) -> bool {
        self.key.place().is_none_or(|key| key.is_user_data(event))
    }

    fn sender_trace(&self, record: &PendingEvent<B>) -> TraceContext {
        let event = record.event.as_ref();
        event.map_or_default(|event| event.delivery.trace_context())
    }

    fn redelivery(&self, record: &PendingEvent<B>) -> Redelivery {
        let Ok(event) = &record.event else {
            return Redelivery::Invocation;
        };
        match event.likely_source() {
            None => Redelivery::Invocation,
            Some(PipeSource::Queue) => Redelivery::Queue,
            Some(_) if event.is_from_stream() => Redelivery::PipeFromStream,
            Some(_) => Redelivery::Caller,
        }
    }

    fn conclude(
        &self,
        mut ended: AttemptReport,
        event: &Event,
        circumstances: Circumstances<'_>,
    ) -> impl Future<Output = Report> + Send {
        ended.result = ended.result.map_err(|error| event.explain_mismatch(error));
        circumstances.report_or_skip(ended, event.origin().id, || event.skipped_content())
    }

    fn keep(&self, _: &B, event: &Event) -> Event {
        event.clone()
    }

    fn restore(&self, event: &Event, _: Again) -> Result<(B, Event), Error> {
        let (body, _) = (self.decode)(event)?;
        Ok((body, event.clone()))
    }

    // This is not an `async fn`, because a wrapping future would move the message once more.
    fn call_handler<'a>(
        &'a self,
        (body, event, attempt): (B, Event, Attempt),
        keys: &'a KeyAttributes,
    ) -> impl Future<Output = Result<Prepared, WorkError>> + Send {
        if let Err(error) = self.bind_steps(&event, &attempt) {
            return Either::Left(ready(Err(WorkError::NotRun(error))));
        }
        if self.lacks_chosen_key(&event) {
            attempt.step_context.note_unchosen_key(&KEY_ADVICE);
        }
        Either::Right(
            self.handler
                .call(Message::for_attempt(body, event, attempt), keys),
        )
    }
}

impl<B> Clone for EventAdapter<B> {
    fn clone(&self) -> Self {
        Self {
            handler: Arc::clone(&self.handler),
            decode: Arc::clone(&self.decode),
            retention: self.retention,
            comparison: self.comparison.clone(),
            key: self.key.clone(),
            is_key_set: self.is_key_set,
            needs_key: self.needs_key,
        }
    }
}

impl<B> fmt::Debug for EventAdapter<B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.key.fmt(f)
    }
}
