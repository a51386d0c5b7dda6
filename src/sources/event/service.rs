//! The service for events, and its options.

use std::fmt;
use std::pin::Pin;
use std::sync::{Arc, Once};
use std::task::{Context as TaskContext, Poll};
use std::time::{Duration, SystemTime};

use futures_util::FutureExt as _;
use lambda_runtime::{Context, LambdaEvent};
use serde::Deserialize;

use super::adapter::{Decode, EventAdapter, KEY_ADVICE, PendingEvent};
use super::read::{self, Invoker};
use super::sender::{PipeSource, Sender};
use super::{Event, EventJson, EventKey, response};
use crate::engine::left;
use crate::error::Error;
use crate::idempotency::Idempotency;
use crate::key::KeySource;
use crate::message::{Handler, HandlerError};
use crate::protocol::fingerprint::{ChosenPart, Comparison};
use crate::protocol::machine::Mode;
use crate::sources::batch::{Invocation, Processor, run_lanes};
use crate::sources::decode::{Decoded, decode_error};
use crate::sources::sqs::adapter::decode_body;

const MAX_CONCURRENT_EVENTS: usize = 10;

/// The time from Lambda's first retry of an asynchronous event to its last one.
const LAST_RETRY_DELAY: Duration = Duration::from_mins(2);

impl Idempotency {
    /// Turns a handler of single events into a service for `lambda_runtime::run` or
    /// `lambda_runtime::run_concurrent`. Use it if SNS, EventBridge, S3, a pipe or your own code
    /// invokes the function without a queue.
    ///
    /// If a completed event is delivered again, nothing is written, and the function responds with
    /// the stored result. If the handler fails, the invocation fails, so that Lambda
    /// [retries it][retries].
    ///
    /// [`Event`] explains which part of the event becomes the message's body, and [`EventKey`]
    /// lists the default keys. For details, see `docs/events.md`.
    ///
    /// ```no_run
    /// # use lambda_idempotency::{Event, HandlerError, Idempotency, Message, Transaction};
    /// # #[derive(serde::Deserialize, serde::Serialize)] struct Order { id: String }
    /// async fn accept(message: Message<Order, Event>) -> Result<Transaction, HandlerError> {
    ///     Ok(Transaction::new().put("orders", &message.body))
    /// }
    /// # async fn start(idempotency: Idempotency) -> Result<(), lambda_runtime::Error> {
    /// lambda_runtime::run(idempotency.event(accept)).await
    /// # }
    /// ```
    ///
    /// # If you add a queue later
    ///
    /// During the switch, an event can arrive once directly and once through the queue. The crate
    /// recognizes the duplicate only if both paths use the same consumer and the same key. If you
    /// have used the default key, give the SQS service these settings:
    ///
    /// | Source | Envelope | Key |
    /// | --- | --- | --- |
    /// | SNS | `Envelope::Sns` | `Key::sns_message_id()` |
    /// | EventBridge | `Envelope::EventBridge` | `Key::event_bridge_id()` |
    ///
    /// With `fingerprint_at` or `fingerprint_body`, the crate cannot compare an event that arrived
    /// directly with a copy that arrives through the queue. If you use one of them, or if your events
    /// come from S3 or a pipe, wait until all retries have ended before you switch: see
    /// `docs/changing.md#change-the-key-or-the-consumer`.
    ///
    /// [retries]: https://docs.aws.amazon.com/lambda/latest/dg/invocation-async-error-handling.html
    pub fn event<B, H>(&self, handler: H) -> EventService<B>
    where
        B: for<'de> Deserialize<'de> + Send + 'static,
        H: Handler<B, Event>, // with a client: move |m| f(client.clone(), m)
    {
        self.event_service(Arc::new(decode_event), handler)
    }

