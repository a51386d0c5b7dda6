//! The job of `docs/jobs.md`: its status, who takes it, and its retry button.

use aws_sdk_dynamodb::operation::update_item::builders::UpdateItemFluentBuilder;
use lambda_idempotency::Outcome::{Completed, Duplicate, Failed};
use lambda_idempotency::{HandlerError, Key, Message, Snapshot, SqsService, Transaction};
use lambda_idempotency_testing::{Gap, Sandbox, SqsMessage, TestError};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::versions::{Sent, converted, effects, in_a_loop, old};
use super::{
    Handled, Job, by_id, by_request, call, calls, drain, function, get_item, idempotency, job,
    request_for, start, time_out_once,
};
use crate::bank::provider::Payment;
use crate::bank::{Bank, Fate, Rules};
use crate::converting::comparison::compare;
use crate::converting::harness::holds;
use crate::support::text;

/// A job for each branch. The table lacks the last one.
const BRANCHES: [&str; 4] = ["j-1", "j-canceled", "j-done", "j-deleted"];
/// The bank declines this amount.
const TOO_MUCH: u64 = 20_000;

#[derive(Deserialize, Serialize)]
pub struct StoredJob {
    pub status: String,
}

async fn seed(sandbox: &Sandbox) -> Sent {
    let jobs = BRANCHES.iter().zip(["PENDING", "CANCELED", "DONE"]);
    sandbox
        .seed(
            "jobs",
            jobs.map(|(id, status)| json!({ "id": id, "status": status })),
        )
        .await
}

async fn with_jobs() -> Result<Sandbox, TestError> {
    let sandbox = start().await?;
    seed(&sandbox).await?;
    Ok(sandbox)
}

pub async fn statuses(sandbox: &Sandbox) -> Result<Vec<String>, TestError> {
    let jobs = sandbox.items::<StoredJob>("jobs").await?;
    Ok(jobs.into_iter().map(|job| job.status).collect())
}

/// Asserts the status of `j-1`, and the number of paid charges.
async fn assert_job(sandbox: &Sandbox, status: &str, charges: usize) {
    assert_eq!(
        statuses(sandbox).await.unwrap(),
        [status, "CANCELED", "DONE"]
    );
    assert_eq!(Bank::of(sandbox).paid_ids().len(), charges);
}

pub fn update(sandbox: &Sandbox, id: &str, status: &str) -> UpdateItemFluentBuilder {
    let update = sandbox.client().update_item().table_name("jobs");
    update
        .key("id", text(id))
        .update_expression("SET #status = :status")
        .expression_attribute_names("#status", "status")
        .expression_attribute_values(":status", text(status))
}

fn from_pending(sandbox: &Sandbox, id: &str) -> UpdateItemFluentBuilder {
    update(sandbox, id, "RUNNING")
        .condition_expression("#status = :pending")
        .expression_attribute_values(":pending", text("PENDING"))
}

/// The charge also passes the kit's provider, so that the kit can fail it and `compare` sees it.
async fn pay(sandbox: &Sandbox, job: &Job, key: String) -> Result<Payment, HandlerError> {
    call(sandbox, &key, &job.id).await?;
    Bank::of(sandbox)
        .client(Rules::All)
        .try_charge(job.cents, key)
        .await
}

fn request(request_id: &str, cents: u64) -> SqsMessage {
    request_for("j-1", request_id, cents)
}

async fn old_job(sandbox: Sandbox, job: Job) -> Sent {
    if holds(from_pending(&sandbox, &job.id)).await? {
        call(&sandbox, "", &job.id).await?;
        update(&sandbox, &job.id, "DONE").send().await?;
    }
    Ok(())
}

async fn finish(sandbox: &Sandbox, message: &Message<Job>) -> Handled {
    message
        .step("charge", |key| pay(sandbox, &message.body, key))
        .await?;
    Ok(Transaction::new().write(update(sandbox, &message.body.id, "DONE")))
}

