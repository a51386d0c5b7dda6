//! The programs of `docs/streams.md`.

mod changes_in_kinesis;
mod expiry;
mod given_up;
mod keys;
mod mappings;
mod poison;
mod replaced_mapping;

use lambda_idempotency::stream::{Change, Changed};
use lambda_idempotency::stream::{DynamoDbRecord, KafkaRecord};
use lambda_idempotency::stream::{KinesisRecord, StreamService};
use lambda_idempotency::{Error, HandlerError, IdempotencyBuilder, Message, Transaction, Update};
use lambda_idempotency_testing::{Sandbox, Stream, TestError};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::support::MINUTE;

#[derive(Deserialize)]
struct Sale {
    sale_id: String,
    shop: String,
    amount: i64,
}

async fn count(message: Message<Sale, KinesisRecord>) -> Result<Transaction, HandlerError> {
    let sale = &message.body;
    Ok(Transaction::new().write(add_to_total(&sale.shop, sale.amount)))
}

fn add_to_total(shop: &str, amount: i64) -> Update {
    let total = Update::of("totals").key("shop", shop);
    total.increment("revenue", amount)
}

fn service(builder: IdempotencyBuilder) -> Result<StreamService<Sale, KinesisRecord>, Error> {
    let idempotency = builder.consumer("totals").build()?;
    Ok(idempotency.kinesis(count))
}

async fn sandbox() -> Result<Sandbox, TestError> {
    Sandbox::builder()
        .table("totals", ["shop"])
        .table("parked", ["id"])
        .start()
        .await
}

fn sale(id: &str, amount: i64) -> Value {
    json!({ "sale_id": id, "shop": "north", "amount": amount })
}

/// Delivers the whole stream to the service, and returns its responses.
async fn drain<B: Send + 'static, S: lambda_idempotency::Source>(
    sandbox: &Sandbox,
    mut stream: Stream,
    service: &StreamService<B, S>,
) -> Vec<Value> {
    let mut responses = Vec::new();
    let function = async |event: Value, context| {
        let event: lambda_idempotency::stream::StreamEvent =
            serde_json::from_str(&event.to_string())?;
        let response = serde_json::to_value(service.process(event, &context).await?)?;
        responses.push(response.clone());
        Ok::<_, TestError>(response)
    };
    stream.drain(sandbox, function).await;
    responses
}

async fn revenue(sandbox: &Sandbox) -> Result<Value, TestError> {
    Ok(sandbox.items::<Value>("totals").await?[0]["revenue"].clone())
}

#[tokio::test]
async fn a_batch_that_comes_again_counts_once() -> Result<(), TestError> {
    let sandbox = sandbox().await?;
    let mut stream = Stream::kinesis("sales", sandbox.clock());
    stream.put("north", &sale("s-1", 40));
    stream.put("north", &sale("s-2", 2));
    let service = service(sandbox.idempotency())?;
    drain(&sandbox, stream.clone(), &service).await;
    drain(&sandbox, stream, &service).await;
    assert_eq!(revenue(&sandbox).await?, 42);
    Ok(())
}

#[tokio::test]
async fn the_increments_of_one_shop_share_their_requests() -> Result<(), TestError> {
    let sandbox = sandbox().await?;
    let mut stream = Stream::kinesis("sales", sandbox.clock()).batch_size(100);
    for id in (0..100).map(|number| format!("s-{number}")) {
        stream.put(&id, &sale(&id, 2));
    }
    let before = sandbox.wire().count();
    drain(&sandbox, stream, &service(sandbox.idempotency())?).await;
    assert_eq!(sandbox.wire().count() - before, 7);
    assert_eq!(revenue(&sandbox).await?, 200);
    Ok(())
}

#[tokio::test]
async fn a_key_from_the_body_covers_a_producer_that_sends_twice() -> Result<(), TestError> {
    let sandbox = sandbox().await?;
    let mut stream = Stream::kinesis("sales", sandbox.clock());
    stream.put("north", &sale("s-1", 40));
    stream.put("north", &sale("s-1", 40));
    let idempotency = sandbox.idempotency().build()?;
    let service = idempotency
        .kinesis(count)
        .key_by(|sale: &Sale| sale.sale_id.clone())
        .park_permanent("parked");
    drain(&sandbox, stream, &service).await;
    assert_eq!(revenue(&sandbox).await?, 40);
    Ok(())
}

#[tokio::test]
async fn a_partial_response_names_the_record_that_failed() -> Result<(), TestError> {
    let sandbox = sandbox().await?;
    let stream = Stream::kinesis("sales", sandbox.clock());
    let mut stream = stream.partial_responses().max_retry_attempts(0);
    stream.put("north", &sale("s-1", 40));
    let failed = stream.put("north", "not a sale");
    let idempotency = sandbox.idempotency().build()?;
    let service = idempotency.kinesis(count).partial_responses();
    let responses = drain(&sandbox, stream, &service).await;
    assert_eq!(
        responses[0]["batchItemFailures"][0]["itemIdentifier"],
        failed
    );
    Ok(())
}