    /// Works like [`event`](Self::event), but with your own decoder. Use it for an SNS message that
    /// is not JSON, or to read parts of the event that are outside its body, such as `detail-type`.
    /// [`Event::json`] returns the whole event. See `docs/events.md#several-types-of-events`.
    ///
    /// ```
    /// # use lambda_idempotency::{Event, HandlerError, Idempotency, Message};
    /// # fn wrap(idempotency: Idempotency) {
    /// let service = idempotency.event_with(
    ///     |event: &Event| Ok(event.body().to_owned()),
    ///     async |message: Message<String, Event>| Ok(()),
    /// );
    /// # }
    /// ```
    ///
    /// [`EventKey::body`] and the pointers of fingerprints still read only the event's
    /// [body](Event::body), whatever your decoder reads. To include another field in the key, use
    /// [`key_by`](EventService::key_by).
    pub fn event_with<B, H>(
        &self,
        decode: impl Fn(&Event) -> Result<B, HandlerError> + Send + Sync + 'static,
        handler: H,
    ) -> EventService<B>
    where
        B: Send + 'static,
        H: Handler<B, Event>, // with a client: move |m| f(client.clone(), m)
    {
        let decode: Arc<Decode<B>> =
            Arc::new(move |event| Ok((decode(event).map_err(decode_error)?, Vec::new())));
        self.event_service(decode, handler)
    }

    fn event_service<B, H>(&self, decode: Arc<Decode<B>>, handler: H) -> EventService<B>
    where
        B: Send + 'static,
        H: Handler<B, Event>,
    {
        EventService {
            processor: Processor {
                idempotency: self.clone(),
                adapter: EventAdapter {
                    handler: Arc::new(handler),
                    is_key_set: false,
                    needs_key: self.shared().needs_keys(),
                    decode,
                    key: KeySource::Record(EventKey::default()),
                    retention: self.shared().kept_retention(),
                    comparison: Comparison::default(),
                },
            },
            invoker: Invoker::Direct,
            claim_warning: Arc::new(Once::new()),
            guess_warning: Arc::new(Once::new()),
            read_warning: Arc::new(Once::new()),
        }
    }
}

fn decode_event<B: for<'de> Deserialize<'de>>(event: &Event) -> Result<Decoded<'_, B>, Error> {
    decode_body(&event.delivery).map_err(|error| event.explain_body(error))
}

/// A `tower` service that runs your handler for an event. See [`Idempotency::event`], which creates
/// it, for an example.
///
/// The function responds with the result of the handler's transaction, or with `null` if the
/// transaction has no result. SNS and S3 put their event into a list named `Records`, which in
/// practice has one entry. If it has several, each entry has its own key, and the response is a list
/// of their results.
///
/// # If a key is reused with a different payload
///
/// If you take the key from the body, the crate compares an event with the first event that had its
/// key. If they differ, nothing is written, and the event fails with `payload_mismatch`. AWS's ids
/// and timestamps are never compared. `docs/events.md#if-a-key-is-reused-with-a-different-payload`
/// explains what is compared for each source, and what a pipe does with such a record. To compare
/// less, call [`fingerprint_except`](Self::fingerprint_except).
pub struct EventService<B> {
    processor: Processor<EventAdapter<B>>,
    invoker: Invoker,
    claim_warning: Arc<Once>,
    guess_warning: Arc<Once>,
    read_warning: Arc<Once>,
}

impl<B> EventService<B> {
    /// Sets where the idempotency key comes from. The default is
    /// [the id that the source assigned to the event](EventKey).
    ///
    /// ```
    /// # use lambda_idempotency::{Error, EventKey, EventService};
    /// # fn wrap(service: EventService<()>) -> Result<(), Error> {
    /// let service = service.key(EventKey::body("/payment_id")?);
    /// # Ok(()) }
    /// ```
    #[must_use]
    pub fn key(mut self, key: EventKey) -> Self {
        self.processor.adapter.key = KeySource::Record(key);
        self.processor.adapter.is_key_set = true;
        self
    }

