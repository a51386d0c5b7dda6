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

use super::ahead::{Ahead, Queued};
use super::door::{Decode, StreamDoor};
use super::event::StreamEvent;
use super::reader::{Batch, Reader};
use super::record::StreamRecord;
use super::response::StreamResponse;
use crate::error::{Error, ErrorKind};
use crate::idempotency::Idempotency;
use crate::key::KeySource;
use crate::message::{Handler, Source, SourceKind};
use crate::protocol::fingerprint::FingerprintOf;
use crate::sources::batch::{Invocation, Processor, run_batch, run_lanes};
use crate::transaction::write::table_name;

/// The default number of lanes that run at once: the default batch size of a stream mapping, so that the
/// commits of a batch can share requests.
const DEFAULT_CONCURRENCY: usize = 100;

/// The default time that a commit waits for others.
const DEFAULT_LINGER: Duration = Duration::from_millis(20);

/// A handler of stream records as a `tower` service, for `lambda_runtime`.
///
/// `Idempotency` creates it, by the kind of the stream. Each record is decided on its own, and those that are
/// done stay done, whatever the others do.
///
/// Records with one ordering key (a partition key, the key of an item, a Kafka key) run one after another,
/// each after the commit before it. The first that is not done stops those behind it. Records of different
/// keys run concurrently.
///
/// If a record is not done, the invocation fails, and Lambda delivers the whole batch again. One read per 100
/// records then finds those that are done.
pub struct StreamService<B, S> {
    processor: Processor<StreamDoor<B, S>>,
    concurrency: usize,
    linger: Duration,
    responds_in_part: bool,
    /// Set once the log has said that the store refuses to read several records in one request.
    read_warning: Arc<Once>,
    /// Set once the log has said that the default key is not enough.
    key_warning: Arc<Once>,
    /// The name of a self-managed Kafka cluster.
    pub(super) original_servers: Option<Arc<str>>,
}

impl<B, S> StreamService<B, S> {
    pub(super) fn new(
        idempotency: &Idempotency,
        reader: Reader<S>,
        decode: Arc<Decode<B, S>>,
        handler: impl Handler<B, S>,
    ) -> Self
    where
        B: Send + 'static,
        S: Source,
    {
        let door = StreamDoor {
            handler: Arc::new(handler),
            reader,
            decode,
            key: KeySource::Record(()),
            fingerprint: None,
            parking: None,
        };
        Self {
            processor: Processor {
                idempotency: idempotency.clone(),
                door,
            },
            concurrency: DEFAULT_CONCURRENCY,
            linger: DEFAULT_LINGER,
            responds_in_part: false,
            read_warning: Arc::new(Once::new()),
            key_warning: Arc::new(Once::new()),
            original_servers: None,
        }
    }

    /// Takes the key from the decoded body: with a function that returns a `String` or an `Option<String>`.
    /// Default: the identity of the record, which covers redeliveries but not a producer that sends twice.
    ///
    /// A record without a key fails. `None` or a blank text means that there is none.
    #[must_use]
    pub fn key_by<K, F>(mut self, key: F) -> Self
    where
        F: Fn(&B) -> K + Send + Sync + 'static,
        K: Into<Option<String>>,
    {
        self.processor.door.key = KeySource::by(key);
        self
    }

