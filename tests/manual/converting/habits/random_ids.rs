//! A random id or the time in "What is saved, and what runs again" of `docs/steps.md`.

use std::io;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use std::time::SystemTime;

use lambda_idempotency::{HandlerError, Message, Transaction};
use lambda_idempotency_testing::{Sandbox, TestError};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use uuid::Uuid;

use super::versions::{Sent, converted, effects, in_a_loop, old};
use super::{
    Handled, Job, by_id, call, calls, function, get_item, job, put_item, run, start, time_out_once,
};
use crate::converting::comparison::compare;
use crate::support::{HOUR, MINUTE, text};

#[derive(Deserialize, Serialize)]
struct Report {
    id: String,
    file_id: String,
}

/// A store of files, which refuses a request that was signed more than 15 minutes ago.
struct Files(Sandbox);

impl Files {
    fn sign(&self) -> SystemTime {
        self.0.now()
    }

    async fn upload(&self, id: &str, signed_at: SystemTime) -> io::Result<()> {
        if signed_at + 15 * MINUTE < self.0.now() {
            return Err(io::Error::other("the signature has expired"));
        }
        call(&self.0, id, id).await.map(drop)
    }
}

/// Makes a value that differs in a retry.
type Make = fn(&Sandbox) -> String;

fn uuid(_: &Sandbox) -> String {
    Uuid::new_v4().to_string()
}

/// Like a real clock, it never shows the same time twice.
fn time(sandbox: &Sandbox) -> String {
    sandbox.advance(MINUTE / 60);
    format!("{:?}", sandbox.now())
}

async fn in_a_step(message: &Message<Job>, value: String) -> Result<String, HandlerError> {
    message
        .step("value", async |_| Ok::<_, HandlerError>(value))
        .await
}

async fn old_upload(make: Make, sandbox: Sandbox, job: Job) -> Sent {
    let (files, file_id) = (Files(sandbox.clone()), make(&sandbox));
    files.upload(&file_id, files.sign()).await?;
    put_item(&sandbox, "reports", &job.id)
        .item("file_id", text(&file_id))
        .send()
        .await?;
    Ok(())
}

async fn upload_as(file_id: String, sandbox: Sandbox, message: Message<Job>) -> Handled {
    let (files, id) = (Files(sandbox), message.body.id.clone());
    message
        .step("upload", |_| files.upload(&file_id, files.sign()))
        .await?;
    Ok(Transaction::new().put("reports", Report { id, file_id }))
}

async fn wrong_upload(sandbox: Sandbox, message: Message<Job>) -> Handled {
    upload_as(uuid(&sandbox), sandbox, message).await
}

async fn right_upload(sandbox: Sandbox, message: Message<Job>) -> Handled {
    let (files, id) = (Files(sandbox), message.body.id.clone());
    let make_id = async |_| Ok::<_, HandlerError>(Uuid::new_v4().to_string());
    let file_id = message.step("file-id", make_id);
    let file_id = file_id.repeat_within(Duration::MAX).await?;

    let upload = |_| files.upload(&file_id, files.sign());
    message.step("upload", upload).await?;
    Ok(Transaction::new().put("reports", Report { id, file_id }))
}

#[tokio::test]
async fn an_item_names_its_file_only_if_a_step_has_made_the_name() -> Result<(), TestError> {
    let new_time = |sandbox, message| upload_as(time(&sandbox), sandbox, message);
    let saved_time = async |sandbox, message| {
        upload_as(in_a_step(&message, time(&sandbox)).await?, sandbox, message).await
    };
    for (version, files, is_found) in [
        (
            old(|sandbox, job| old_upload(uuid, sandbox, job)).await,
            2,
            true,
        ),
        (converted(wrong_upload).await, 1, false),
        (converted(right_upload).await, 1, true),
        (
            old(|sandbox, job| old_upload(time, sandbox, job)).await,
            2,
            true,
        ),
        (converted(new_time).await, 1, false),
        (converted(saved_time).await, 1, true),
    ] {
        version.finish_after_a_failed_write(&job("j-1")).await;
        let reports = version.sandbox.items::<Report>("reports").await?;
        let uploaded = calls(&version.sandbox);
        assert_eq!((reports.len(), uploaded.len()), (1, files));
        assert_eq!(uploaded.contains(&reports[0].file_id), is_found);
    }
    Ok(())
}

