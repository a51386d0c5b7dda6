//! Parses the SQS event, schedules its records by the kind of queue, and builds the response.
//!
//! Each record is parsed separately, so that a malformed record does not affect the others (I6).
//! `aws_lambda_events::SqsEvent` would reject the whole event for one bad field. Even a message
//! without an id runs.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet};
use std::fmt;

use aws_lambda_events::sqs::{SqsBatchResponse, SqsEvent};
use memchr::memmem;
use serde::de::{DeserializeSeed, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Serialize};

use super::record::SqsRecord;
use crate::error::{Error, ErrorKind};
use crate::json::RawBuf;
#[cfg(feature = "sqs-visibility")]
use crate::message::Delivery;
use crate::runtime::clock::Clock;
use crate::sources::batch::{Lane, LaneEffect, LaneState, Slots, run_lanes};

/// Up to this many records, lazy parsing saves no memory.
const MAX_EAGER_BATCH: usize = 10;

/// A batch of SQS records as Lambda delivers it, with each record still unparsed.
///
/// [`SqsService`](super::SqsService) receives it from `lambda_runtime`. In a test, create it from
/// JSON or from an `SqsEvent`:
///
/// ```
/// use lambda_idempotency::SqsBatch;
///
/// let batch: SqsBatch = serde_json::from_str(r#"{"Records": [{"messageId": "m-1"}]}"#)?;
/// assert_eq!(batch.len(), 1);
/// assert!(serde_json::from_str::<SqsBatch>("{}").is_err());
/// # Ok::<(), serde_json::Error>(())
/// ```
///
/// `Debug` prints the number of records.
#[derive(Clone)]
pub struct SqsBatch {
    records: Vec<RawBuf>,
}

impl SqsBatch {
    pub(super) fn from_records(records: impl IntoIterator<Item = impl Serialize>) -> Self {
        // A record that can't be written as JSON counts as unreadable, and fails alone.
        let raw = |record| RawBuf::from_value(&record).unwrap_or_else(|_| RawBuf::null());
        Self {
            records: records.into_iter().map(raw).collect(),
        }
    }

    /// Returns the number of records.
    pub fn len(&self) -> usize {
        self.records.len()
    }

    /// Returns whether the batch has no records.
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// Returns the ARN of the queue that the batch comes from, or `None` if no record names a queue.
    /// A mapping reads only one queue, so the search ends at the first record that names it.
    pub(super) fn queue(&self) -> Option<Cow<'_, str>> {
        self.records.iter().find_map(|record| {
            let [arn] = record.as_raw().pick(["eventSourceARN"])?;
            arn?.text()
                .filter(|arn| arn.split(':').nth(2) == Some("sqs"))
        })
    }

    /// Parses the record at this position again, and returns it with its envelope still on.
    #[cfg(feature = "sqs-visibility")]
    pub(super) fn delivery(&self, position: usize) -> Option<Delivery> {
        let record = self.records.get(position)?;
        Some(SqsRecord::read(position, record.as_raw()).delivery)
    }

    /// Returns whether the records certainly come from a standard queue, so that they can be parsed
    /// lazily. Only the first record is parsed for this check.
    fn is_standard(&self) -> bool {
        let is_foreign =
            |first: &RawBuf| SqsRecord::read(0, first.as_raw()).foreign_source.is_some();
        // `Delivery::is_fifo` looks for these two strings. JSON needs no escapes for them, so a
        // search of the raw text finds them.
        let signs = [".fifo", "\"SequenceNumber\""].map(memmem::Finder::new);
        let mut texts = self.records.iter().map(|raw| raw.as_raw().get().as_bytes());
        !self.records.first().is_some_and(is_foreign)
            && !texts.any(|text| signs.iter().any(|sign| sign.find(text).is_some()))
    }

    /// Parses the records. A large batch of a standard queue is parsed lazily, because parsed
    /// records take more memory. A FIFO batch is parsed at once, because its message groups decide
    /// the order.
    pub(super) fn read(self) -> Result<Records, Error> {
        let is_one_by_one = self.len() > MAX_EAGER_BATCH && self.is_standard();
        let records = self.records.into_iter().enumerate();
        let mut records = records.map(|(position, raw)| SqsRecord::read(position, raw.as_raw()));
        if is_one_by_one {
            return Ok(Records::Standard(Box::new(records)));
        }
        let all: Vec<SqsRecord> = records.by_ref().collect();
        check_source(&all)?;
        Ok(if all.iter().any(|record| record.delivery.is_fifo()) {
            Records::Fifo(all)
        } else {
            Records::Standard(Box::new(all.into_iter()))
        })
    }
}

