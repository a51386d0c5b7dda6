//! The events and the state of this simulation, and the setup of a seed.

use serde::{Deserialize, Serialize};

use super::oracle::Oracle;
use super::store::Landing;
use crate::queue::{Message, Queue, shuffle};
use crate::rng::Rng;
use crate::world::{MILLI, MINUTE, SECOND, Scene};

pub type World = crate::world::World<Versions>;
pub type Shared = crate::world::Shared<Versions>;

/// An event at a given time.
pub enum Event {
    /// A request reaches the store.
    Land(Landing),
    /// The producer sends a message.
    Arrive(usize),
    /// Lambda asks the queue for messages.
    Receive,
    /// A frozen invocation continues.
    Thaw(usize),
    /// No faults happen from here on.
    FaultsEnd,
}

/// A mistake in the function, which the simulation has to find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Break {
    /// The handler's guard also holds if the table has the message's version, as `<=` would.
    SameVersion,
    /// The response names no failed message.
    HidesFailures,
    /// The observer takes a failure with an unknown outcome for one that has written nothing.
    NoUnknown,
}

/// A message's body, which is one version of an item.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Change {
    pub id: String,
    pub version: i64,
    /// Whether the handler also adds to a counter, which makes its commit a transaction.
    pub is_counted: bool,
}

#[derive(Clone, Copy, Debug)]
pub struct Setup {
    pub is_fifo: bool,
    pub batch_size: usize,
    pub concurrency: usize,
    /// The timeout of an invocation.
    pub timeout: u64,
    /// The time for which a commit is retried. A short one leaves requests in transit.
    pub max_retry_time: u64,
    /// The longest visibility timeout while faults last. A short one lets deliveries overlap, and a
    /// long one lets a late request land before the next delivery.
    pub visibility: u64,
    /// The time at which the faults end.
    pub faults_end: u64,
    /// The percentages of requests and of handler runs with a fault.
    pub request_faults: u64,
    pub handler_faults: u64,
    /// The percentage of invocations that crash, and also the percentage that freeze for a while.
    pub interruptions: u64,
}

pub struct Versions {
    pub setup: Setup,
    pub broken: Option<Break>,
    pub queue: Queue<Change>,
    pub oracle: Oracle,
}

impl Scene for Versions {
    type Event = Event;
}

impl Versions {
    pub fn by(rng: &mut Rng, broken: Option<Break>) -> Self {
        let setup = Setup {
            is_fifo: rng.percent(35),
            batch_size: rng.index(10) + 1,
            concurrency: rng.pick(&[1, 3, 10]),
            timeout: rng.pick(&[1, 3, 30]) * SECOND,
            max_retry_time: rng.pick(&[50 * MILLI, 20 * SECOND]),
            visibility: rng.pick(&[SECOND, 30 * SECOND, 5 * MINUTE]),
            faults_end: rng.between(1, 4) * MINUTE,
            request_faults: rng.pick(&[0, 20, 50, 80]),
            handler_faults: rng.pick(&[0, 10, 40]),
            interruptions: rng.pick(&[0, 10, 40]),
        };
        Self {
            setup,
            broken,
            queue: Queue::new(setup.is_fifo, messages(setup, rng)),
            oracle: Oracle::default(),
        }
    }
}

/// Draws the messages. The producer sends some versions a second time, under a new message id. It
/// sends the versions of an item in order only to a FIFO queue, where each item is a message group.
fn messages(setup: Setup, rng: &mut Rng) -> Vec<Message<Change>> {
    let mut changes = Vec::new();
    for item in 0..rng.between(1, 3) {
        for version in (1..).take(rng.index(6) + 2) {
            changes.push(Change {
                id: format!("item{item}"),
                version,
                is_counted: rng.percent(50),
            });
        }
    }
    changes.sort_by_key(|change| change.version);
    for _ in 0..rng.index(changes.len()) {
        let original = rng.index(changes.len());
        let later = original + 1 + rng.index(changes.len() - original);
        changes.insert(later, changes[original].clone());
    }
    if !setup.is_fifo && rng.percent(50) {
        shuffle(&mut changes, rng);
    }
    let longest_gap = rng.pick(&[1, SECOND, setup.faults_end / changes.len() as u64]);
    let mut arrives = 0;
    let message = |(number, change): (usize, Change)| {
        arrives += rng.below(longest_gap);
        let group = change.id.clone();
        Message::new(format!("m{number}"), change, group, arrives)
    };
    changes.into_iter().enumerate().map(message).collect()
}
