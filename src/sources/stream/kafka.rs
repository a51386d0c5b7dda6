//! Records of Kafka topics, of Amazon MSK or of a cluster of your own.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use aws_sdk_dynamodb::types::AttributeValue;
use serde::Deserialize;

use super::cluster::Cluster;
use super::decoder::{Decoder, json_with_fingerprint};
use super::event::Names;
use super::members::{Members, unreadable};
use super::payload::{HEADERS, encode_payload, payload_text};
use super::reader::{Batch, Reader, base64, only};
use super::record::{Fault, StreamRecord};
use super::response::{ItemIdentifier, StreamPosition};
use super::service::StreamService;
use crate::error::{Error, ErrorKind};
use crate::idempotency::Idempotency;
use crate::json::Raw;
use crate::message::source::sealed::Sealed;
use crate::message::{Handler, HandlerError, Origin, Source, SourceKind};
use crate::protocol::fingerprint::{Fingerprint, Scheme};
use crate::protocol::record_id::join;
use crate::sources::batch::Lane;
use crate::sources::decode::{decode_error, decode_json};

const NAMES: Names = Names {
    event: "a Kafka",
    sources: &["aws:kafka", "SelfManagedKafka"],
    records: "records",
};

const READER: Reader<KafkaRecord> = Reader {
    read,
    split: only,
    share: KafkaRecord::clone,
    payload: |record| to_attribute(record.value()),
    keys: |record| {
        let key = to_attribute(record.key.as_deref());
        // A name can repeat, or be empty.
        let headers = record.headers.iter().map(|(name, value)| {
            AttributeValue::L(vec![encode_payload(name.as_bytes()), encode_payload(value)])
        });
        [
            ("key".to_owned(), key),
            (HEADERS.to_owned(), AttributeValue::L(headers.collect())),
        ]
        .into()
    },
    may_share_identity: |_| false,
    content: |record| {
        // JSON is compared in its canonical form, because Lambda may generate the text from a
        // schema.
        let parts = [record.key(), record.value()]
            .map(|part| Fingerprint::from_body(None, &payload_text(&to_attribute(part))));
        Some(Scheme::Kafka.fingerprint(&parts.each_ref().map(Fingerprint::as_str)))
    },
    payload_members: &[],
    position: |record| record.id.as_deref(),
    is_deletion: |record| record.value.is_none(),
    table: |_| None,
};

fn to_attribute(key_or_value: Option<&[u8]>) -> AttributeValue {
    key_or_value.map_or(AttributeValue::Null(true), encode_payload)
}

impl Idempotency {
    /// Turns a handler of Kafka records with JSON values into a service for `lambda_runtime::run`.
    ///
    /// Each Kafka record takes effect once. The default key consists of the cluster, topic,
    /// partition, offset and timestamp. If your producer can send the same data twice, take the key
    /// from the body with [`key_by`](StreamService::key_by). A self-managed cluster needs
    /// [`original_servers`](StreamService::original_servers).
    ///
    /// Within a partition, records with the same Kafka key run in order, and so do all records
    /// without a Kafka key. If the topic has tombstones (records whose value is null), have your
    /// handler take an `Option`. For details, see `docs/streams.md`.
    ///
    /// ```no_run
    /// use lambda_idempotency::stream::KafkaRecord;
    /// use lambda_idempotency::{HandlerError, Idempotency, Message, Transaction};
    ///
    /// #[derive(serde::Deserialize, serde::Serialize)]
    /// struct Profile { id: String, name: String }
    ///
    /// async fn store(
    ///     message: Message<Option<Profile>, KafkaRecord>,
    /// ) -> Result<Transaction, HandlerError> {
    ///     Ok(match &message.body {
    ///         Some(profile) => Transaction::new().put("profiles", profile),
    ///         None => Transaction::new(),
    ///     })
    /// }
    /// # async fn start(idempotency: Idempotency) -> Result<(), lambda_runtime::Error> {
    /// lambda_runtime::run(idempotency.kafka(store)).await
    /// # }
    /// ```
    ///
    /// # Edge cases
    ///
    /// - A tombstone has no body from which `key_by` could take a key. Have the producer give every
    ///   record, including tombstones, its own id in a header, and read it with
    ///   [`kafka_with`](Self::kafka_with). Using the Kafka key would drop a second deletion. If you
    ///   ignore tombstones, give them a constant key. If you can't change the producer, keep the
    ///   default key, and accept that the producer's duplicates take effect.
    /// - If you change the format in which Lambda delivers values from a schema registry, a
    ///   completed record that is delivered again fails with `payload_mismatch`, and is not parked.
    ///   Move the event source mapping past that record.
    pub fn kafka<B, H>(&self, handler: H) -> StreamService<B, KafkaRecord>
    where
        B: for<'de> Deserialize<'de> + Send + 'static,
        H: Handler<B, KafkaRecord>, // with a client: move |m| f(client.clone(), m)
    {
        let decoder = Decoder {
            body: Arc::new(|record: &KafkaRecord| record.decode_with(decode_json)),
            with_fingerprint: Some(|record, except| {
                record.decode_with(|json| json_with_fingerprint(json, except))
            }),
        };
        StreamService::new(self, READER, decoder, handler)
    }