impl<'de> Deserialize<'de> for SqsBatch {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(EventVisitor)
    }
}

/// The error for any other payload. It does not quote the payload, which may hold a secret.
const NOT_AN_EVENT: &str = "not an SQS event (invoke the function through an SQS event source \
     mapping, or with an event of that shape): it has no array `Records`";

/// The error for an array, with which EventBridge Pipes invokes its target.
const AN_ARRAY: &str = "not an SQS event: it is an array without `Records`, which is what \
     EventBridge Pipes and EventBridge's Custom Event Bus send. Read a queue through an SQS event \
     source mapping that has `FunctionResponseTypes: [ReportBatchItemFailures]`. Or use \
     `.event(handler)`, with `.pipe()` for a pipe, and with a `MaxBatchSize` of 1 for the bus. \
     More: docs/events.md#the-custom-event-bus";

struct EventVisitor;

impl EventVisitor {
    fn reject<E: serde::de::Error>(self) -> Result<SqsBatch, E> {
        Err(E::custom(NOT_AN_EVENT))
    }
}

impl<'de> Visitor<'de> for EventVisitor {
    type Value = SqsBatch;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an SQS event")
    }

    fn visit_unit<E: serde::de::Error>(self) -> Result<SqsBatch, E> {
        self.reject()
    }

    fn visit_bool<E: serde::de::Error>(self, _: bool) -> Result<SqsBatch, E> {
        self.reject()
    }

    fn visit_i64<E: serde::de::Error>(self, _: i64) -> Result<SqsBatch, E> {
        self.reject()
    }

    fn visit_u64<E: serde::de::Error>(self, _: u64) -> Result<SqsBatch, E> {
        self.reject()
    }

    fn visit_f64<E: serde::de::Error>(self, _: f64) -> Result<SqsBatch, E> {
        self.reject()
    }

    fn visit_str<E: serde::de::Error>(self, _: &str) -> Result<SqsBatch, E> {
        self.reject()
    }

    fn visit_seq<A: SeqAccess<'de>>(self, _: A) -> Result<SqsBatch, A::Error> {
        Err(serde::de::Error::custom(AN_ARRAY))
    }

    /// Keeps each element of `Records` as unparsed JSON, and ignores the event's other fields.
    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<SqsBatch, A::Error> {
        let mut records = None;
        while let Some(is_records) = fields.next_key_seed(IsRecords)? {
            if is_records {
                // With two `Records`, the messages of one would be deleted without running.
                if records.is_some() {
                    return self.reject();
                }
                records = fields
                    .next_value::<Option<Vec<RawBuf>>>()
                    .map_err(|_| serde::de::Error::custom(NOT_AN_EVENT))?;
            } else {
                fields.next_value::<IgnoredAny>()?;
            }
        }
        match records {
            Some(records) => Ok(SqsBatch { records }),
            None => self.reject(),
        }
    }
}

/// Tells whether a field of the event is named `Records`. It compares bytes, because a name that is
/// not valid Unicode must not fail the event.
struct IsRecords;

impl<'de> DeserializeSeed<'de> for IsRecords {
    type Value = bool;

    fn deserialize<D: serde::Deserializer<'de>>(self, name: D) -> Result<bool, D::Error> {
        name.deserialize_bytes(self)
    }
}

impl Visitor<'_> for IsRecords {
    type Value = bool;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a member's name")
    }

    fn visit_bytes<E>(self, name: &[u8]) -> Result<bool, E> {
        Ok(name == b"Records")
    }

    fn visit_str<E>(self, name: &str) -> Result<bool, E> {
        Ok(name == "Records")
    }
}

impl From<SqsEvent> for SqsBatch {
    fn from(event: SqsEvent) -> Self {
        Self::from_records(&event.records)
    }
}

