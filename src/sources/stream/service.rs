//! The service that `lambda_runtime` runs for streams, and its options.

use std::collections::HashSet;
use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Once};
use std::task::{Context as TaskContext, Poll};
use std::time::Duration;

use futures_util::FutureExt as _;
use lambda_runtime::{Context, LambdaEvent};

use super::adapter::StreamAdapter;
use super::decoder::Decoder;
use super::event::StreamEvent;
use super::prefetch::{Prefetcher, Queued};
use super::reader::{Batch, KeyRisk, Reader};
use super::record::StreamRecord;
use super::response::{Places, StreamResponse};
use crate::engine::Deadlines;
use crate::error::{Error, ErrorKind};
use crate::idempotency::Idempotency;
use crate::key::KeySource;
use crate::message::{Handler, Source, SourceKind};
use crate::protocol::fingerprint::{ChosenPart, Comparison};
use crate::sources::batch::{Invocation, Lane, Lanes, Processor, run_batch};
use crate::transaction::write::table_name;

/// How many stream records with different ordering keys run at once by default. This is the default
/// batch size of an event source mapping, so that the commits of a batch can share requests.
const DEFAULT_CONCURRENCY: usize = 100;

/// How many stream records are prepared at a time. This is the largest batch of an event source
/// mapping, so only the parts of aggregates can need a second portion.
const PORTION: usize = 10_000;

/// How long a commit waits by default for other commits, to share one request with them.
const DEFAULT_LINGER: Duration = Duration::from_millis(20);

/// Returns the lane of a stream record in place of the one that its stream gives it.
pub(super) type FindLane<S> = dyn Fn(&S) -> Result<Lane, Error> + Send + Sync;

/// A `tower` service that runs your handler for each record in a stream's batch. Create it with
/// `Idempotency::kinesis`, `dynamodb_stream` or `kafka`, and pass it to `lambda_runtime::run`.
///
/// Stream records that have the same *ordering key* run sequentially. That key is the partition key
/// in Kinesis, the item's primary key in a DynamoDB stream, and the Kafka key. If one of these
/// records fails, the later ones do not start. Records with different ordering keys run
/// concurrently, unless you call [`in_order`](Self::in_order).
///
/// If any stream record is not completed, the invocation fails, and Lambda redelivers the whole
/// batch. The completed records are then duplicates, which the crate finds with one read per 100
/// records, or with up to three if you use both `key_by` and parking. For details, see
/// `docs/streams.md`.
///
/// A poison record (a stream record that can never succeed) blocks its shard, unless it is
/// [parked](Self::park_permanent). Without parking, only two kinds are saved and skipped with an
/// `ERROR`: see `docs/streams.md#if-a-stream-record-fails`.
pub struct StreamService<B, S> {
    processor: Processor<StreamAdapter<B, S>>,
    concurrency: usize,
    /// The ordering key that the user has chosen with `order_by`.
    pub(super) find_lane: Option<Arc<FindLane<S>>>,
    is_in_order: bool,
    linger: Duration,
    responds_in_part: bool,
    /// Makes sure that the warning is logged only once if DynamoDB rejects the batch read that
    /// looks for duplicates.
    read_warning: Arc<Once>,
    /// Makes sure that the warning is logged only once if the default keys of records may change.
    key_warning: Arc<Once>,
    /// The bootstrap servers that identify a self-managed Kafka cluster in keys.
    pub(super) original_servers: Option<Arc<str>>,
}

impl<B, S> StreamService<B, S> {
    pub(super) fn new(
        idempotency: &Idempotency,
        reader: Reader<S>,
        decoder: Decoder<B, S>,
        handler: impl Handler<B, S>,
    ) -> Self
    where
        B: Send + 'static,
        S: Source,
    {
        let adapter = StreamAdapter {
            handler: Arc::new(handler),
            reader,
            decoder,
            key: KeySource::Record(()),
            retention: idempotency.shared().kept_retention(),
            needs_key: idempotency.shared().needs_keys(),
            comparison: Comparison::default(),
            parking: None,
        };
        Self {
            processor: Processor {
                idempotency: idempotency.clone(),
                adapter,
            },
            concurrency: DEFAULT_CONCURRENCY,
            find_lane: None,
            is_in_order: false,
            linger: DEFAULT_LINGER,
            responds_in_part: false,
            read_warning: Arc::new(Once::new()),
            key_warning: Arc::new(Once::new()),
            original_servers: None,
        }
    }

