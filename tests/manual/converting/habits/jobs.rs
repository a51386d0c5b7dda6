//! Jobs with a status, a claim and a retry button.

use aws_sdk_dynamodb::operation::update_item::builders::UpdateItemFluentBuilder;
use lambda_idempotency::Outcome::{Completed, Duplicate, Failed};
use lambda_idempotency::{Key, Message, Snapshot, Transaction};
use lambda_idempotency_testing::{Sandbox, SqsMessage, TestError, sqs};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    Handled, Job, by_id, charge, credit, credited, drain, function, idempotency, job, start,
};
use crate::bank::{Bank, Fate};
use crate::converting::harness::holds;
use crate::support::text;

fn set_status(sandbox: &Sandbox, status: &str) -> UpdateItemFluentBuilder {
    let update = sandbox.client().update_item().table_name("jobs");
    let update = update
        .key("id", text("j-1"))
        .update_expression("SET stage = :stage");
    update.expression_attribute_values(":stage", text(status))
}

fn unless_done(sandbox: &Sandbox, status: &str) -> UpdateItemFluentBuilder {
    set_status(sandbox, status)
        .condition_expression("attribute_not_exists(stage) OR stage <> :done")
        .expression_attribute_values(":done", text("DONE"))
}

async fn status(sandbox: &Sandbox) -> Result<Value, TestError> {
    Ok(sandbox.items::<Value>("jobs").await?[0]["stage"].take())
}

fn request(request_id: &str, cents: u64) -> SqsMessage {
    sqs::json(&json!({ "id": "j-1", "request_id": request_id, "round": 0, "cents": cents }))
}

async fn finish(sandbox: Sandbox, message: Message<Job>) -> Handled {
    charge(&sandbox, &message).await?;
    let done = Transaction::new().write(unless_done(&sandbox, "DONE"));
    Ok(done.write(credit(message.body.cents)))
}

/// A job of 0 cents fails. Its correction is sent with two clicks.
#[tokio::test]
async fn a_correction_needs_an_error_or_a_new_key() -> Result<(), TestError> {
    for (key, returns_error, clicks, end, cents, charges) in [
        (by_id(), false, [Duplicate, Duplicate], "FAILED", 0, 0),
        (by_id(), true, [Completed, Duplicate], "DONE", 100, 1),
        (
            Key::body("/request_id")?,
            false,
            [Completed, Duplicate],
            "DONE",
            100,
            1,
        ),
        // The condition guards the writes, but not the step.
        (
            Key::message_id(),
            false,
            [Completed, Failed],
            "DONE",
            100,
            2,
        ),
    ] {
        let sandbox = start().await?;
        let service = function(&sandbox, key, move |sandbox, message| async move {
            if message.body.cents > 0 {
                return finish(sandbox, message).await;
            }
            let failed = unless_done(&sandbox, "FAILED");
            if returns_error {
                failed.send().await?;
                return Err("the amount is zero".into());
            }
            Ok(Transaction::new().write(failed))
        });
        let receives = drain(&sandbox, &service, &[request("r-1", 0)]).await.len();
        assert_eq!(receives, if returns_error { 5 } else { 1 });
        assert_eq!(status(&sandbox).await?, "FAILED");

        let corrections = [request("r-2", 100), request("r-2", 100)];
        sandbox
            .deliver(&service, &corrections)
            .await
            .assert(&clicks);
        assert_eq!(status(&sandbox).await?, end);
        assert_eq!(credited(&sandbox).await?, cents);
        assert_eq!(Bank::of(&sandbox).paid_ids().len(), charges);
    }
    Ok(())
}

#[derive(Clone, Copy)]
enum JobClaim {
    Kept,
    InARun,
    NotDone,
}

async fn claim_and_finish(how: JobClaim, sandbox: Sandbox, message: Message<Job>) -> Handled {
    let claim = set_status(&sandbox, "RUNNING")
        .condition_expression("stage = :pending")
        .expression_attribute_values(":pending", text("PENDING"));
    let is_claimed = match how {
        JobClaim::Kept => holds(claim).await?,
        JobClaim::NotDone => holds(unless_done(&sandbox, "RUNNING")).await?,
        JobClaim::InARun => {
            let claim = Transaction::new().write(claim).returning(true);
            let work = async |_| Ok(claim.or_else(Transaction::new().returning(false)));
            let (key, deadline) = (message.downstream_key("claim"), message.deadline());
            let done = idempotency(&sandbox).run(key, &(), deadline, work).await?;
            done.into_result() == Some(true)
        }
    };
    if !is_claimed {
        return Ok(Transaction::new());
    }
    if message.delivery().receive_count() == Some(1) {
        return Err("the job's input can't be loaded".into());
    }
    finish(sandbox, message).await
}