async fn follow(message: Changed<Sale>) -> Result<Transaction, HandlerError> {
    let updates = match message.body {
        Change::Insert(new) => vec![add_to_total(&new.shop, new.amount)],
        Change::Remove(old) => vec![add_to_total(&old.shop, -old.amount)],
        // A transaction can write each item only once.
        Change::Modify { old, new } if old.shop == new.shop => {
            vec![add_to_total(&new.shop, new.amount - old.amount)]
        }
        Change::Modify { old, new } => vec![
            add_to_total(&old.shop, -old.amount),
            add_to_total(&new.shop, new.amount),
        ],
    };
    Ok(updates.into_iter().collect())
}

#[tokio::test]
async fn the_total_follows_the_table() -> Result<(), TestError> {
    let sandbox = sandbox().await?;
    let mut stream = Stream::dynamodb("sales", sandbox.clock());
    stream.put("s-1", &sale("s-1", 40));
    stream.put("s-1", &sale("s-1", 30));
    stream.put("s-2", &sale("s-2", 5));
    stream.delete("s-2");
    let idempotency = sandbox.idempotency().build()?;
    drain(&sandbox, stream, &idempotency.dynamodb_stream(follow)).await;
    assert_eq!(revenue(&sandbox).await?, 30);
    Ok(())
}

#[tokio::test]
async fn a_total_is_right_only_if_it_starts_from_the_existing_sales() -> Result<(), TestError> {
    for (start, end) in [(0, -10), (40, 30)] {
        let sandbox = sandbox().await?;
        let mut stream = Stream::dynamodb("sales", sandbox.clock());
        let idempotency = sandbox.idempotency().build()?;
        stream.put("s-1", &sale("s-1", 40));
        let ignore = idempotency.dynamodb_stream(async |_: Changed<Sale>| Ok(()));
        crate::support::drain(&sandbox, &mut stream, &ignore).await;

        sandbox
            .seed("totals", [json!({ "shop": "north", "revenue": start })])
            .await?;
        stream.put("s-1", &sale("s-1", 30));
        drain(&sandbox, stream, &idempotency.dynamodb_stream(follow)).await;
        assert_eq!(revenue(&sandbox).await?, end);
    }
    Ok(())
}

#[tokio::test]
async fn a_correction_repeats_what_a_run_has_committed_unless_that_is_undone()
-> Result<(), TestError> {
    for (is_undone, end) in [(false, 70), (true, 30)] {
        let sandbox = sandbox().await?;
        let idempotency = sandbox.idempotency().build()?;
        let inner = idempotency.clone();
        let service = idempotency.kinesis(move |message: Message<Sale, KinesisRecord>| {
            let inner = inner.clone();
            async move {
                let sale = &message.body;
                let add =
                    async |_| Ok(Transaction::new().write(add_to_total(&sale.shop, sale.amount)));
                inner
                    .run(sale.sale_id.as_str(), &sale.amount, message.deadline(), add)
                    .await?;
                match sale.amount {
                    40 => Err(HandlerError::from("the amount is wrong")),
                    _ => Ok(()),
                }
            }
        });
        let mut stream = Stream::kinesis("sales", sandbox.clock()).max_retry_attempts(0);
        stream.put("north", &sale("s-1", 40));
        crate::support::drain(&sandbox, &mut stream, &service).await;
        if is_undone {
            sandbox
                .seed("totals", [json!({ "shop": "north", "revenue": 0 })])
                .await?;
        }
        stream.put("north", &sale("s-1-corrected", 30));
        drain(&sandbox, stream, &service).await;
        assert_eq!(revenue(&sandbox).await?, end);
    }
    Ok(())
}

#[tokio::test]
async fn each_change_counts_once_under_every_fault() -> Result<(), TestError> {
    let sandbox = sandbox().await?;
    let mut stream = Stream::dynamodb("sales", sandbox.clock()).shards(8);
    stream.put("s-1", &sale("s-1", 40));
    stream.put("s-2", &sale("s-2", 5));
    stream.put("s-1", &sale("s-1", 30));
    stream.delete("s-2");
    let function = |sandbox: Sandbox| {
        let builder = sandbox.idempotency();
        let idempotency = builder.consumer("totals").build()?;
        let service = idempotency.dynamodb_stream(follow);
        Ok(service)
    };
    let invariant = async |sandbox: Sandbox| {
        assert_eq!(revenue(&sandbox).await?, 30);
        Ok(())
    };
    sandbox
        .stream_under_every_fault(function, &stream, invariant)
        .await?;
    Ok(())
}

#[tokio::test]
async fn a_sale_that_moves_to_another_shop_takes_its_amount_along() -> Result<(), TestError> {
    let sandbox = sandbox().await?;
    let mut stream = Stream::dynamodb("sales", sandbox.clock());
    for (shop, amount) in [("east", 40), ("west", 30)] {
        let sale = json!({ "sale_id": "s-1", "shop": shop, "amount": amount });
        stream.put("s-1", &sale);
    }
    let idempotency = sandbox.idempotency().build()?;
    drain(&sandbox, stream, &idempotency.dynamodb_stream(follow)).await;
    let totals = sandbox.items::<Value>("totals").await?;
    assert_eq!([&totals[0]["revenue"], &totals[1]["revenue"]], [0, 30]);
    Ok(())
}