    /// Works like [`kafka`](Self::kafka), but with your own decoder, for values that are not JSON.
    ///
    /// ```
    /// # use lambda_idempotency::{HandlerError, Idempotency, Message, stream::KafkaRecord};
    /// # fn wrap(idempotency: Idempotency) {
    /// let service = idempotency.kafka_with(
    ///     |record: &KafkaRecord| Ok(record.value().map_or(0, <[u8]>::len)),
    ///     async |message: Message<usize, KafkaRecord>| Ok(()),
    /// );
    /// # }
    /// ```
    pub fn kafka_with<B, H>(
        &self,
        decode: impl Fn(&KafkaRecord) -> Result<B, HandlerError> + Send + Sync + 'static,
        handler: H,
    ) -> StreamService<B, KafkaRecord>
    where
        B: Send + 'static,
        H: Handler<B, KafkaRecord>, // with a client: move |m| f(client.clone(), m)
    {
        let decoder = Decoder {
            body: Arc::new(move |record: &KafkaRecord| decode(record).map_err(decode_error)),
            with_fingerprint: None,
        };
        StreamService::new(self, READER, decoder, handler)
    }
}

impl<B> StreamService<B, KafkaRecord> {
    /// Keeps the keys of a self-managed Kafka cluster the same when its brokers change. Pass the
    /// bootstrap servers of the function's first event source mapping, in any order. **Never change
    /// this value,** even when those servers are gone.
    ///
    /// A service that needs default keys rejects every batch from such a cluster until you set
    /// this. See `docs/streams.md#self-managed-clusters`.
    ///
    /// ```
    /// # use lambda_idempotency::stream::{KafkaRecord, StreamService};
    /// # fn wrap(service: StreamService<(), KafkaRecord>) {
    /// let service = service.original_servers("b-1:9092,b-2:9092");
    /// # }
    /// ```
    ///
    /// # Edge cases
    ///
    /// - The value applies to every self-managed cluster that this service reads, so read only one.
    /// - A mapping for Amazon MSK identifies the cluster by its ARN and ignores this value, so it
    ///   produces different keys even for the same cluster. Switch between the two kinds of mapping
    ///   only after you have stopped the producers and the function has caught up, and keep the
    ///   same Kafka consumer group: see `docs/changing.md#change-the-key-or-the-consumer`.
    #[must_use]
    #[doc(alias = "cluster")]
    pub fn original_servers(mut self, servers: impl Into<String>) -> Self {
        self.original_servers = Some(servers.into().into());
        self
    }
}

/// One record of a Kafka topic, with its key, value, headers and position in the topic.
///
/// `Debug` does not print the key, the value or the headers.
#[derive(Clone, Default)]
pub struct KafkaRecord {
    /// The id for logs, made of the topic, the partition and the offset.
    id: Option<String>,
    topic: Option<String>,
    partition: Option<u32>,
    offset: Option<u64>,
    timestamp_millis: Option<i64>,
    key: Option<Vec<u8>>,
    value: Option<Arc<Vec<u8>>>,
    headers: Arc<[(String, Vec<u8>)]>,
}