    /// Compares the value that a JSON pointer finds in the payload with that of the first record under the key.
    /// A record with another value, or without one, fails or is parked. Call it once for each value that counts.
    /// The payload of a DynamoDB stream has paths such as `/NewImage/amount`. Deletions are not compared.
    /// The order of a set counts, so name none. Without `key_by`, Kafka's records, and those of Kinesis that may be
    /// parts of an aggregate, are compared whole instead, because two may share an id.
    /// **The payload has to be JSON,** whatever your decoder reads.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if the pointer is neither empty nor
    /// starts with `/`, has a wrong escape, or can find nothing in a DynamoDB stream.
    pub fn fingerprint_at(mut self, pointer: &str) -> Result<Self, Error> {
        let door = &mut self.processor.door;
        FingerprintOf::add(&mut door.fingerprint, pointer)?;
        if let members @ [usual, ..] = door.reader.payload_members
            && let Some(first) = pointer.split('/').nth(1)
            && !members.contains(&first)
        {
            let what = format!(
                "`fingerprint_at({pointer:?})` finds nothing in this stream: its payload has only the members {}. \
                 Name an attribute as in `/{usual}/amount`",
                members.join(" and ")
            );
            return Err(Error::new(ErrorKind::Configuration, what));
        }
        Ok(self)
    }

    /// Sets the number of ordering keys whose records run at once, at least 1. Default 100.
    ///
    /// They run concurrently, not in parallel. Lower it if the handler calls a service that can't take so many
    /// calls. Fewer commits share a request then.
    #[must_use]
    pub fn concurrency(mut self, ordering_keys: usize) -> Self {
        self.concurrency = ordering_keys.max(1);
        self
    }

    /// Sets the longest time that a commit waits for others, to go with them in one transaction. Default 20 ms.
    ///
    /// [`SqsService::group`](crate::SqsService::group) says which commits can go together. A put needs
    /// [`key_attributes`](crate::IdempotencyBuilder::key_attributes) for that.
    #[must_use]
    pub fn linger(mut self, linger: Duration) -> Self {
        self.linger = linger;
        self
    }

    /// Tells Lambda from which record to go on, instead of failing the invocation.
    ///
    /// Set it only together with `FunctionResponseTypes: [ReportBatchItemFailures]` of the event source mapping.
    /// **Without that, Lambda takes the response for success and goes on behind the undone records: they are
    /// lost.** For Kafka the mapping also has to be in provisioned mode, and not consume as a queue.
    #[must_use]
    pub fn partial_responses(mut self) -> Self {
        self.responds_in_part = true;
        self
    }

    /// Parks records that can never be done in this table, so that they do not hold up their shard: those whose
    /// handler returns a [permanent](crate::HandlerError::permanent) error, and those whose body can't be
    /// decoded or has no key.
    ///
    /// The record is completed in the same transaction. Its outcome is `completed`, the reason `parked`, and the
    /// error is logged. Later records of its ordering key run without it.
    ///
    /// The table has the partition key `id` (string). An item has the `reason`, the `payload` if it has at most
    /// 350 KiB, the `key`, the `stream` or Kafka's `headers`, the `source` and the `record` in it, the Unix times
    /// `sent_at_ms` and `parked_at` (seconds), and a `redrive_key` under which its `consumer` can process it later.
    ///
    /// With [`key_by`](Self::key_by), another payload under a parked key is parked, too. A record whose key
    /// can't be read has no `redrive_key`: run it under [`CallKey::of_message`](crate::CallKey::of_message).
    ///
    /// Any error of your decoder but `retry_after` parks the record. The item of a table's change also has its
    /// `sequence_number` and `is_expiry`.
    #[must_use]
    pub fn park_permanent(mut self, table: impl Into<String>) -> Self {
        self.processor.door.parking = Some(table.into().into());
        self
    }
}

