//! The programs of `docs/parking.md`.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, SystemTime};

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::stream::{
    Change, Changed, DynamoDbRecord, KinesisRecord, StreamService, join_parked,
};
use lambda_idempotency::{
    Done, Error, ErrorKind, HandlerError, Idempotency, IdempotencyBuilder, Message, Transaction,
    Update,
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
    assert_eq!(item["redrive_key"], "s-1#redrive");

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

#[tokio::test]
async fn a_large_parked_record_is_joined_and_reprocessed() -> Result<(), lambda_runtime::Error> {
    let tables = Sandbox::builder().table("sales", ["sale_id"]);
    let sandbox = tables.table("parked", ["id"]).start().await?;
    let mut stream = Stream::kinesis("sales", sandbox.clock());
    let note = "€".repeat(150_000);
    stream.put(
        "north",
        &json!({ "currency": "EUR", "note": note, "sale_id": "s-1" }),
    );
    drain(&sandbox, &mut stream, &service(sandbox.idempotency())?).await;
    assert_eq!(sandbox.items::<Value>("parked").await?.len(), 3);

    let (client, idempotency) = (
        sandbox.client(),
        sandbox.idempotency().consumer("sales").build()?,
    );
    let deadline = sandbox.now() + Duration::from_secs(30);
    let scan = client.scan().table_name("parked");
    let scan = scan.filter_expression("attribute_not_exists(part_of)");
    let mut items = scan.into_paginator().items().send();
    while let Some(item) = items.try_next().await? {
        let item = join_parked(&client, "parked", item).await?;
        reprocess(&idempotency, &serde_dynamo::from_item(item)?, deadline).await?;
    }
    assert_eq!(sandbox.items::<Value>("sales").await?.len(), 1);
    Ok(())
}

/// Parks these sales, which all have the id `s-1`, after the handler has failed so many times. The
/// handler calls no other service. Returns the parked items, sorted by their payloads.
async fn park_sales(
    amounts: &[u64],
    failures: u32,
) -> Result<(Sandbox, Idempotency, Vec<Value>), TestError> {
    let tables = Sandbox::builder().table("sales", ["sale_id"]);
    let sandbox = tables.table("parked", ["id"]).start().await?;
    let idempotency = sandbox.idempotency().strict_steps().build()?;
    let mut stream = Stream::kinesis("sales", sandbox.clock());
    for amount in amounts {
        stream.put("north", &json!({ "sale_id": "s-1", "amount": amount }));
    }
    let attempts = AtomicU32::new(0);
    let service = idempotency.kinesis(move |_: Message<Value, KinesisRecord>| {
        let error = match attempts.fetch_add(1, Ordering::Relaxed) < failures {
            true => HandlerError::from("not yet"),
            false => HandlerError::permanent("a bug"),
        };
        async { Err::<(), _>(error) }
    });
    let service = service.key_by(|_| "s-1".to_owned());
    drain(&sandbox, &mut stream, &service.park_permanent("parked")).await;
    let mut items = sandbox.items::<Value>("parked").await?;
    items.sort_by_key(|item| item["payload"].to_string());
    Ok((sandbox, idempotency, items))
}

#[tokio::test]
async fn after_a_retry_with_strict_steps_a_correction_needs_the_empty_payload()
-> Result<(), TestError> {
    for (failures, refusal) in [(0, None), (1, Some(ErrorKind::PayloadMismatch))] {
        let (sandbox, idempotency, items) = park_sales(&[100], failures).await?;
        let key = items[0]["redrive_key"].as_str().unwrap();
        let corrected = json!({ "sale_id": "s-1", "amount": 110 });
        let work = async |_| Ok(Transaction::new().put("sales", &corrected));
        let deadline = sandbox.now() + Duration::from_secs(30);
        let result = idempotency.run(key, &corrected, deadline, work).await;
        assert_eq!(result.err().map(|error| error.kind()), refusal);
        if refusal.is_some() {
            idempotency.run(key, &(), deadline, work).await?;
        }
        assert_eq!(sandbox.items::<Value>("sales").await?[0]["amount"], 110);
    }
    Ok(())
}

#[tokio::test]
async fn of_a_sale_and_its_correction_only_the_first_to_be_reprocessed_takes_effect()
-> Result<(), TestError> {
    for (order, expected) in [([0, 1].as_slice(), 100), (&[1], 110)] {
        let (sandbox, idempotency, items) = park_sales(&[100, 110], 0).await?;
        assert_eq!(items[0]["redrive_key"], items[1]["redrive_key"]);
        assert_eq!(items[0]["reason"], "the handler failed: a bug");
        let mut applied = Vec::new();
        for at in order {
            let item: Parked = serde_json::from_value(items[*at].clone())?;
            let sale: Value = serde_json::from_str(&item.payload)?;
            let work = async |_| Ok(Transaction::new().put("sales", &sale));
            let deadline = sandbox.now() + Duration::from_secs(30);
            let done = idempotency.run(&item.redrive_key, &item.payload, deadline, work);
            if let Ok(Done::Completed(())) = done.await {
                applied.push(*at);
            }
        }
        assert_eq!(applied, order[..1]);
        let sales = sandbox.items::<Value>("sales").await?;
        assert_eq!(sales[0]["amount"], expected);
    }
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

#[tokio::test]
async fn a_stale_item_lacks_its_other_writes_and_shows_that_only_once() -> Result<(), TestError> {
    let (sandbox, idempotency, mut stream) = catalog().await?;
    let save = |product: &Product| {
        let count = Update::of("statistics").key("id", &product.id);
        let count = Transaction::new().write(count.increment("changes", 1));
        count.put_if_newer("products", product, "version")
    };
    for version in [1, 2] {
        stream.put(
            "tea",
            &json!({ "id": "tea", "version": version, "is_deleted": false }),
        );
    }
    let service = idempotency.kinesis(move |message: Message<Product, _>| async move {
        match message.body.version {
            1 => Err(HandlerError::permanent("a bug")),
            _ => Ok(save(&message.body)),
        }
    });
    drain(&sandbox, &mut stream, &service.park_permanent("parked")).await;

    let item: Parked = sandbox.items("parked").await?.remove(0);
    let deadline = sandbox.now() + Duration::from_secs(30);
    for expected in [Done::Stale, Done::Duplicate(Some(()))] {
        let work = async |_| Ok(save(&serde_json::from_str(&item.payload)?));
        let done = idempotency.run(&item.redrive_key, &item.payload, deadline, work);
        assert_eq!(done.await?, expected);
    }
    assert_eq!(sandbox.items::<Value>("statistics").await?[0]["changes"], 1);
    Ok(())
}