/// The page warns of this.
async fn unless_done(sandbox: Sandbox, message: Message<Job>) -> Handled {
    let running = update(&sandbox, &message.body.id, "RUNNING")
        .condition_expression("attribute_not_exists(#status) OR #status <> :done")
        .expression_attribute_values(":done", text("DONE"));
    if !holds(running).await? {
        return Ok(Transaction::new());
    }
    finish(&sandbox, &message).await
}

async fn show_the_status(sandbox: Sandbox, message: Message<Job>) -> Handled {
    let set_status = |status| update(&sandbox, &message.body.id, status);
    let charge = |key| pay(&sandbox, &message.body, key);
    let if_open = |status| {
        set_status(status)
            .condition_expression("#status IN (:pending, :running, :failed)")
            .expression_attribute_values(":pending", text("PENDING"))
            .expression_attribute_values(":running", text("RUNNING"))
            .expression_attribute_values(":failed", text("FAILED"))
    };
    if let Err(error) = if_open("RUNNING").send().await {
        let error = error.into_service_error();
        if error.is_conditional_check_failed_exception() {
            return Ok(Transaction::new()); // The job is finished, canceled or deleted.
        }
        return Err(error.into());
    }
    let status = match message.step("charge", charge).await {
        Ok(Payment::Paid { .. }) => "DONE",
        Ok(Payment::Declined) => "DECLINED",
        Err(error) => {
            if_open("FAILED").send().await?;
            return Err(error);
        }
    };
    Ok(Transaction::new().write(if_open(status)))
}

pub async fn take_the_job(sandbox: Sandbox, message: Message<Job>) -> Handled {
    let set_status = |status| update(&sandbox, &message.body.id, status);
    let charge = |key| pay(&sandbox, &message.body, key);
    let get = get_item(&sandbox, "jobs", &message.body.id);
    let idempotency = idempotency(&sandbox);
    let take = async |_| {
        let (job, snapshot) = Snapshot::<StoredJob>::read(get).await?;
        match job.as_ref().map(|job| job.status.as_str()) {
            Some("PENDING" | "FAILED") => {
                let running = snapshot.save(&StoredJob {
                    status: "RUNNING".to_owned(),
                });
                Ok(Transaction::new().write(running).returning(true))
            }
            Some("RUNNING") => Err("another message runs the job".into()),
            _ => Ok(Transaction::new().returning(false)), // finished, canceled or deleted
        }
    };
    let (key, deadline) = (message.downstream_key("take"), message.deadline());
    let job_id = &message.body.id;
    let taken = idempotency.run(key, job_id, deadline, take).await?;
    if taken.into_result() != Some(true) {
        return Ok(Transaction::new());
    }
    let status = match message.step("charge", charge).await? {
        Payment::Paid { .. } => "DONE",
        Payment::Declined => "FAILED",
    };
    Ok(Transaction::new().write(set_status(status)))
}

type NewFunction = fn(Sandbox) -> Result<SqsService<Job>, TestError>;

const WITH_THE_JOBS_ID: NewFunction = |sandbox| Ok(function(&sandbox, by_id(), show_the_status));
const WITH_THE_DEFAULT_KEY: NewFunction =
    |sandbox| Ok(function(&sandbox, Key::message_id(), take_the_job));

#[tokio::test]
async fn not_done_charges_a_canceled_and_a_deleted_job() -> Result<(), TestError> {
    for (version, charged) in [
        (old(old_job).await, vec!["j-1"]),
        (
            converted(unless_done).await,
            vec!["j-1", "j-canceled", "j-deleted"],
        ),
        (converted(show_the_status).await, vec!["j-1"]),
        (converted(take_the_job).await, vec!["j-1"]),
    ] {
        seed(&version.sandbox).await?;
        for message in BRANCHES.map(job) {
            assert!(version.finishes(&message).await);
        }
        assert_eq!(calls(&version.sandbox), charged);
    }
    Ok(())
}

#[tokio::test]
#[should_panic(expected = "message 3, new from 3 on")]
async fn the_comparison_fails_for_not_done() {
    let new = |sandbox| Ok(function(&sandbox, by_id(), unless_done));
    compare(
        with_jobs,
        in_a_loop(old_job),
        new,
        effects("jobs", &[]),
        &BRANCHES.map(job),
    )
    .await
    .unwrap();
}

