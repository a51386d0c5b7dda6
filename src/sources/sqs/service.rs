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

use super::adapter::{Decode, KEY_ADVICE, SqsAdapter, decode_body};
use super::event::{SqsBatch, response};
use super::mapping::require_named_queue;
#[cfg(feature = "sqs-visibility")]
use super::retry::{IdentityUse, RetryControl, SqsRetries};
use crate::engine::{Deadlines, Groups};
use crate::error::Error;
use crate::idempotency::Idempotency;
use crate::key::envelope::Envelope;
use crate::key::missing_key::MissingKey;
use crate::key::{Key, KeySource};
use crate::message::{Delivery, Handler, HandlerError};
use crate::protocol::fingerprint::{ChosenPart, Comparison};
use crate::sources::batch::{Invocation, LaneEffect, LaneState, Processor, run_batch};
use crate::sources::decode::decode_error;

const DEFAULT_CONCURRENCY: usize = 10;

impl Idempotency {
    /// Wraps a handler of SQS messages with JSON bodies. Pass the resulting service to
    /// `lambda_runtime::run` or `lambda_runtime::run_concurrent`.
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
    ///
    /// Your project needs two settings:
    ///
    /// - Give the event source mapping
    ///   [`FunctionResponseTypes: [ReportBatchItemFailures]`][partial], so that Lambda reads the
    ///   partial batch response and keeps failed messages. Then add the queue's ARN to the
    ///   environment variable `QUEUES_WITH_REPORT_BATCH_ITEM_FAILURES`. A deployed function rejects
    ///   every batch from a queue that is not listed there.
    /// - Set `panic = "unwind"` in `[profile.release]`, so that a panic fails only its own message.
    ///   `cargo lambda` otherwise builds releases that abort, and SQS then redelivers the whole
    ///   batch.
    ///
    /// # Edge cases
    ///
    /// `serde_json` would fill a struct from a JSON array, assigning the elements to the fields in
    /// order. The crate rejects such a body, but can't detect an array inside `#[serde(flatten)]`,
    /// or inside an enum that is untagged or internally tagged.
    ///
    /// [partial]: https://docs.aws.amazon.com/lambda/latest/dg/services-sqs-errorhandling.html
    pub fn sqs<B, H>(&self, handler: H) -> SqsService<B>
    where
        B: for<'de> Deserialize<'de> + Send + 'static,
        H: Handler<B>, // with a client: move |m| f(client.clone(), m)
    {
        self.sqs_service(Arc::new(decode_body), handler)
    }

    /// Works like [`sqs`](Self::sqs), but with your own decoder, for bodies that are not JSON.
    ///
    /// [`Key::body`] and [`fingerprint_at`](SqsService::fingerprint_at) read the body as JSON,
    /// whatever your decoder returns. For another format, use [`key_by`](SqsService::key_by). The crate
    /// can't see which fields your decoder reads, so it compares the whole body: see
    /// [`fingerprint_except`](SqsService::fingerprint_except).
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
    ///
    /// # Edge cases
    ///
    /// The checks of [`sqs`](Self::sqs) do not apply to your decoder. For example, a decoder that
    /// calls `serde_json::from_str` fills a struct from a JSON array.
    pub fn sqs_with<B, H>(
        &self,
        decode: impl Fn(&Delivery) -> Result<B, HandlerError> + Send + Sync + 'static,
        handler: H,
    ) -> SqsService<B>
    where
        B: Send + 'static,
        H: Handler<B>, // with a client: move |m| f(client.clone(), m)
    {
        let decode: Arc<Decode<B>> = Arc::new(move |delivery| {
            let body = decode(delivery).map_err(decode_error)?;
            Ok((body, Vec::new()))
        });
        let mut service = self.sqs_service(decode, handler);
        service.processor.adapter.has_own_decoder = true;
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
                adapter: SqsAdapter::new(decode, Arc::new(handler), self.shared()),
            },
            concurrency: DEFAULT_CONCURRENCY,
            linger: None,
            #[cfg(feature = "sqs-visibility")]
            retries: None,
        }
    }
}