    /// Computes the idempotency key from the decoded body. Your function returns a `String` or an
    /// `Option<String>`. If it returns `None` or a blank string, the event fails.
    ///
    /// If you call both this method and [`key`](Self::key), the last call wins.
    ///
    /// ```
    /// # use lambda_idempotency::{Event, HandlerError, Idempotency, Message};
    /// # #[derive(serde::Deserialize)] struct Order { id: u64 }
    /// # async fn handle(_: Message<Order, Event>) -> Result<(), HandlerError> { Ok(()) }
    /// # fn wrap(idempotency: Idempotency) {
    /// let service = idempotency.event(handle).key_by(|order: &Order| order.id.to_string());
    /// # }
    /// ```
    #[must_use]
    pub fn key_by<K, F>(mut self, key: F) -> Self
    where
        F: Fn(&B) -> K + Send + Sync + 'static,
        K: Into<Option<String>>,
    {
        self.processor.adapter.key = KeySource::by(key);
        self.processor.adapter.is_key_set = true;
        self
    }

    /// Excludes a field when the crate [compares](Self#if-a-key-is-reused-with-a-different-payload)
    /// two events with the same key. Call it once for each field that may differ between the copies
    /// of an event, such as a timestamp. An event may lack the field.
    ///
    /// ```
    /// # use lambda_idempotency::{Error, EventService};
    /// # fn wrap(service: EventService<()>) -> Result<(), Error> {
    /// let service = service.fingerprint_except("/sent_at")?;
    /// # Ok(()) }
    /// ```
    ///
    /// The pointer starts at the event's [body](Event::body). If a pipe's record still contains the
    /// producer's message as a string, the pointer starts at that message, inside any Base64 or SNS
    /// notification.
    ///
    /// This method, [`fingerprint_body`](Self::fingerprint_body),
    /// [`fingerprint_at`](Self::fingerprint_at) and
    /// [`without_fingerprint`](Self::without_fingerprint) override each other, so the last call
    /// wins. [`SqsService::fingerprint_except`](crate::SqsService::fingerprint_except) explains
    /// pointers in detail.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if the pointer does not start
    /// with `/`, or has an invalid escape sequence.
    ///
    /// # Edge cases
    ///
    /// With a key from the producer and a retention below 14 days, nothing would be compared, so
    /// the service rejects every event, unless it keeps no records. A pipe from a stream or a
    /// broker compares payloads regardless of the retention.
    pub fn fingerprint_except(mut self, pointer: &str) -> Result<Self, Error> {
        self.processor.adapter.comparison.exclude_field(pointer)?;
        Ok(self)
    }

    /// Compares only keys. **An event with a completed key is then a duplicate, regardless of its
    /// body.** Use it if events with the same key are interchangeable.
    #[must_use]
    pub fn without_fingerprint(mut self) -> Self {
        self.processor.adapter.comparison = Comparison::Off;
        self
    }

    /// Compares the whole [body](Event::body) of events with the same key, not only the fields that
    /// your handler's type reads. Use it if the handler also reads the raw body.
    ///
    /// The `detail-type` is not compared. In a pipe, data that an enrichment has added is compared,
    /// and a mismatch fails the record even if that blocks a stream.
    #[must_use]
    pub fn fingerprint_body(mut self) -> Self {
        self.processor.adapter.comparison = Comparison::Chosen(ChosenPart::Body);
        self
    }

    /// Works like [`fingerprint_body`](Self::fingerprint_body), but compares only the value at this
    /// JSON pointer. Call it once for each field that must stay the same. An event that lacks the
    /// field fails.
    ///
    /// ```
    /// # use lambda_idempotency::{Error, EventService};
    /// # fn wrap(service: EventService<()>) -> Result<(), Error> {
    /// let service = service.fingerprint_at("/amount")?;
    /// # Ok(()) }
    /// ```
    ///
    /// In a [pipe](Self::pipe), the pointer starts at the record. It cannot select the fields that
    /// the source sets, such as `sequenceNumber`, headers or the partition key.
    ///
    /// If a record from SQS still has its `receiptHandle`, the pointer starts at the body of the
    /// SQS message instead, and can also select the fields that an enrichment has added to the
    /// record. If the body and the enrichment both have a `price`, the enrichment's value is at
    /// `/+price`. If an enrichment has added fields and the body is not a JSON object, that body is
    /// available only as a string, at `/body`.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if the string is not a JSON
    /// pointer. A pointer is empty or starts with `/`, and has `~` only in `~0` and `~1`.
    pub fn fingerprint_at(mut self, pointer: &str) -> Result<Self, Error> {
        self.processor.adapter.comparison.add_field(pointer)?;
        Ok(self)
    }