    /// Takes the idempotency key from the decoded body. By default, the key is the stream record's
    /// own id, which covers Lambda's retries but not a producer that sends the same data twice.
    ///
    /// Your function returns an id as a `String` or an `Option<String>`. If it returns `None` or a
    /// blank string, the stream record fails. Before you add or change this key in a deployed
    /// function, follow `docs/changing.md#change-the-key-or-the-consumer`.
    ///
    /// The id must identify one event, not an item that changes. If a completed key is reused, the
    /// crate compares the fields that your handler's type reads. A record that differs is
    /// [parked](Self::park_permanent), or else saved and skipped with an `ERROR`: see
    /// `docs/streams.md#if-a-key-is-reused-with-a-different-payload`.
    ///
    /// ```
    /// # use lambda_idempotency::stream::StreamService;
    /// # struct Sale { sale_id: String }
    /// # fn wrap<S>(service: StreamService<Sale, S>) {
    /// let service = service.key_by(|sale: &Sale| sale.sale_id.clone());
    /// # }
    /// ```
    ///
    /// To find their keys, the crate must decode completed stream records again when a batch is
    /// retried. If your decoder is slow, use [`partial_responses`](Self::partial_responses), so
    /// that fewer of them are redelivered.
    #[must_use]
    pub fn key_by<K, F>(mut self, key: F) -> Self
    where
        F: Fn(&B) -> K + Send + Sync + 'static,
        K: Into<Option<String>>,
    {
        self.processor.adapter.key = KeySource::by(key);
        self
    }

    /// Excludes a field when stream records with the same key are compared. Call it once for each
    /// field that changes each time the record is sent, such as a timestamp.
    ///
    /// ```
    /// # use lambda_idempotency::{Error, stream::StreamService};
    /// # fn wrap(service: StreamService<(), ()>) -> Result<(), Error> {
    /// let service = service.fingerprint_except("/sent_at")?;
    /// # Ok(()) }
    /// ```
    ///
    /// You need this only with [`key_by`](Self::key_by), and for a field that your handler's type
    /// reads. A `serde_json::Value` reads all fields, and so does your own decoder. In a DynamoDB
    /// stream, exclude an attribute from both images, with `/NewImage/sent_at` and
    /// `/OldImage/sent_at`.
    ///
    /// This method, [`fingerprint_body`](Self::fingerprint_body),
    /// [`fingerprint_at`](Self::fingerprint_at) and
    /// [`without_fingerprint`](Self::without_fingerprint) override each other, so the last call
    /// wins. [`SqsService::fingerprint_except`](crate::SqsService::fingerprint_except) explains
    /// pointers in detail.
    ///
    /// # Errors
    ///
    /// The same as for [`fingerprint_at`](Self::fingerprint_at). An empty pointer causes the same
    /// kind of error.
    pub fn fingerprint_except(mut self, pointer: &str) -> Result<Self, Error> {
        self.processor.adapter.comparison.exclude_field(pointer)?;
        self.check_pointer("fingerprint_except", pointer)
    }

    /// Compares only keys. **A stream record with a completed key is then dropped as a duplicate,
    /// regardless of its payload.** Use it if stream records with the same key are interchangeable.
    #[must_use]
    pub fn without_fingerprint(mut self) -> Self {
        self.processor.adapter.comparison = Comparison::Off;
        self
    }

    /// Works like [`fingerprint_at`](Self::fingerprint_at), but compares the whole payload, which
    /// need not be JSON. Use it if your handler also reads the raw data or the images.
    #[must_use]
    pub fn fingerprint_body(mut self) -> Self {
        self.processor.adapter.comparison = Comparison::Chosen(ChosenPart::Body);
        self
    }

    /// Compares a field of the payload with the same field of the first stream record that had this
    /// key. Call this method once for each field that you want to compare. If the value differs or
    /// is missing, the stream record is parked. Without parking, it fails and blocks its shard.
    ///
    /// The payload must be JSON, even if you have your own decoder. In a DynamoDB stream, pointers
    /// look like `/NewImage/amount`. Deletions are not compared, because they lack the fields.
    ///
    /// ```
    /// # use lambda_idempotency::{Error, stream::StreamService};
    /// # fn wrap(service: StreamService<(), ()>) -> Result<(), Error> {
    /// let service = service.fingerprint_at("/amount")?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if the string is not a JSON
    /// pointer. A pointer is empty or starts with `/`, and has `~` only in `~0` and `~1`. For a
    /// DynamoDB stream, it also must start with `/NewImage` or `/OldImage`.
    ///
    /// # Edge cases
    ///
    /// - Do not point to a DynamoDB set, because a different order of its elements would count as a
    ///   different value.
    /// - Without [`key_by`](Self::key_by), two different stream records can have the same id in
    ///   Kafka, and in Kinesis with enhanced fan-out. The crate compares the whole content of those
    ///   records instead of your fields, and does not park a mismatch.
    pub fn fingerprint_at(mut self, pointer: &str) -> Result<Self, Error> {
        self.processor.adapter.comparison.add_field(pointer)?;
        self.check_pointer("fingerprint_at", pointer)
    }