#[tokio::test]
async fn a_kept_claim_refuses_its_own_retry_and_blocks_the_button() -> Result<(), TestError> {
    for (how, end, cents) in [
        (JobClaim::Kept, "RUNNING", 0),
        (JobClaim::InARun, "DONE", 100),
        (JobClaim::NotDone, "DONE", 100),
    ] {
        let sandbox = start().await?;
        set_status(&sandbox, "PENDING").send().await?;
        let handle = move |sandbox, message| claim_and_finish(how, sandbox, message);
        let service = function(&sandbox, by_id(), handle);
        assert_eq!(
            drain(&sandbox, &service, &[job("j-1")]).await,
            [Failed, Completed]
        );
        assert_eq!(status(&sandbox).await?, end);

        // The retry button.
        holds(unless_done(&sandbox, "PENDING")).await?;
        assert_eq!(drain(&sandbox, &service, &[job("j-1")]).await, [Duplicate]);
        assert_eq!(credited(&sandbox).await?, cents);
    }
    Ok(())
}

#[tokio::test]
async fn after_a_timeout_only_the_same_key_charges_once() -> Result<(), TestError> {
    for (key, charges) in [(by_id(), 1), (Key::body("/request_id")?, 2)] {
        let sandbox = start().await?;
        Bank::of(&sandbox).begin_with(&[Fate::LosesItsAnswer]);
        let service = function(&sandbox, key, finish).fingerprint_at("/cents")?;
        let (first, button) = (request("r-1", 100), request("r-2", 100));
        sandbox.deliver(&service, [&first]).await.assert_all(Failed);
        sandbox
            .deliver(&service, [&button])
            .await
            .assert_all(Completed);
        assert_eq!(Bank::of(&sandbox).paid_ids().len(), charges);
    }
    Ok(())
}

#[derive(Deserialize, Serialize)]
struct StoredJob {
    stage: String,
}

/// The table of "Claim a job". With `sends_failed`, it ignores the warning below that table.
async fn claim_by_snapshot(sends_failed: bool, sandbox: Sandbox, message: Message<Job>) -> Handled {
    let claim = async |_| {
        let get = sandbox.client().get_item().table_name("jobs");
        let (job, snapshot) = Snapshot::<StoredJob>::read(get.key("id", text("j-1"))).await?;
        let stage = "RUNNING".to_owned();
        match job.ok_or("no such job")?.stage.as_str() {
            "DONE" => Ok(Transaction::new().returning(false)),
            "RUNNING" => Err("another message runs the job".into()),
            _ => Ok(Transaction::new()
                .write(snapshot.save(&StoredJob { stage }))
                .returning(true)),
        }
    };
    let (key, deadline) = (message.downstream_key("claim"), message.deadline());
    let done = idempotency(&sandbox).run(key, &(), deadline, claim).await?;
    if done.into_result() != Some(true) {
        return Ok(Transaction::new());
    }
    let finished = finish(sandbox.clone(), message).await;
    if finished.is_err() && sends_failed {
        unless_done(&sandbox, "FAILED").send().await?;
    }
    finished
}

#[tokio::test]
async fn a_claim_in_a_run_stops_other_clicks_unless_a_status_undoes_it() -> Result<(), TestError> {
    for (sends_failed, concurrency, charges) in [(false, 1, 1), (false, 10, 1), (true, 1, 2)] {
        let sandbox = start().await?;
        set_status(&sandbox, "FAILED").send().await?;
        Bank::of(&sandbox).begin_with(&[Fate::LosesItsAnswer]);
        let handle = move |sandbox, message| claim_by_snapshot(sends_failed, sandbox, message);
        let service = function(&sandbox, Key::message_id(), handle).concurrency(concurrency);
        let outcomes = drain(&sandbox, &service, &["j-1"; 10].map(job)).await;
        assert_eq!(Bank::of(&sandbox).paid_ids().len(), charges);
        assert_eq!(credited(&sandbox).await?, 100);
        if !sends_failed {
            // No click is deleted while the job is unfinished, and none ends as a dead letter.
            assert_eq!(outcomes[..10], [Failed; 10]);
            assert_eq!(outcomes.iter().filter(|one| **one == Completed).count(), 10);
        }
    }
    Ok(())
}
