//! A builder and an outbox whose settings come from environment variables.

use std::time::{Duration, SystemTime};

use aws_config::{BehaviorVersion, Region, SdkConfig};
use aws_sdk_dynamodb::config::{Credentials, SharedCredentialsProvider};
use lambda_idempotency::{ErrorKind, HandlerError, IdempotencyBuilder};
use lambda_idempotency_testing::Sandbox;
use serde_json::Value;

use crate::support::is_child_with;

const DAY: u64 = 24 * 60 * 60;

async fn sandbox() -> (Sandbox, SdkConfig) {
    let tables = Sandbox::builder().table("records", ["id"]);
    let lab = tables.start_embedded().await.unwrap();
    let aws = SdkConfig::builder()
        .behavior_version(BehaviorVersion::latest())
        .region(Region::new("eu-west-1"))
        .credentials_provider(SharedCredentialsProvider::new(Credentials::new(
            "test", "test", None, None, "test",
        )))
        .endpoint_url(lab.endpoint())
        .build();
    (lab, aws)
}

#[tokio::test]
async fn records_go_into_the_named_table_for_the_named_days() {
    for (variable, days) in [("3", 3), (" 42\n", 42), ("", 60)] {
        if !is_child_with(&[
            ("IDEMPOTENCY_TABLE", "records"),
            ("RETENTION_DAYS", variable),
        ]) {
            continue;
        }
        let (lab, aws) = sandbox().await;
        let builder = IdempotencyBuilder::from_env(&aws).unwrap();
        let idempotency = builder
            .consumer("jobs")
            .clock(lab.clock().clone())
            .build()
            .unwrap();
        let deadline = lab.now() + Duration::from_secs(30);
        let job = async |_| Ok::<_, HandlerError>(());
        let _ = idempotency.run("j-1", &(), deadline, job).await.unwrap();

        let now = lab.now().duration_since(SystemTime::UNIX_EPOCH).unwrap();
        let records = lab.items::<Value>("records").await.unwrap();
        let expiration = records[0]["expiration"].as_u64().unwrap();
        assert_eq!((expiration - now.as_secs()) / DAY, days);
    }
}

#[cfg(feature = "powertools")]
#[tokio::test]
async fn the_variable_is_the_explicit_retention_of_a_powertools_key() {
    for (days, refusal) in [("60", None), ("", Some(ErrorKind::Configuration))] {
        if !is_child_with(&[("IDEMPOTENCY_TABLE", "records"), ("RETENTION_DAYS", days)]) {
            continue;
        }
        let (lab, aws) = sandbox().await;
        let builder = IdempotencyBuilder::from_env(&aws).unwrap().consumer("jobs");
        let idempotency = builder.clock(lab.clock().clone()).build().unwrap();
        let key = lambda_idempotency::CallKey::powertools_python("f", "j-1").unwrap();
        let deadline = lab.now() + Duration::from_secs(30);
        let job = async |_| Ok::<_, HandlerError>(());
        let done = idempotency.run(key, &(), deadline, job).await;
        assert_eq!(done.err().map(|error| error.kind()), refusal);
    }
}

#[tokio::test]
async fn a_missing_or_wrong_variable_is_named() {
    for (table, days, expected) in [
        ("", "28", "IDEMPOTENCY_TABLE is not set"),
        ("records", "28 days", "RETENTION_DAYS is \"28 days\""),
    ] {
        if is_child_with(&[("IDEMPOTENCY_TABLE", table), ("RETENTION_DAYS", days)]) {
            let error = IdempotencyBuilder::from_env(&sandbox().await.1).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Configuration);
            assert!(error.to_string().contains(expected), "{error}");
        }
    }
}

#[cfg(feature = "outbox")]
#[tokio::test]
async fn the_relay_reads_the_named_table() {
    use lambda_idempotency::Outbox;

    if is_child_with(&[("OUTBOX_TABLE", "")]) {
        let error = Outbox::from_env(&sandbox().await.1).unwrap_err();
        assert!(
            error.to_string().contains("OUTBOX_TABLE is not set"),
            "{error}"
        );
    }
    for (table, exists) in [("records", true), ("absent", false)] {
        if is_child_with(&[("OUTBOX_TABLE", table)]) {
            let (lab, aws) = sandbox().await;
            let outbox = Outbox::from_env(&aws).unwrap().clock(lab.clock().clone());
            let swept = outbox.sweep(lab.now() + Duration::from_mins(1)).await;
            assert_eq!(swept.is_ok(), exists, "{swept:?}");
        }
    }
}
