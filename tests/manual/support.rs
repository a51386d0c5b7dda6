//! What the tests of several pages share.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::Source;
use lambda_idempotency::stream::{StreamEvent, StreamService};
use lambda_idempotency_testing::{Sandbox, Stream, TestError};
use serde_json::Value;
use tokio::sync::Barrier;

pub type Item = HashMap<String, AttributeValue>;

pub const MINUTE: Duration = Duration::from_mins(1);
pub const HOUR: Duration = Duration::from_hours(1);
pub const DAY: Duration = Duration::from_hours(24);

pub fn text(text: &str) -> AttributeValue {
    AttributeValue::S(text.to_owned())
}

pub fn number(number: impl ToString) -> AttributeValue {
    AttributeValue::N(number.to_string())
}

/// Returns the items of a table with DynamoDB's types, sorted by their `id`.
pub async fn scan(sandbox: &Sandbox, table: &str) -> Result<Vec<Item>, TestError> {
    let scan = sandbox.client().scan().table_name(table).send().await?;
    let mut items = scan.items.unwrap_or_default();
    items.sort_by_key(|item| format!("{:?}", item.get("id")));
    Ok(items)
}

/// Lets a service process all records of a stream, and returns the number of invocations.
pub async fn drain<B: Send + 'static, S: Source>(
    sandbox: &Sandbox,
    stream: &mut Stream,
    service: &StreamService<B, S>,
) -> usize {
    let function = async |event: Value, context| {
        let event: StreamEvent = serde_json::from_str(&event.to_string())?;
        let response = service.process(event, &context).await?;
        Ok::<_, TestError>(serde_json::to_value(response)?)
    };
    stream.drain(sandbox, function).await
}

/// Stands for another service that knows a current value, such as an address.
#[derive(Default)]
pub struct Remote {
    value: Mutex<&'static str>,
    /// If set, the next answer meets the test here twice while it is on its way.
    delay: Mutex<Option<Arc<Barrier>>>,
}

impl Remote {
    pub fn set(&self, value: &'static str) {
        *self.value.lock().unwrap() = value;
    }

    pub async fn fetch(&self, _id: &str) -> std::io::Result<String> {
        let value = self.value.lock().unwrap().to_string();
        let delay = self.delay.lock().unwrap().take();
        if let Some(delay) = delay {
            delay.wait().await;
            delay.wait().await;
        }
        Ok(value)
    }

    /// Holds the next answer back, and returns a future that does the work meanwhile.
    pub fn while_an_answer_is_on_its_way(
        &self,
        work: impl Future<Output = ()>,
    ) -> impl Future<Output = ()> {
        let delay = Arc::new(Barrier::new(2));
        *self.delay.lock().unwrap() = Some(delay.clone());
        async move {
            delay.wait().await;
            work.await;
            delay.wait().await;
        }
    }
}
