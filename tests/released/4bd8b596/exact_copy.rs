//! The program of "Copy a table from its stream" in `docs/by-version.md`.

use std::collections::HashMap;

use aws_sdk_dynamodb::types::{AttributeValue, Put};
use lambda_idempotency::stream::{Changed, StreamEvent};
use lambda_idempotency::{Claim, HandlerError, Transaction, Write};
use lambda_idempotency_testing::{Sandbox, Stream, TestError, sqs};
use serde::de::IgnoredAny;
use serde_json::{Value, json};

type Item = HashMap<String, AttributeValue>;

fn product(version: u32) -> Value {
    json!({ "id": "tea", "version": version })
}

fn item(attributes: &Value) -> Item {
    let mut attributes = attributes.clone();
    attributes["id"] = json!({ "S": "i-1" });
    let item: serde_dynamo::Item = serde_json::from_str(&attributes.to_string()).unwrap();
    item.into()
}

/// Returns the event for the insertion of the item `i-1` with these attributes.
fn insertion(attributes: &Value) -> Result<StreamEvent, TestError> {
    let image = serde_dynamo::Item::from(item(attributes));
    let record = json!({
        "eventID": "e-1",
        "eventName": "INSERT",
        "eventSource": "aws:dynamodb",
        "eventSourceARN": "arn:aws:dynamodb:eu-west-1:123456789012:table/source/stream/1",
        "dynamodb": { "Keys": { "id": { "S": "i-1" } }, "NewImage": image, "SequenceNumber": "100" },
    });
    let event = json!({ "Records": [record] });
    Ok(serde_json::from_str(&event.to_string())?)
}

async fn copy(message: Changed<IgnoredAny>) -> Result<Transaction, HandlerError> {
    let record = message.source();
    let number = record.sequence_number().ok_or("no sequence number")?;
    let version = AttributeValue::S(format!("{number:0>40}"));
    let put = Put::builder().table_name("products");
    let put = match record.new_image() {
        Some(item) => put.set_item(Some(item)),
        None => {
            let id = record.old_image().and_then(|mut old| old.remove("id"));
            let put = put.item("id", id.ok_or("no id")?);
            put.item("deleted", AttributeValue::Bool(true))
        }
    };
    let put = put
        .item("stream_version", version.clone())
        .condition_expression("attribute_not_exists(stream_version) OR stream_version < :new")
        .expression_attribute_values(":new", version);
    Ok(Transaction::new().write(Write::from(put.build()?).stale_if_condition_fails()))
}

#[tokio::test]
async fn the_copy_follows_a_removal_and_a_new_start_of_the_item() -> Result<(), TestError> {
    let sandbox = Sandbox::builder().table("products", ["id"]).start().await?;
    let builder = sandbox.idempotency().claim(Claim::ByVersion);
    let service = builder.build()?.dynamodb_stream(copy);
    // Delivers an event, and returns the copy's own version and its mark.
    let deliver = async |event: &Value| {
        let context = sqs::context(sandbox.now() + std::time::Duration::from_secs(30));
        let event: lambda_idempotency::stream::StreamEvent =
            serde_json::from_str(&event.to_string())?;
        service.process(event, &context).await?;
        let item = &sandbox.items::<Value>("products").await?[0];
        Ok::<_, TestError>(json!([item["version"], item["deleted"]]))
    };

    let mut stream = Stream::dynamodb("source", sandbox.clock()).batch_size(1);
    stream.put("tea", &product(1));
    stream.put("tea", &product(2));
    stream.delete("tea");
    stream.put("tea", &product(1));
    let copies = [
        json!([1, null]),
        json!([2, null]),
        json!([null, true]),
        json!([1, null]),
    ];
    // The kit's sequence numbers have one length. Sorted as they are, these would lose changes.
    let numbers = [21, 22, 30, 40].into_iter().zip(["9", "8", "7", "6"]);
    let mut events = Vec::new();
    for (expected, (length, digit)) in copies.into_iter().zip(numbers) {
        let batch = stream.next_batch().unwrap();
        stream.finish(&batch, Some(&Value::Null));
        let mut event = batch.event().clone();
        event["Records"][0]["dynamodb"]["SequenceNumber"] = json!(digit.repeat(length));
        assert_eq!(deliver(&event).await?, expected);
        for earlier in &events {
            assert_eq!(deliver(earlier).await?, expected);
        }
        events.push(event);
    }
    Ok(())
}

#[tokio::test]
async fn the_copy_keeps_every_type_and_digit() -> Result<(), TestError> {
    let sandbox = Sandbox::builder().table("products", ["id"]).start().await?;
    let builder = sandbox.idempotency().claim(Claim::ByVersion);
    let service = builder.build()?.dynamodb_stream(copy);
    let long = "12345678901234567890.123456789012345678";
    let values = json!({
        "strings": { "SS": ["a"] }, "numbers": { "NS": [long] }, "blobs": { "BS": ["/wA="] },
        "number": { "N": long }, "blob": { "B": "/wA=" }, "flag": { "BOOL": false },
        "null": { "NULL": true }, "empty": { "L": [{ "S": "" }, { "B": "" }, { "M": {} }] },
    });
    let mut attributes = values.clone();
    attributes["nested"] = json!({ "L": [{ "M": values }] });
    let context = sqs::context(sandbox.now() + std::time::Duration::from_secs(30));
    service.process(insertion(&attributes)?, &context).await?;

    let scan = sandbox.client().scan().table_name("products");
    attributes["stream_version"] = json!({ "S": format!("{:0>40}", 100) });
    assert_eq!(scan.send().await?.items(), [item(&attributes)]);
    Ok(())
}

#[tokio::test]
async fn the_copy_holds_under_every_fault() -> Result<(), TestError> {
    #[derive(serde::Serialize)]
    struct Tagged {
        #[serde(with = "serde_dynamo::string_set")]
        tags: [&'static str; 1],
    }

    let sandbox = Sandbox::builder().table("products", ["id"]).start().await?;
    let mut stream = Stream::dynamodb("source", sandbox.clock());
    stream.put("tea", &Tagged { tags: ["old"] });
    stream.delete("tea");
    stream.put("tea", &Tagged { tags: ["new"] });
    let function = |sandbox: Sandbox| {
        let builder = sandbox.idempotency().claim(Claim::ByVersion);
        Ok(builder.build()?.dynamodb_stream(copy))
    };
    let is_newest = async |sandbox: Sandbox| {
        let scan = sandbox.client().scan().table_name("products");
        let copy = scan.send().await?.items.unwrap_or_default().remove(0);
        assert_eq!(copy["tags"], AttributeValue::Ss(vec!["new".to_owned()]));
        assert!(!copy.contains_key("deleted"));
        Ok(())
    };
    let cases = sandbox.stream_under_every_fault(function, &stream, is_newest);
    let cases = cases.await?;
    assert!(cases.gaps().is_empty(), "{cases}");
    Ok(())
}
