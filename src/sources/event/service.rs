//! The service for events, and its options.

use std::fmt;
use std::pin::Pin;
use std::sync::{Arc, Once};
use std::task::{Context as TaskContext, Poll};
use std::time::{Duration, SystemTime};

use futures_util::FutureExt as _;
use lambda_runtime::{Context, LambdaEvent};
use serde::Deserialize;

use super::door::{Arrived, Decode, EventDoor};
use super::read::{self, Sender};
use super::source::PipeSource;
use super::{Event, EventJson, EventKey, response};
use crate::engine::left;
use crate::error::Error;
use crate::idempotency::Idempotency;
use crate::key::KeySource;
use crate::message::{Handler, HandlerError};
use crate::protocol::claim::Claim;
use crate::protocol::fingerprint::FingerprintOf;
use crate::sources::batch::{Invocation, Processor, run_lanes};
use crate::sources::decode::decode_error;
use crate::sources::sqs::door::decode_body;

/// The number of events of one invocation that run at once.
const CONCURRENCY: usize = 10;

/// The time from Lambda's first retry of an asynchronous event to its last one.
const LAST_RETRY_DELAY: Duration = Duration::from_secs(2 * 60);

impl Idempotency {
    /// Wraps a handler of events that come one at a time into a service for `lambda_runtime::run` and
    /// `lambda_runtime::run_concurrent`: events of SNS, EventBridge and S3, of EventBridge Pipes, and
    /// asynchronous invocations of your own.
    ///
    /// Lambda and these services deliver an event at least once. An event that is done before is a duplicate:
    /// the handler does not run, and the stored result is the response. An event that fails fails its
    /// invocation, so that Lambda [tries again][retries].
    ///
    /// The body of the handler's message is what the producer sent, see [`Event`].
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
    /// [retries]: https://docs.aws.amazon.com/lambda/latest/dg/invocation-async-error-handling.html
    pub fn event<B, H>(&self, handler: H) -> EventService<B>
    where
        B: for<'de> Deserialize<'de> + Send + 'static,
        H: Handler<B, Event>,
    {
        self.event_service(Arc::new(|event| decode_body(&event.delivery)), handler)
    }

    /// Does the same as [`event`](Self::event) with your own decoder: for an SNS message that is not JSON, or
    /// to read more than the body.
    ///
    /// Only the default decoder skips a byte order mark.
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
    pub fn event_with<B, H>(
        &self,
        decode: impl Fn(&Event) -> Result<B, HandlerError> + Send + Sync + 'static,
        handler: H,
    ) -> EventService<B>
    where
        B: Send + 'static,
        H: Handler<B, Event>,
    {
        let decode = move |event: &Event| decode(event).map_err(decode_error);
        self.event_service(Arc::new(decode), handler)
    }

    fn event_service<B, H>(&self, decode: Arc<Decode<B>>, handler: H) -> EventService<B>
    where
        B: Send + 'static,
        H: Handler<B, Event>,
    {
        EventService {
            processor: Processor {
                idempotency: self.clone(),
                door: EventDoor {
                    handler: Arc::new(handler),
                    decode,
                    key: KeySource::Record(EventKey::default()),
                    fingerprint: None,
                },
            },
            from: Sender::Lambda,
            claim_warning: Arc::new(Once::new()),
            id_warning: Arc::new(Once::new()),
            source_warning: Arc::new(Once::new()),
            read_warning: Arc::new(Once::new()),
        }
    }
}

/// A handler of events as a `tower` service, for `lambda_runtime`.
///
/// [`Idempotency::event`] creates it.
///
/// The response is the result of the handler's transaction, or `null` if it returns none. SNS and S3 put their
/// event into a list `Records`, in practice alone. If there are several, each has its own key, and the response
/// is a list of their results. One that is not done fails the invocation, and the others are then duplicates.
pub struct EventService<B> {
    processor: Processor<EventDoor<B>>,
    from: Sender,
    claim_warning: Arc<Once>,
    id_warning: Arc<Once>,
    source_warning: Arc<Once>,
    read_warning: Arc<Once>,
}

impl<B> EventService<B> {
    /// Sets the source of an event's key. Default: the [id from its source](EventKey).
    #[must_use]
    pub fn key(mut self, key: EventKey) -> Self {
        self.processor.door.key = KeySource::Record(key);
        self
    }

    /// Takes the key from the decoded body: with a function that returns a `String` or an `Option<String>`.
    /// `None` or a blank text means that the event has no key, and fails it. The last call of this or of
    /// [`key`](Self::key) counts.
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
        self.processor.door.key = KeySource::by(key);
        self
    }

    /// Compares the value that a pointer finds in a body of JSON with that of the first event under the key. An
    /// event with another value, or without one, fails and does not run. Call it once for each value that counts.
    /// In a pipe from SQS, the pointer starts at the body of the message, with the members that an enrichment
    /// has added to the record. If both have a `price`, the added one is `/+price`. It finds no member that the
    /// source sets, such as `sequenceNumber`, and no header or partition key. After an enrichment, a body that is no object
    /// is only the text at `/body`, and steps without a pointer compare the body byte by byte.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if the pointer is neither empty nor
    /// starts with `/`, or has a wrong escape.
    pub fn fingerprint_at(mut self, pointer: &str) -> Result<Self, Error> {
        FingerprintOf::add(&mut self.processor.door.fingerprint, pointer)?;
        Ok(self)
    }

    /// Takes the batches with which [EventBridge Pipes][pipes] invokes its target: arrays of records of any
    /// source.
    ///
    /// The response lists the records that are not done, so that the pipe sends only them again. It names them
    /// by the `messageId` of SQS, or the `eventID` of Kinesis and DynamoDB. An input transformer has to keep
    /// that member. If a record that is not done lacks it, the invocation fails, and the whole batch comes
    /// back, as from Kafka and Amazon MQ. One `dynamodb:BatchGetItem` per 100 records then finds those that are done.
    ///
    /// Up to ten records of a standard queue run at once. Those of a stream or of a FIFO group run one after another,
    /// and none is started behind one that is not done.
    ///
    /// Behind an input transformer, a `messageId` alone counts as that of a standard queue, with a warning. Without
    /// `attributes`, one failure holds up all FIFO groups of its batch. `fingerprint_at` starts at a message's
    /// `body` if `receiptHandle` is kept, and otherwise at the record.
    ///
    /// [pipes]: https://docs.aws.amazon.com/eventbridge/latest/userguide/eb-pipes-batching-concurrency.html
    #[must_use]
    pub fn pipe(mut self) -> Self {
        self.from = Sender::Pipe;
        self
    }
}

