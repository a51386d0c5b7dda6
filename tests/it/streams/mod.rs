//! Streams: an event goes in, and a response or an error comes out.

mod aggregates;
mod ahead;
mod bad_input;
mod dynamodb;
mod guards;
mod items;
pub mod kafka;
mod kinesis;
mod order;
mod parked_content;
mod parking;
mod payloads;
mod redrives;
mod reports;
mod skipped;
mod time;

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use lambda_idempotency::stream::{KinesisRecord, StreamEvent, StreamResponse, StreamService};
use lambda_idempotency::{
    Clock as _, Error, Handler, HandlerError, Idempotency, Message, Source, Transaction, Update,
};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::support::{Lab, context, number};

const STREAM: &str = "arn:aws:kinesis:eu-central-1:123456789012:stream/entries";
pub const SHARD: &str = "shardId-000000000000";

/// An effect that can be counted: one more in the item with this id.
#[derive(Clone, Debug, Deserialize)]
pub struct Entry {
    id: String,
    /// The error that the handler returns.
    #[serde(default)]
    fails: Option<Failure>,
}

#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Failure {
    Now,
    Always,
}

pub fn count(table: &str, id: &str) -> Transaction {
    let item = Update::of(table).key("id", id);
    Transaction::new().write(item.add("entries :one").value(":one", 1))
}

/// Returns the handler that counts entries.
pub fn counting<S: Source>(lab: &Lab) -> impl Handler<Entry, S> {
    let table = lab.tables.accounts.clone();
    move |message: Message<Entry, S>| {
        let table = table.clone();
        async move {
            match message.body.fails {
                None => Ok(count(&table, &message.body.id)),
                Some(Failure::Now) => Err(HandlerError::from("not now")),
                Some(Failure::Always) => Err(HandlerError::permanent("never")),
            }
        }
    }
}

fn idempotency(lab: &Lab) -> Idempotency {
    lab.builder().build().unwrap()
}

fn kinesis(lab: &Lab) -> StreamService<Entry, KinesisRecord> {
    idempotency(lab).kinesis(counting(lab))
}

/// Returns the sequence number of the record with this number.
pub fn sequence(number: usize) -> String {
    format!("49590338271490256608559692538361571095921575989136{number:06}")
}

/// Returns a Kinesis record with this partition key.
pub fn record(number: usize, key: &str, body: &Value) -> Value {
    json!({
        "kinesis": {
            "kinesisSchemaVersion": "1.0",
            "partitionKey": key,
            "sequenceNumber": sequence(number),
            "data": base64(body.to_string().as_bytes()),
            "approximateArrivalTimestamp": 1_790_000_000.5,
        },
        "eventSource": "aws:kinesis",
        "eventID": format!("{SHARD}:{}", sequence(number)),
        "eventSourceARN": STREAM,
    })
}

/// Returns records with a key and an entry each.
pub fn entries(numbers: std::ops::Range<usize>) -> Vec<Value> {
    let entry = |number| record(number, &format!("k-{number}"), &json!({ "id": id(number) }));
    numbers.map(entry).collect()
}

pub fn id(number: usize) -> String {
    format!("e-{number}")
}

fn base64(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

pub fn event(records: &[Value]) -> Value {
    json!({ "Records": records })
}

/// Returns the event of a file in `events/streams`.
fn example(name: &str) -> Value {
    let path = format!("{}/events/streams/{name}.json", env!("CARGO_MANIFEST_DIR"));
    serde_json::from_str(&std::fs::read_to_string(path).unwrap()).unwrap()
}

impl Lab {
    /// Processes an event in an invocation of 30 s.
    pub async fn stream<B: Send + 'static, S: Source>(
        &self,
        service: &StreamService<B, S>,
        event: &Value,
    ) -> Result<StreamResponse, Error> {
        let event: StreamEvent = serde_json::from_str(&event.to_string()).unwrap();
        let deadline = self.clock.now() + Duration::from_secs(30);
        service.process(event, &context(deadline)).await
    }

    /// Processes an event, and returns the bytes of the response.
    async fn respond_to<B: Send + 'static, S: Source>(
        &self,
        service: &StreamService<B, S>,
        event: &Value,
    ) -> String {
        let response = self.stream(service, event).await.unwrap();
        serde_json::to_string(&response).unwrap()
    }

    /// Checks that each of these entries was counted once, and no other.
    pub async fn assert_counted(&self, ids: &[&str]) {
        let mut counted: Vec<String> = Vec::new();
        for item in self.items(&self.tables.accounts).await {
            assert_eq!(item["entries"], number(1), "{item:?}");
            counted.push(item["id"].as_s().unwrap().clone());
        }
        counted.sort();
        let mut expected = ids.to_vec();
        expected.sort_unstable();
        assert_eq!(counted, expected);
    }
}
