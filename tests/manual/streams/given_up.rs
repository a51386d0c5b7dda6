//! The fields of Kafka in "If Lambda discards a batch" of `docs/streams.md`.

use std::time::Duration;

use lambda_idempotency::stream::{KafkaRecord, StreamEvent};
use lambda_idempotency::{Message, Transaction};
use lambda_idempotency_testing::{Stream, TestError, sqs};
use serde_json::{Value, json};

use super::{Sale, add_to_total, revenue, sale, sandbox};

const SAMPLE: &str = include_str!("../../../events/streams/kafka.json");

const OF_RECORD: [&str; 6] = ["topic", "partition", "offset", "timestamp", "key", "value"];

/// Returns the sample event with the fields of `original` that the page lists. The field
/// `forgotten` keeps the sample's value.
fn pasted(original: &Value, forgotten: &str) -> Value {
    let mut event: Value = serde_json::from_str(SAMPLE).unwrap();
    let paste = |from: &Value| {
        let mut record = event["records"]["profiles-1"][0].clone();
        for name in OF_RECORD.into_iter().filter(|name| *name != forgotten) {
            record[name] = from[name].clone();
        }
        record
    };
    let records = original["records"]["sales-0"].as_array().unwrap();
    let records: Vec<Value> = records.iter().map(paste).collect();
    event["records"] = json!({ "sales-0": records });
    let of_cluster: &[&str] = match original.get("eventSourceArn") {
        Some(_) => &["eventSourceArn"],
        None => &["eventSourceArn", "bootstrapServers"],
    };
    let fields = event.as_object_mut().unwrap();
    for name in of_cluster.iter().filter(|name| **name != forgotten) {
        fields.remove(*name);
        fields.extend(
            original
                .get(name)
                .map(|value| (name.to_string(), value.clone())),
        );
    }
    event
}

/// Lets a batch fail after its first sale, and then invokes the fixed function with a pasted copy.
/// Returns whether that invocation has succeeded, and the total.
async fn after_pasting(is_msk: bool, forgotten: &str) -> Result<(bool, Value), TestError> {
    let sandbox = sandbox().await?;
    let mut stream = Stream::kafka("sales", sandbox.clock());
    stream.put("north", &sale("s-1", 100));
    stream.put("north", &sale("s-2", 20));
    let mut original = stream.next_batch().unwrap().event().clone();
    if !is_msk {
        original["eventSource"] = "SelfManagedKafka".into();
        original["bootstrapServers"] = "b-1:9092,b-2:9092".into();
        original.as_object_mut().unwrap().remove("eventSourceArn");
    }

    let idempotency = sandbox.idempotency().build()?;
    let invoke = async |event: &Value, is_fixed: bool| {
        let service = idempotency.kafka(move |message: Message<Sale, KafkaRecord>| async move {
            match message.body.amount {
                20 if !is_fixed => Err("a bug".into()),
                amount => Ok(Transaction::new().write(add_to_total("north", amount))),
            }
        });
        let service = service.original_servers("b-1:9092,b-2:9092");
        let event: StreamEvent = serde_json::from_str(&event.to_string()).unwrap();
        let context = sqs::context(sandbox.now() + Duration::from_secs(30));
        service.process(event, &context).await.is_ok()
    };
    assert!(!invoke(&original, false).await);
    let has_succeeded = invoke(&pasted(&original, forgotten), true).await;
    Ok((has_succeeded, revenue(&sandbox).await?))
}

#[tokio::test]
async fn pasted_kafka_records_take_effect_once_only_with_each_listed_field() -> Result<(), TestError>
{
    for is_msk in [true, false] {
        assert_eq!(after_pasting(is_msk, "").await?, (true, json!(120)));
        for forgotten in ["eventSourceArn", "topic", "partition", "timestamp"] {
            let result = after_pasting(is_msk, forgotten).await?;
            assert_eq!(result, (true, json!(220)), "{forgotten}");
        }
        for forgotten in ["offset", "key", "value"] {
            let result = after_pasting(is_msk, forgotten).await?;
            assert_ne!(result, (true, json!(120)), "{forgotten}");
        }
    }
    let result = after_pasting(false, "bootstrapServers").await?;
    assert_eq!(result, (true, json!(120)));
    Ok(())
}