    /// Fails if no payload of this stream can have a value at the pointer that `option` was given.
    fn check_pointer(self, option: &str, pointer: &str) -> Result<Self, Error> {
        if let members @ [usual, ..] = self.processor.adapter.reader.payload_members
            && let Some(first) = pointer.split('/').nth(1)
            && !members.contains(&first)
        {
            let text = format!(
                "`{option}({pointer:?})` can't find anything in this stream, because its \
                 payload has only the fields {}. Name an attribute as in `/{usual}/amount`",
                members.join(" and ")
            );
            return Err(Error::new(ErrorKind::Configuration, text));
        }
        Ok(self)
    }

    /// Sets how many stream records with different ordering keys run at the same time. The default
    /// is 100, and the minimum is 1.
    ///
    /// They run concurrently in one task, not on several threads. Lower the number if your handler
    /// calls a service that cannot handle that many calls. The crate can then combine fewer commits
    /// into one request. Even with 1, a batch does not run in order: use
    /// [`in_order`](Self::in_order) for that.
    ///
    /// ```
    /// # use lambda_idempotency::stream::StreamService;
    /// # fn wrap(service: StreamService<(), ()>) {
    /// let service = service.concurrency(10);
    /// # }
    /// ```
    #[must_use]
    pub fn concurrency(mut self, ordering_keys: usize) -> Self {
        self.concurrency = ordering_keys.max(1);
        self
    }

    /// Runs the stream records of a batch sequentially, as a plain loop does, regardless of their
    /// ordering keys. If one fails, no later one starts. A [parked](Self::park_permanent) stream
    /// record counts as done.
    ///
    /// ```
    /// # use lambda_idempotency::stream::StreamService;
    /// # fn wrap(service: StreamService<(), ()>) {
    /// let service = service.in_order();
    /// # }
    /// ```
    ///
    /// No two stream records then share a request, so a batch takes longer. Leave the event source
    /// mapping's `ParallelizationFactor` at 1, or Lambda splits a shard's records into batches that
    /// run at the same time.
    #[must_use]
    pub fn in_order(mut self) -> Self {
        self.is_in_order = true;
        self
    }

    /// Sets how long a commit may wait for other commits, so that they can be sent in one DynamoDB
    /// transaction. The default is 20 ms.
    ///
    /// [`SqsService::group`](crate::SqsService::group) explains which commits can be combined. A
    /// put can be combined only if you have declared its table's
    /// [`key_attributes`](crate::IdempotencyBuilder::key_attributes).
    #[must_use]
    pub fn linger(mut self, linger: Duration) -> Self {
        self.linger = linger;
        self
    }

    /// Makes the invocation succeed even if a stream record fails, and returns a partial batch
    /// response that tells Lambda where to continue. Lambda then redelivers fewer records.
    ///
    /// **Set `FunctionResponseTypes: [ReportBatchItemFailures]` in the event source mapping
    /// first:** see `docs/streams.md#report-partial-failures`, and for Kafka `docs/streams.md#kafka`.
    ///
    /// ```
    /// # use lambda_idempotency::stream::StreamService;
    /// # fn wrap(service: StreamService<(), ()>) {
    /// let service = service.partial_responses();
    /// # }
    /// ```
    #[must_use]
    pub fn partial_responses(mut self) -> Self {
        self.responds_in_part = true;
        self
    }