/// Your SQS handler, wrapped as a `tower` service for `lambda_runtime`.
///
/// [`Idempotency::sqs`] creates it. Each message of a batch succeeds or fails independently, and
/// the partial batch response tells Lambda which messages to retry.
///
/// ```
/// # use lambda_idempotency::Key;
/// # fn set(service: lambda_idempotency::SqsService<serde_json::Value>)
/// # -> Result<(), lambda_idempotency::Error> {
/// let service = service.key(Key::body("/payment_id")?).concurrency(5);
/// # Ok(()) }
/// ```
pub struct SqsService<B> {
    pub(super) processor: Processor<SqsAdapter<B>>,
    pub(super) concurrency: usize,
    /// How long a commit waits for others to share its request. `None` if requests are not
    /// combined.
    linger: Option<Duration>,
    #[cfg(feature = "sqs-visibility")]
    retries: Option<SqsRetries>,
}

impl<B> SqsService<B> {
    /// Sets where a message's key comes from. The default is [`Key::message_id`], but you must
    /// choose a key if the service uses steps or an envelope.
    ///
    /// If the key comes from your producer, a later message with that key and a different body
    /// fails with `payload_mismatch`. Only the fields that your handler's type reads are compared:
    /// see `docs/keys.md#if-the-body-changes`.
    ///
    /// ```
    /// # use lambda_idempotency::Key;
    /// # fn set(service: lambda_idempotency::SqsService<serde_json::Value>)
    /// # -> Result<(), lambda_idempotency::Error> {
    /// let service = service.key(Key::body("/payment_id")?);
    /// # Ok(()) }
    /// ```
    #[must_use]
    pub fn key(mut self, key: Key) -> Self {
        self.processor.adapter.key = KeySource::Record(key);
        self.processor.adapter.is_key_set = true;
        self
    }