impl<B: Send + 'static, S: Source> StreamService<B, S> {
    /// Processes one batch, as the service does with an event, for tests.
    ///
    /// # Errors
    ///
    /// - [`ErrorKind::Event`] if it is not an event of this kind of stream, or, with
    ///   [`partial_responses`](Self::partial_responses), if an undone record has no place to go on from.
    /// - [`ErrorKind::Undone`] if a record is not done, without `partial_responses`.
    /// - [`ErrorKind::Configuration`] if the stream is that of the table of records or of the parking table, if
    ///   the parking table has no name, if `original_servers` is no list of servers, or if records share their default key.
    ///
    /// The whole batch comes back then. Records that are done stay done.
    pub async fn process(
        &self,
        event: impl Into<StreamEvent>,
        context: &Context,
    ) -> Result<StreamResponse, Error> {
        let door = &self.processor.door;
        let Batch {
            records,
            key_warning,
        } = (door.reader.read)(event.into().json(), self.original_servers.as_deref())?;
        self.check(&records)?;
        // With `key_by`, a record may still be parked under its identity, which holds the servers of Kafka.
        let is_of_kafka =
            |record: &StreamRecord<S>| record.source.origin().kind == SourceKind::Kafka;
        let uses_identity = !door.has_key_by()
            || (door.parking.is_some() && records.first().is_some_and(is_of_kafka));
        if let Some(warning) = key_warning.filter(|_| uses_identity) {
            self.key_warning.call_once(|| tracing::warn!("{warning}"));
        }
        let times = self.processor.times(context, records.len());
        let places: Vec<_> = records.iter().map(|record| record.place.clone()).collect();
        let ahead = Ahead {
            processor: &self.processor,
            read_warning: &self.read_warning,
        };
        let records = ahead.prepare(records, times).await;
        let (groups, driver) = self.processor.groups(times, self.linger);
        let invocation = Invocation::new(times, Some(groups));
        let batch = run_lanes(
            records,
            Queued::take_lane,
            self.concurrency,
            self.processor.clock(),
            |record, lane| {
                // The future is large and moves several times, so it is boxed here.
                ahead.process(record, lane, &invocation).boxed()
            },
        );
        run_batch(batch, Some(driver)).await;
        let undone = self.processor.end(invocation).await;
        match self.responds_in_part {
            true => StreamResponse::partial(&undone, &places),
            false => StreamResponse::whole(&undone, places.len()),
        }
    }

    /// Refuses what would go wrong for every record.
    fn check(&self, records: &[StreamRecord<S>]) -> Result<(), Error> {
        let door = &self.processor.door;
        let wrong = |what: String| Err(Error::new(ErrorKind::Configuration, what));
        if door
            .parking
            .as_ref()
            .is_some_and(|table| table.trim().is_empty())
        {
            return wrong(
                "the name of the parking table is empty: is the environment variable that should hold it set?"
                    .to_owned(),
            );
        }
        let mut identities = HashSet::new();
        let mut in_doubt = records.iter().filter(|record| {
            record.identity.is_some() && (door.reader.may_share_identity)(&record.source)
        });
        if !door.has_key_by() && !in_doubt.all(|record| identities.insert(&record.identity)) {
            return wrong("several records have one sequence number, because Lambda has split an aggregate for enhanced fan-out. \
                 All but one would be lost as duplicates, so nothing was run; set `key_by`".to_owned());
        }
        let shared = self.processor.idempotency.shared();
        let parking = door.parking.as_deref().map(table_name);
        if let Some(table) =
            parking.filter(|_| parking == shared.engine.store.table().map(table_name))
        {
            return wrong(format!(
                "the parking table {table:?} also holds the records of what is done; use a separate table"
            ));
        }
        let source = records
            .first()
            .and_then(|first| (door.reader.table)(&first.source));
        for (table, content) in [
            (shared.engine.store.table(), "the records of what is done"),
            (door.parking.as_deref(), "the parked records"),
            #[cfg(feature = "outbox")]
            (
                shared.engine.routes.as_ref().map(|routes| &*routes.table),
                "the outbox",
            ),
        ] {
            if let Some(table) = table.map(table_name).filter(|table| source == Some(*table)) {
                return wrong(format!(
                    "the stream is that of the table {table:?}, which also holds {content}: each record written \
                     there would come back as another change, without end. Use a separate table for them, with \
                     another name also in another account or Region"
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
            .field("linger", &self.linger)
            .field("responds_in_part", &self.responds_in_part)
            .finish_non_exhaustive()
    }
}
