//! What a batch does around each of its messages, whatever their source is.

mod events;
mod keys;
mod logs;
#[cfg(all(feature = "dynamodb-streams", feature = "kafka", feature = "kinesis"))]
mod streams;
mod time;

/// Returns an event of EventBridge with this id.
#[cfg(feature = "event")]
fn event_bridge(id: &str) -> String {
    let event = lambda_idempotency_testing::sqs::json(&serde_json::json!({})).event_bridge(id);
    event.body().to_owned()
}
