//! A new mapping and a rebuild, as in `docs/changing.md`, and a new stream, as in "Change the view
//! type" of `docs/streams.md`.

use std::sync::{Arc, Mutex};

use lambda_idempotency::stream::{KinesisRecord, StreamEvent};
use lambda_idempotency::{HandlerError, Message, Transaction, Update};
use lambda_idempotency_testing::{Reports, Sandbox, Stream, TestError};
use serde_json::{Value, json};

use super::{Sale, count, follow, revenue, sale, sandbox};
use crate::support::{DAY, MINUTE, drain};

#[tokio::test]
async fn a_new_mapping_applies_again_only_what_has_no_unexpired_record() -> Result<(), TestError> {
    for (consumer, days, expected) in [("totals", 59, 30), ("totals", 61, 60), ("sums", 0, 60)] {
        let sandbox = sandbox().await?;
        // A compacted topic keeps its records for so long.
        let mut mapping = Stream::kinesis("sales", sandbox.clock()).max_record_age(365 * DAY);
        mapping.put("north", &sale("s-1", 30));
        let mut at_trim_horizon = mapping.clone();
        let before = sandbox.idempotency().consumer("totals").build()?;
        drain(&sandbox, &mut mapping, &before.kinesis(count)).await;

        sandbox.advance(days * DAY);
        let after = sandbox.idempotency().consumer(consumer).build()?;
        drain(&sandbox, &mut at_trim_horizon, &after.kinesis(count)).await;
        assert_eq!(revenue(&sandbox).await?, expected);
    }
    Ok(())
}

fn add_to(table: &str, sale: &Sale) -> Transaction {
    let total = Update::of(table).key("shop", &sale.shop);
    Transaction::new().write(total.increment("revenue", sale.amount))
}

#[tokio::test]
async fn a_rebuild_needs_a_new_consumer_and_a_table_of_its_own() -> Result<(), TestError> {
    for (consumer, table, expected) in [
        ("totals", "rebuilt", 3),
        ("totals-2", "totals", 126),
        ("totals-2", "rebuilt", 123),
    ] {
        let tables = Sandbox::builder().table("totals", ["shop"]);
        let sandbox = tables.table("rebuilt", ["shop"]).start().await?;
        let mut old_mapping = Stream::kinesis("sales", sandbox.clock());
        old_mapping.put("north", &sale("s-1", 100));
        old_mapping.put("north", &sale("s-2", 20));
        let mut new_mapping = old_mapping.clone();
        let old = sandbox.idempotency().consumer("totals").build()?;
        drain(&sandbox, &mut old_mapping, &old.kinesis(count)).await;

        let empty = json!({ "shop": "north", "revenue": 0 });
        sandbox.seed(table, [empty]).await?;
        let new = sandbox.idempotency().consumer(consumer).build()?;
        let new = new.kinesis(move |message: Message<Sale, _>| async move {
            Ok(add_to(table, &message.body))
        });
        for mapping in [&mut new_mapping, &mut old_mapping] {
            mapping.put("north", &sale("s-3", 3));
        }
        drain(&sandbox, &mut new_mapping, &new).await;
        drain(&sandbox, &mut old_mapping, &old.kinesis(count)).await;
        assert_eq!(sandbox.items::<Value>(table).await?[0]["revenue"], expected);
    }
    Ok(())
}

#[tokio::test]
async fn a_rebuild_repeats_each_call_with_a_new_downstream_key() -> Result<(), TestError> {
    let sandbox = sandbox().await?;
    let mut stream = Stream::kinesis("sales", sandbox.clock());
    stream.put("north", &sale("s-1", 100));
    let keys = Arc::new(Mutex::new(Vec::new()));
    for consumer in ["totals", "totals-2"] {
        let keys = keys.clone();
        let idempotency = sandbox.idempotency().consumer(consumer).build()?;
        let service = idempotency.kinesis(move |message: Message<Sale, _>| {
            let key = message.downstream_key("charge").to_string();
            keys.lock().unwrap().push(key);
            async { Ok(()) }
        });
        drain(&sandbox, &mut stream.clone(), &service).await;
    }
    let keys = keys.lock().unwrap();
    assert_ne!(keys[0], keys[1]);
    Ok(())
}