    /// Moves poison records (stream records that can never succeed) into this DynamoDB table, so
    /// that they do not block their shard. The table's partition key is the string `id`. By
    /// default, nothing is parked.
    ///
    /// A stream record is parked if your handler returns a
    /// [permanent](crate::HandlerError::permanent) error, or if its body does not decode or has no
    /// key. Every error from your own decoder parks it, except for `HandlerError::retry_after`. The
    /// crate logs the error, with the outcome `completed` and the reason `parked`. Later stream
    /// records run without waiting for the parked one. `docs/parking.md` lists the other causes,
    /// and shows how to reprocess a parked item.
    ///
    /// ```
    /// # use lambda_idempotency::stream::StreamService;
    /// # fn wrap(service: StreamService<(), ()>) {
    /// let service = service.park_permanent("parked");
    /// # }
    /// ```
    ///
    /// One transaction marks the key as completed and writes the item: see
    /// `docs/parking.md#what-a-parked-item-contains`. A payload above 350 KiB is stored in
    /// additional items, which [`join_parked`](super::join_parked) reads. The attributes `key`,
    /// `headers` and `redrive_key` are omitted above 16 KiB. The records of a parked key and of its
    /// `redrive_key` are kept for ten years.
    ///
    /// If an item has no `redrive_key`, do not reprocess it in the usual way: see
    /// `docs/parking.md#special-cases-with-key_by`.
    #[must_use]
    pub fn park_permanent(mut self, table: impl Into<String>) -> Self {
        self.processor.adapter.parking = Some(table.into().into());
        self
    }
}

impl<B: Send + 'static, S: Source> StreamService<B, S> {
    /// Processes one batch, as the service does in an invocation. Use it in tests.
    ///
    /// # Errors
    ///
    /// After any error, Lambda redelivers the whole batch. The completed stream records are then
    /// duplicates.
    ///
    /// - [`ErrorKind::Undone`] if a stream record was not completed, and
    ///   [`partial_responses`](Self::partial_responses) is off.
    /// - [`ErrorKind::Event`] if the event does not come from this kind of stream. With
    ///   `partial_responses`, also if a failed stream record has no readable sequence number or
    ///   offset.
    /// - [`ErrorKind::Configuration`] if the stream belongs to the idempotency table or the parking
    ///   table, if the parking table's name is empty, if `original_servers` is missing or
    ///   is not a list of servers, if `order_by` names no key attribute, or if several stream records have the same
    ///   default key.
    pub async fn process(
        &self,
        event: impl Into<StreamEvent>,
        context: &Context,
    ) -> Result<StreamResponse, Error> {
        let adapter = &self.processor.adapter;
        let Batch {
            mut records,
            key_risk,
        } = (adapter.reader.read)(event.into().json(), self.original_servers.as_deref())?;
        self.check(&records)?;
        if let Some(find_lane) = &self.find_lane {
            for record in &mut records {
                record.lane = find_lane(&record.source)?;
            }
        }
        if let Some(risk) = key_risk
            && self.needs_default_keys(&records)
        {
            match risk {
                KeyRisk::Warning(text) => self.key_warning.call_once(|| tracing::warn!("{text}")),
                KeyRisk::Rejection(text) => return Err(Error::new(ErrorKind::Configuration, text)),
            }
        }
        let place = |record: &StreamRecord<S>| (record.place.clone(), record.parts.unwrap_or(1));
        let places = Places::new(records.iter().map(place));
        let deadlines = self.processor.deadlines(context, places.messages);
        let (groups, driver) = self.processor.groups(deadlines, self.linger);
        let invocation = Invocation::new(context, deadlines, Some(groups));
        let batch = self.run_in_portions(records, deadlines, &invocation);
        run_batch(batch, Some(driver), &invocation).await;
        let undone = self.processor.end(invocation).await;
        if self.responds_in_part {
            StreamResponse::partial(&undone, &places)
        } else {
            StreamResponse::whole(&undone, places.messages)
        }
    }

    /// Unpacks, prepares and runs one portion of the records after another.
    async fn run_in_portions(
        &self,
        records: Vec<StreamRecord<S>>,
        deadlines: Deadlines,
        invocation: &Invocation,
    ) {
        let prefetcher = Prefetcher {
            processor: &self.processor,
            read_warning: &self.read_warning,
        };
        let split = self.processor.adapter.reader.split;
        let mut records: Box<dyn Iterator<Item = _> + Send> =
            Box::new(records.into_iter().flat_map(split).enumerate());
        let mut lanes = Lanes::new(self.concurrency);
        loop {
            let portion: Vec<_> = records.by_ref().take(PORTION).collect();
            if portion.is_empty() {
                return;
            }
            let portion = lanes.run(
                prefetcher.prepare(portion, deadlines).await,
                // A record keeps its own lane, because that can be a part of its identity.
                |record: &mut Queued<B, S>| match self.is_in_order {
                    true => Lane::Named(String::new()),
                    false => record.take_lane(),
                },
                self.processor.clock(),
                // The future is large and moves several times, so it is boxed here.
                |record, lane| prefetcher.process(record, lane, invocation).boxed(),
            );
            portion.await;
        }
    }

    /// Returns whether a record could run again if its default key changed.
    fn needs_default_keys(&self, records: &[StreamRecord<S>]) -> bool {
        let adapter = &self.processor.adapter;
        // With `key_by`, a record may still be parked under its identity, which holds the servers
        // of Kafka.
        let is_from_kafka =
            |record: &StreamRecord<S>| record.source.origin().kind == SourceKind::Kafka;
        let uses_identity = !adapter.has_key_by()
            || (adapter.parking.is_some() && records.first().is_some_and(is_from_kafka));
        uses_identity && self.processor.idempotency.shared().needs_keys()
    }

    /// Fails the invocation for a mistake in the settings that would affect every record.
    fn check(&self, records: &[StreamRecord<S>]) -> Result<(), Error> {
        let adapter = &self.processor.adapter;
        let wrong = |text: String| Err(Error::new(ErrorKind::Configuration, text));
        if adapter
            .parking
            .as_ref()
            .is_some_and(|table| table.trim().is_empty())
        {
            return wrong(
                "the name of the parking table is empty: is the environment variable that should hold it set?"
                    .to_owned(),
            );
        }
        let shared = self.processor.idempotency.shared();
        if adapter.parking.is_some() {
            shared.require_records("`park_permanent`")?;
        }
        if matches!(adapter.comparison, Comparison::Chosen(_)) {
            shared.require_records("a fingerprint")?;
        }
        let mut identities = HashSet::new();
        let mut ambiguous = records.iter().filter(|record| {
            record.identity.is_some() && (adapter.reader.may_share_identity)(&record.source)
        });
        let identity_is_key = !adapter.has_key_by() && shared.needs_keys();
        if identity_is_key && !ambiguous.all(|record| identities.insert(&record.identity)) {
            return wrong(
                "several stream records have the same sequence number, because Lambda has \
                split an aggregate for enhanced fan-out. Nothing was run, since all but one would \
                be lost as duplicates. Take the key from the body with `key_by`, and add `park_permanent` \
                in the same deployment, because only with parking does the crate look up the old keys. \
                More: docs/streams.md#choose-a-key"
                    .to_owned(),
            );
        }
        let parking = adapter.parking.as_deref().map(table_name);
        if let Some(table) = parking
            && parking == shared.engine.store.table().map(table_name)
        {
            return wrong(format!(
                "the parking table {table:?} is also the idempotency table; use a separate table"
            ));
        }
        let source = records
            .first()
            .and_then(|first| (adapter.reader.table)(&first.source));
        for (table, content) in [
            (shared.engine.store.table(), "the idempotency records"),
            (adapter.parking.as_deref(), "the parked records"),
            (
                shared.engine.routes.as_ref().map(|routes| &*routes.table),
                "the outbox",
            ),
        ] {
            if let Some(table) = table.map(table_name).filter(|table| source == Some(*table)) {
                return wrong(format!(
                    "this stream belongs to the table {table:?}, which also holds {content}, so \
                     each write of the crate would invoke the function again, without end. Use a \
                     separate table for them, and give it a different name even if it is in \
                     another account or Region. If the table already has idempotency records, first \
                     follow docs/changing.md#change-the-key-or-the-consumer"
                ));
            }
        }
        Ok(())
    }
}

