//! A shop that reserves, charges and mails, and the changes that a deployment can make to it.

use std::hash::{BuildHasher as _, RandomState};
use std::path::Path;
use std::time::Duration;

use lambda_idempotency::{
    HandlerError, Idempotency, Key, Message, Retention, SqsService, Transaction, Update,
};
use lambda_idempotency_testing::{Sandbox, TestError, sqs};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    DRAIN, KEEP_OLD_CODE, SAFE_CHANGES, assert_fails, copy_recording, directory_while_adding,
    recordings_in, sections,
};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Change {
    None,
    // Safe.
    OtherWrites,
    Backfill,
    Cache,
    LongerRetention,
    OtherWindow,
    NewRun,
    RandomRun,
    StepAtTheEnd,
    NewCall,
    ResultWithDefault,
    FingerprintAt,
    FingerprintExcept,
    // Unsafe.
    Consumer,
    Key,
    RunKey,
    NoRun,
    RunPayload,
    RunResult,
    WriteOutOfRun,
    WriteIntoRun,
    DownstreamName,
    OtherService,
    RenamedStep,
    RemovedStep,
    InsertedStep,
    ReorderedSteps,
    Amount,
    ResultWithRequiredField,
    Skip,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
struct Charge {
    amount: u64,
}

#[derive(Deserialize, Serialize)]
struct ChargeWith<Currency> {
    amount: u64,
    currency: Currency,
}

async fn handle(
    change: Change,
    sandbox: Sandbox,
    idempotency: Idempotency,
    message: Message<Value>,
) -> Result<Transaction, HandlerError> {
    let order = &message.body;
    let id = order["id"].as_str().ok_or("no id")?;
    let deadline = message.deadline();
    let provider = sandbox.provider();

    let mut take = Update::of("stock")
        .key("id", "tea")
        .set("quantity = quantity - :one");
    if change == Change::Backfill {
        take = take.when("attribute_exists(shelf)");
    }
    let take = take.value(":one", 1);
    let status = match change {
        Change::OtherWrites => "confirmed",
        _ => "paid",
    };
    let paid = json!({ "id": id, "status": status });
    let mut reserve = Transaction::new();
    let mut commit = Transaction::new();
    match change {
        Change::WriteOutOfRun => commit = commit.write(take).put("orders", paid),
        Change::WriteIntoRun => reserve = reserve.write(take).put("orders", paid),
        _ => {
            reserve = reserve.write(take);
            commit = commit.put("orders", paid);
        }
    }
    let run_key = match change {
        Change::RunKey => format!("{id}/reserve"),
        _ => id.to_owned(),
    };
    let payload = match change {
        Change::RunPayload => json!({ "sku": "tea", "gift": null }),
        _ => json!({ "sku": "tea" }),
    };
    if change == Change::RunResult {
        let work = async |_| Ok(reserve.returning(vec![1_u32]));
        idempotency.run(run_key, &payload, deadline, work).await?;
    } else if change != Change::NoRun {
        let work = async |_| Ok(reserve.returning(true));
        idempotency.run(run_key, &payload, deadline, work).await?;
    }
    let new_run = match change {
        Change::NewRun => Some(format!("{id}/invoice")),
        Change::RandomRun => Some(RandomState::new().hash_one(id).to_string()),
        _ => None,
    };
    if let Some(key) = new_run {
        idempotency
            .run(key, &(), deadline, async |_| Ok(()))
            .await?;
    }

    let step =
        async |name: &'static str| message.step(name, |key| provider.call(name, key, ())).await;
    match change {
        Change::InsertedStep => step("fraud check").await?,
        Change::ReorderedSteps => step("mail").await?,
        _ => {}
    }
    let amount = order["amount"].as_u64().ok_or("no amount")? + u64::from(change == Change::Amount);
    let charge = |key| provider.call("charge", key, Charge { amount });
    match change {
        Change::RemovedStep => {}
        Change::RenamedStep => _ = message.step("pay", charge).await?,
        Change::OtherWindow => {
            let step = message.step("charge", charge);
            step.repeat_within(Duration::from_hours(2)).await?;
        }
        Change::ResultWithDefault => {
            let currency = None::<String>;
            let charge = async |key| charge(key).await.map(|_| ChargeWith { amount, currency });
            message.step("charge", charge).await?;
        }
        Change::ResultWithRequiredField => {
            let currency = "USD".to_owned();
            let charge = async |key| charge(key).await.map(|_| ChargeWith { amount, currency });
            message.step("charge", charge).await?;
        }
        _ => _ = message.step("charge", charge).await?,
    }
    if change != Change::ReorderedSteps {
        step("mail").await?;
    }
    if change == Change::StepAtTheEnd {
        step("survey").await?;
    }
    let name = match change {
        Change::DownstreamName => "bonus",
        _ => "points",
    };
    let service = match change {
        Change::OtherService => "miles",
        _ => "points",
    };
    provider
        .call(service, message.downstream_key(name), 5)
        .await?;
    if change == Change::NewCall {
        let key = message.downstream_key("audit");
        provider.call("audit", key, ()).await?;
    }
    Ok(commit)
}

fn function(change: Change, sandbox: Sandbox) -> Result<SqsService<Value>, TestError> {
    let builder = sandbox.idempotency().consumer("orders").strict_steps();
    let idempotency = match change {
        Change::Consumer => builder.consumer("shop"),
        Change::Cache => builder.cache_completed(100),
        Change::LongerRetention => builder.retention(Retention::days(90)),
        _ => builder,
    };
    let idempotency = idempotency.build()?;
    let service = idempotency
        .clone()
        .sqs(move |message| handle(change, sandbox.clone(), idempotency.clone(), message));
    let service = service.key(Key::body("/id")?);
    Ok(match change {
        Change::Key => service.key(Key::body("/payment_id")?),
        Change::FingerprintAt => service.fingerprint_at("/amount")?,
        Change::FingerprintExcept => service.fingerprint_except("/payment_id")?,
        Change::Skip => service.skip_if(|delivery| delivery.body().contains("o-1")),
        _ => service,
    })
}

pub(super) async fn check(change: Change, directory: &Path) -> Result<(), TestError> {
    let tables = Sandbox::builder()
        .table("stock", ["id"])
        .table("orders", ["id"]);
    let sandbox = tables.start().await?;
    let mut tea = json!({ "id": "tea", "quantity": 5 });
    if change == Change::Backfill {
        tea["shelf"] = 7.into();
    }
    sandbox.seed("stock", [tea]).await?;
    let order = json!({ "id": "o-1", "payment_id": "p-1", "amount": 900 });
    let orders = [sqs::json(&order).fifo("tea")];
    let recordings = sandbox.recordings(directory);
    recordings
        .run(|sandbox| function(change, sandbox), &orders)
        .await
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn each_safe_change_passes() -> Result<(), TestError> {
    let Some(directory) = directory_while_adding() else {
        return Ok(());
    };
    check(Change::None, &directory).await?;
    for change in [
        Change::OtherWrites,
        Change::Backfill,
        Change::Cache,
        Change::LongerRetention,
        Change::OtherWindow,
        Change::NewRun,
        Change::StepAtTheEnd,
        Change::NewCall,
        Change::ResultWithDefault,
        Change::FingerprintAt,
        Change::FingerprintExcept,
    ] {
        check(change, &copy_recording(&directory, change)).await?;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn each_unsafe_change_fails_and_is_named() -> Result<(), TestError> {
    let Some(directory) = directory_while_adding() else {
        return Ok(());
    };
    check(Change::None, &directory).await?;
    let changes: [(_, &[_]); _] = [
        (Change::Consumer, &[r#""shop#o-1" instead of "orders#o-1""#]),
        (Change::Key, &[r#""orders#p-1" instead of "orders#o-1""#]),
        (
            Change::RunKey,
            &[r#""orders#%run#o-1/reserve" instead of "orders#%run#o-1""#],
        ),
        (
            Change::NoRun,
            &[r#"never reaches the record "orders#%run#o-1""#],
        ),
        (
            Change::RunPayload,
            &["fails input 1", "changed the payload's type"],
        ),
        (Change::RunResult, &["fails input 1", "result"]),
        (
            Change::DownstreamName,
            &[r#"the call "points" with the key"#],
        ),
        (
            Change::OtherService,
            &[r#"makes the call "miles" instead of repeating the call "points""#],
        ),
        (
            Change::WriteOutOfRun,
            &[r#""quantity""#, r#"ends as {"N":"3"}, but is {"N":"4"}"#],
        ),
        (
            Change::WriteIntoRun,
            &[r#"{"id":{"S":"o-1"}} in "orders" is missing at the end"#],
        ),
        (Change::RenamedStep, &["fails input 1", "charge"]),
        (Change::RemovedStep, &["fails input 1", "charge"]),
        (Change::InsertedStep, &["fails input 1", "fraud check"]),
        (Change::ReorderedSteps, &["fails input 1", "charge"]),
        (
            Change::Amount,
            &["Charge { amount: 901 } instead of Charge { amount: 900 }"],
        ),
        (
            Change::ResultWithRequiredField,
            &["fails input 1", "charge"],
        ),
        (Change::Skip, &["skips input 1"]),
    ];
    for (change, parts) in changes {
        let way_out = assert_fails(check(change, &directory).await, parts);
        let expected = match change {
            Change::Consumer => vec![DRAIN],
            Change::Key => vec![KEEP_OLD_CODE, DRAIN],
            // The kit can't know why the filter rejects the message.
            Change::Skip => vec![KEEP_OLD_CODE, SAFE_CHANGES],
            _ => vec![KEEP_OLD_CODE],
        };
        assert_eq!(sections(&way_out), expected, "{change:?}");
    }
    assert_eq!(std::fs::read_dir(&directory)?.count(), 1);
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn each_recording_that_fails_is_named() -> Result<(), TestError> {
    let Some(directory) = directory_while_adding() else {
        return Ok(());
    };
    check(Change::None, &directory).await?;
    check(Change::StepAtTheEnd, &directory).await?;
    let error = check(Change::Consumer, &directory).await.unwrap_err();
    let error = error.to_string();
    let paths = recordings_in(&directory);
    assert_eq!(paths.len(), 2);
    for path in paths {
        assert!(error.contains(path.to_str().unwrap()), "{error}");
    }
    assert_eq!(error.matches(DRAIN).count(), 1, "{error}");
    Ok(())
}

#[tokio::test]
async fn the_rollback_of_an_added_step_fails() -> Result<(), TestError> {
    let Some(directory) = directory_while_adding() else {
        return Ok(());
    };
    check(Change::StepAtTheEnd, &directory).await?;
    assert_fails(check(Change::None, &directory).await, &["survey"]);
    Ok(())
}
