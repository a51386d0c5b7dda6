//! The function: a handler that adds 1 to an item, behind the service that the manual shows for it.

use std::sync::Arc;
use std::time::Duration;

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::{
    Claim, Handler, HandlerError, Idempotency, Message, Snapshot, Transaction, Update,
};
use lambda_idempotency_testing::memory::ExchangeStore;
use lambda_idempotency_testing::sqs;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::mapping::{Payload, Sale};
use super::scene::Shared;
use super::setup::{TIMEOUT, Way};
use super::store::{SimStore, one_way};
use crate::clock::{SimClock, shown, sleep};
use crate::world::lock;

pub const COUNTERS: &str = "counters";
const SALES: &str = "sales";

/// Processes a batch, and returns the ids of the messages that have failed. An error is `None`.
pub async fn invoke(shared: Shared, payload: Payload) -> Option<Vec<String>> {
    let (way, now) = {
        let world = lock(&shared);
        (world.setup.way, world.now)
    };
    let context = sqs::context(shown(now + TIMEOUT, 0));
    let clock = SimClock {
        shared: shared.clone(),
        skew: 0,
    };
    let idempotency = Idempotency::builder(ExchangeStore(SimStore(shared.clone())))
        .consumer("sim")
        .clock(clock)
        .key_attributes(SALES, ["id"])
        .claim(match way {
            Way::Snapshot | Way::Add => Claim::First,
            Way::Sum => Claim::AtCommit,
        });
    let (idempotency, running) = (idempotency.build().unwrap(), Arc::new(()));
    let handler = Counting { shared, running };
    match payload {
        Payload::Sqs(batch) => {
            let mut service = idempotency.sqs(handler);
            if way == Way::Sum {
                service = service.concurrency(100).group(Duration::from_millis(20));
            }
            let response = service.process(batch, &context).await.ok()?;
            let failures = response.batch_item_failures.into_iter();
            Some(failures.map(|failure| failure.item_identifier).collect())
        }
        #[cfg(feature = "kinesis")]
        Payload::Kinesis(event) => {
            let service = idempotency.kinesis(handler);
            service.process(event, &context).await.ok()?;
            Some(Vec::new())
        }
    }
}

#[derive(Deserialize, Serialize)]
struct Counter {
    count: u64,
}

/// The handler of one invocation.
struct Counting {
    shared: Shared,
    /// Each running handler has a clone.
    running: Arc<()>,
}

impl<S: Send> Handler<Sale, S> for Counting {
    type Output = Transaction;

    async fn handle(&self, message: Message<Sale, S>) -> Result<Transaction, HandlerError> {
        let (shared, Sale { number, item }) = (&self.shared, message.body);
        let running = Arc::clone(&self.running);
        let setup = {
            let mut world = lock(shared);
            world.most_handlers = world.most_handlers.max(Arc::strong_count(&running) - 1);
            world.setup
        };
        let update = Update::of(COUNTERS).key("id", &item);
        let mut transaction = Transaction::new().write(match setup.way {
            Way::Snapshot => {
                let (counter, snapshot) = self.read(&item).await;
                let count = counter.map_or(0, |counter| counter.count) + 1;
                snapshot.save(&Counter { count })
            }
            Way::Add => update.add("count :one").value(":one", 1).into(),
            Way::Sum => update.increment("count", 1).into(),
        });
        if setup.has_own_items {
            transaction = transaction.put(SALES, json!({ "id": number.to_string() }));
        }
        sleep(shared, setup.handler_time).await;
        Ok(transaction)
    }
}

impl Counting {
    async fn read(&self, id: &str) -> (Option<Counter>, Snapshot<Counter>) {
        let travel = || {
            let time = one_way(&mut lock(&self.shared));
            sleep(&self.shared, time)
        };
        travel().await;
        let stored = lock(&self.shared).memory.item(COUNTERS, id).cloned();
        travel().await;
        let key = [("id", AttributeValue::S(id.to_owned()))];
        Snapshot::of(COUNTERS, key, stored).unwrap()
    }
}
