//! What a batch does around each of its messages, whatever their source is, and what is particular to SQS: attributes,
//! envelopes, FIFO order, triggers and the partial batch response.

mod attributes;
mod concurrency;
mod deadlines;
mod envelopes;
mod events;
mod fairness;
mod fifo;
mod keys;
mod logs;
mod preview;
mod responses;
#[cfg(all(feature = "dynamodb-streams", feature = "kafka", feature = "kinesis"))]
mod streams;
mod time;
mod triggers;

/// Returns an event of EventBridge with this id.
#[cfg(feature = "event")]
fn event_bridge(id: &str) -> String {
    let event = lambda_idempotency_testing::sqs::json(&serde_json::json!({})).event_bridge(id);
    event.body().to_owned()
}
