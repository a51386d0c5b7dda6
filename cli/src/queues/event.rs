//! Converts received messages into the event that Lambda would deliver, so that the crate reads
//! them exactly as it does in the function.

use aws_sdk_sqs::types::Message;
use lambda_idempotency::SqsBatch;
pub(super) use lambda_idempotency::internal::to_lambda_record as record;
use serde_json::{Value, json};

use crate::failure::Failure;

/// Makes the event of a batch of messages from the queue with this ARN.
pub(super) fn batch(messages: &[Message], arn: &str) -> Result<SqsBatch, Failure> {
    let records: Vec<Value> = messages
        .iter()
        .map(|message| record(message, arn))
        .collect();
    let event = json!({ "Records": records }).to_string();
    serde_json::from_str(&event)
        .map_err(|error| Failure::new(format!("can't read messages: {error}")))
}
