//! The code that "Compare with the old function" tells users to copy. The tests in `habits` show
//! which mistakes it finds.

use std::collections::HashMap;

use aws_lambda_events::sqs::SqsEvent;
use lambda_idempotency::SqsService;
use lambda_idempotency_testing::{Sandbox, SqsMessage, TestError, sqs};
use lambda_runtime::{Context, Error, LambdaEvent};
use serde_json::{Value, json};

pub async fn compare<B: Send + 'static, R: serde::Serialize>(
    start: impl AsyncFn() -> Result<Sandbox, TestError>,
    old_function: impl AsyncFn(&Sandbox, LambdaEvent<SqsEvent>) -> Result<R, Error>,
    new_function: impl Fn(Sandbox) -> Result<SqsService<B>, Error>,
    effects: impl AsyncFn(&Sandbox) -> Result<Value, TestError>,
    messages: &[SqsMessage],
) -> Result<(), TestError> {
    let mut expected = HashMap::new();
    // The old function gets all messages. In each later pass, the new one begins a message earlier.
    for first in (0..=messages.len()).rev() {
        let sandbox = start().await?;
        let service = new_function(sandbox.clone())?;
        for (at, message) in messages.iter().enumerate() {
            let is_done = if at < first {
                let event = serde_json::from_value(sqs::event([message]))?;
                let reply = old_function(&sandbox, LambdaEvent::new(event, Context::default()));
                reply
                    .await
                    .is_ok_and(|reply| json!(reply)["batchItemFailures"][0].is_null())
            } else {
                sandbox
                    .deliver(&service, [message])
                    .await
                    .coming_back()
                    .is_empty()
            };
            let now = json!({ "done": is_done, "effects": effects(&sandbox).await? });
            let old = expected.entry(at).or_insert(now.clone());
            assert!(
                *old == now,
                "message {at}, new from {first} on\nold: {old}\nnow: {now}"
            );
        }
    }
    assert!(
        expected.values().any(|old| old["done"] == true),
        "every message fails"
    );
    Ok(())
}

pub async fn items(sandbox: &Sandbox, table: &str, without: &[&str]) -> Result<Value, TestError> {
    let scan = sandbox.client().scan().table_name(table).send().await?;
    let mut items = Vec::new();
    for mut item in scan.items.unwrap_or_default() {
        item.retain(|name, _| !without.contains(&name.as_str()));
        items.push(json!(serde_dynamo::Item::from(item)));
    }
    items.iter_mut().for_each(Value::sort_all_objects);
    items.sort_by_key(Value::to_string);
    Ok(items.into())
}