    /// Computes the key from the decoded body, with a function that returns a `String` or an
    /// `Option<String>`. `None` or a blank string means that the message has no key.
    ///
    /// If you call both this method and [`key`](Self::key), the last call wins.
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
        self.processor.adapter.key = KeySource::by(key);
        self.processor.adapter.is_key_set = true;
        self
    }

    /// Sets what happens to a message that has no key. By default, it fails. With
    /// [`Claim::ByVersion`](crate::Claim::ByVersion), which needs no key, it runs.
    #[must_use]
    #[doc(alias = "raise_on_no_idempotency_key")]
    pub fn missing_key(mut self, missing_key: MissingKey) -> Self {
        self.processor.adapter.missing_key = missing_key;
        self
    }

    /// Excludes a field when the crate compares two messages with the same key. Call it once for
    /// each field that may differ between the copies of a message, such as a timestamp. A message
    /// may lack the field.
    ///
    /// ```
    /// # fn set(service: lambda_idempotency::SqsService<serde_json::Value>)
    /// # -> Result<(), lambda_idempotency::Error> {
    /// let service = service.fingerprint_except("/sent_at")?;
    /// # Ok(()) }
    /// ```
    ///
    /// You need this only for a field that your handler's type reads. serde reads all fields for a
    /// `serde_json::Value`, for a struct with `#[serde(flatten)]`, and for an enum that is untagged
    /// or internally tagged, or whose `content` comes before its `tag` in the body. Your own decoder
    /// counts as reading all of them, too.
    ///
    /// This method, [`fingerprint_body`](Self::fingerprint_body),
    /// [`fingerprint_at`](Self::fingerprint_at) and
    /// [`without_fingerprint`](Self::without_fingerprint) override each other, so the last call
    /// wins. **If your deployed function calls `fingerprint_body` or `fingerprint_at`, its existing
    /// records are no longer compared after the switch:** see
    /// `docs/changing.md#change-the-fingerprint`.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if the pointer does not start
    /// with `/`, or has an invalid escape sequence.
    ///
    /// # Edge cases
    ///
    /// The method changes the default comparison, and does not turn it on. That comparison is off
    /// for a key from AWS, for a pointer to S3, and with `Claim::ByVersion`. AWS never reuses an id
    /// for a different body, and each copy of a payload in S3 has a different pointer. In a field
    /// that is compared, `null` differs from a missing value.
    ///
    /// A retention below 14 days also turns the default comparison off. If you call this method
    /// with such a retention and a key from the producer, the service rejects every batch, unless
    /// it keeps no records.
    pub fn fingerprint_except(mut self, pointer: &str) -> Result<Self, Error> {
        self.processor.adapter.comparison.exclude_field(pointer)?;
        Ok(self)
    }

    /// Compares only keys. **A message with a completed key is then deleted as a duplicate,
    /// regardless of its body.** Use it if messages with the same key are interchangeable.
    #[must_use]
    pub fn without_fingerprint(mut self) -> Self {
        self.processor.adapter.comparison = Comparison::Off;
        self
    }

    /// Compares the whole body of messages with the same key, not only the fields that your
    /// handler's type reads. Use it if the handler also reads the raw body.
    ///
    /// The envelope is not compared, and neither is its `detail-type`. In JSON, field order,
    /// whitespace and number formatting are ignored.
    ///
    /// ```
    /// # fn set(service: lambda_idempotency::SqsService<serde_json::Value>)
    /// # -> Result<(), lambda_idempotency::Error> {
    /// let service = service.fingerprint_body();
    /// # Ok(()) }
    /// ```
    ///
    /// # Edge cases
    ///
    /// Nothing is compared if the record has no fingerprint, or if its fingerprint was computed
    /// with a different pointer, [`envelope`](Self::envelope) or tool.
    #[must_use]
    #[doc(alias = "payload_validation")]
    pub fn fingerprint_body(mut self) -> Self {
        self.processor.adapter.comparison = Comparison::Chosen(ChosenPart::Body);
        self
    }

    /// Works like [`fingerprint_body`](Self::fingerprint_body), but compares only the value at this
    /// JSON pointer. Call it once for each field that must stay the same. A message that lacks the
    /// field fails.
    ///
    /// ```
    /// # fn set(service: lambda_idempotency::SqsService<serde_json::Value>)
    /// # -> Result<(), lambda_idempotency::Error> {
    /// let service = service.fingerprint_at("/amount")?.fingerprint_at("/account")?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if the pointer is neither
    /// empty nor starts with `/`, or has an invalid escape sequence.
    #[doc(alias = "payload_validation")]
    pub fn fingerprint_at(mut self, pointer: &str) -> Result<Self, Error> {
        self.processor.adapter.comparison.add_field(pointer)?;
        Ok(self)
    }

    /// Unwraps each body from its SNS or EventBridge envelope. By default, the body is used as is.
    ///
    /// With an envelope, you must choose a [`key`](Self::key), unless you use
    /// [`Claim::ByVersion`](crate::Claim::ByVersion). See
    /// `docs/envelopes.md#remove-the-envelope`.
    #[must_use]
    pub fn envelope(mut self, envelope: Envelope) -> Self {
        self.processor.adapter.envelope = envelope;
        self
    }

    /// Sets how many messages of one batch run at once. The default is 10, and the minimum is 1.
    ///
    /// The messages run concurrently in one task, not in parallel. For a FIFO queue, this is the
    /// number of message groups, because the messages of one group run sequentially.
    ///
    /// ```
    /// # fn set(service: lambda_idempotency::SqsService<serde_json::Value>)
    /// # -> Result<(), lambda_idempotency::Error> {
    /// let service = service.concurrency(50);
    /// # Ok(()) }
    /// ```
    ///
    /// The limit applies to each invocation, and with `lambda_runtime::run_concurrent`, one
    /// execution environment can run several invocations at once. A message does not count toward
    /// the limit while it waits for another message with the same key. Nor does it count while it
    /// waits for a [rerun](crate::Snapshot), unless the limit is 1.
    #[must_use]
    pub fn concurrency(mut self, messages: usize) -> Self {
        self.concurrency = messages.max(1);
        self
    }

    /// Combines the claims and the commits of a batch into shared requests. Ten messages that run
    /// at the same time, and finish within `linger` of each other, then take two requests instead
    /// of 20.
    ///
    /// `linger` is the longest time that a finished message waits for others to join its
    /// transaction, and 20 ms is a good choice. Combined claims need two more
    /// [IAM actions](crate::DynamoDbStore::GROUP_IAM_ACTIONS). For details, see
    /// `docs/cost.md#lower-the-cost`.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # fn set(service: lambda_idempotency::SqsService<serde_json::Value>)
    /// # -> Result<(), lambda_idempotency::Error> {
    /// let service = service.group(Duration::from_millis(20));
    /// # Ok(()) }
    /// ```
    ///
    /// A put is combined only if the crate knows the key attributes of its table, from
    /// [`key_attributes`](crate::IdempotencyBuilder::key_attributes) or from another write of the same
    /// message. Otherwise its message commits alone.
    ///
    /// A commit stops waiting as soon as no running message can still join it. It also never waits
    /// for more than a tenth of the remaining time, or of
    /// [`max_retry_time`](crate::IdempotencyBuilder::max_retry_time).
    ///
    /// A transaction holds at most 100 actions and 4 MB, and each message takes one action for its
    /// record. Increase [`concurrency`](Self::concurrency) to fit more messages into one
    /// transaction.
    #[must_use]
    pub fn group(mut self, linger: Duration) -> Self {
        self.linger = Some(linger);
        self
    }

    /// Lets your function decide when SQS redelivers a failed message, and sends permanent failures
    /// straight to the dead-letter queue. By default, the queue's visibility timeout and
    /// `maxReceiveCount` decide. [`SqsRetries`] has an example.
    #[cfg(feature = "sqs-visibility")]
    #[must_use]
    pub fn retries(mut self, retries: SqsRetries) -> Self {
        self.retries = Some(retries);
        self
    }

    /// Deletes the messages that match this rule, such as S3's test event, without running the
    /// handler. Their outcome is `skipped`.
    ///
    /// The rule sees the body without its envelope. If you add several rules, a message is skipped
    /// if any of them matches it.
    ///
    /// ```
    /// # use lambda_idempotency::{Delivery, HandlerError, Idempotency, Message};
    /// # async fn handle(_: Message<serde_json::Value>) -> Result<(), HandlerError> { Ok(()) }
    /// # fn wrap(idempotency: Idempotency) {
    /// // A skipped message is gone, so decide by its fields and not by a string somewhere in the body.
    /// let is_test_event = |delivery: &Delivery| {
    ///     let body: Result<serde_json::Value, _> = serde_json::from_str(delivery.body());
    ///     body.is_ok_and(|body| body["Event"] == "s3:TestEvent")
    /// };
    /// let service = idempotency.sqs(handle).skip_if(is_test_event);
    /// # }
    /// ```
    ///
    /// **A rule must return the same result for every delivery,** so it must not depend on the
    /// message's age or receive count. The rule runs before the record is read. It could therefore
    /// delete a message whose earlier delivery has charged a card, but has not saved the order.
    #[must_use]
    pub fn skip_if(mut self, rule: impl Fn(&Delivery) -> bool + Send + Sync + 'static) -> Self {
        let earlier = self.processor.adapter.skip_if.take();
        self.processor.adapter.skip_if = Some(Arc::new(move |delivery| {
            earlier.as_ref().is_some_and(|earlier| earlier(delivery)) || rule(delivery)
        }));
        self
    }
}

