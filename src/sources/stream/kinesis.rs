//! Records of a Kinesis data stream.

use std::fmt;
use std::sync::Arc;
use std::time::SystemTime;

use serde::Deserialize;

use super::aggregate;
use super::decoder::{Decoder, json_with_fingerprint};
use super::event::Names;
use super::members::{Members, unreadable};
use super::payload::encode_payload;
use super::reader::{Batch, KeyRisk, Reader, Records, base64, only, sequence_number, time};
use super::record::{Fault, StreamRecord};
use super::response::{ItemIdentifier, StreamPosition};
use super::service::StreamService;
use crate::error::Error;
use crate::idempotency::Idempotency;
use crate::json::Raw;
use crate::message::source::sealed::Sealed;
use crate::message::{Handler, HandlerError, Origin, Source, SourceKind};
use crate::protocol::record_id::join;
use crate::sources::aws_events::is_table_change;
use crate::sources::batch::Lane;
use crate::sources::decode::{decode_error, decode_json};

const NAMES: Names = Names {
    event: "a Kinesis",
    sources: &["aws:kinesis"],
    records: "Records",
};

const READER: Reader<KinesisRecord> = Reader {
    read: |event, _| read(event),
    split,
    share: KinesisRecord::clone,
    payload: |record| encode_payload(&record.data),
    keys: |record| {
        [
            ("key", &record.partition_key),
            ("stream", &record.stream_arn),
        ]
        .into_iter()
        .filter_map(|(name, text)| {
            Some((name.to_owned(), encode_payload(text.as_ref()?.as_bytes())))
        })
        .collect()
    },
    content: |_| None,
    // With enhanced fan-out: https://docs.aws.amazon.com/lambda/latest/dg/with-kinesis.html
    may_share_identity: |record| {
        record
            .stream_arn
            .as_ref()
            .is_some_and(|arn| arn.contains("/consumer/"))
    },
    payload_members: &[],
    position: |record| record.event_id.as_deref(),
    is_deletion: |_| false,
    table: |_| None,
};

const AGGREGATES: &str = "the stream has aggregates of the Kinesis Producer Library, which sends \
    some records again after a reshard. With the default key, those records take effect twice. \
    Take the key from the body with `.key_by(…)`, and add `park_permanent`. If the function is already \
    deployed, first follow docs/changing.md#change-the-key-or-the-consumer. \
    More: docs/streams.md#choose-a-key";

const HOLDS_TABLE_CHANGES: &str = "the stream holds the changes of a DynamoDB table, so nothing was run: \
    DynamoDB can write a change twice, and with the default key, it would take effect twice. Name each \
    change with `key_by`, and add `park_permanent` in the same deployment. If the function is already \
    deployed, first follow docs/upgrading.md#give-a-kinesis-function-a-key. \
    More: docs/streams.md#if-dynamodb-sends-its-changes-to-kinesis";

impl Idempotency {
    /// Turns a handler of Kinesis records with JSON data into a service for `lambda_runtime::run`.
    ///
    /// Each stream record takes effect once, and records with the same partition key run in order.
    /// The default key consists of the stream, the shard and the sequence number. If your producer
    /// can send the same data twice, take the key from the body with
    /// [`key_by`](StreamService::key_by). For details, see `docs/streams.md`.
    ///
    /// ```no_run
    /// use lambda_idempotency::stream::KinesisRecord;
    /// use lambda_idempotency::{HandlerError, Idempotency, Message, Transaction};
    ///
    /// #[derive(serde::Deserialize, serde::Serialize)]
    /// struct Reading { id: String, celsius: f64 }
    ///
    /// async fn store(message: Message<Reading, KinesisRecord>) -> Result<Transaction, HandlerError> {
    ///     Ok(Transaction::new().put("readings", &message.body))
    /// }
    /// # async fn start(idempotency: Idempotency) -> Result<(), lambda_runtime::Error> {
    /// lambda_runtime::run(idempotency.kinesis(store)).await
    /// # }
    /// ```
    ///
    /// # Aggregates
    ///
    /// The Kinesis Producer Library can pack many records into one *aggregate*. The crate unpacks
    /// it, and runs your handler for each part. The parts of a batch run in chunks of 10,000, and
    /// each chunk waits for the previous one. If the MD5 checksum of an aggregate is wrong, the
    /// crate passes the data to the decoder as one record.
    ///
    /// Aggregates need `key_by`: see `docs/streams.md#choose-a-key`. A part's default key consists of
    /// the aggregate's id and the part's position in it, so it changes if the producer library sends
    /// the part again after a reshard.
    ///
    /// # Edge cases
    ///
    /// With enhanced fan-out, Lambda can unpack an aggregate itself, and all parts then have the
    /// same sequence number. Without `key_by`, such parts fail, and identical parts can be mistaken
    /// for duplicates. Turn enhanced fan-out on or off only after you have stopped the
    /// producers and the function has caught up: see
    /// `docs/changing.md#change-the-key-or-the-consumer`. Otherwise completed or parked records
    /// that are delivered again may run.
    pub fn kinesis<B, H>(&self, handler: H) -> StreamService<B, KinesisRecord>
    where
        B: for<'de> Deserialize<'de> + Send + 'static,
        H: Handler<B, KinesisRecord>, // with a client: move |m| f(client.clone(), m)
    {
        let decoder = Decoder {
            body: Arc::new(|record: &KinesisRecord| record.decode_with(decode_json)),
            with_fingerprint: Some(|record, except| {
                record.decode_with(|json| json_with_fingerprint(json, except))
            }),
        };
        StreamService::new(self, READER, decoder, handler)
    }

