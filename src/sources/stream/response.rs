//! Builds the response to a stream's batch. With partial responses, it names the records from which
//! Lambda has to continue. Without them, any unfinished record fails the invocation.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::error::{Error, ErrorKind};

/// A record's partition and its position in it, as the response needs them.
#[derive(Clone)]
pub(super) struct StreamPosition {
    /// The index of the record's Kafka partition within the event. An event of another source has
    /// only one shard.
    pub(super) partition: usize,
    /// The sequence number or offset that identifies the record to Lambda, if it could be read.
    pub(super) item: Option<ItemIdentifier>,
}

/// Where the messages of a batch are in their stream. The parts of an aggregate share one entry.
pub(super) struct Places {
    /// The place of each record, by the position of its first message in the batch.
    by_position: BTreeMap<usize, StreamPosition>,
    pub(super) messages: usize,
}

impl Places {
    /// Takes the place of each record, and the number of its messages.
    pub(super) fn new(records: impl Iterator<Item = (StreamPosition, usize)>) -> Self {
        let mut by_position = BTreeMap::new();
        let mut messages = 0;
        for (place, count) in records {
            by_position.insert(messages, place);
            messages += count;
        }
        Self {
            by_position,
            messages,
        }
    }

    fn get(&self, position: usize) -> Option<&StreamPosition> {
        let (_, place) = self.by_position.range(..=position).next_back()?;
        Some(place)
    }
}

/// The response that a [`StreamService`](super::StreamService) sends to Lambda.
///
/// It is empty if all stream records are completed. It lists failed records (a partial batch
/// response) only if you have set [`partial_responses`](super::StreamService::partial_responses).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct StreamResponse {
    #[serde(rename = "batchItemFailures")]
    failures: Vec<ItemFailure>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct ItemFailure {
    #[serde(rename = "itemIdentifier")]
    item: ItemIdentifier,
}

/// Identifies a stream record in a [`StreamResponse`]. Lambda redelivers that record and all later
/// records of its shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
#[non_exhaustive]
pub enum ItemIdentifier {
    /// The sequence number of a Kinesis or DynamoDB stream record.
    SequenceNumber(String),
    /// The offset of a Kafka record.
    #[non_exhaustive]
    Offset {
        /// The topic and the partition number, such as `orders-0`.
        partition: String,
        /// The offset in that partition.
        offset: u64,
    },
}

impl StreamResponse {
    /// Returns the stream records that Lambda must redeliver. For Kinesis and DynamoDB, that is the
    /// first record that was not completed. For Kafka, it is every such record.
    pub fn item_identifiers(&self) -> impl Iterator<Item = &ItemIdentifier> {
        self.failures.iter().map(|failure| &failure.item)
    }

    /// Builds a partial response. It names the first unfinished record of a shard, or every
    /// unfinished record of Kafka. The keys of `undone` are the positions of the unfinished messages
    /// in the batch.
    ///
    /// Lambda uses the lowest position as its checkpoint, and delivers everything from there again.
    /// Later records that are completed will be duplicates. For Kafka, AWS promises to retry only
    /// the records that are named.
    pub(super) fn partial(
        undone: &BTreeMap<usize, Option<String>>,
        places: &Places,
    ) -> Result<Self, Error> {
        let mut partitions = BTreeSet::new();
        let places = undone.keys().filter_map(|position| places.get(*position));
        let named = places.filter(|place| {
            partitions.insert(place.partition)
                || matches!(place.item, Some(ItemIdentifier::Offset { .. }))
        });
        let items: Option<Vec<ItemIdentifier>> = named.map(|place| place.item.clone()).collect();
        let Some(items) = items else {
            return Err(Error::new(
                ErrorKind::Event,
                "a stream record that is not done has no readable sequence number or offset, so \
                 the response can't tell Lambda where to continue. Lambda delivers the whole batch \
                 again, and the completed records will be duplicates",
            ));
        };
        let failures = items.into_iter().map(|item| ItemFailure { item });
        Ok(Self {
            failures: failures.collect(),
        })
    }

    /// Returns an empty response if all records are done, and otherwise an error, so that Lambda
    /// delivers the whole batch again.
    pub(super) fn whole(
        undone: &BTreeMap<usize, Option<String>>,
        records: usize,
    ) -> Result<Self, Error> {
        let Some((position, id)) = undone.first_key_value() else {
            return Ok(Self::default());
        };
        let id = id.as_deref().unwrap_or("without a readable id");
        Err(Error::new(
            ErrorKind::Undone,
            format!(
                "{} of {records} records are not done, the first of them at position {position} of \
                 the batch ({id}); the log has the reason for each. Lambda delivers the whole \
                 batch again, and the completed records will be duplicates. \
                 More: docs/streams.md#if-a-stream-record-fails",
                undone.len()
            ),
        ))
    }
}
