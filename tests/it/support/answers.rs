//! Answers of DynamoDB that no emulator gives, in the form that AWS has recorded.

use serde_json::json;

use super::Fault;

/// Returns the answers of a table whose KMS key is disabled, and is scheduled for deletion.
pub fn unusable_kms_key() -> [Fault; 2] {
    let key = "arn:aws:kms:us-east-1:123456789012:key/k";
    let model = "com.amazonaws.services.kms.model";
    [
        format!("KMS key disabled error: {model}.DisabledException: {key} is disabled."),
        format!(
            "KMS validation error: {model}.KMSInvalidStateException: {key} is pending deletion."
        ),
    ]
    .map(|message| {
        let code = "com.amazon.coral.validate#ValidationException";
        Fault::Answer(400, json!({ "__type": code, "message": message }))
    })
}