    /// Works like [`kinesis`](Self::kinesis), but with your own decoder, for data that is not JSON.
    ///
    /// ```
    /// # use lambda_idempotency::{HandlerError, Idempotency, Message, stream::KinesisRecord};
    /// # fn wrap(idempotency: Idempotency) {
    /// let service = idempotency.kinesis_with(
    ///     |record: &KinesisRecord| Ok(String::from_utf8(record.data().to_vec())?),
    ///     async |message: Message<String, KinesisRecord>| Ok(()),
    /// );
    /// # }
    /// ```
    pub fn kinesis_with<B, H>(
        &self,
        decode: impl Fn(&KinesisRecord) -> Result<B, HandlerError> + Send + Sync + 'static,
        handler: H,
    ) -> StreamService<B, KinesisRecord>
    where
        B: Send + 'static,
        H: Handler<B, KinesisRecord>, // with a client: move |m| f(client.clone(), m)
    {
        let decoder = Decoder {
            body: Arc::new(move |record: &KinesisRecord| decode(record).map_err(decode_error)),
            with_fingerprint: None,
        };
        StreamService::new(self, READER, decoder, handler)
    }
}

/// One record of a Kinesis data stream, with its data and its position in the stream.
///
/// `Debug` prints neither the data nor the partition key.
#[derive(Clone, Default)]
pub struct KinesisRecord {
    event_id: Option<String>,
    stream_arn: Option<String>,
    sequence_number: Option<String>,
    partition_key: Option<String>,
    data: Arc<Vec<u8>>,
    arrived_at: Option<SystemTime>,
}

impl KinesisRecord {
    /// Returns the data, decoded from Base64.
    pub fn data(&self) -> &[u8] {
        &self.data
    }

    /// Returns the partition key. For a part of an aggregate, this is the part's own key.
    pub fn partition_key(&self) -> Option<&str> {
        self.partition_key.as_deref()
    }

    /// Returns the sequence number, which is unique within the shard. The parts of an aggregate
    /// share one.
    pub fn sequence_number(&self) -> Option<&str> {
        self.sequence_number.as_deref()
    }

    /// Returns the id of the shard.
    pub fn shard_id(&self) -> Option<&str> {
        let (shard, _) = self.event_id.as_deref()?.rsplit_once(':')?;
        Some(shard).filter(|shard| !shard.is_empty())
    }

    /// Returns the name of the stream, from its ARN or from that of an enhanced fan-out consumer.
    pub fn stream_name(&self) -> Option<&str> {
        let (_, name) = self.stream_arn.as_deref()?.split_once(":stream/")?;
        name.split('/').next().filter(|name| !name.is_empty())
    }

    /// Returns the approximate time at which the record arrived in the stream.
    pub fn arrived_at(&self) -> Option<SystemTime> {
        self.arrived_at
    }

    /// Gives the JSON of the body to `decode`.
    fn decode_with<T>(&self, decode: impl FnOnce(&[u8]) -> Result<T, Error>) -> Result<T, Error> {
        decode(&self.data).map_err(|error| {
            if self.data.starts_with(&aggregate::MAGIC) {
                broken_aggregate()
            } else {
                error
            }
        })
    }

    /// Returns the default key, which consists of the stream, the shard and the sequence number.
    /// Only the parts of one aggregate (many producer records in one Kinesis record) can share it.
    fn identity(&self) -> Option<String> {
        let parts = [self.stream_name(), self.shard_id(), self.sequence_number()];
        let parts: Option<Vec<String>> = parts
            .map(|part| part.map(str::to_owned))
            .into_iter()
            .collect();
        parts.map(|parts| join(&parts))
    }

    /// Returns the record for one part of this aggregate, with the aggregate's metadata.
    fn with_part(&self, part: aggregate::Part) -> Self {
        let (partition_key, data) = part.read(&self.data);
        Self {
            event_id: self.event_id.clone(),
            stream_arn: self.stream_arn.clone(),
            sequence_number: self.sequence_number.clone(),
            partition_key: Some(partition_key),
            data: Arc::new(data),
            arrived_at: self.arrived_at,
        }
    }
}

