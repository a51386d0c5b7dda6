//! The service that `lambda_runtime` runs, and its options.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context as TaskContext, Poll};
use std::time::Duration;

use aws_lambda_events::sqs::SqsBatchResponse;
use futures_util::FutureExt as _;
use lambda_runtime::{Context, LambdaEvent};
use serde::Deserialize;

use super::door::{Decode, SqsDoor, decode_body};
use super::event::{SqsBatch, response};
#[cfg(feature = "sqs-visibility")]
use super::retry::{IdentityUse, RetryControl, SqsRetries};
use crate::engine::{Groups, Times};
use crate::error::Error;
use crate::idempotency::Idempotency;
use crate::key::envelope::Envelope;
use crate::key::missing_key::MissingKey;
use crate::key::{Key, KeySource};
use crate::message::{Delivery, Handler, HandlerError};
use crate::protocol::fingerprint::FingerprintOf;
use crate::sources::batch::{Invocation, Processor, run_batch};
use crate::sources::decode::decode_error;

/// The default number of messages of a batch that run at once.
const DEFAULT_CONCURRENCY: usize = 10;

impl Idempotency {
    /// Wraps a handler of messages with a JSON body into a service for `lambda_runtime::run` and
    /// `lambda_runtime::run_concurrent`.
    ///
    /// The event source mapping needs
    /// [`FunctionResponseTypes: [ReportBatchItemFailures]`][partial]. Without it Lambda deletes every
    /// message of a batch that returns, also those that failed.
    ///
    /// A panic of the handler fails its own message, if the function is built with `panic = "unwind"`.
    /// That is Cargo's default, but not the one of `cargo lambda` for releases. Set it in
    /// `[profile.release]`; otherwise a panic ends the process and the whole batch comes back.
    ///
    /// A JSON array never fills a struct, at any depth, although `serde_json` would take its elements
    /// for the fields in their order. Tuples, tuple structs and lists are read from arrays as usual. The
    /// check can't see what `serde` buffers: inside `#[serde(flatten)]`, and in enums that are untagged
    /// or internally tagged, an array can still fill a struct.
    ///
    /// The pointer that the [SQS extended client][extended] sends instead of a large body fails the
    /// message, because it is not the payload. To handle such pointers, decode them with
    /// [`sqs_with`](Self::sqs_with).
    ///
    /// [extended]: https://docs.aws.amazon.com/AWSSimpleQueueService/latest/SQSDeveloperGuide/sqs-managing-large-messages.html
    /// [partial]: https://docs.aws.amazon.com/lambda/latest/dg/services-sqs-errorhandling.html
    ///
    /// ```no_run
    /// # use lambda_idempotency::{HandlerError, Idempotency, Key, Message, Transaction};
    /// # #[derive(serde::Deserialize, serde::Serialize)] struct Payment { payment_id: String }
    /// async fn charge(message: Message<Payment>) -> Result<Transaction, HandlerError> {
    ///     Ok(Transaction::new().put("payments", &message.body))
    /// }
    /// # async fn start(idempotency: Idempotency) -> Result<(), lambda_runtime::Error> {
    /// let service = idempotency.sqs(charge).key(Key::body("/payment_id")?);
    /// lambda_runtime::run(service).await
    /// # }
    /// ```
    pub fn sqs<B, H>(&self, handler: H) -> SqsService<B>
    where
        B: for<'de> Deserialize<'de> + Send + 'static,
        H: Handler<B>,
    {
        self.sqs_service(Arc::new(decode_body), handler)
    }

