//! The programs of `docs/parking.md`.

use std::collections::HashMap;
use std::time::{Duration, SystemTime};

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::stream::{Change, Changed, DynamoDbRecord, KinesisRecord, StreamService};
use lambda_idempotency::{
    Done, Error, HandlerError, Idempotency, IdempotencyBuilder, Message, Transaction,
};
use lambda_idempotency_testing::{Sandbox, Stream, TestError};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::by_version::copy;
use crate::support::{drain, scan};

#[derive(Deserialize, Serialize)]
struct Sale {
    sale_id: String,
    currency: String,
}

async fn save(message: Message<Sale, KinesisRecord>) -> Result<Transaction, HandlerError> {
    if message.body.currency != "USD" {
        return Err(HandlerError::permanent("unknown currency"));
    }
    Ok(Transaction::new().put("sales", &message.body))
}

fn service(builder: IdempotencyBuilder) -> Result<StreamService<Sale, KinesisRecord>, Error> {
    let idempotency = builder.consumer("sales").build()?;
    Ok(idempotency
        .kinesis(save)
        .key_by(|sale: &Sale| sale.sale_id.clone())
        .park_permanent("parked"))
}

async fn fixed_save(message: Message<Sale, KinesisRecord>) -> Result<Transaction, HandlerError> {
    Ok(Transaction::new().put("sales", &message.body))
}

#[derive(Deserialize)]
struct Parked {
    redrive_key: String,
    payload: String,
}

async fn reprocess(
    idempotency: &Idempotency,
    item: &Parked,
    deadline: SystemTime,
) -> Result<Done<()>, Error> {
    let work = async |attempt| {
        let sale: Sale = serde_json::from_str(&item.payload)?;
        let message = Message::for_attempt(sale, KinesisRecord::default(), attempt);
        fixed_save(message).await
    };
    idempotency
        .run(&item.redrive_key, &item.payload, deadline, work)
        .await
}

#[tokio::test]
async fn a_parked_record_lets_its_shard_go_on_and_is_reprocessed_once() -> Result<(), TestError> {
    let tables = Sandbox::builder().table("sales", ["sale_id"]);
    let sandbox = tables.table("parked", ["id"]).start().await?;
    let mut stream = Stream::kinesis("sales", sandbox.clock());
    stream.put("north", &json!({ "currency": "EUR", "sale_id": "s-1" }));
    stream.put("north", &json!({ "currency": "USD", "sale_id": "s-2" }));
    let service = service(sandbox.idempotency())?;
    assert_eq!(drain(&sandbox, &mut stream, &service).await, 1);
    assert_eq!(sandbox.items::<Value>("sales").await?.len(), 1);

    let item = sandbox.items::<Value>("parked").await?.remove(0);
    for name in [
        "id",
        "consumer",
        "reason",
        "payload",
        "redrive_key",
        "key",
        "source",
    ] {
        crate::page_has("parking.md", &format!("{name:?}: {}", item[name]));
    }

    let item: Parked = serde_json::from_value(item)?;
    let idempotency = sandbox.idempotency().consumer("sales").build()?;
    let deadline = sandbox.now() + Duration::from_secs(30);
    let first = reprocess(&idempotency, &item, deadline).await?;
    assert!(matches!(first, Done::Completed(())));
    let second = reprocess(&idempotency, &item, deadline).await?;
    assert!(matches!(second, Done::Duplicate(_)));
    assert_eq!(sandbox.items::<Value>("sales").await?.len(), 2);
    Ok(())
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