impl Sealed for KinesisRecord {}

impl Source for KinesisRecord {
    fn origin(&self) -> Origin<'_> {
        Origin {
            kind: SourceKind::Kinesis,
            id: self.event_id.as_deref(),
            delivery_count: None,
            sent_at: self.arrived_at,
        }
    }
}

impl fmt::Debug for KinesisRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KinesisRecord")
            .field("event_id", &self.event_id)
            .field("stream_arn", &self.stream_arn)
            .field("data_bytes", &self.data.len())
            .finish_non_exhaustive()
    }
}

fn read(event: Raw<'_>) -> Result<Batch<KinesisRecord>, Error> {
    let records = NAMES.list(event)?.into_iter();
    let records: Vec<_> = records.map(read_record).collect();
    let key_risk = if records
        .first()
        .is_some_and(|first| is_table_change(&first.source.data))
    {
        Some(KeyRisk::Rejection(HOLDS_TABLE_CHANGES.to_owned()))
    } else {
        let has_parts = records.iter().any(|record| record.parts.is_some());
        has_parts.then_some(KeyRisk::Warning(AGGREGATES))
    };
    Ok(Batch { records, key_risk })
}

fn broken_aggregate() -> Error {
    unreadable(
        "the data begins like an aggregate of the Kinesis Producer Library, and its checksum or its format is \
         wrong; turn aggregation off in the producer",
    )
}

/// Parses one Kinesis record. If the Kinesis Producer Library has packed several records into it,
/// checks and counts them.
fn read_record(raw: Raw<'_>) -> StreamRecord<KinesisRecord> {
    let mut fault = Fault::default();
    let record = read_fields(raw, &mut fault);
    let parts = match aggregate::split(&record.data) {
        Some(Ok(parts)) if !fault.is_some() => Some(parts.len()),
        Some(Err(aggregate::Broken)) => fault.keep(Err(broken_aggregate())),
        _ => None,
    };
    StreamRecord {
        parts,
        ..stream_record(record, fault, None)
    }
}

fn split(record: StreamRecord<KinesisRecord>) -> Records<KinesisRecord> {
    let parts = (record.parts).and_then(|_| aggregate::split(&record.source.data)?.ok());
    let Some(parts) = parts else {
        return only(record);
    };
    Box::new(parts.into_iter().enumerate().map(move |(number, part)| {
        stream_record(
            record.source.with_part(part),
            Fault::default(),
            Some(number),
        )
    }))
}

/// Reads as many fields of a Kinesis record as possible, and keeps the first error in `fault`.
fn read_fields(raw: Raw<'_>, fault: &mut Fault) -> KinesisRecord {
    let Some(record) = fault.require(Members::parse(raw), "the record is not a JSON object") else {
        return KinesisRecord::default();
    };
    let kinesis = fault.keep(record.object("kinesis"));
    let kinesis = fault.require(kinesis, "the record has no `kinesis`");
    let mut read = KinesisRecord {
        event_id: fault.keep(record.text("eventID")),
        stream_arn: fault.keep(record.text("eventSourceARN")),
        ..KinesisRecord::default()
    };
    let Some(kinesis) = kinesis else {
        return read;
    };
    read.sequence_number = sequence_number(&kinesis, "sequenceNumber", fault);
    read.partition_key = fault.keep(kinesis.text("partitionKey"));
    let data = base64(&kinesis, "data", fault);
    let data = fault.require(data, "the record has no `data`");
    read.data = Arc::new(data.unwrap_or_default());
    // Only informative: a time that can't be read fails nothing.
    read.arrived_at = kinesis
        .number("approximateArrivalTimestamp")
        .ok()
        .flatten()
        .and_then(time);
    read
}

/// Builds the `StreamRecord`, with its default key and with the partition key that decides which
/// records run in order. `part` is the record's index in its aggregate, and is appended to the
/// default key. If the ids for that key are missing, the record gets an error.
fn stream_record(
    record: KinesisRecord,
    mut fault: Fault,
    part: Option<usize>,
) -> StreamRecord<KinesisRecord> {
    let lane = match record.partition_key.clone() {
        Some(key) => Lane::Named(key),
        None if fault.is_some() => Lane::Unknown,
        // A stream that distributes its records by itself needs no key, and such a record has no
        // order.
        None => Lane::Alone,
    };
    let identity = fault.require(
        record.identity(),
        "the record has no identity, which is made of `eventSourceARN`, `eventID` and `sequenceNumber`",
    );
    let item = record.sequence_number.clone();
    StreamRecord {
        problem: fault.into_error(),
        identity: match part {
            Some(part) => identity.map(|identity| format!("{identity}#{part}")),
            None => identity,
        },
        lane,
        place: StreamPosition {
            partition: 0,
            item: item.map(ItemIdentifier::SequenceNumber),
        },
        parts: None,
        source: record,
    }
}
