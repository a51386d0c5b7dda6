//! The function behind the mapping: the service for the kind of the stream, and a handler that fails now and then.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use lambda_idempotency::stream::{
    Change, DynamoDbRecord, KafkaRecord, KinesisRecord, StreamService,
};
use lambda_idempotency::{Handler, HandlerError, Idempotency, Message, Source, Transaction};
use lambda_runtime::Context;
use serde_json::{Value, json};

use super::oracle::{PARKED, effect, records};
use super::scene::Shared;
use super::setup::{self, Break, Order, Setup};
use crate::clock::sleep;
use crate::world::{MILLI, SECOND, lock};

/// Processes an event, and returns the response, or `None` for an error.
pub async fn function(
    shared: Shared,
    idempotency: Idempotency,
    mut event: Value,
    context: Context,
) -> Option<Value> {
    let (setup, broken) = {
        let world = lock(&shared);
        (world.setup.clone(), world.broken)
    };
    match setup.source {
        setup::Source::Kinesis => {
            let number = |record: &KinesisRecord| record.sequence_number().map(str::to_owned);
            let handler = handler::<Value, _>(shared, number);
            let service = options(idempotency.kinesis(handler), &setup, broken);
            process(service, broken, event, &context).await
        }
        setup::Source::Table => {
            let number = |record: &DynamoDbRecord| record.sequence_number().map(str::to_owned);
            let handler = handler::<Change<Value>, _>(shared, number);
            let mut service = options(idempotency.dynamodb_stream(handler), &setup, broken);
            if setup.order != Order::OrderingKey {
                add_sort_keys(&mut event);
            }
            if asks_for(Order::PartitionKey, &setup, broken) {
                service = service.order_by("id");
            }
            process(service, broken, event, &context).await
        }
        setup::Source::Kafka => {
            let number = |record: &KafkaRecord| record.offset().map(|offset| offset.to_string());
            let handler = handler::<Value, _>(shared, number);
            let service = options(idempotency.kafka(handler), &setup, broken);
            process(service, broken, event, &context).await
        }
    }
}

fn asks_for(order: Order, setup: &Setup, broken: Option<Break>) -> bool {
    setup.order == order && broken != Some(Break::ForgetsOrder(order))
}

/// Makes each change one of another item under the same partition key.
fn add_sort_keys(event: &mut Value) {
    for record in event["Records"].as_array_mut().unwrap() {
        let change = &mut record["dynamodb"];
        change["Keys"]["at"] = json!({ "S": change["SequenceNumber"] });
    }
}

fn options<B, S>(
    service: StreamService<B, S>,
    setup: &Setup,
    broken: Option<Break>,
) -> StreamService<B, S> {
    let mut service = service
        .concurrency(setup.concurrency)
        .linger(Duration::from_micros(setup.linger));
    if setup.responds_in_part {
        service = service.partial_responses();
    }
    if asks_for(Order::Batch, setup, broken) {
        service = service.in_order();
    }
    if setup.parks {
        service = service.park_permanent(PARKED);
    }
    if broken == Some(Break::Doubles) {
        static DELIVERIES: AtomicU64 = AtomicU64::new(0);
        let new_key = |_: &B| DELIVERIES.fetch_add(1, Ordering::Relaxed).to_string();
        service = service.key_by(new_key).without_fingerprint();
    }
    service
}

async fn process<B, S>(
    service: StreamService<B, S>,
    broken: Option<Break>,
    event: Value,
    context: &Context,
) -> Option<Value>
where
    B: Send + 'static,
    S: Source,
{
    let whole = async |event: &Value| {
        let event =
            serde_json::from_str::<lambda_idempotency::stream::StreamEvent>(&event.to_string());
        let response = service.process(event.unwrap(), context).await.ok()?;
        Some(serde_json::to_value(response).unwrap())
    };
    match broken {
        Some(Break::Loses) => whole(&event)
            .await
            .or(Some(Value::Null))
            .map(|_| Value::Null),
        // Each record is a batch of its own, and the next one starts whatever became of it.
        Some(Break::Disorders) => {
            let mut all_are_done = true;
            for record in records(&event) {
                let response = whole(&alone(&event, record)).await;
                all_are_done &= response == Some(json!({ "batchItemFailures": [] }));
            }
            all_are_done.then_some(Value::Null)
        }
        _ => whole(&event).await,
    }
}

/// Returns the event with this record only.
fn alone(event: &Value, record: &Value) -> Value {
    let mut event = event.clone();
    let alone = json!([record]);
    match event.get_mut("records").and_then(Value::as_object_mut) {
        Some(partitions) => partitions
            .values_mut()
            .for_each(|records| *records = alone.clone()),
        None => event["Records"] = alone,
    }
    event
}

/// Returns a handler of records whose sequence number this function finds.
fn handler<B: Send + 'static, S: Source>(
    shared: Shared,
    number: fn(&S) -> Option<String>,
) -> impl Handler<B, S> {
    move |message: Message<B, S>| {
        let (shared, number) = (shared.clone(), number(message.source()).unwrap());
        async move { handle(&shared, &number).await }
    }
}

enum Act {
    Returns,
    Fails,
    FailsForGood,
}

async fn handle(shared: &Shared, number: &str) -> Result<Transaction, HandlerError> {
    let (act, time) = {
        let mut world = lock(shared);
        world.counts.add("records", "runs of handlers");
        let chance = if world.faults_ended {
            0
        } else {
            world.setup.handler_faults
        };
        let (act, longest) = match world.rng.percent(chance).then(|| world.rng.below(4)) {
            Some(0) => (Act::Fails, 100 * MILLI),
            Some(1) => (Act::FailsForGood, 100 * MILLI),
            Some(_) => (Act::Returns, 20 * SECOND),
            None => (Act::Returns, 100 * MILLI),
        };
        (act, world.rng.below(longest))
    };
    sleep(shared, time).await;
    match act {
        Act::Returns => Ok(Transaction::new().write(effect(number))),
        Act::Fails => Err("simulated".into()),
        Act::FailsForGood => Err(HandlerError::permanent("simulated")),
    }
}