    /// Does the same as [`sqs`](Self::sqs) with your own decoder, for bodies that are not JSON.
    ///
    /// Your decoder may take what [`sqs`](Self::sqs) refuses: one that calls `serde_json::from_str` also
    /// fills a struct from an array. [`Key::body`] and [`fingerprint_at`](SqsService::fingerprint_at)
    /// look into the JSON text of the body, not at what your decoder returns. For another format use
    /// [`key_by`](SqsService::key_by) and [`fingerprint_body`](SqsService::fingerprint_body).
    ///
    /// ```
    /// # use lambda_idempotency::{Delivery, HandlerError, Idempotency, Message};
    /// # fn wrap(idempotency: Idempotency) {
    /// let service = idempotency.sqs_with(
    ///     |delivery: &Delivery| Ok(delivery.body().to_owned()),
    ///     async |message: Message<String>| Ok(()),
    /// );
    /// # }
    /// ```
    pub fn sqs_with<B, H>(
        &self,
        decode: impl Fn(&Delivery) -> Result<B, HandlerError> + Send + Sync + 'static,
        handler: H,
    ) -> SqsService<B>
    where
        B: Send + 'static,
        H: Handler<B>,
    {
        let decode = move |delivery: &Delivery| decode(delivery).map_err(decode_error);
        let mut service = self.sqs_service(Arc::new(decode), handler);
        service.processor.door.has_own_decoder = true;
        service
    }

    fn sqs_service<B, H>(&self, decode: Arc<Decode<B>>, handler: H) -> SqsService<B>
    where
        B: Send + 'static,
        H: Handler<B>,
    {
        SqsService {
            processor: Processor {
                idempotency: self.clone(),
                door: SqsDoor::new(decode, Arc::new(handler)),
            },
            concurrency: DEFAULT_CONCURRENCY,
            linger: None,
            #[cfg(feature = "sqs-visibility")]
            retries: None,
        }
    }
}

/// A handler of SQS messages as a `tower` service, for `lambda_runtime`.
///
/// [`Idempotency::sqs`] creates it. Each message is decided on its own. The response lists the messages
/// that are not done.
pub struct SqsService<B> {
    pub(super) processor: Processor<SqsDoor<B>>,
    concurrency: usize,
    /// The longest time that a commit waits for others, if commits go together.
    linger: Option<Duration>,
    #[cfg(feature = "sqs-visibility")]
    retries: Option<SqsRetries>,
}

impl<B> SqsService<B> {
    /// Sets the source of a message's key. Default: [`Key::message_id`].
    #[must_use]
    pub fn key(mut self, key: Key) -> Self {
        self.processor.door.key = KeySource::Record(key);
        self
    }

    /// Takes the key from the decoded body: with a function that returns a `String` or an
    /// `Option<String>`. `None` or a blank text means that the message has no key. The last call of this
    /// or of [`key`](Self::key) counts.
    ///
    /// ```
    /// # use lambda_idempotency::{HandlerError, Idempotency, Message};
    /// # #[derive(serde::Deserialize)] struct Order { id: u64 }
    /// # async fn handle(_: Message<Order>) -> Result<(), HandlerError> { Ok(()) }
    /// # fn wrap(idempotency: Idempotency) {
    /// let service = idempotency.sqs(handle).key_by(|order: &Order| order.id.to_string());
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

    /// Sets the rule for messages that have no key. Default: they fail.
    #[must_use]
    #[doc(alias = "raise_on_no_idempotency_key")]
    pub fn missing_key(mut self, missing_key: MissingKey) -> Self {
        self.processor.door.missing_key = missing_key;
        self
    }

    /// Compares the whole body (without its envelope) with that of the first delivery under the key. A
    /// message with another body is a payload mismatch: it fails and does not run. JSON is compared by
    /// its meaning: the order of members, white space and the spelling of numbers don't count.
    ///
    /// A producer that sends again may send another timestamp or trace id, and its retry would be a
    /// payload mismatch. If your bodies have such members, compare only what stays the same, with
    /// [`fingerprint_at`](Self::fingerprint_at).
    ///
    /// A record that has no fingerprint, or one made in another way (another pointer, another
    /// [`envelope`](Self::envelope), another tool), counts as equal.
    #[must_use]
    #[doc(alias = "payload_validation")]
    pub fn fingerprint_body(mut self) -> Self {
        self.processor.door.fingerprint = Some(FingerprintOf::Body);
        self
    }

