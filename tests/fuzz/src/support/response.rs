//! The response to a batch.

use aws_lambda_events::sqs::SqsBatchResponse;
use lambda_idempotency::{Error, ErrorKind};
use serde_json::Value;

/// Returns the ids in a response, read like Lambda from its JSON.
pub(crate) fn response_ids(response: &SqsBatchResponse) -> Vec<String> {
    let json = serde_json::to_string(response).unwrap();
    let read: Value = serde_json::from_str(&json).unwrap();
    let members = read.as_object().unwrap();
    assert_eq!(members.len(), 1, "{json}");
    let failures = members["batchItemFailures"].as_array().unwrap().iter();
    failures
        .map(|failure| {
            let members = failure.as_object().unwrap();
            assert_eq!(members.len(), 1, "{json}");
            members["itemIdentifier"].as_str().unwrap().to_owned()
        })
        .collect()
}

/// Returns whether a batch was refused as a whole because none of it comes from SQS.
pub(crate) fn is_foreign(error: &Error) -> bool {
    error.kind() == ErrorKind::Event && error.to_string().contains("records come from")
}
