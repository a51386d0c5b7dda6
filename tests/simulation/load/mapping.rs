//! The backlog, and the event source mapping that hands it out in batches.

use lambda_idempotency::SqsBatch;
#[cfg(feature = "kinesis")]
use lambda_idempotency::stream::StreamEvent;
#[cfg(feature = "kinesis")]
use lambda_idempotency_testing::{ManualClock, Stream, StreamBatch};
use serde::{Deserialize, Serialize};

use super::scene::{Event, World};
use super::setup::{MAX_RECEIVE_COUNT, Setup, Source, VISIBILITY_TIMEOUT, Way};
use crate::queue::{Delivery, Message, Queue};

/// The id of the item on which the messages meet.
pub const BUSY: &str = "busy";

/// A message's body.
#[derive(Deserialize, Serialize)]
pub struct Sale {
    pub number: usize,
    /// The id of the counter that it raises, unless it is an order of several articles.
    pub item: String,
}

impl Sale {
    /// Returns the ids of the counters that the message raises. An order has three of 20 articles.
    pub fn counters(&self, way: Way) -> Vec<String> {
        if !matches!(way, Way::RunForEachLine | Way::RunForAllLines) {
            return vec![self.item.clone()];
        }
        let articles = (0..20).map(|article| format!("article {article}"));
        fastrand::Rng::with_seed(self.number as u64).choose_multiple(articles, 3)
    }
}

pub fn backlog(setup: Setup) -> impl Iterator<Item = Sale> {
    (0..setup.messages).map(move |number| Sale {
        number,
        item: match setup.has_bystanders && number % 2 == 1 {
            true => format!("of {number}"),
            false => BUSY.to_owned(),
        },
    })
}

pub enum Mapping {
    Queue(Queue<Sale>),
    #[cfg(feature = "kinesis")]
    Kinesis(Stream),
}

/// What the function gets.
pub enum Payload {
    Sqs(SqsBatch),
    #[cfg(feature = "kinesis")]
    Kinesis(StreamEvent),
}

/// What the mapping keeps of a batch until its invocation has ended.
pub enum Batch {
    /// The messages, and the time at which the queue shows them again.
    Sqs(Vec<Delivery>, u64),
    #[cfg(feature = "kinesis")]
    Kinesis(StreamBatch),
}

impl Mapping {
    pub fn new(setup: Setup) -> Self {
        #[cfg(feature = "kinesis")]
        if setup.source == Source::Kinesis {
            let stream = Stream::kinesis("sales", &ManualClock::new());
            let mut stream = stream
                .shards(setup.invocations as u64)
                .batch_size(setup.batch_size);
            for sale in backlog(setup) {
                stream.put(&sale.number.to_string(), &sale);
            }
            return Self::Kinesis(stream);
        }
        let message = |sale: Sale| Message::new(sale.number.to_string(), sale, BUSY.to_owned(), 0);
        let is_fifo = setup.source == Source::FifoQueue;
        let mut queue = Queue::new(is_fifo, backlog(setup).map(message).collect());
        (0..setup.messages).for_each(|message| queue.send(message));
        Self::Queue(queue)
    }

    /// Returns whether the message with this number is a dead letter.
    pub fn is_dead(&self, number: usize) -> bool {
        matches!(self, Self::Queue(queue) if queue.is_dead(number))
    }
}

pub fn next_batch(world: &mut World) -> Option<(Batch, Payload)> {
    let (now, most) = (world.now, world.setup.batch_size);
    match &mut world.scene.mapping {
        Mapping::Queue(queue) => {
            let visible_from = now + VISIBILITY_TIMEOUT;
            let deliveries = queue.receive(now, most, visible_from, &mut world.rng, false);
            deliveries.first()?;
            let payload = Payload::Sqs(queue.batch(&deliveries));
            Some((Batch::Sqs(deliveries, visible_from), payload))
        }
        #[cfg(feature = "kinesis")]
        Mapping::Kinesis(stream) => {
            let batch = stream.next_batch()?;
            let event = serde_json::from_str(&batch.event().to_string()).unwrap();
            Some((Batch::Kinesis(batch), Payload::Kinesis(event)))
        }
    }
}

/// Deletes the messages that are done, and counts the others. `failed` is `None` after an error.
pub fn finish(world: &mut World, batch: Batch, failed: Option<Vec<String>>) {
    let (now, counts) = (world.now, &mut world.counts);
    counts.add_many("batches", "failed", u64::from(failed.is_none()));
    match (&mut world.scene.mapping, batch) {
        (Mapping::Queue(queue), Batch::Sqs(deliveries, visible_from)) => {
            for delivery in &deliveries {
                if failed
                    .as_ref()
                    .is_some_and(|failed| !failed.contains(&delivery.id))
                {
                    queue.delete(delivery, now);
                    continue;
                }
                let is_bystander = queue.messages[delivery.message].body.item != BUSY;
                counts.add_many("bystanders", "failed", u64::from(is_bystander));
                if delivery.receive == MAX_RECEIVE_COUNT {
                    queue.bury(delivery.message);
                    counts.add("messages", "dead letters");
                    counts.add_many("bystanders", "dead letters", u64::from(is_bystander));
                } else {
                    counts.add("messages", "redeliveries");
                }
            }
            world.at(visible_from, Event::Poll);
        }
        #[cfg(feature = "kinesis")]
        (Mapping::Kinesis(stream), Batch::Kinesis(batch)) => {
            stream.finish(&batch, failed.map(|_| serde_json::Value::Null).as_ref());
        }
        #[cfg(feature = "kinesis")]
        _ => unreachable!("a batch comes from its own mapping"),
    }
    world.in_time(0, Event::Poll);
}
