//! Event source mappings, and the queues and streams that they read.

use super::{Read, Unread};

/// An event source mapping.
#[derive(Clone, Debug)]
pub struct Mapping {
    /// The id of the mapping, or its logical id.
    pub name: String,
    /// The queue or stream that it reads.
    pub source: Source,
    /// Whether the mapping is enabled.
    pub is_enabled: Read<bool>,
    /// Whether Lambda reads the list of failures in a response.
    pub reports_failures: Read<bool>,
    /// If the function's variable [`NAMED_QUEUES`](Self::NAMED_QUEUES) lacks the mapping's queue,
    /// the value that would name that queue, too.
    pub missing_name: Read<Option<String>>,
    /// The largest number of messages in an invocation.
    pub batch_size: Read<u64>,
    /// The batching window in seconds.
    pub window: Read<Option<u64>>,
    /// The largest number of concurrent invocations.
    pub maximum_concurrency: Read<Option<u64>>,
    /// The provisioned pollers.
    pub pollers: Read<Option<Pollers>>,
    /// Whether the mapping has `FilterCriteria`.
    pub has_filter: bool,
    /// Another enabled reader of the same queue that has a different filter.
    pub rival: Read<Option<String>>,
    /// Another enabled reader of the same queue that has a different idempotency table.
    pub rival_by_table: Read<Option<String>>,
    /// The settings of streams.
    pub stream: StreamSettings,
}

impl Mapping {
    /// The environment variable with the ARNs of the queues whose mappings report failures,
    /// separated by commas. The library rejects a batch from any other queue.
    pub const NAMED_QUEUES: &str = "QUEUES_WITH_REPORT_BATCH_ITEM_FAILURES";

    /// Returns the batch size of a mapping that sets none.
    pub fn default_batch(is_queue: bool) -> u64 {
        if is_queue { 10 } else { 100 }
    }
}

/// The numbers of a mapping's provisioned pollers.
#[derive(Clone, Copy, Debug)]
pub struct Pollers {
    pub(crate) minimum: Option<u64>,
    pub(crate) maximum: u64,
}

impl Pollers {
    /// Returns the pollers, if one of the numbers is set. The maximum is 200 by default.
    pub fn new(minimum: Option<u64>, maximum: Option<u64>) -> Option<Self> {
        minimum.or(maximum).map(|_| Self {
            minimum,
            maximum: maximum.unwrap_or(200),
        })
    }
}

/// The source of a mapping's messages.
#[derive(Clone, Debug)]
pub enum Source {
    /// An SQS queue.
    Queue(Box<Queue>),
    /// A Kinesis or DynamoDB stream.
    Stream(Stream),
    /// A Kafka topic, by its name.
    Kafka(String),
    /// Something that the library does not read, such as a queue of Amazon MQ.
    Other(String),
}

impl Source {
    /// Returns the name of the queue or stream.
    pub fn name(&self) -> &str {
        match self {
            Self::Queue(queue) => &queue.name,
            Self::Stream(Stream { name, .. }) | Self::Kafka(name) | Self::Other(name) => name,
        }
    }
}

/// The settings of a mapping that reads a stream or a topic.
#[derive(Clone, Debug)]
pub struct StreamSettings {
    /// The number of retries after which Lambda gives up a batch.
    pub retries: Read<Option<u64>>,
    /// The age in seconds at which Lambda gives up a record.
    pub maximum_age: Read<Option<u64>>,
    /// Whether the mapping has an on-failure destination, which gets the position of each batch
    /// that Lambda gives up.
    pub has_destination: Read<bool>,
    /// Whether a failing batch is halved.
    pub bisects: Read<bool>,
    /// Whether the mapping has a tumbling window.
    pub has_tumbling_window: Read<bool>,
    /// Whether the consumers of a Kafka topic share its partitions.
    pub is_shared: Read<bool>,
}

/// A Kinesis or DynamoDB stream. A field is `None` if it is never read from this kind of input (a
/// template or an account).
#[derive(Clone, Debug)]
pub struct Stream {
    /// The name of the stream or its table, or its logical id.
    pub name: String,
    /// The seconds for which it keeps its data.
    pub retention: Option<Read<u64>>,
    /// The view type of a table's stream.
    pub view: Option<Read<String>>,
    /// Whether this is the stream of the function's own idempotency table. Also `None` if the
    /// function keeps no records.
    pub reads_own_table: Option<Read<bool>>,
}

impl Stream {
    /// The retention of every DynamoDB stream, and of Kinesis by default.
    pub const DEFAULT_RETENTION: u64 = 24 * 60 * 60;
}

/// An SQS queue. Times are in seconds.
#[derive(Clone, Debug)]
pub struct Queue {
    /// The name of the queue, or its logical id.
    pub name: String,
    /// The account of a deployed queue.
    pub owner: Option<String>,
    /// Whether it is a FIFO queue.
    pub is_fifo: Read<bool>,
    /// The time for which a received message stays hidden.
    pub visibility: Read<u64>,
    /// The time for which a message is kept.
    pub retention: Read<u64>,
    /// The redrive policy, if the queue has one.
    pub redrive: Read<Option<Redrive>>,
}

impl Queue {
    /// The visibility timeout by default.
    pub const DEFAULT_VISIBILITY: u64 = 30;
    /// The retention by default: 4 days.
    pub const DEFAULT_RETENTION: u64 = 4 * 24 * 60 * 60;
    pub(crate) const MAX_RETENTION: u64 = 14 * 24 * 60 * 60;

    /// Returns a queue of which only the name is known.
    pub fn unread(name: String, why: &Unread) -> Self {
        Self {
            is_fifo: name
                .ends_with(".fifo")
                .then_some(true)
                .ok_or_else(|| why.clone()),
            name,
            owner: None,
            visibility: Err(why.clone()),
            retention: Err(why.clone()),
            redrive: Err(why.clone()),
        }
    }
}

/// The redrive policy of a queue.
#[derive(Clone, Debug)]
pub struct Redrive {
    /// The ARN of the dead-letter queue, or its logical id.
    pub target: String,
    /// The `maxReceiveCount`, after which a message moves to the dead-letter queue.
    pub receives: Read<u64>,
    /// The dead-letter queue.
    pub dead_letters: Read<Box<Queue>>,
    /// Why the dead-letter queue may not exist.
    pub uncertainty: Option<Unread>,
    /// Whether an alarm watches the dead-letter queue. `None` if alarms were not read.
    pub has_alarm: Option<Read<bool>>,
}

impl Redrive {
    /// The `maxReceiveCount` by default.
    pub const DEFAULT_RECEIVES: u64 = 10;

    /// Returns why a dead-letter queue can't be checked if the function `reader` reads it without
    /// the crate.
    pub fn emptied_by(reader: &str) -> Unread {
        Unread(format!(
            "{reader} reads the dead-letter queue, so Lambda deletes its messages: they are lost unless that reader keeps them"
        ))
    }
}
