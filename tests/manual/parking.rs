//! The programs of `docs/parking.md`.

use std::collections::HashMap;
use std::time::{Duration, SystemTime};

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::stream::{Change, Changed, DynamoDbRecord, KinesisRecord, StreamService};
use lambda_idempotency::{
    Done, Error, HandlerError, Idempotency, IdempotencyBuilder, Message, Transaction, Update,
};
use lambda_idempotency_testing::{Sandbox, Stream, TestError};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::by_version::copy;
use crate::run::keep_permanent;
use crate::support::{DAY, drain, scan};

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

#[derive(Deserialize, Serialize)]
struct Product {
    id: String,
    version: u64,
    is_deleted: bool,
}

fn save_and_count(product: &Product) -> Transaction {
    let count = Update::of("statistics").key("id", &product.id);
    let always = Transaction::new().write(count.increment("changes", 1));
    let newest = always.clone().put_if_newer("products", product, "version");
    newest.if_stale(always)
}

async fn catalog() -> Result<(Sandbox, Idempotency, Stream), TestError> {
    let tables = Sandbox::builder()
        .table("products", ["id"])
        .table("statistics", ["id"]);
    let sandbox = tables.table("parked", ["id"]).start().await?;
    let (idempotency, stream) = (
        sandbox.idempotency().build()?,
        Stream::kinesis("products", sandbox.clock()),
    );
    Ok((sandbox, idempotency, stream))
}

#[tokio::test]
async fn a_reprocessed_change_is_counted_and_only_a_guard_keeps_the_newer_state()
-> Result<(), TestError> {
    let without_guard: fn(&Product) -> Transaction =
        |product| Transaction::new().put("products", product);
    for (save, version, counts) in [
        (without_guard, 1, json!([])),
        (save_and_count, 2, json!([{ "id": "tea", "changes": 2 }])),
    ] {
        let (sandbox, idempotency, mut stream) = catalog().await?;
        let change =
            |version| json!({ "id": "tea", "version": version, "is_deleted": version == 2 });
        stream.put("tea", &change(1));
        stream.put("tea", &change(2));
        let service = idempotency.kinesis(move |message: Message<Product, _>| async move {
            match message.body.version {
                1 => Err(HandlerError::permanent("a bug")),
                _ => Ok(save(&message.body)),
            }
        });
        drain(&sandbox, &mut stream, &service.park_permanent("parked")).await;

        let item: Parked = sandbox.items("parked").await?.remove(0);
        let work = async |_| Ok(save(&serde_json::from_str(&item.payload)?));
        let deadline = sandbox.now() + Duration::from_secs(30);
        idempotency
            .run(&item.redrive_key, &item.payload, deadline, work)
            .await?;
        assert_eq!(sandbox.items::<Value>("products").await?, [change(version)]);
        assert_eq!(json!(sandbox.items::<Value>("statistics").await?), counts);
    }
    Ok(())
}

/// Counts two parts, each in a `run`. Until the bug is fixed, the second part fails for good.
async fn count_in_parts(
    idempotency: Idempotency,
    message: Message<Value, KinesisRecord>,
    is_fixed: bool,
) -> Result<(), HandlerError> {
    for (part, works) in [("first", true), ("second", is_fixed)] {
        let count = Update::of("statistics")
            .key("id", "all")
            .increment("parts", 1);
        let work = async |_| match works {
            true => Ok(Transaction::new().write(count)),
            false => Err(HandlerError::permanent("a bug")),
        };
        let done = idempotency.run(message.downstream_key(part), &(), message.deadline(), work);
        done.await.map_err(keep_permanent)?;
    }
    Ok(())
}

#[tokio::test]
async fn a_run_of_a_parked_record_is_remembered_only_within_the_retention() -> Result<(), TestError>
{
    for (days, parts) in [(27, 2), (30, 3)] {
        let (sandbox, idempotency, mut stream) = catalog().await?;
        stream.put("tea", &json!({}));
        let for_handler = idempotency.clone();
        let service =
            idempotency.kinesis(move |message| count_in_parts(for_handler.clone(), message, false));
        drain(&sandbox, &mut stream, &service.park_permanent("parked")).await;
        sandbox.advance(days * DAY);

        let item: Parked = sandbox.items("parked").await?.remove(0);
        let work = |attempt| {
            let message = Message::for_attempt(json!({}), KinesisRecord::default(), attempt);
            count_in_parts(idempotency.clone(), message, true)
        };
        let deadline = sandbox.now() + Duration::from_secs(30);
        idempotency
            .run(&item.redrive_key, &item.payload, deadline, work)
            .await?;
        assert_eq!(
            sandbox.items::<Value>("statistics").await?[0]["parts"],
            parts
        );
    }
    Ok(())
}