fn warn_once(once: &Once, warning: &str) {
    once.call_once(|| tracing::warn!("{warning}"));
}

impl<B: Send + 'static> EventService<B> {
    fn warn_of_long_claims(&self, deadline: SystemTime, events: &[Result<Event, Error>]) {
        let shared = self.processor.idempotency.shared();
        let lease = left(deadline, shared.engine.clock.now()).max(shared.engine.min_lease);
        if shared.claim != Claim::First || lease <= LAST_RETRY_DELAY {
            return;
        }
        let is_of_stream = |event: &Event| event.pipe_source == Some(PipeSource::Stream);
        let what = match self.from {
            Sender::Lambda => {
                "Lambda's retries of an asynchronous event; keep the function's timeout below two minutes, or send \
                 events again from its on-failure destination"
            }
            Sender::Pipe if events.iter().flatten().any(is_of_stream) => {
                "a pipe's retries; allow one per second of the function's timeout and an age of two timeouts, and \
                 give the pipe a dead-letter queue"
            }
            Sender::Pipe => return,
        };
        warn_once(
            &self.claim_warning,
            &format!("after a crash, a claim can outlast {what}"),
        );
    }

    fn warn_of_doubtful_ids(&self, events: &[Result<Event, Error>]) {
        let any = |is_true: fn(&Event) -> bool| events.iter().flatten().any(is_true);
        if any(|event| event.has_guessed_source) {
            warn_once(
                &self.source_warning,
                "a record shows nothing of its source but a `messageId`, so it counts as one of a standard queue: it \
                     keeps no order, and that value may be logged and reported as its id. Let the transformer or the \
                     enrichment keep `eventSource`, and the source's id",
            );
        }
        if any(|event| event.added_members.is_some()) {
            warn_once(
                &self.source_warning,
                "the payload counts as an event of AWS, so the members that were added to it are not in the body. Under \
                     the source's id, a second one with other such members does not run. If they are yours, put the event \
                     into a member of your own object, and choose a key",
            );
        }
        let key = self.processor.door.key.place();
        if key.is_some_and(EventKey::is_default)
            && any(|event| event.has_doubtful_id || event.has_guessed_source)
        {
            warn_once(
                &self.id_warning,
                "the key of a record may be your own `messageId`, or the identity of a message that was split, \
                     so another record with that value does not run; unless it is unique, drain the pipe and \
                     choose a key with `key_by`",
            );
        }
    }

    /// Processes one event, as the service does in an invocation, for tests.
    ///
    /// # Errors
    ///
    /// The error of an event that is not done. Its [`kind`](Error::kind) names the failure. It is
    /// [`ErrorKind::Event`](crate::ErrorKind::Event) if the payload is not for this service, or an undone record
    /// of a pipe can't be listed. Records that are done stay done.
    pub async fn process(&self, event: EventJson, context: &Context) -> Result<EventJson, Error> {
        let events = read::events(&event, self.from)?;
        let shared = self.processor.idempotency.shared();
        read::refuse_own_records(&events, &shared.consumer, shared.engine.store.table())?;
        let times = self.processor.times(context, events.len());
        self.warn_of_long_claims(times.deadline, &events);
        self.warn_of_doubtful_ids(&events);
        let mut invocation = Invocation::new(times, None).with_ends();
        let mut events: Vec<_> = events.into_iter().enumerate().map(Arrived::new).collect();
        if let Sender::Pipe = self.from {
            self.processor
                .read_ahead(&mut events, times, &self.read_warning)
                .await;
        }
        run_lanes(
            events,
            Arrived::lane,
            CONCURRENCY,
            self.processor.clock(),
            |event, lane| {
                // The future is large and moves several times, so it is boxed here.
                self.processor.process(event, lane, &invocation).boxed()
            },
        )
        .await;
        let ends = invocation.take_ends();
        let undone = self.processor.end(invocation).await;
        match self.from {
            Sender::Lambda => response::to_lambda(ends),
            Sender::Pipe => response::to_pipe(undone, ends),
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
            from: self.from,
            claim_warning: Arc::clone(&self.claim_warning),
            id_warning: Arc::clone(&self.id_warning),
            source_warning: Arc::clone(&self.source_warning),
            read_warning: Arc::clone(&self.read_warning),
        }
    }
}

impl<B> fmt::Debug for EventService<B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EventService")
            .field("processor", &self.processor)
            .field("from", &self.from)
            .finish_non_exhaustive()
    }
}