    /// Accepts the arrays of records with which [EventBridge Pipes][pipes] invokes a function. Your
    /// handler runs for each record, and gets the whole record as its body.
    ///
    /// The partial batch response lists the records that were not completed, so that the pipe
    /// retries only those. Up to ten records from a standard queue run concurrently. Records from a
    /// stream or from one FIFO message group run sequentially, and stop at the first failure. For
    /// details, see `docs/events.md`.
    ///
    /// Do not use this for the arrays of the Custom Event Bus: see `docs/events.md#the-custom-event-bus`.
    ///
    /// ```
    /// # use lambda_idempotency::EventService;
    /// # fn wrap(service: EventService<()>) {
    /// let service = service.pipe();
    /// # }
    /// ```
    ///
    /// # Edge cases
    ///
    /// - If the pipe reads changes of this consumer's own idempotency records, it causes an
    ///   infinite loop, so add a filter that excludes them. The crate rejects those changes, but
    ///   cannot recognize them if you have renamed the attribute `claim_token`.
    /// - With the default key, steps detect a changed payload only if an input transformer or an
    ///   enrichment has kept the record's `body` or `data` as a string, or its field `dynamodb`.
    ///
    /// [pipes]: https://docs.aws.amazon.com/eventbridge/latest/userguide/eb-pipes-batching-concurrency.html
    #[must_use]
    pub fn pipe(mut self) -> Self {
        self.invoker = Invoker::Pipe;
        self
    }
}

fn warn_once(once: &Once, warning: &str) {
    once.call_once(|| tracing::warn!("{warning}"));
}