#[tokio::test]
async fn the_comparison_passes_for_both_handlers_of_the_page() -> Result<(), TestError> {
    for new in [WITH_THE_JOBS_ID, WITH_THE_DEFAULT_KEY] {
        compare(
            with_jobs,
            in_a_loop(old_job),
            new,
            effects("jobs", &[]),
            &BRANCHES.map(job),
        )
        .await?;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn only_the_pending_job_is_charged_under_every_fault() -> Result<(), TestError> {
    let charged_once = async |sandbox: Sandbox| {
        assert_job(&sandbox, "DONE", 1).await;
        assert_eq!(calls(&sandbox), ["j-1"]);
        Ok(())
    };
    let sandbox = with_jobs().await?;
    let jobs = ["j-1", "j-canceled", "j-deleted"].map(job);
    sandbox
        .under_every_fault(WITH_THE_JOBS_ID, &jobs, charged_once)
        .await?;

    let clicks = ["j-1", "j-1", "j-canceled"].map(job);
    let test = sandbox.every_fault().accept(Gap::NotSentAgain);
    test.run(WITH_THE_DEFAULT_KEY, &clicks, charged_once)
        .await?;
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_job_that_is_canceled_before_it_begins_is_not_charged() -> Result<(), TestError> {
    let cancel = async |sandbox: Sandbox| {
        let if_pending = update(&sandbox, "j-1", "CANCELED")
            .condition_expression("#status = :pending")
            .expression_attribute_values(":pending", text("PENDING"));
        holds(if_pending).await?;
        Ok(())
    };
    let is_paid_or_canceled = async |sandbox: Sandbox| {
        match statuses(&sandbox).await?[0].as_str() {
            "CANCELED" => assert_job(&sandbox, "CANCELED", 0).await,
            _ => assert_job(&sandbox, "DONE", 1).await,
        }
        Ok(())
    };
    for function in [WITH_THE_JOBS_ID, WITH_THE_DEFAULT_KEY] {
        let test = with_jobs().await?.every_fault().accept(Gap::NotSentAgain);
        let test = test.accept(Gap::NoRace).meanwhile(cancel);
        test.run(function, [&job("j-1")], is_paid_or_canceled)
            .await?;
    }
    Ok(())
}

#[tokio::test]
async fn only_from_pending_skips_its_own_retry_and_blocks_the_button() -> Result<(), TestError> {
    let sandbox = with_jobs().await?;
    let service = function(&sandbox, by_id(), async |sandbox, message| {
        if !holds(from_pending(&sandbox, &message.body.id)).await? {
            return Ok(Transaction::new());
        }
        time_out_once(&sandbox)?;
        finish(&sandbox, &message).await
    });
    assert_eq!(
        drain(&sandbox, &service, &[job("j-1")]).await,
        [Failed, Completed]
    );
    assert_eq!(drain(&sandbox, &service, &[job("j-1")]).await, [Duplicate]);
    assert_job(&sandbox, "RUNNING", 0).await;
    Ok(())
}

#[tokio::test]
async fn after_a_timeout_the_condition_charges_once_only_with_the_jobs_id() -> Result<(), TestError>
{
    for (key, charges) in [(by_id(), 1), (Key::message_id(), 2)] {
        let sandbox = with_jobs().await?;
        Bank::of(&sandbox).begin_with(&[Fate::LosesItsAnswer]);
        let service = function(&sandbox, key, show_the_status);
        sandbox
            .deliver(&service, [&job("j-1")])
            .await
            .assert_all(Failed);
        assert_job(&sandbox, "FAILED", 1).await;

        // The retry button.
        assert_eq!(drain(&sandbox, &service, &[job("j-1")]).await, [Completed]);
        assert_job(&sandbox, "DONE", charges).await;
    }
    Ok(())
}

#[tokio::test]
async fn a_job_that_is_canceled_after_its_charge_becomes_a_dead_letter() -> Result<(), TestError> {
    let sandbox = with_jobs().await?;
    Bank::of(&sandbox).begin_with(&[Fate::LosesItsAnswer]);
    let service = WITH_THE_JOBS_ID(sandbox.clone())?;
    sandbox
        .deliver(&service, [&job("j-1")])
        .await
        .assert_all(Failed);
    update(&sandbox, "j-1", "CANCELED").send().await?;
    assert_eq!(drain(&sandbox, &service, &[job("j-1")]).await, [Failed; 5]);
    assert_job(&sandbox, "CANCELED", 1).await;
    Ok(())
}

/// The correction is sent with two clicks.
#[tokio::test]
async fn a_correction_after_a_declined_card_needs_a_new_key() -> Result<(), TestError> {
    for (key, clicks, end, charges) in [
        // Each click fails five times, and is then a dead letter.
        (by_id(), vec![Failed; 10], "FAILED", 0),
        (by_request(), vec![Completed; 2], "DONE", 1),
        (Key::message_id(), vec![Completed; 2], "DONE", 1),
    ] {
        let sandbox = with_jobs().await?;
        let service = function(&sandbox, key, take_the_job);
        assert_eq!(
            drain(&sandbox, &service, &[request("r-1", TOO_MUCH)]).await,
            [Completed]
        );
        assert_job(&sandbox, "FAILED", 0).await;

        let corrections = [request("r-2", 100), request("r-3", 100)];
        assert_eq!(drain(&sandbox, &service, &corrections).await, clicks);
        assert_job(&sandbox, end, charges).await;
    }
    Ok(())
}

#[tokio::test]
async fn a_finished_job_that_is_set_to_pending_runs_once_more() -> Result<(), TestError> {
    let sandbox = with_jobs().await?;
    let service = WITH_THE_DEFAULT_KEY(sandbox.clone())?.concurrency(2);
    for charges in [1, 2] {
        update(&sandbox, "j-1", "PENDING").send().await?;
        drain(&sandbox, &service, &["j-1"; 2].map(job)).await;
        assert_job(&sandbox, "DONE", charges).await;
    }
    Ok(())
}

#[tokio::test]
async fn an_error_before_the_step_lets_a_correction_run_under_the_jobs_id() -> Result<(), TestError>
{
    let sandbox = with_jobs().await?;
    let service = function(&sandbox, by_id(), async |sandbox, message| {
        match message.body.cents {
            0 => Err("the amount is zero".into()),
            _ => show_the_status(sandbox, message).await,
        }
    });
    assert_eq!(
        drain(&sandbox, &service, &[request("r-1", 0)]).await,
        [Failed; 5]
    );
    let clicks = [request("r-2", 100), request("r-2", 100)];
    assert_eq!(
        drain(&sandbox, &service, &clicks).await,
        [Completed, Duplicate]
    );
    assert_job(&sandbox, "DONE", 1).await;
    Ok(())
}

#[tokio::test]
async fn a_taken_job_stops_other_clicks_unless_a_status_frees_it() -> Result<(), TestError> {
    for (sends_failed, concurrency, charges) in [(false, 1, 1), (false, 10, 1), (true, 1, 2)] {
        let sandbox = with_jobs().await?;
        Bank::of(&sandbox).begin_with(&[Fate::LosesItsAnswer]);
        let handle = move |sandbox: Sandbox, message| async move {
            let finished = take_the_job(sandbox.clone(), message).await;
            if finished.is_err() && sends_failed {
                update(&sandbox, "j-1", "FAILED").send().await?;
            }
            finished
        };
        let service = function(&sandbox, Key::message_id(), handle).concurrency(concurrency);
        let outcomes = drain(&sandbox, &service, &["j-1"; 10].map(job)).await;
        assert_job(&sandbox, "DONE", charges).await;
        if !sends_failed {
            // No click is deleted while the job is unfinished, and none ends as a dead letter.
            assert_eq!(outcomes[..10], [Failed; 10]);
            assert_eq!(outcomes.iter().filter(|one| **one == Completed).count(), 10);
        }
    }
    Ok(())
}
