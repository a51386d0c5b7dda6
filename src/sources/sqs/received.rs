//! Converts a message that `ReceiveMessage` has returned into the record that Lambda would deliver,
//! so that the crate reads it exactly as it does in a function.

use aws_sdk_sqs::types::Message;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Map, Value, json};

/// Returns the record for a message from the queue with this ARN.
pub fn to_lambda_record(message: &Message, arn: &str) -> Value {
    let attributes = message.attributes.iter().flatten();
    let attributes: Map<String, Value> = attributes
        .map(|(name, value)| (name.as_str().to_owned(), value.as_str().into()))
        .collect();
    let message_attributes = message.message_attributes.iter().flatten();
    let message_attributes: Map<String, Value> = message_attributes
        .map(|(name, value)| {
            let binary = value.binary_value.as_ref();
            let binary = binary.map(|bytes| BASE64_STANDARD.encode(bytes));
            let attribute = json!({
                "dataType": value.data_type,
                "stringValue": value.string_value,
                "binaryValue": binary,
            });
            (name.clone(), attribute)
        })
        .collect();
    json!({
        "messageId": message.message_id,
        "receiptHandle": message.receipt_handle,
        "body": message.body,
        "attributes": attributes,
        "messageAttributes": message_attributes,
        "eventSource": "aws:sqs",
        "eventSourceARN": arn,
    })
}