impl<B, S> tower_service::Service<LambdaEvent<StreamEvent>> for StreamService<B, S>
where
    B: Send + 'static,
    S: Source,
{
    type Response = StreamResponse;
    type Error = Error;
    type Future = Pin<Box<dyn Future<Output = Result<StreamResponse, Error>> + Send>>;

    fn poll_ready(&mut self, _: &mut TaskContext<'_>) -> Poll<Result<(), Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, event: LambdaEvent<StreamEvent>) -> Self::Future {
        let service = self.clone();
        Box::pin(async move { service.process(event.payload, &event.context).await })
    }
}

impl<B, S> Clone for StreamService<B, S> {
    fn clone(&self) -> Self {
        Self {
            processor: self.processor.clone(),
            concurrency: self.concurrency,
            find_lane: self.find_lane.clone(),
            is_in_order: self.is_in_order,
            linger: self.linger,
            responds_in_part: self.responds_in_part,
            read_warning: Arc::clone(&self.read_warning),
            key_warning: Arc::clone(&self.key_warning),
            original_servers: self.original_servers.clone(),
        }
    }
}

impl<B, S> fmt::Debug for StreamService<B, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StreamService")
            .field("processor", &self.processor)
            .field("concurrency", &self.concurrency)
            .field("is_in_order", &self.is_in_order)
            .field("linger", &self.linger)
            .field("responds_in_part", &self.responds_in_part)
            .finish_non_exhaustive()
    }
}