impl<B: Send + 'static> EventService<B> {
    /// Warns once if `min_lease` exceeds the timeout by more than two minutes. After a crash, all
    /// retries of an asynchronous event, or of a pipe that reads a stream, could then wait in vain.
    fn warn_about_long_claims(&self, deadline: SystemTime, events: &[Result<Event, Error>]) {
        let shared = self.processor.idempotency.shared();
        let timeout = left(deadline, shared.engine.clock.now());
        let beyond = shared.engine.min_lease.saturating_sub(timeout);
        if shared.mode != Mode::ClaimFirst || beyond <= LAST_RETRY_DELAY {
            return;
        }
        let is_from_stream = |event: &Event| event.sender == Sender::Pipe(PipeSource::Stream);
        let detail = match self.invoker {
            Invoker::Direct => {
                "Lambda's retries of an asynchronous event, which would then all fail. Lower \
                 `min_lease`, or send such events again from its on-failure destination. \
                 More: docs/events.md#if-an-event-fails"
            }
            Invoker::Pipe if events.iter().flatten().any(is_from_stream) => {
                "a pipe's retries, which would then all fail. Lower `min_lease`, or allow so many \
                 retries that their timeouts add up to more than that. \
                 More: docs/streams.md#allow-enough-retries-for-a-crash"
            }
            Invoker::Pipe => return,
        };
        warn_once(
            &self.claim_warning,
            &format!("after a crash, a claim can outlast {detail}"),
        );
    }

    /// Warns once if the shape of an event leaves its source or its default key ambiguous.
    fn warn_about_guesses(&self, events: &[Result<Event, Error>]) {
        let key = self.processor.adapter.key.place();
        let has_default_key = key.is_some_and(EventKey::is_default);
        let is_guessed = |event: &Event| {
            event.has_guessed_source
                || event.added_members.is_some()
                || (has_default_key && event.has_ambiguous_id)
        };
        if events.iter().flatten().any(is_guessed) {
            warn_once(
                &self.guess_warning,
                "the crate had to guess the source or the key of an event, which may have your own \
                 `messageId` or other added fields, or be part of a message that was split. Such \
                 events can run out of order or be dropped, so check what your pipe or sender \
                 changes. \
                 More: docs/events.md#if-the-pipe-has-an-input-transformer-or-an-enrichment",
            );
        }
    }

    /// Processes one event, as the service does in an invocation. Use it in tests.
    ///
    /// # Errors
    ///
    /// If the event was not completed, this returns its error, and [`kind`](Error::kind) tells you
    /// the cause. The kind is [`ErrorKind::Event`](crate::ErrorKind::Event) if the payload has the
    /// wrong shape for this service, or if a pipe's failed record has no id. The other records of
    /// the payload may have been completed.
    pub async fn process(&self, event: EventJson, context: &Context) -> Result<EventJson, Error> {
        let events = read::events(&event, self.invoker)?;
        let shared = self.processor.idempotency.shared();
        read::reject_own_records(&events, &shared.consumer, shared.engine.store.table())?;
        if matches!(self.processor.adapter.comparison, Comparison::Chosen(_)) {
            shared.require_records("a fingerprint")?;
        }
        let needs_retention = |event| self.processor.adapter.comparison_needs_retention(event);
        if events.iter().flatten().any(needs_retention) {
            shared.check_retention_to_compare(&self.processor.adapter.comparison)?;
        }
        if shared.needs_keys() && !self.processor.adapter.is_key_set {
            read::reject_table_changes(&events)?;
        }
        let lacks_chosen_key = |event| self.processor.adapter.lacks_chosen_key(event);
        if events.iter().flatten().any(lacks_chosen_key) {
            shared.reject_steps_without_key(&KEY_ADVICE)?;
        }
        let deadlines = self.processor.deadlines(context, events.len());
        self.warn_about_long_claims(deadlines.deadline, &events);
        if shared.needs_keys() {
            self.warn_about_guesses(&events);
        }
        let needs_results = |event: &Event| event.sender.properties().needs_results;
        let mut invocation = Invocation::new(context, deadlines, None)
            .with_results()
            .with_return_values(events.iter().flatten().any(needs_results));
        let mut events: Vec<_> = events
            .into_iter()
            .enumerate()
            .map(PendingEvent::new)
            .collect();
        self.processor
            .prefetch_events(&mut events, deadlines, &self.read_warning)
            .await;
        self.processor.reject_parts_with_one_key(&mut events);
        run_lanes(
            events,
            PendingEvent::lane,
            MAX_CONCURRENT_EVENTS,
            self.processor.clock(),
            |event, lane| {
                // The future is large and moves several times, so it is boxed here.
                self.processor.process(event, lane, &invocation).boxed()
            },
        )
        .await;
        let results = invocation.take_results();
        let undone = self.processor.end(invocation).await;
        match self.invoker {
            Invoker::Direct => response::to_lambda(results),
            Invoker::Pipe => response::to_pipe(undone, results),
        }
    }
}

impl<B: Send + 'static> tower_service::Service<LambdaEvent<EventJson>> for EventService<B> {
    type Response = EventJson;
    type Error = Error;
    type Future = Pin<Box<dyn Future<Output = Result<EventJson, Error>> + Send>>;

    fn poll_ready(&mut self, _: &mut TaskContext<'_>) -> Poll<Result<(), Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, event: LambdaEvent<EventJson>) -> Self::Future {
        let service = self.clone();
        Box::pin(async move { service.process(event.payload, &event.context).await })
    }
}

impl<B> Clone for EventService<B> {
    fn clone(&self) -> Self {
        Self {
            processor: self.processor.clone(),
            invoker: self.invoker,
            claim_warning: Arc::clone(&self.claim_warning),
            guess_warning: Arc::clone(&self.guess_warning),
            read_warning: Arc::clone(&self.read_warning),
        }
    }
}

impl<B> fmt::Debug for EventService<B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EventService")
            .field("processor", &self.processor)
            .field("invoker", &self.invoker)
            .finish_non_exhaustive()
    }
}