/// That is why the page also asks for a lookup under every fault.
#[tokio::test]
async fn the_comparison_does_not_see_an_id_that_a_retry_changes() -> Result<(), TestError> {
    let count: Make = |sandbox| {
        sandbox
            .fake::<AtomicU32>()
            .fetch_add(1, Ordering::Relaxed)
            .to_string()
    };
    let old = in_a_loop(async |sandbox, job| old_upload(count, sandbox, job).await);
    let wrong = move |sandbox, message| upload_as(count(&sandbox), sandbox, message);
    let new = |sandbox| Ok(function(&sandbox, by_id(), wrong));
    compare(
        start,
        old,
        new,
        effects("reports", &[]),
        &["j-1", "j-2"].map(job),
    )
    .await
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn only_a_saved_id_is_found_under_every_fault() -> Result<(), TestError> {
    let is_found = async |sandbox: Sandbox| {
        let uploaded = sandbox.provider().answers::<String>("api");
        let reports = sandbox.items::<Report>("reports").await?;
        assert_eq!((reports.len(), uploaded.len()), (1, 1));
        assert!(
            reports
                .iter()
                .all(|report| uploaded.contains(&report.file_id))
        );
        Ok(())
    };
    let (sandbox, jobs) = (start().await?, [job("j-1")]);
    let right = |sandbox| Ok(function(&sandbox, by_id(), right_upload));
    sandbox.under_every_fault(right, &jobs, is_found).await?;

    let wrong = |sandbox| Ok(function(&sandbox, by_id(), wrong_upload));
    let report = sandbox.under_every_fault(wrong, &jobs, is_found).await;
    let report = report.unwrap_err().to_string();
    assert!(report.contains("the invariant is broken"), "{report}");
    Ok(())
}

async fn announce(sandbox: &Sandbox, id: &str) -> io::Result<String> {
    time_out_once(sandbox)?;
    call(sandbox, "", id).await
}

fn blocks(id: &str) -> Vec<String> {
    (0..120).map(|number| format!("{id}/{number}")).collect()
}

async fn store_blocks(id: String, sandbox: Sandbox, message: Message<Job>) -> Handled {
    for (number, part) in blocks(&id).chunks(99).enumerate() {
        let puts = part
            .iter()
            .map(|block| put_item(&sandbox, "items", block))
            .collect();
        run(&sandbox, &message, &format!("part-{number}"), puts).await?;
    }
    message
        .step("announce", |_| announce(&sandbox, &id))
        .await?;
    Ok(Transaction::new())
}

#[tokio::test]
async fn an_announced_id_has_its_blocks_only_if_a_step_has_made_it() -> Result<(), TestError> {
    let before = old(async |sandbox, _| {
        let id = uuid(&sandbox);
        for block in blocks(&id) {
            put_item(&sandbox, "items", &block).send().await?;
        }
        announce(&sandbox, &id).await?;
        Ok(())
    });
    let wrong = converted(|sandbox, message| store_blocks(uuid(&sandbox), sandbox, message));
    let right = converted(async |sandbox, message| {
        store_blocks(in_a_step(&message, uuid(&sandbox)).await?, sandbox, message).await
    });
    for (version, count) in [(before.await, 120), (wrong.await, 0), (right.await, 120)] {
        assert!(!version.finishes(&job("j-1")).await);
        assert!(version.finishes(&job("j-1")).await);
        let announced = blocks(&calls(&version.sandbox)[0]);
        let mut stored = version.sandbox.items::<Value>("items").await?;
        stored.retain(|item| announced.iter().any(|block| item["id"] == *block));
        assert_eq!(stored.len(), count);
    }
    Ok(())
}

#[tokio::test]
async fn a_signature_with_a_saved_time_is_refused_for_good() {
    async fn upload(sandbox: &Sandbox, signed_at: SystemTime) -> io::Result<()> {
        time_out_once(sandbox)?;
        Files(sandbox.clone()).upload("f-1", signed_at).await
    }

    let before = old(async |sandbox, _| Ok(upload(&sandbox, sandbox.now()).await?));
    let wrong = converted(async |sandbox, message| {
        let now = async |_| Ok::<_, HandlerError>(sandbox.now());
        let now = message.step("now", now).await?;
        message.step("upload", |_| upload(&sandbox, now)).await?;
        Ok(Transaction::new())
    });
    let right = converted(async |sandbox, message| {
        message
            .step("upload", |_| upload(&sandbox, sandbox.now()))
            .await?;
        Ok(Transaction::new())
    });
    for (version, files) in [(before.await, 1), (wrong.await, 0), (right.await, 1)] {
        assert!(!version.finishes(&job("j-1")).await);
        version.sandbox.advance(HOUR);
        assert_eq!(version.finishes(&job("j-1")).await, files == 1);
        assert_eq!(calls(&version.sandbox).len(), files);
    }
}

#[tokio::test]
async fn a_secret_that_one_run_stores_needs_no_step() -> Result<(), TestError> {
    let version = converted(async |sandbox, message| {
        let put = put_item(&sandbox, "items", "u-1").item("password", text(&uuid(&sandbox)));
        run(
            &sandbox,
            &message,
            "password",
            Transaction::new().write(put),
        )
        .await?;
        let send = async |_| {
            let user = get_item(&sandbox, "items", "u-1")
                .send()
                .await?
                .item
                .unwrap();
            announce(&sandbox, user["password"].as_s().unwrap()).await?;
            Ok::<_, HandlerError>(())
        };
        message.step("send", send).await?;
        Ok(Transaction::new())
    })
    .await;
    assert!(!version.finishes(&job("j-1")).await);
    assert!(version.finishes(&job("j-1")).await);
    let (sandbox, sent) = (&version.sandbox, &calls(&version.sandbox)[0]);
    assert_eq!(sandbox.items::<Value>("items").await?[0]["password"], *sent);
    assert!(!format!("{:?}", sandbox.records().await?).contains(sent));
    Ok(())
}
