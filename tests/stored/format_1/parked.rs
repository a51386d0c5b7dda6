//! A parked item of stored format 1, which has no `consumer`, and whose record has no mark.

use std::time::Duration;

use lambda_idempotency::{Done, Error, IdempotencyBuilder, Retention, Transaction, Update};
use lambda_idempotency_testing::{Sandbox, TestError};
use serde_json::Value;

use super::{restore, stories};

/// Restores the tables, and returns them with the `redrive_key` of their parked item.
async fn parked() -> Result<(Sandbox, String), TestError> {
    let lab = stories::start().await?;
    restore(&lab, include_str!("40ee7e6/items.json")).await?;
    let item = lab.items::<Value>("parked").await?.remove(0);
    assert!(item.get("consumer").is_none());
    assert!(item["id"].as_str().unwrap().starts_with("streams#"));
    Ok((lab, item["redrive_key"].as_str().unwrap().to_owned()))
}

fn count() -> Transaction {
    let reading = Update::of("payments").key("id", "reading");
    Transaction::new().write(reading.increment("commits", 1))
}

async fn commits(lab: &Sandbox) -> Result<u64, TestError> {
    let items = lab.items::<Value>("payments").await?;
    Ok(items
        .iter()
        .filter_map(|item| item["commits"].as_u64())
        .sum())
}

#[tokio::test]
async fn the_error_s_way_out_does_the_work_once() -> Result<(), TestError> {
    // The record has not expired, has expired, or was also deleted by DynamoDB.
    for (days, is_deleted) in [(0, false), (40, false), (40, true)] {
        let (lab, key) = parked().await?;
        lab.advance(Duration::from_hours(days * 24));
        if is_deleted {
            let id = format!("streams#{}", key.strip_suffix("#redrive").unwrap());
            let delete = lab.client().delete_item().table_name("idempotency");
            let id = aws_sdk_dynamodb::types::AttributeValue::S(id);
            delete.key("id", id).send().await?;
        }
        let idempotency = lab.idempotency().consumer("streams").build()?;
        let reprocess = async |key: &str| {
            let deadline = lab.now() + Duration::from_secs(30);
            let work = async |_| Ok(count());
            idempotency.run(key, "not JSON", deadline, work).await
        };
        let error = reprocess(&key).await.unwrap_err().to_string();
        let way_out = "begins with `streams#`, append `#unmarked`";
        assert!(error.contains(way_out), "{error}");
        assert_eq!(commits(&lab).await?, 0);

        let unmarked = format!("{key}#unmarked");
        assert_eq!(reprocess(&unmarked).await?, Done::Completed(()));
        lab.advance(Duration::from_hours(365 * 24));
        for key in [&unmarked, &key] {
            assert_eq!(reprocess(key).await?, Done::Duplicate(Some(())));
        }
        assert_eq!(commits(&lab).await?, 1);
    }
    Ok(())
}

#[tokio::test]
async fn a_run_in_its_handler_needs_the_longest_retention() -> Result<(), TestError> {
    let (lab, key) = parked().await?;
    let reprocess = async |builder: IdempotencyBuilder| -> Result<_, Error> {
        let idempotency = builder.consumer("streams").build()?;
        let deadline = lab.now() + Duration::from_secs(30);
        let work = async |_| {
            let inner = idempotency.run("inner", &(), deadline, async |_| Ok(count()));
            Ok(inner.await.map(drop)?)
        };
        let key = format!("{key}#unmarked");
        idempotency.run(key, &(), deadline, work).await
    };
    let error = reprocess(lab.idempotency()).await.unwrap_err().to_string();
    assert!(error.contains("parked at an unknown time"), "{error}");
    assert_eq!(commits(&lab).await?, 0);
    reprocess(lab.idempotency().retention(Retention::LONGEST)).await?;
    assert_eq!(commits(&lab).await?, 1);
    Ok(())
}
