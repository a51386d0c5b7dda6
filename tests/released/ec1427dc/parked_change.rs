//! The program of "Reprocess a change of a DynamoDB item" in `docs/parking.md`.

use std::collections::HashMap;
use std::time::{Duration, SystemTime};

use aws_sdk_dynamodb::types::{AttributeValue, Put};
use lambda_idempotency::stream::{Change, Changed, DynamoDbRecord, StreamEvent, StreamService};
use lambda_idempotency::{Done, HandlerError, Idempotency, Message, Source, Transaction, Write};
use lambda_idempotency_testing::{Sandbox, Stream, TestError};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::Value;

type Item = HashMap<String, AttributeValue>;

pub async fn copy(message: Changed<IgnoredAny>) -> Result<Transaction, HandlerError> {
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

#[derive(Deserialize)]
struct Parked {
    redrive_key: String,
    payload: String,
}

async fn reprocess_change(
    idempotency: &Idempotency,
    item: &HashMap<String, AttributeValue>,
    deadline: SystemTime,
) -> Result<Done<()>, lambda_runtime::Error> {
    let record = DynamoDbRecord::from_parked(item)?;
    let parked: Parked = serde_dynamo::from_item(item.clone())?;
    let change = Change::from_parked(&parked.payload)?;
    let work = |attempt| copy(Message::for_attempt(change, record, attempt));
    let done = idempotency.run(&parked.redrive_key, &parked.payload, deadline, work);
    Ok(done.await?)
}

#[tokio::test]
async fn a_parked_change_is_copied_exactly_unless_a_newer_one_is_stored() -> Result<(), TestError> {
    #[derive(Serialize)]
    struct Tagged {
        #[serde(with = "serde_dynamo::string_set")]
        tags: [&'static str; 1],
    }

    let tables = Sandbox::builder().table("products", ["id"]);
    let sandbox = tables.table("parked", ["id"]).start().await?;
    let idempotency = sandbox.idempotency().consumer("copy").build()?;
    let mut stream = Stream::dynamodb("source", sandbox.clock());
    stream.put("milk", &Tagged { tags: ["parked"] });
    stream.put("tea", &Tagged { tags: ["parked"] });
    let broken = async |_: Changed<IgnoredAny>| Err::<(), _>(HandlerError::permanent("a bug"));
    let broken = idempotency.dynamodb_stream(broken).park_permanent("parked");
    drain(&sandbox, &mut stream, &broken).await;
    stream.put("tea", &Tagged { tags: ["newer"] });
    drain(&sandbox, &mut stream, &idempotency.dynamodb_stream(copy)).await;

    let mut parked = scan(&sandbox, "parked").await?;
    parked.sort_by_key(|item| format!("{:?}", item["key"]));
    let deadline = sandbox.now() + Duration::from_secs(30);
    let of_milk = reprocess_change(&idempotency, &parked[0], deadline).await?;
    let of_tea = reprocess_change(&idempotency, &parked[1], deadline).await?;
    assert_eq!([of_milk, of_tea], [Done::Completed(()), Done::Stale]);

    let number = parked[0]["sequence_number"].as_s().unwrap();
    let milk = [
        ("id", AttributeValue::S("milk".to_owned())),
        ("tags", AttributeValue::Ss(vec!["parked".to_owned()])),
        (
            "stream_version",
            AttributeValue::S(format!("{number:0>40}")),
        ),
    ];
    let copies = scan(&sandbox, "products").await?;
    assert_eq!(
        copies[0],
        milk.map(|(name, value)| (name.to_owned(), value)).into()
    );
    assert_eq!(
        copies[1]["tags"],
        AttributeValue::Ss(vec!["newer".to_owned()])
    );
    Ok(())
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