impl fmt::Debug for SqsBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SqsBatch")
            .field("records", &self.records.len())
            .finish()
    }
}

/// Fails if all records name another source and have no `messageId`. The function is then connected
/// to the wrong kind of source.
fn check_source(records: &[SqsRecord]) -> Result<(), Error> {
    let foreign = |record: &SqsRecord| {
        record.foreign_source.is_some() && record.delivery.message_id().is_none()
    };
    let source = records
        .first()
        .and_then(|first| first.foreign_source.as_deref());
    match source {
        Some(source) if records.iter().all(foreign) => Err(Error::new(
            ErrorKind::Event,
            format!(
                "not an SQS event: its records come from {source:?}. Invoke the function through an \
                 SQS event source mapping"
            ),
        )),
        _ => Ok(()),
    }
}

/// The records of one batch, by the kind of queue.
pub(super) enum Records {
    /// Records that may run in any order. The iterator may parse them lazily.
    Standard(Box<dyn Iterator<Item = SqsRecord> + Send>),
    /// Records that must keep their order within each message group.
    Fifo(Vec<SqsRecord>),
}

impl Records {
    /// Calls `process` for every record, in the order that the kind of the queue asks for.
    ///
    /// Up to `concurrency` messages of a standard queue run at once. In a FIFO queue the limit
    /// counts groups, and each group runs in order.
    pub(super) async fn for_each<Fut>(
        self,
        concurrency: usize,
        clock: &dyn Clock,
        process: impl Fn(SqsRecord, LaneState) -> Fut,
    ) where
        Fut: Future<Output = LaneEffect>,
    {
        match self {
            Self::Fifo(records) => {
                run_lanes(records, find_lane, concurrency, clock, process).await;
            }
            Self::Standard(records) => {
                let slots = Slots::new(concurrency);
                let process = |record| process(record, LaneState::Open(slots.clone()));
                slots.for_each(records, clock, process).await;
            }
        }
    }
}

/// Returns the record's lane, the sequence of messages in which it must keep its order. In a FIFO
/// queue, that is its message group. If the group can't be read, the record is marked as malformed.
///
/// A record that is certainly of a standard queue and has no group runs on its own. Its failure
/// holds up no other message.
fn find_lane(record: &mut SqsRecord) -> Lane {
    let group = record.delivery.group_id().filter(|group| !group.is_empty());
    if let Some(group) = group {
        return Lane::Named(group.to_owned());
    }
    if record.delivery.is_standard() {
        return Lane::Alone;
    }
    record.problem.get_or_insert_with(|| {
        Box::new(Error::new(
            ErrorKind::Decode,
            "this message of a FIFO queue has no readable `MessageGroupId`, so its place in the \
             order is unknown. Send the message to SQS with a group id",
        ))
    });
    Lane::Unknown
}

/// Builds the response that tells Lambda which messages have to be delivered again. `failures` has
/// their ids by position in the batch. Fails if one of them has no id.
pub(super) fn response(
    failures: BTreeMap<usize, Option<String>>,
) -> Result<SqsBatchResponse, Error> {
    list_failures(failures).map_err(|without_id| {
        Error::new(
            ErrorKind::Event,
            format!(
                "{without_id} of the messages that are not done have no `messageId`, so they can't \
                 be reported one by one; the whole batch fails and is redelivered, and the \
                 messages that are done will be duplicates"
            ),
        )
    })
}

/// Builds `batchItemFailures` from the ids of the messages that have to be delivered again. Each id
/// is listed once, in the order of the batch (I5). If some of these messages have no id, the error
/// is their number.
pub(crate) fn list_failures(
    failures: BTreeMap<usize, Option<String>>,
) -> Result<SqsBatchResponse, usize> {
    let messages = failures.len();
    let mut ids: Vec<String> = failures.into_values().flatten().collect();
    if ids.len() < messages {
        return Err(messages - ids.len());
    }
    let mut seen = HashSet::new();
    ids.retain(|id| seen.insert(id.clone()));
    let mut response = SqsBatchResponse::default();
    response.set_failures(ids);
    Ok(response)
}
