//! Which poison records are saved without parking, as `docs/guarantees.md`, `docs/record.md` and
//! `docs/limits.md` say.

use lambda_idempotency::stream::{Change, Changed, KinesisRecord};
use lambda_idempotency::{HandlerError, Message, Transaction};
use lambda_idempotency_testing::{Sandbox, Stream, TestError};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::support::drain;

#[derive(Deserialize, Serialize)]
struct Price {
    change_id: String,
    id: String,
    version: u64,
    cents: i64,
}

async fn save(message: Message<Price, KinesisRecord>) -> Result<Transaction, HandlerError> {
    if message.body.cents < 0 {
        return Err(HandlerError::permanent("a negative price"));
    }
    Ok(Transaction::new().put_if_newer("prices", &message.body, "version"))
}

fn price(change_id: &str, version: u64, cents: i64) -> Value {
    json!({ "change_id": change_id, "id": "tea", "version": version, "cents": cents })
}

/// Returns the content of the records of skipped stream records.
async fn saved(sandbox: &Sandbox) -> Result<Vec<Value>, TestError> {
    let mut saved = Vec::new();
    for record in sandbox.records().await? {
        if record["id"]
            .as_s()
            .unwrap()
            .starts_with("prices#%run#skipped#")
        {
            saved.push(serde_json::from_str(record["data"].as_s().unwrap())?);
        }
    }
    Ok(saved)
}

#[tokio::test]
async fn only_two_kinds_of_poison_record_are_saved_and_skipped() -> Result<(), TestError> {
    for (kind, poison, has_fingerprint_at, is_skipped) in [
        ("undecodable", json!("no price"), false, false),
        ("permanent error", price("c-2", 2, -1), false, false),
        ("tie", price("c-2", 1, 110), false, true),
        ("reused key", price("c-1", 2, 110), false, true),
        ("chosen field", price("c-1", 2, 110), true, false),
    ] {
        let sandbox = Sandbox::builder().table("prices", ["id"]).start().await?;
        let idempotency = sandbox.idempotency().consumer("prices").build()?;
        let mut service = idempotency
            .kinesis(save)
            .key_by(|price: &Price| price.change_id.clone());
        if has_fingerprint_at {
            service = service.fingerprint_at("/cents")?;
        }
        let mut stream = Stream::kinesis("prices", sandbox.clock()).max_retry_attempts(2);
        for record in [&price("c-1", 1, 100), &poison, &price("c-3", 3, 120)] {
            stream.put("tea", record);
        }
        let invocations = drain(&sandbox, &mut stream, &service).await;

        let saved = saved(&sandbox).await?;
        let cents = sandbox.items::<Price>("prices").await?[0].cents;
        let result = (invocations, stream.discarded().len(), saved.len(), cents);
        if is_skipped {
            assert_eq!(result, (1, 0, 1, 120), "{kind}");
            assert_eq!(saved[0]["payload"], poison.to_string());
        } else {
            assert_eq!(result, (3, 3, 0, 100), "{kind}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_change_of_an_item_with_many_short_values_is_too_large_to_skip() -> Result<(), TestError>
{
    // An element of a list takes one byte more than its value.
    for (size, content, is_skipped) in [
        ("150 KB", json!("n".repeat(150_000)), true),
        ("70 KB", json!(vec!["short"; 11_900]), false),
        ("30 KB", json!(vec![true; 15_000]), false),
    ] {
        let sandbox = Sandbox::builder().table("prices", ["id"]).start().await?;
        let idempotency = sandbox.idempotency().consumer("prices").build()?;
        let service =
            idempotency.dynamodb_stream(async |change: Changed<Price>| {
                let (Change::Insert(price)
                | Change::Modify { new: price, .. }
                | Change::Remove(price)) = change.body;
                Ok(Transaction::new().put_if_newer("prices", &price, "version"))
            });
        let mut stream = Stream::dynamodb("source", sandbox.clock()).max_retry_attempts(0);
        for mut item in [price("c-1", 1, 100), price("c-2", 1, 110)] {
            item["content"] = content.clone();
            stream.put("tea", &item);
        }
        drain(&sandbox, &mut stream, &service).await;
        assert_eq!(sandbox.items::<Price>("prices").await?[0].cents, 100);
        assert_eq!(
            saved(&sandbox).await?.len(),
            usize::from(is_skipped),
            "{size}"
        );
        assert_eq!(stream.discarded().is_empty(), is_skipped, "{size}");
    }
    Ok(())
}
