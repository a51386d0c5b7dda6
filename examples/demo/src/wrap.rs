//! The event to run instead of a file that holds only bodies or records.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use lambda_idempotency_testing::sqs;
use serde_json::value::RawValue;
use serde_json::{Value, json};

/// Returns the SQS event that delivers this JSON, unless it is empty or an event itself.
pub(crate) fn wrap(json: &str) -> Option<Value> {
    let value: Value = serde_json::from_str(json).ok()?;
    let has = |name: &str| value.get(name).is_some();
    let records: Vec<Value> = match (&value, &value["Messages"]) {
        _ if has("Records") || has("records") || has("requestContext") => return None,
        // The output of `aws sqs receive-message`.
        (_, Value::Array(messages)) => {
            let bodies = messages
                .iter()
                .filter_map(|message| message["Body"].as_str());
            bodies.map(record).collect()
        }
        (Value::Array(elements), _) if elements.iter().all(Value::is_object) => {
            let elements: Vec<&RawValue> = serde_json::from_str(json).ok()?;
            elements
                .iter()
                .map(|element| record(element.get()))
                .collect()
        }
        (Value::Object(members), _) if members.is_empty() => return None,
        (Value::Object(_) | Value::Array(_), _) => vec![record(json.trim())],
        (Value::String(body), _) => vec![record(body)],
        _ => return None,
    };
    (!records.is_empty()).then(|| json!({ "Records": records }))
}

/// Returns the record with this body, or the text itself if it is a record.
fn record(text: &str) -> Value {
    let value: Value = serde_json::from_str(text).unwrap_or_default();
    if value.get("messageId").is_some() && value.get("body").is_some() {
        return value;
    }
    // The kit's ids start again in each run, so two files would share one.
    let id = BuildHasherDefault::<DefaultHasher>::new().hash_one(text);
    sqs::text(text).with_id(format!("{id:016x}")).record(1)
}
