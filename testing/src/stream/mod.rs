//! A stream and its event source mapping.
//!
//! Each shard has a checkpoint, and delivers the records behind it in order, one batch at a time.
//! The function's response moves the checkpoint. A failed batch is delivered again until it is done
//! or discarded.

mod drain;
mod record;
mod response;
mod shard;

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use lambda_idempotency::internal::to_item;
use serde::Serialize;
use serde_json::{Value, json};

pub(crate) use self::drain::Pauses;
use self::record::{Record, Source};
use self::response::Verdict;
use self::shard::Shard;
use crate::ManualClock;

/// The time for which a stream keeps its records.
const RETENTION: Duration = Duration::from_hours(24);

/// A Kinesis stream, the stream of a DynamoDB table, or a Kafka topic, together with the event
/// source mapping that delivers its records to your function.
///
/// The function gets each batch as the JSON that Lambda sends, and returns the JSON of its response
/// or an error. So you can test a service of `lambda-idempotency` or any other function.
///
/// Records with the same ordering key are in the same shard, in order. A shard delivers its next
/// batch when the previous batch is done. After an error, the batch is redelivered until it is
/// done, is too old, or has been tried too often.
///
/// ```
/// use lambda_idempotency_testing::{Sandbox, Stream, TestError};
/// use serde_json::{Value, json};
///
/// # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), TestError> {
/// let sandbox = Sandbox::builder().start().await?;
/// let mut stream = Stream::kinesis("orders", sandbox.clock())
///     .max_retry_attempts(2)
///     .bisect_on_error();
/// for order in ["o-1", "poison", "o-3"] {
///     stream.put("customer-7", &order);
/// }
/// let mut done = 0;
/// stream
///     .drain(&sandbox, async |event: Value, _| {
///         let records = event["Records"].as_array().ok_or("no records")?;
///         // The Base64 of "poison", with its quotes.
///         if records.iter().any(|record| record["kinesis"]["data"] == "InBvaXNvbiI=") {
///             return Err(TestError::from("poison"));
///         }
///         done += records.len();
///         Ok(json!({ "batchItemFailures": [] }))
///     })
///     .await;
/// assert_eq!((done, stream.discarded().len()), (2, 1));
/// # Ok(()) }
/// ```
///
/// # Edge cases
///
/// AWS does not document two details, so the test kit assumes them. If a batch was partially
/// processed, its remaining records form a new batch with a full number of retries. If the mapping
/// gives up on a batch, the records after the failing record in that batch are discarded, too.
#[derive(Clone, Debug)]
#[must_use]
pub struct Stream {
    source: Source,
    clock: ManualClock,
    settings: Settings,
    shards: Vec<Shard>,
    /// The number of records so far.
    written: u64,
    /// The number of batches so far.
    delivered: u64,
    discarded: Vec<Value>,
    /// The items of the table, by their ordering key.
    items: BTreeMap<String, Value>,
}

/// The settings of the mapping.
#[derive(Clone, Copy, Debug)]
struct Settings {
    batch_size: usize,
    max_retry_attempts: Option<u32>,
    max_record_age: Duration,
    bisects: bool,
    responds_in_part: bool,
}

/// A batch of one shard, on its way to the function.
#[derive(Clone, Debug)]
#[must_use = "its shard waits until the batch is finished"]
pub struct StreamBatch {
    number: u64,
    shard: usize,
    records: Range<usize>,
    event: Value,
    /// How often the batch may be delivered, which is the limit of its first record.
    pub(crate) max_deliveries: u32,
}

impl StreamBatch {
    /// Returns the event for the function.
    pub fn event(&self) -> &Value {
        &self.event
    }

    /// Returns an id for each record of the batch, made of its shard and its position in that
    /// shard.
    pub(crate) fn positions(&self) -> impl Iterator<Item = String> {
        self.records
            .clone()
            .map(|at| format!("{}:{at}", self.shard))
    }

    /// Returns the shard number.
    pub fn shard(&self) -> usize {
        self.shard
    }
}

impl Stream {
    /// Creates a Kinesis stream with one shard, and an event source mapping with Lambda's defaults.
    ///
    /// # Edge cases
    ///
    /// Each new stream starts at the same sequence number. If you create two streams with the same
    /// name, their records get the same ids, and the crate treats them as duplicates.
    pub fn kinesis(name: &str, clock: &ManualClock) -> Self {
        Self::new(Source::Kinesis(name.to_owned()), clock)
    }

    /// Creates the stream of a DynamoDB table with one shard, and an event source mapping with
    /// Lambda's defaults. The stream has new and old images, and the table has the partition key
    /// `id`.
    pub fn dynamodb(table: &str, clock: &ManualClock) -> Self {
        Self::new(Source::DynamoDb(table.to_owned()), clock)
    }

    /// Creates a Kafka topic with one partition, and an event source mapping with Lambda's
    /// defaults. A partition is a shard that neither splits nor merges. Each batch has records of
    /// one partition. Unlike in Kafka, no two partitions share an offset.
    pub fn kafka(topic: &str, clock: &ManualClock) -> Self {
        Self::new(Source::Kafka(topic.to_owned()), clock)
    }

