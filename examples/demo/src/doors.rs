//! `cargo run -- kinesis` and others: an event of another source than SQS, delivered twice.

use std::fmt::Write as _;
use std::time::{Duration, SystemTime};

use anyhow::Context as _;
use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::Select;
use lambda_idempotency::stream::StreamEvent;
use lambda_idempotency::{
    DynamoDbStore, EventJson, HandlerError, Idempotency, Message, Source, Transaction,
};
use lambda_idempotency_testing::{Reports, sqs};
use serde_json::{Value, json};

use crate::args::Door;
use crate::store::Store;
use crate::tables;

const TIME: Duration = Duration::from_secs(30);

/// Delivers the sample event of a door twice, and prints the outcome of each record.
pub(crate) async fn deliver_twice(door: Door) -> anyhow::Result<()> {
    let file = sample(door);
    let path = format!("{}/../../{file}", env!("CARGO_MANIFEST_DIR"));
    let event = std::fs::read_to_string(path).with_context(|| {
        format!("{file} can't be read; run the demo in a clone of the repository")
    })?;
    let store = Store::open(None).await?;
    tables::create_all(store.client()).await?;
    let reports = Reports::default();
    let records = DynamoDbStore::new(store.client().clone(), tables::IDEMPOTENCY);
    let idempotency = Idempotency::builder(records)
        .consumer("demo")
        .observer(reports.clone())
        .build()?;
    let mut text = format!("{file}, on {}:\n", store.place());
    for delivery in ["first", "second"] {
        let response = respond(&idempotency, door, &event).await?;
        let items = count(store.client()).await?;
        writeln!(
            text,
            "\n{delivery} delivery: response {response}, items in the table: {items}"
        )?;
        let mut reports = reports.take();
        reports.sort_by_key(|report| report.position);
        for report in reports {
            let id = report.message_id.unwrap_or_default();
            writeln!(text, "  {:10} {id}", report.outcome.as_str())?;
        }
    }
    print!("{text}");
    store.close().await;
    Ok(())
}

/// Returns the file of a door's event in the repository. A package can't include it.
fn sample(door: Door) -> &'static str {
    match door {
        Door::Kinesis => "events/streams/kinesis.json",
        Door::DynamodbStream => "events/streams/dynamodb.json",
        Door::Kafka => "events/streams/kafka.json",
        Door::Event | Door::Http => "events/single/event-bridge.json",
    }
}

/// Runs the event through the service of its door, as Lambda would, and returns the response.
async fn respond(idempotency: &Idempotency, door: Door, event: &str) -> anyhow::Result<Value> {
    let context = sqs::context(SystemTime::now() + TIME);
    macro_rules! process {
        ($event:ty, $service:expr) => {
            serde_json::to_value(
                $service
                    .process(serde_json::from_str::<$event>(event)?, &context)
                    .await?,
            )?
        };
    }
    Ok(match door {
        Door::Kinesis => process!(StreamEvent, idempotency.kinesis(put_item::<Value, _>)),
        Door::DynamodbStream => process!(
            StreamEvent,
            idempotency.dynamodb_stream::<Value, _>(put_item)
        ),
        Door::Kafka => process!(StreamEvent, idempotency.kafka(put_item::<Value, _>)),
        Door::Event | Door::Http => process!(EventJson, idempotency.event(put_item::<Value, _>)),
    })
}

/// Puts an item for each record, so that effects can be counted.
async fn put_item<B, S: Source>(message: Message<B, S>) -> Result<Transaction, HandlerError> {
    let item = json!({ "id": message.downstream_key("item") });
    Ok(Transaction::new().put(tables::PAYMENTS, item))
}

async fn count(client: &Client) -> anyhow::Result<i32> {
    let table = client.scan().table_name(tables::PAYMENTS);
    Ok(table.select(Select::Count).send().await?.count())
}