impl KafkaRecord {
    /// Returns the topic.
    pub fn topic(&self) -> Option<&str> {
        self.topic.as_deref()
    }

    /// Returns the partition number.
    pub fn partition(&self) -> Option<u32> {
        self.partition
    }

    /// Returns the offset in the partition.
    pub fn offset(&self) -> Option<u64> {
        self.offset
    }

    /// Returns the record's timestamp. The topic's settings decide whether the producer or the
    /// broker has set it.
    pub fn sent_at(&self) -> Option<SystemTime> {
        let millis = u64::try_from(self.timestamp_millis?).ok()?;
        UNIX_EPOCH.checked_add(Duration::from_millis(millis))
    }

    /// Returns the key, decoded from Base64.
    pub fn key(&self) -> Option<&[u8]> {
        self.key.as_deref()
    }

    /// Returns the value, decoded from Base64; `None` for a tombstone.
    pub fn value(&self) -> Option<&[u8]> {
        self.value.as_deref().map(Vec::as_slice)
    }

    /// Returns the last header with this name.
    pub fn header(&self, name: &str) -> Option<&[u8]> {
        let mut headers = self.headers.iter().rev();
        let (_, value) = headers.find(|(found, _)| found == name)?;
        Some(value)
    }

    /// Gives the JSON of the body to `decode`.
    fn decode_with<T>(&self, decode: impl FnOnce(&[u8]) -> Result<T, Error>) -> Result<T, Error> {
        match &self.value {
            Some(value) if value.starts_with(&[0]) => decode(value).map_err(|error| {
                error.with_note(
                    "the value begins with a zero byte, which may be the header of a schema \
                     registry. Decode such values with `kafka_with`",
                )
            }),
            Some(value) => decode(value),
            None => decode(b"null").map_err(|_| {
                Error::new(
                    ErrorKind::Decode,
                    "the record is a tombstone: its value is null, and the handler takes no `Option`",
                )
            }),
        }
    }
}

impl Sealed for KafkaRecord {}

impl Source for KafkaRecord {
    fn origin(&self) -> Origin<'_> {
        Origin {
            kind: SourceKind::Kafka,
            id: self.id.as_deref(),
            delivery_count: None,
            sent_at: self.sent_at(),
        }
    }
}

impl fmt::Debug for KafkaRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KafkaRecord")
            .field("topic", &self.topic)
            .field("partition", &self.partition)
            .field("offset", &self.offset)
            .field("value_bytes", &self.value().map(<[u8]>::len))
            .finish_non_exhaustive()
    }
}

/// Parses a Kafka event, which groups its records by partition, into one list. Fails if the event
/// has the wrong shape or `original_servers` is malformed, but not for a single malformed record.
fn read(event: Raw<'_>, original_servers: Option<&str>) -> Result<Batch<KafkaRecord>, Error> {
    let event = NAMES.members(event)?;
    NAMES.check_source(&event)?;
    let cluster = Cluster::identify(&event, original_servers)?;
    let partitions = NAMES.records(&event)?;
    let partitions = partitions
        .members()
        .ok_or_else(|| NAMES.reject("its `records` is not an object"))?;
    let mut read = Vec::new();
    for (number, (name, records)) in partitions.enumerate() {
        let name = name.ok_or_else(|| {
            NAMES.reject("the name of a partition in its `records` is not valid Unicode")
        })?;
        let records = records
            .elements()
            .ok_or_else(|| NAMES.reject("a partition in its `records` is not an array"))?;
        let partition = Partition {
            cluster: cluster.as_ref().map(Cluster::name),
            name: &name,
            number,
        };
        read.extend(records.into_iter().map(|record| partition.read(record)));
    }
    Ok(Batch {
        records: read,
        key_risk: cluster.and_then(Cluster::risk),
    })
}

/// The partition of a topic, as the event names it.
struct Partition<'a> {
    cluster: Option<&'a str>,
    /// The topic and the number of the partition, such as `orders-0`.
    name: &'a str,
    number: usize,
}

