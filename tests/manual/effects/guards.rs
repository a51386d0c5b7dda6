//! The key of a guarded message, and several guards in one message, as in "Ignore outdated messages"
//! of `docs/effects.md`, and in `docs/versions.md`.

use lambda_idempotency::{Claim, HandlerError, Idempotency, Key, Message, Outcome, Transaction};
use lambda_idempotency_testing::{Request, Sandbox, SqsMessage, TestError, sqs};
use serde_json::{Value, json};

use super::{deliver, save_newest, shop};
use crate::in_use::{Rollout, in_use};
use crate::support::MINUTE;

#[tokio::test]
async fn a_key_without_the_version_keeps_the_second_version_out() -> Result<(), TestError> {
    let key = Key::parts([Key::body("/order_id")?, Key::body("/version")?]);
    for (key, stored) in [(Key::body("/order_id")?, 1), (key, 2)] {
        let sandbox = shop().await?;
        let service = sandbox.idempotency().build()?.sqs(save_newest).key(key);
        for version in [1, 2] {
            deliver(&sandbox, &service, 1, version).await;
        }
        assert_eq!(
            sandbox.items::<Value>("orders").await?[0]["version"],
            stored
        );
    }
    Ok(())
}

#[tokio::test]
async fn the_key_needs_all_that_the_version_is_counted_for() -> Result<(), TestError> {
    async fn save(message: Message<Value>) -> Result<Transaction, HandlerError> {
        Ok(Transaction::new().put_if_newer("orders", &message.body, "version"))
    }

    let without_tenant = ["/order_id", "/version"].as_slice();
    let with_tenant = ["/tenant", "/order_id", "/version"].as_slice();
    for (pointers, stored) in [(without_tenant, 1), (with_tenant, 2)] {
        let tables = Sandbox::builder().table("orders", ["tenant", "order_id"]);
        let sandbox = tables.start().await?;
        let key = Key::parts(pointers.iter().map(|pointer| Key::body(pointer).unwrap()));
        let service = sandbox.idempotency().build()?.sqs(save).key(key);
        let orders = ["a", "b"]
            .map(|tenant| sqs::json(&json!({ "tenant": tenant, "order_id": "o-1", "version": 1 })));
        let delivered = sandbox.deliver(&service, &orders).await;
        assert_eq!(delivered.coming_back().len(), orders.len() - stored);
        assert_eq!(sandbox.items::<Value>("orders").await?.len(), stored);
    }
    Ok(())
}

async fn save_together(message: Message<Vec<Value>>) -> Result<Transaction, HandlerError> {
    let put = |all: Transaction, reading| all.put_if_newer("devices", reading, "version");
    Ok(message.body.iter().fold(Transaction::new(), put))
}

async fn save_each(
    idempotency: Idempotency,
    message: Message<Vec<Value>>,
) -> Result<(), HandlerError> {
    for (position, reading) in message.body.iter().enumerate() {
        let put = async |_| Ok(Transaction::new().put_if_newer("devices", reading, "version"));
        let key = message.downstream_key(&format!("reading-{position}"));
        idempotency
            .run(key, reading, message.deadline(), put)
            .await?;
    }
    Ok(())
}

/// Stores version 5 of two devices, and returns a message that is outdated only for the first.
async fn two_devices() -> Result<(Sandbox, SqsMessage), TestError> {
    let sandbox = Sandbox::builder().table("devices", ["id"]).start().await?;
    let reading = |(id, version)| json!({ "id": id, "version": version });
    let stored = [("a", 5), ("b", 5)].map(reading);
    sandbox.seed("devices", stored).await?;
    Ok((sandbox, sqs::json(&[("a", 4), ("b", 6)].map(reading))))
}

async fn versions(sandbox: &Sandbox) -> Result<Vec<Value>, TestError> {
    let mut devices = sandbox.items::<Value>("devices").await?;
    devices.sort_by_key(|device| device["id"].to_string());
    Ok(Vec::from_iter(
        devices.iter().map(|one| one["version"].clone()),
    ))
}

#[tokio::test]
async fn one_outdated_reading_fails_a_message_with_a_newer_reading() -> Result<(), TestError> {
    let (sandbox, readings) = two_devices().await?;
    let service = sandbox.idempotency().build()?.sqs(save_together);
    let delivered = sandbox.deliver(&service, [&readings]).await;
    delivered.assert_all(Outcome::Failed);
    assert_eq!(versions(&sandbox).await?, [5, 5]);
    Ok(())
}

#[tokio::test]
async fn a_reading_in_its_own_run_is_stored_even_after_a_crash() -> Result<(), TestError> {
    for crashes in [false, true] {
        let (sandbox, readings) = two_devices().await?;
        let idempotency = sandbox.idempotency().build()?;
        let service = (idempotency.clone()).sqs(move |one| save_each(idempotency.clone(), one));
        let service = service.key(lambda_idempotency::Key::message_id());
        if crashes {
            sandbox.crash_after(Request::Commit);
            assert!(sandbox.deliver(&service, [&readings]).await.has_crashed());
            sandbox.advance(MINUTE);
        }
        let delivered = sandbox.deliver(&service, [&readings]).await;
        delivered.assert_all(Outcome::Completed);
        assert_eq!(versions(&sandbox).await?, [5, 6]);
    }
    Ok(())
}

#[tokio::test]
async fn with_an_empty_if_stale_a_late_device_drops_a_new_reading() -> Result<(), TestError> {
    let (sandbox, readings) = two_devices().await?;
    let save = async |message| Ok(save_together(message).await?.if_stale(Transaction::new()));
    let service = sandbox.idempotency().build()?.sqs(save);
    let delivered = sandbox.deliver(&service, [&readings]).await;
    delivered.assert_all(Outcome::Completed);
    assert_eq!(versions(&sandbox).await?, [5, 5]);
    Ok(())
}

#[tokio::test]
async fn a_run_for_each_reading_is_right_in_use() -> Result<(), TestError> {
    let deploy = async |sandbox: &Sandbox| {
        let idempotency = sandbox.idempotency().build()?;
        let runs = idempotency.clone();
        let service = idempotency.sqs(move |message| save_each(runs.clone(), message));
        Ok(service.key(Key::message_id()))
    };
    let reading = |(id, version)| json!({ "id": id, "version": version });
    let bodies = [
        json!([("a", 5), ("b", 5)].map(reading)),
        json!([("a", 4), ("b", 6)].map(reading)),
        json!([("b", 3), ("b", 4)].map(reading)),
    ];
    let old = async |sandbox: &Sandbox| {
        let service = sandbox.idempotency().build()?.sqs(save_together);
        Ok(service.key(Key::message_id()))
    };
    let is_right = async |sandbox: &Sandbox, dead_letters| {
        Ok(dead_letters == 0 && versions(sandbox).await? == [5, 6])
    };
    let rollout = Rollout::Overlapping;
    let wrong = in_use(&["devices"], &bodies, old, deploy, rollout, is_right).await?;
    assert!(wrong.is_empty(), "{wrong:?}");
    Ok(())
}

#[tokio::test]
async fn without_records_the_runs_fail_their_message() -> Result<(), TestError> {
    let (sandbox, readings) = two_devices().await?;
    let idempotency = sandbox.idempotency().claim(Claim::ByVersion).build()?;
    let service = (idempotency.clone()).sqs(move |one| save_each(idempotency.clone(), one));
    let delivered = sandbox.deliver(&service, [&readings]).await;
    delivered.assert_all(Outcome::Failed);
    assert_eq!(versions(&sandbox).await?, [5, 5]);
    Ok(())
}