#[tokio::test]
async fn an_old_parked_item_is_refused_after_a_rebuild() -> Result<(), TestError> {
    let tables = Sandbox::builder().table("totals", ["shop"]);
    let sandbox = tables.table("parked", ["id"]).start().await?;
    let mut stream = Stream::kinesis("sales", sandbox.clock());
    stream.put("north", &sale("s-1", 20));
    let broken =
        async |_: Message<Sale, KinesisRecord>| Err::<(), _>(HandlerError::permanent("a bug"));
    let old = sandbox.idempotency().consumer("totals").build()?;
    let old = old.kinesis(broken).park_permanent("parked");
    drain(&sandbox, &mut stream.clone(), &old).await;
    let new = sandbox.idempotency().consumer("totals-2").build()?;
    drain(&sandbox, &mut stream, &new.kinesis(count)).await;
    assert_eq!(revenue(&sandbox).await?, 20);

    let item = sandbox.items::<Value>("parked").await?.remove(0);
    let [key, payload] = ["redrive_key", "payload"].map(|name| item[name].as_str().unwrap());
    let work = async |_| Ok(add_to("totals", &serde_json::from_str(payload)?));
    let refused = new.run(key, &payload, sandbox.now() + MINUTE, work).await;
    assert!(refused.is_err_and(|error| error.to_string().contains("has no parked record")));
    assert_eq!(revenue(&sandbox).await?, 20);
    Ok(())
}

#[tokio::test]
async fn a_new_mapping_applies_again_what_came_before_a_change_of_the_key() -> Result<(), TestError>
{
    for (keeps_the_mapping, expected) in [(false, 70), (true, 40)] {
        let sandbox = sandbox().await?;
        let mut mapping = Stream::kinesis("sales", sandbox.clock());
        mapping.put("north", &sale("s-1", 30));
        let at_trim_horizon = mapping.clone();
        let before = sandbox.idempotency().build()?.kinesis(count);
        drain(&sandbox, &mut mapping, &before).await;

        let after = before
            .key_by(|sale: &Sale| sale.sale_id.clone())
            .fingerprint_body();
        if !keeps_the_mapping {
            mapping = at_trim_horizon;
        }
        mapping.put("north", &sale("s-2", 10));
        drain(&sandbox, &mut mapping, &after).await;
        assert_eq!(revenue(&sandbox).await?, expected);
    }
    Ok(())
}

#[tokio::test]
async fn after_a_change_of_the_view_type_only_rebuilt_results_are_right() -> Result<(), TestError> {
    for (rebuilds, expected) in [(false, 15), (true, 42)] {
        let sandbox = sandbox().await?;
        let reports = Reports::default();
        let builder = sandbox.idempotency().observer(reports.clone());
        let service = builder.build()?.dynamodb_stream(follow);
        let mut old_stream = Stream::dynamodb("sales", sandbox.clock()).max_retry_attempts(0);
        old_stream.put("s-1", &sale("s-1", 10));
        old_stream.put("s-1", &sale("s-1", 37));
        let with_new_images_only = async |mut event: Value, context| {
            for record in event["Records"].as_array_mut().unwrap() {
                let change = record["dynamodb"].as_object_mut().unwrap();
                change.remove("OldImage");
            }
            let event: StreamEvent = serde_json::from_str(&event.to_string())?;
            let response = service.process(event, &context).await?;
            Ok::<_, TestError>(serde_json::to_value(response)?)
        };
        old_stream.drain(&sandbox, with_new_images_only).await;
        let error = reports
            .take()
            .into_iter()
            .find_map(|one| one.error)
            .unwrap();
        for told in ["lacks all earlier changes", "#change-the-view-type"] {
            assert!(error.contains(told), "{error}");
        }

        if rebuilds {
            let total = json!({ "shop": "north", "revenue": 37 });
            sandbox.seed("totals", [total]).await?;
        }
        let mut new_stream = Stream::dynamodb("sales-replaced", sandbox.clock());
        new_stream.put("s-2", &sale("s-2", 5));
        drain(&sandbox, &mut new_stream, &service).await;
        assert_eq!(revenue(&sandbox).await?, expected);
    }
    Ok(())
}