    /// Compares the value that a JSON pointer finds in the body, as
    /// [`fingerprint_body`](Self::fingerprint_body) does with the whole body. A message in which the
    /// pointer finds nothing fails. Call it once for each value that counts.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if the pointer is neither empty nor
    /// starts with `/`, or has a wrong escape.
    #[doc(alias = "payload_validation")]
    pub fn fingerprint_at(mut self, pointer: &str) -> Result<Self, Error> {
        FingerprintOf::add(&mut self.processor.door.fingerprint, pointer)?;
        Ok(self)
    }

    /// Sets the envelope around the message in the SQS body. Default: none.
    #[must_use]
    pub fn envelope(mut self, envelope: Envelope) -> Self {
        self.processor.door.envelope = envelope;
        self
    }

    /// Sets the number of messages of one batch that run at once, at least 1. Default 10.
    ///
    /// They run concurrently, not in parallel. The setting counts within one invocation;
    /// `lambda_runtime::run_concurrent` decides how many invocations one environment takes at once. Of
    /// a FIFO queue it counts groups: within a group, one message runs at a time. A message that waits for
    /// another one with its key does not count, and keeps its decoded body in memory meanwhile.
    #[must_use]
    pub fn concurrency(mut self, messages: usize) -> Self {
        self.concurrency = messages.max(1);
        self
    }

    /// Claims and commits messages of one batch together, as many as fit into one request: with a batch of
    /// 10, two requests instead of 20.
    ///
    /// A commit waits until no running message can still join it. It waits no longer than `linger` after
    /// the first message was ready, and no longer than a tenth of the time left or of
    /// [`max_retry_time`](crate::IdempotencyBuilder::max_retry_time). 20 ms is a good choice. Grouping
    /// never changes when a key is taken: [`Claim`](crate::Claim) decides that.
    ///
    /// Messages that start together claim together, and no claim waits. That needs two
    /// [IAM actions](crate::DynamoDbStore::GROUP_IAM_ACTIONS) more.
    ///
    /// A transaction holds 100 actions (each message takes one for its record) and 4 MB, and no two
    /// messages that write the same item. A put joins a group only if the key attributes of its table
    /// are known, from [`key_attributes`](crate::IdempotencyBuilder::key_attributes) or from another
    /// write. Otherwise its message commits alone. Raise [`concurrency`](Self::concurrency) to have more
    /// messages in one transaction.
    ///
    /// A message fails no other message of its transaction. A refused transaction is sent again without
    /// the messages that it was refused for, or message by message.
    #[must_use]
    pub fn group(mut self, linger: Duration) -> Self {
        self.linger = Some(linger);
        self
    }

    /// Controls when messages come back that are not done, and sends permanent failures to the dead-letter queue.
    /// Default: the queue does both, by its visibility timeout and its count of receives.
    #[cfg(feature = "sqs-visibility")]
    #[must_use]
    pub fn retries(mut self, retries: SqsRetries) -> Self {
        self.retries = Some(retries);
        self
    }

    /// Acknowledges the messages that this rule selects, without running them, such as a test event of
    /// S3. Their outcome is `skipped`. The rule sees the body without its envelope. With several rules, a
    /// message is skipped if any of them selects it.
    ///
    /// **A rule has to give the same answer at every delivery,** so it must not ask for age or receive count. The
    /// rule runs before the table is read. So it also deletes a message whose earlier delivery has made calls, such as a
    /// charge.
    ///
    /// ```
    /// # use lambda_idempotency::{Delivery, HandlerError, Idempotency, Message};
    /// # async fn handle(_: Message<serde_json::Value>) -> Result<(), HandlerError> { Ok(()) }
    /// # fn wrap(idempotency: Idempotency) {
    /// // A skipped message is gone, so decide by its members and not by a text somewhere in the body.
    /// let is_test_event = |delivery: &Delivery| {
    ///     let body: Result<serde_json::Value, _> = serde_json::from_str(delivery.body());
    ///     body.is_ok_and(|body| body["Event"] == "s3:TestEvent")
    /// };
    /// let service = idempotency.sqs(handle).skip_if(is_test_event);
    /// # }
    /// ```
    #[must_use]
    pub fn skip_if(mut self, rule: impl Fn(&Delivery) -> bool + Send + Sync + 'static) -> Self {
        let earlier = self.processor.door.skip_if.take();
        self.processor.door.skip_if = Some(Arc::new(move |delivery| {
            earlier.as_ref().is_some_and(|earlier| earlier(delivery)) || rule(delivery)
        }));
        self
    }
}