    fn new(source: Source, clock: &ManualClock) -> Self {
        Self {
            source,
            clock: clock.clone(),
            settings: Settings {
                batch_size: 100,
                max_retry_attempts: None,
                max_record_age: RETENTION,
                bisects: false,
                responds_in_part: false,
            },
            shards: Shard::among(1),
            written: 0,
            delivered: 0,
            discarded: Vec::new(),
            items: BTreeMap::new(),
        }
    }

    /// Sets the initial number of shards, at least 1. Pending records are spread over them.
    pub fn shards(mut self, shards: u64) -> Self {
        self.shards = shard::spread(self.shards, shards.max(1));
        self
    }

    /// Sets the maximum number of records in a batch. Default 100.
    pub fn batch_size(mut self, records: usize) -> Self {
        self.settings.batch_size = records.max(1);
        self
    }

    /// Sets the number of times that a failed batch is retried before it is discarded. Default: no
    /// limit.
    pub fn max_retry_attempts(mut self, retries: u32) -> Self {
        self.settings.max_retry_attempts = Some(retries);
        self
    }

    /// Sets the age at which a record is discarded. Default: 24 hours, the stream's retention
    /// period.
    pub fn max_record_age(mut self, age: Duration) -> Self {
        self.settings.max_record_age = age;
        self
    }

    /// Splits a batch in two after an error (`BisectBatchOnFunctionError`).
    pub fn bisect_on_error(mut self) -> Self {
        self.settings.bisects = true;
        self
    }

    /// Makes the event source mapping read partial batch responses (`ReportBatchItemFailures`). All
    /// records from the first listed record on are then redelivered, but for Kafka only the listed
    /// records. Without this setting, any response means that the whole batch is done.
    pub fn partial_responses(mut self) -> Self {
        self.settings.responds_in_part = true;
        self
    }

    /// Adds a record, and returns its sequence number, or its offset in a Kafka partition.
    ///
    /// For Kinesis and Kafka, `ordering_key` is the partition key or the record's key, and `data`
    /// is the content, written as JSON. For the stream of a table, `ordering_key` is the `id` of
    /// the item, and `data` holds its other attributes. Unlike DynamoDB, the test kit adds a record
    /// even if the put changes nothing.
    ///
    /// An item is written as by `Transaction::put`. To give it a set, binary data or a long number,
    /// pass a struct whose fields are marked as `docs/types.md` shows.
    ///
    /// # Panics
    ///
    /// If `data` cannot be written as JSON, or if it is not an object although the stream belongs
    /// to a table.
    pub fn put(&mut self, ordering_key: &str, data: &(impl Serialize + ?Sized)) -> String {
        fn written<T>(json: serde_json::Result<T>) -> T {
            json.unwrap_or_else(|error| panic!("the data can't be written as JSON: {error}"))
        }
        let change = match &self.source {
            Source::Kinesis(_) | Source::Kafka(_) => {
                record::Change::Data(written(serde_json::to_string(data)))
            }
            Source::DynamoDb(_) => {
                // If the data cannot become an item directly, convert it to JSON first. JSON
                // accepts more types, such as 128-bit integers.
                let item = to_item(data).or_else(|_| to_item(written(serde_json::to_value(data))));
                let item = item.unwrap_or_else(|error| panic!("an item is an object: {error}"));
                let mut item = written(serde_json::to_value(serde_dynamo::Item::from(item)));
                item["id"] = json!({ "S": ordering_key });
                let old = self.items.insert(ordering_key.to_owned(), item.clone());
                record::Change::Images(old, Some(item))
            }
        };
        self.add(ordering_key, change)
    }

    /// Deletes an item of the table, or a key of the Kafka topic with a tombstone. Returns the
    /// sequence number, or the offset, of that record.
    ///
    /// # Panics
    ///
    /// If the table has no such item, or if it is a Kinesis stream, which deletes nothing.
    pub fn delete(&mut self, ordering_key: &str) -> String {
        let change = match &self.source {
            Source::Kinesis(name) => {
                panic!("nothing can be deleted from the Kinesis stream {name:?}")
            }
            Source::Kafka(_) => record::Change::Tombstone,
            Source::DynamoDb(table) => match self.items.remove(ordering_key) {
                Some(old) => record::Change::Images(Some(old), None),
                None => panic!("the table {table:?} has no item {ordering_key:?} to delete"),
            },
        };
        self.add(ordering_key, change)
    }

    fn add(&mut self, ordering_key: &str, change: record::Change) -> String {
        self.written += 1;
        let shard = shard::for_key(&self.shards, ordering_key);
        let record = Record {
            ordering_key: ordering_key.to_owned(),
            sequence_number: self.source.sequence_number(self.written),
            arrived: self.clock.time(),
            change,
            max_deliveries: u32::MAX,
            is_discarded: false,
        };
        let number = record.sequence_number.clone();
        if let Some(shard) = self.shards.get_mut(shard) {
            shard.records.push(record);
        }
        number
    }

    /// Splits an open shard in two. The new shards deliver nothing until all records of the old
    /// shard are done.
    pub fn split(&mut self, shard: usize) {
        if !matches!(self.source, Source::Kafka(_)) {
            shard::split(&mut self.shards, shard);
        }
    }