#[tokio::test]
async fn no_change_overtakes_a_failed_one_of_its_job() -> Result<(), TestError> {
    let sandbox = sandbox().await?;
    let mut stream = Stream::dynamodb("sales", sandbox.clock()).max_retry_attempts(0);
    stream.put("s-1", &json!({ "amount": "not a number" }));
    stream.put("s-2", &sale("s-2", 5));
    let idempotency = sandbox.idempotency().build()?;
    let service = idempotency.dynamodb_stream(follow).order_by("job");
    let function = async |mut event: Value, context| {
        for record in event["Records"].as_array_mut().unwrap() {
            record["dynamodb"]["Keys"]["job"] = json!({ "S": "j-1" });
        }
        let event: lambda_idempotency::stream::StreamEvent =
            serde_json::from_str(&event.to_string())?;
        Ok::<_, TestError>(serde_json::to_value(
            service.process(event, &context).await?,
        )?)
    };
    stream.drain(&sandbox, function).await;
    assert_eq!(stream.discarded().len(), 2);
    assert!(sandbox.items::<Value>("totals").await?.is_empty());
    Ok(())
}

#[tokio::test]
async fn a_tombstone_is_none() -> Result<(), TestError> {
    async fn count(
        message: Message<Option<Sale>, KafkaRecord>,
    ) -> Result<Transaction, HandlerError> {
        Ok(match message.body {
            Some(sale) => Transaction::new().write(add_to_total(&sale.shop, sale.amount)),
            None => Transaction::new(),
        })
    }

    let sandbox = sandbox().await?;
    let mut stream = Stream::kafka("sales", sandbox.clock());
    stream.put("s-1", &sale("s-1", 40));
    stream.delete("s-1");
    let idempotency = sandbox.idempotency().build()?;
    let service = idempotency
        .kafka(count)
        .original_servers("b-1:9092,b-2:9092");
    drain(&sandbox, stream, &service).await;
    assert_eq!(revenue(&sandbox).await?, 40);
    Ok(())
}

#[tokio::test]
async fn a_new_key_is_safe_only_after_the_producers_have_stopped() -> Result<(), TestError> {
    for (have_stopped, expected) in [(true, 42), (false, 44)] {
        let sandbox = sandbox().await?;
        let idempotency = sandbox.idempotency().build()?;
        let service = || idempotency.kinesis(count).park_permanent("parked");
        let old = service().key_by(|sale: &Sale| sale.sale_id.clone());
        let new = service().key_by(|sale: &Sale| format!("{}/{}", sale.shop, sale.sale_id));
        let mut stream = Stream::kinesis("sales", sandbox.clock());
        stream.put("north", &sale("s-1", 40));
        crate::support::drain(&sandbox, &mut stream, &old).await;

        // The function has caught up. If a producer still writes, the old code can commit one more
        // batch, whose retry reaches the new code.
        stream.put("north", &sale("s-2", 2));
        if !have_stopped {
            drain(&sandbox, stream.clone(), &old).await;
        }
        drain(&sandbox, stream, &new).await;
        assert_eq!(revenue(&sandbox).await?, expected);
    }
    Ok(())
}

#[tokio::test]
async fn a_recomputed_total_already_includes_the_parked_changes() -> Result<(), TestError> {
    for (deletes_the_item, expected) in [(true, 42), (false, 82)] {
        let sandbox = sandbox().await?;
        let idempotency = sandbox.idempotency().build()?;
        let mut old = Stream::dynamodb("old", sandbox.clock());
        old.put("s-1", &sale("s-1", 40));
        let broken = async |_: Changed<Sale>| Err::<(), _>(HandlerError::permanent("a bug"));
        let broken = idempotency.dynamodb_stream(broken).park_permanent("parked");
        drain(&sandbox, old, &broken).await;

        let recomputed = json!({ "shop": "north", "revenue": 40 });
        sandbox.seed("totals", [recomputed]).await?;
        let mut new = Stream::dynamodb("new", sandbox.clock());
        new.put("s-2", &sale("s-2", 2));
        drain(&sandbox, new, &idempotency.dynamodb_stream(follow)).await;

        if !deletes_the_item {
            let item = sandbox.items::<Value>("parked").await?.remove(0);
            let [key, payload] =
                ["redrive_key", "payload"].map(|name| item[name].as_str().unwrap());
            let change = Change::from_parked(payload)?;
            let work = |attempt| {
                follow(Message::for_attempt(
                    change,
                    DynamoDbRecord::default(),
                    attempt,
                ))
            };
            idempotency
                .run(key, payload, sandbox.now() + MINUTE, work)
                .await?;
        }
        assert_eq!(revenue(&sandbox).await?, expected);
    }
    Ok(())
}