impl<B: Send + 'static> SqsService<B> {
    /// Processes one batch, as the service does with an event, for tests and for events that are already
    /// parsed.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Event`](crate::ErrorKind::Event)
    /// if it is not a batch of SQS records, or if a message that is not done has no
    /// id to report it by. The whole batch comes back then. Messages that are done stay done.
    pub async fn process(
        &self,
        batch: impl Into<SqsBatch>,
        context: &Context,
    ) -> Result<SqsBatchResponse, Error> {
        let batch = batch.into();
        let times = self.processor.times(context, batch.len());
        #[cfg(feature = "sqs-visibility")]
        if let Some(retries) = &self.retries {
            let control = retries.begin(&batch, times, self.processor.clock());
            return Box::pin(self.process_with(control, batch)).await;
        }
        let invocation = self.run(batch, times, Invocation::new).await?;
        response(self.processor.end(invocation).await)
    }

    #[cfg(feature = "sqs-visibility")]
    async fn process_with(
        &self,
        control: RetryControl<'_>,
        batch: SqsBatch,
    ) -> Result<SqsBatchResponse, Error> {
        let begin = |times, groups| Invocation::new(times, groups).with_ends();
        let mut invocation = self.run(batch, control.batch_times(), begin).await?;
        let ends = invocation.take_ends();
        let door = &self.processor.door;
        let identity = IdentityUse {
            names_calls: door.may_use_identity(),
            loses_key: door.key.place().is_some_and(IdentityUse::replaces),
        };
        let failures = self.processor.end(invocation).await;
        response(control.settle(ends, failures, identity).await)
    }

    /// Runs every message of the batch to its end.
    async fn run(
        &self,
        batch: SqsBatch,
        times: Times,
        begin: impl FnOnce(Times, Option<Groups>) -> Invocation,
    ) -> Result<Invocation, Error> {
        let records = batch.read()?;
        let (groups, driver) = self
            .linger
            .map(|linger| self.processor.groups(times, linger))
            .unzip();
        let invocation = begin(times, groups);
        let batch = records.run(self.concurrency, self.processor.clock(), |record, lane| {
            // The future is large and moves several times, so it is boxed here.
            self.processor.process(record, lane, &invocation).boxed()
        });
        run_batch(batch, driver).await;
        Ok(invocation)
    }
}

impl<B: Send + 'static> tower_service::Service<LambdaEvent<SqsBatch>> for SqsService<B> {
    type Response = SqsBatchResponse;
    type Error = Error;
    type Future = Pin<Box<dyn Future<Output = Result<SqsBatchResponse, Error>> + Send>>;

    fn poll_ready(&mut self, _: &mut TaskContext<'_>) -> Poll<Result<(), Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, event: LambdaEvent<SqsBatch>) -> Self::Future {
        let service = self.clone();
        Box::pin(async move { service.process(event.payload, &event.context).await })
    }
}

impl<B> Clone for SqsService<B> {
    fn clone(&self) -> Self {
        Self {
            processor: self.processor.clone(),
            concurrency: self.concurrency,
            linger: self.linger,
            #[cfg(feature = "sqs-visibility")]
            retries: self.retries.clone(),
        }
    }
}

impl<B> fmt::Debug for SqsService<B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SqsService")
            .field("processor", &self.processor)
            .field("concurrency", &self.concurrency)
            .field("linger", &self.linger)
            .finish_non_exhaustive()
    }
}