    /// Merges an open shard with its open neighbor, if it has one. The new shard delivers nothing
    /// until all records of both are done.
    pub fn merge(&mut self, shard: usize) {
        if !matches!(self.source, Source::Kafka(_)) {
            shard::merge(&mut self.shards, shard);
        }
    }

    /// Returns the numbers of the shards that accept records.
    pub fn open_shards(&self) -> Vec<usize> {
        let shards = self.shards.iter().enumerate();
        let open = shards.filter(|(_, shard)| !shard.is_closed);
        open.map(|(number, _)| number).collect()
    }

    /// Returns whether every record is done or discarded.
    pub fn is_empty(&self) -> bool {
        self.shards.iter().all(Shard::is_done)
    }

    /// Returns the records that the event source mapping has given up on, as the function received
    /// them. On AWS, their batch would be reported to the on-failure destination.
    pub fn discarded(&self) -> &[Value] {
        &self.discarded
    }

    /// Starts the next batch of a shard that has none in flight. Returns `None` if there is no such
    /// record.
    ///
    /// Finish it with [`finish`](Self::finish). [`drain`](Self::drain) does both.
    pub fn next_batch(&mut self) -> Option<StreamBatch> {
        let now = self.clock.time();
        for number in 0..self.shards.len() {
            if !shard::may_deliver(&self.shards, number) {
                continue;
            }
            let Some(shard) = self.shards.get_mut(number) else {
                continue;
            };
            let too_old = shard.skip_old(now, self.settings.max_record_age);
            discard(&mut self.discarded, &self.source, number, shard, too_old);
            let Some(records) = shard.next(self.settings.batch_size) else {
                continue;
            };
            self.delivered += 1;
            shard.under_way = Some(self.delivered);
            let batch_records = shard.records.get(records.clone()).unwrap_or_default();
            return Some(StreamBatch {
                number: self.delivered,
                shard: number,
                event: self.source.batch(number, batch_records),
                max_deliveries: batch_records
                    .first()
                    .map_or(u32::MAX, |record| record.max_deliveries),
                records,
            });
        }
        None
    }

    /// Ends a batch with the function's response, or with `None` if the function failed or did not
    /// respond. Returns whether the shard has made progress, which means that some records are done
    /// or discarded.
    ///
    /// The call has no effect if another poller has [taken the shard over](Self::take_over).
    pub fn finish(&mut self, batch: &StreamBatch, response: Option<&Value>) -> bool {
        let Some(shard) = self.shards.get_mut(batch.shard) else {
            return false;
        };
        if shard.under_way != Some(batch.number) {
            return false;
        }
        shard.under_way = None;
        let Settings {
            max_retry_attempts: retries,
            bisects,
            responds_in_part,
            ..
        } = self.settings;
        let retries = retries.map(|retries| retries.min(batch.max_deliveries - 1));
        let range = batch.records.clone();
        let records = shard.records.get(range.clone()).unwrap_or_default();
        let names = records
            .iter()
            .map(|record| self.source.item_identifier(batch.shard, record));
        let verdict = match response {
            Some(response) if responds_in_part => {
                response::read(response, &names.collect::<Vec<_>>())
            }
            Some(_) => Verdict::Done,
            None => Verdict::Failed,
        };
        let is_given_up = match verdict {
            Verdict::Done => {
                shard.resume_at(range.end);
                return true;
            }
            Verdict::Listed(positions) => {
                let done = match self.source {
                    Source::Kafka(_) => shard.put_last(&range, &positions),
                    _ => positions.first().copied().unwrap_or_default(),
                };
                if done > 0 {
                    shard.comes_again(range.end);
                    shard.resume_at(range.start + done);
                    return true;
                }
                shard.failed(&range, false, retries)
            }
            Verdict::Failed => shard.failed(&range, bisects, retries),
        };
        if is_given_up {
            shard.resume_at(range.end);
            discard(&mut self.discarded, &self.source, batch.shard, shard, range);
        }
        is_given_up
    }

    /// Lets another poller take over a shard, as happens when an event source mapping scales or
    /// moves. The new poller starts up to `records_before` records before the first record that is
    /// not done.
    ///
    /// A batch that is already running continues, so two invocations may have the same records for
    /// a moment. The result of that older batch no longer affects the shard. A closed shard whose
    /// records are all done stays done.
    pub fn take_over(&mut self, shard: usize, records_before: usize) {
        // A closed shard that is done must not restart, because its child shards may already be
        // delivering.
        let has_ended = |shard: &&mut Shard| shard.is_closed && shard.is_done();
        if let Some(shard) = self.shards.get_mut(shard).filter(|shard| !has_ended(shard)) {
            shard.rewind(records_before);
        }
    }
}

fn discard(
    discarded: &mut Vec<Value>,
    source: &Source,
    number: usize,
    shard: &mut Shard,
    records: Range<usize>,
) {
    for record in shard.records.get_mut(records).unwrap_or_default() {
        record.is_discarded = true;
        discarded.push(source.event(number, record));
    }
}