impl Partition<'_> {
    /// Parses one record of this partition. The partition and the Kafka key decide which records
    /// run in order. An error is kept in the result, so that it fails only this record.
    fn read(&self, raw: Raw<'_>) -> StreamRecord<KafkaRecord> {
        let mut fault = Fault::default();
        let members = fault.require(Members::parse(raw), "the record is not a JSON object");
        let source = match &members {
            Some(members) => self.read_fields(members, &mut fault),
            None => KafkaRecord::default(),
        };
        let item = source.offset.map(|offset| ItemIdentifier::Offset {
            partition: self.name.to_owned(),
            offset,
        });
        StreamRecord {
            identity: fault.require(
                self.identity(&source),
                "the record has no identity, which is made of `eventSourceArn` or `bootstrapServers` of the event, \
                 and `topic`, `partition`, `offset` and `timestamp`",
            ),
            // A key that is not Base64 is still the same for all records that have it.
            lane: match members.map(|members| members.text("key")) {
                Some(Ok(Some(key))) => Lane::Named(join(&[self.name.to_owned(), key])),
                Some(Ok(None)) => Lane::Named(join(&[self.name.to_owned()])),
                Some(Err(_)) | None => Lane::Unknown,
            },
            place: StreamPosition {
                partition: self.number,
                item,
            },
            parts: None,
            problem: fault.into_error(),
            source,
        }
    }

    /// Returns the default key of a record. Kafka reuses offsets if a topic is created again, or
    /// loses records in a leader election. The key therefore includes the timestamp, which tells
    /// such records apart unless the producer sets the same one.
    fn identity(&self, record: &KafkaRecord) -> Option<String> {
        Some(join(&[
            self.cluster?.to_owned(),
            record
                .topic
                .clone()
                .filter(|topic| !topic.trim().is_empty())?,
            record.partition?.to_string(),
            record.offset?.to_string(),
            record.timestamp_millis?.to_string(),
        ]))
    }

    fn read_fields(&self, record: &Members<'_>, fault: &mut Fault) -> KafkaRecord {
        let offset = number(record, "offset", fault);
        KafkaRecord {
            id: offset.map(|offset: u64| format!("{}:{offset}", self.name)),
            topic: fault.keep(record.text("topic")),
            partition: number(record, "partition", fault),
            offset,
            timestamp_millis: number(record, "timestamp", fault),
            key: base64(record, "key", fault),
            value: base64(record, "value", fault).map(Arc::new),
            headers: record
                .get("headers")
                .ok()
                .flatten()
                .map_or_else(Vec::new, headers)
                .into(),
        }
    }
}

fn number<N: std::str::FromStr>(members: &Members<'_>, name: &str, fault: &mut Fault) -> Option<N> {
    let text = fault.keep(members.number(name))?;
    let number = text.parse().ok();
    if number.is_none() {
        let defect = format!("`{name}` is not a whole number in its range");
        fault.keep::<()>(Err(unreadable(defect)));
    }
    number
}

/// Reads headers: a list of objects with one member, whose value is a list of bytes. A header that
/// can't be read counts as absent.
fn headers(headers: Raw<'_>) -> Vec<(String, Vec<u8>)> {
    let headers = headers.elements().unwrap_or_default();
    let mut read = Vec::new();
    for header in headers.into_iter().filter_map(Raw::members) {
        for (name, value) in header {
            let bytes: Option<Vec<i16>> = serde_json::from_str(value.get()).ok();
            let bytes = bytes.and_then(|bytes| bytes.into_iter().map(byte).collect());
            read.extend(
                name.zip(bytes)
                    .map(|(name, bytes)| (name.into_owned(), bytes)),
            );
        }
    }
    read
}

/// Converts a number to a byte. It may be negative, because Java's bytes are signed.
fn byte(number: i16) -> Option<u8> {
    match i8::try_from(number) {
        Ok(signed) => Some(signed.cast_unsigned()),
        Err(_) => u8::try_from(number).ok(),
    }
}