/// Tells by a message's position whether a worker leaves the message for its next round.
type IsPostponed<'a> = dyn Fn(usize) -> bool + Sync + 'a;

/// How a batch has ended.
pub(super) struct Processed {
    pub(super) response: SqsBatchResponse,
    /// The positions of the messages that may be deleted: those that are acknowledged, and those
    /// that were moved to the dead-letter queue.
    #[cfg_attr(not(feature = "worker"), allow(dead_code))]
    pub(super) done: Vec<usize>,
    /// Whether a message has to be delivered again because of DynamoDB.
    #[cfg_attr(not(feature = "worker"), allow(dead_code))]
    pub(super) has_store_failure: bool,
}

impl<B: Send + 'static> SqsService<B> {
    /// Processes one batch, as the service does when Lambda invokes it. Use it in tests, or for an
    /// event that you have already parsed.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Event`](crate::ErrorKind::Event) if the event is not a batch of SQS messages,
    /// or if an unfinished message has no id by which it could be reported to Lambda. SQS then
    /// redelivers the whole batch, and its completed messages are duplicates.
    ///
    /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if a deployed function gets a
    /// batch from a queue whose ARN is not in `QUEUES_WITH_REPORT_BATCH_ITEM_FAILURES`. No handler
    /// runs, and SQS redelivers the whole batch. A test needs no such variable, and neither do
    /// records without an `eventSourceARN`.
    ///
    /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if the service has a
    /// fingerprint and uses [`Claim::ByVersion`](crate::Claim::ByVersion). In the other modes, also
    /// if it has an envelope but no key, a Powertools key but no explicit retention, or a retention
    /// that is too short for [`fingerprint_except`](Self::fingerprint_except).
    pub async fn process(
        &self,
        batch: impl Into<SqsBatch>,
        context: &Context,
    ) -> Result<SqsBatchResponse, Error> {
        let batch = batch.into();
        require_named_queue(&batch, context)?;
        let processed = self.process_batch(batch, context, &|_| false);
        Ok(processed.await?.response)
    }

    /// Does the work of `process`, also for the worker. Before a message starts, it asks
    /// `is_postponed` with that message's position. Only the worker postpones messages: they get no
    /// report, and count neither as done nor as failed.
    pub(super) async fn process_batch(
        &self,
        batch: SqsBatch,
        context: &Context,
        is_postponed: &IsPostponed<'_>,
    ) -> Result<Processed, Error> {
        self.check_settings()?;
        let deadlines = self.processor.deadlines(context, batch.len());
        #[cfg(feature = "sqs-visibility")]
        if let Some(retries) = &self.retries {
            let control = retries.begin(&batch, deadlines, self.processor.clock());
            return Box::pin(self.process_with(control, batch, context, is_postponed)).await;
        }
        let begin = |deadlines, groups| Invocation::new(context, deadlines, groups);
        let mut invocation = self
            .process_records(batch, deadlines, begin, is_postponed)
            .await?;
        Ok(Processed {
            done: invocation.take_acknowledged(),
            has_store_failure: invocation.has_store_failure(),
            response: response(self.processor.end(invocation).await)?,
        })
    }

    /// Fails if the key and the other settings together would repeat or drop messages.
    fn check_key(&self) -> Result<(), Error> {
        let shared = self.processor.idempotency.shared();
        let adapter = &self.processor.adapter;
        if adapter.lacks_chosen_key() {
            adapter.envelope.check_default_key()?;
            shared.reject_steps_without_key(&KEY_ADVICE)?;
        }
        if adapter.key.place().is_some_and(Key::is_powertools) {
            shared.require_retention()?;
        }
        if adapter.comparison.is_default() && adapter.has_producer_key() {
            shared.check_retention_to_compare(&adapter.comparison)?;
        }
        Ok(())
    }

    /// Fails if an option of the service does not fit the mode of the `Idempotency`.
    pub(super) fn check_settings(&self) -> Result<(), Error> {
        self.check_key()?;
        if !matches!(self.processor.adapter.comparison, Comparison::Chosen(_)) {
            return Ok(());
        }
        self.processor
            .idempotency
            .shared()
            .require_records("a fingerprint")
    }

    /// Processes the batch of a service that has `SqsRetries`. Before it responds, it moves
    /// permanent failures to the dead-letter queue, and sets the delays of the other failures.
    #[cfg(feature = "sqs-visibility")]
    async fn process_with(
        &self,
        control: RetryControl<'_>,
        batch: SqsBatch,
        context: &Context,
        is_postponed: &IsPostponed<'_>,
    ) -> Result<Processed, Error> {
        let begin = |deadlines, groups| Invocation::new(context, deadlines, groups).with_results();
        let mut invocation = self
            .process_records(batch, control.batch_deadlines(), begin, is_postponed)
            .await?;
        let results = invocation.take_results();
        let adapter = &self.processor.adapter;
        let identity = IdentityUse {
            may_affect_keys: adapter.may_use_identity(),
            move_changes_key: adapter.key.place().is_some_and(IdentityUse::replaces),
        };
        let has_store_failure = invocation.has_store_failure();
        let mut done = invocation.take_acknowledged();
        let mut failures = self.processor.end(invocation).await;
        let moved = control.finish(results, &failures, identity).await;
        failures.retain(|position, _| !moved.contains(position));
        done.extend(moved);
        Ok(Processed {
            response: response(failures)?,
            done,
            has_store_failure,
        })
    }

    /// Processes all messages of the batch. `begin` creates the state that the messages share. That
    /// state is returned, and lists the messages that have to be delivered again.
    async fn process_records(
        &self,
        batch: SqsBatch,
        deadlines: Deadlines,
        begin: impl FnOnce(Deadlines, Option<Groups>) -> Invocation,
        is_postponed: &IsPostponed<'_>,
    ) -> Result<Invocation, Error> {
        let records = batch.read()?;
        let (groups, group_driver) = self
            .linger
            .map(|linger| self.processor.groups(deadlines, linger))
            .unzip();
        let invocation = begin(deadlines, groups);
        let batch = records.for_each(self.concurrency, self.processor.clock(), |record, lane| {
            if matches!(lane, LaneState::Open(_)) && is_postponed(record.position) {
                // The lane stays open, so that its later messages are postponed and not failed.
                return std::future::ready(LaneEffect::GoesOn).boxed();
            }
            // The future is large and moves several times, so it is boxed here.
            self.processor.process(record, lane, &invocation).boxed()
        });
        run_batch(batch, group_driver, &invocation).await;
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
