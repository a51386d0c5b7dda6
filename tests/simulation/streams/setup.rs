//! The setup of a seed: the stream, the settings of its mapping, the faults and their rates.

use std::ops::Range;
use std::time::Duration;

use lambda_idempotency::Claim;
use lambda_idempotency_testing::{ManualClock, Stream};

use crate::rng::Rng;
use crate::world::{MILLI, MINUTE, SECOND};

/// A mistake in the function, which the simulation has to find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Break {
    /// A record that is not done is not reported.
    Loses,
    /// A record has another key on each delivery.
    Doubles,
    /// The records behind one that is not done run as well.
    Disorders,
    /// The service does not get the order that the setup needs.
    ForgetsOrder(Order),
}

/// The records that have to take effect in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    OrderingKey,
    /// Each change of a table has a sort key of its own, and the partition key decides.
    PartitionKey,
    Batch,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    Kinesis,
    Table,
    Kafka,
}

#[derive(Clone, Debug)]
pub struct Setup {
    pub source: Source,
    pub order: Order,
    pub shards: u64,
    pub records: u64,
    pub ordering_keys: u64,
    pub batch_size: usize,
    pub retries: Option<u32>,
    pub record_age: Option<u64>,
    pub bisects: bool,
    pub responds_in_part: bool,
    pub claim: Claim,
    /// The number of ordering keys whose records run at once.
    pub concurrency: usize,
    /// The time that a commit waits for others.
    pub linger: u64,
    /// Set if records that can never be done are parked.
    pub parks: bool,
    /// The timeout of an invocation.
    pub timeout: u64,
    /// The longest time between two records.
    pub longest_gap: u64,

    /// The time at which the faults end.
    pub faults_end: u64,
    /// The number of times that another poller takes a shard over, and that the stream is resharded.
    pub takeovers: u64,
    pub reshardings: u64,
    /// The percentage of requests with a fault.
    pub request_faults: u64,
    /// The period in which the store refuses everything.
    pub outage: Option<Range<u64>>,
    /// The percentage of handler runs with a fault.
    pub handler_faults: u64,
    /// The percentage of invocations that end without a word, and of those that freeze for a while.
    pub crashes: u64,
    pub freezes: u64,
}

impl Setup {
    pub fn by(rng: &mut Rng) -> Self {
        let faults_end = rng.between(1, 10) * MINUTE;
        let records = rng.between(4, 40);
        let outage = rng.percent(25).then(|| {
            let start = rng.below(faults_end);
            start..start + rng.between(SECOND, MINUTE)
        });
        let source = rng.pick(&[Source::Kinesis, Source::Table, Source::Kafka]);
        let reshardings = rng.pick(&[0, 0, 1, 3]);
        Self {
            source,
            order: match rng.below(4) {
                0 => Order::Batch,
                1 | 2 if source == Source::Table => Order::PartitionKey,
                _ => Order::OrderingKey,
            },
            shards: rng.between(1, 3),
            records,
            ordering_keys: rng.between(1, 6),
            batch_size: rng.index(10) + 1,
            retries: rng.pick(&[None, None, None, Some(0), Some(3), Some(20)]),
            record_age: rng.pick(&[None, None, None, Some(5 * MINUTE)]),
            bisects: rng.percent(50),
            responds_in_part: rng.percent(60),
            claim: rng.pick(&[Claim::First, Claim::First, Claim::AtCommit]),
            concurrency: rng.pick(&[1, 3, 100]),
            linger: rng.pick(&[20, 20, 200]) * MILLI,
            parks: rng.percent(50),
            timeout: rng.pick(&[3, 10, 30, 60]) * SECOND,
            longest_gap: rng.pick(&[1, SECOND, faults_end / records]),
            faults_end,
            takeovers: rng.pick(&[0, 1, 5]),
            // Partitions of Kafka neither split nor merge.
            reshardings: if source == Source::Kafka {
                0
            } else {
                reshardings
            },
            request_faults: rng.pick(&[0, 5, 20, 50]),
            outage,
            handler_faults: rng.pick(&[0, 10, 40]),
            crashes: rng.pick(&[0, 10, 40]),
            freezes: rng.pick(&[0, 10, 40]),
        }
    }

    pub fn stream(&self, clock: &ManualClock) -> Stream {
        let mut stream = match self.source {
            Source::Kinesis => Stream::kinesis("orders", clock),
            Source::Table => Stream::dynamodb("orders", clock),
            Source::Kafka => Stream::kafka("orders", clock),
        };
        stream = stream.shards(self.shards).batch_size(self.batch_size);
        if let Some(retries) = self.retries {
            stream = stream.max_retry_attempts(retries);
        }
        if let Some(age) = self.record_age {
            stream = stream.max_record_age(Duration::from_micros(age));
        }
        if self.bisects {
            stream = stream.bisect_on_error();
        }
        match self.responds_in_part {
            true => stream.partial_responses(),
            false => stream,
        }
    }
}
