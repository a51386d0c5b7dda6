//! "One key for each job" of `docs/jobs.md`, for a handler that creates the job's item. A user's
//! badge is the job.

use aws_sdk_dynamodb::operation::update_item::builders::UpdateItemFluentBuilder;
use lambda_idempotency::{HandlerError, Message, Outcome, Transaction};
use lambda_idempotency_testing::{Fault, Gap, Request, Sandbox, TestError};
use serde_json::{Value, json};

use super::harness::{Club, assert_same, boxed};
use super::history::assert_same_history;
use crate::contention::{Join, joins};
use crate::support::text;

fn update(club: &Club, join: &Join, status: &str) -> UpdateItemFluentBuilder {
    let update = club.client.update_item().table_name("badges");
    update
        .key("id", text(&join.user))
        .update_expression("SET #status = :status")
        .expression_attribute_names("#status", "status")
        .expression_attribute_values(":status", text(status))
}

async fn old(club: Club, join: Join) -> Result<(), TestError> {
    update(&club, &join, "RUNNING").send().await?;
    if let Err(error) = club.forward(join.user.clone(), &join).await {
        update(&club, &join, "FAILED").send().await?;
        return Err(error);
    }
    update(&club, &join, "DONE").send().await?;
    Ok(())
}

async fn converted(club: Club, message: Message<Join>) -> Result<Transaction, HandlerError> {
    let set_status = |status| update(&club, &message.body, status);
    let work = |key| club.forward(key, &message.body);
    let if_open = |status| {
        set_status(status)
            .condition_expression("attribute_not_exists(#status) OR #status IN (:running, :failed)")
            .expression_attribute_values(":running", text("RUNNING"))
            .expression_attribute_values(":failed", text("FAILED"))
    };
    if_open("RUNNING").send().await?;
    if let Err(error) = message.step("work", work).await {
        if_open("FAILED").send().await?;
        return Err(error);
    }
    Ok(Transaction::new().write(if_open("DONE")))
}

/// Sends RUNNING without a condition, and returns FAILED.
async fn wrong(club: Club, message: Message<Join>) -> Result<Transaction, HandlerError> {
    let join = &message.body;
    update(&club, join, "RUNNING").send().await?;
    let status = match message.step("work", |key| club.forward(key, join)).await {
        Ok(()) => "DONE",
        Err(_) => "FAILED",
    };
    Ok(Transaction::new().write(update(&club, join, status)))
}

#[tokio::test]
async fn a_status_that_is_sent_has_the_old_history() {
    assert_same(old, converted).await;
    assert_same_history(old, converted).await;
}

#[tokio::test]
#[should_panic(expected = "between deliveries, after Refused")]
async fn a_failure_that_is_returned_never_shows() {
    assert_same_history(old, wrong).await;
}

#[tokio::test]
#[should_panic(expected = "at the end, after Refused")]
async fn an_outage_inside_ok_fails_the_job_for_good() {
    assert_same_history(old, async |club, message| {
        let join = &message.body;
        update(&club, join, "RUNNING").send().await?;
        let work = async |key| Ok::<_, HandlerError>(club.forward(key, join).await.is_ok());
        let status = if message.step("work", work).await? {
            "DONE"
        } else {
            "FAILED"
        };
        Ok(Transaction::new().write(update(&club, join, status)))
    })
    .await;
}

#[tokio::test]
async fn only_the_condition_stops_a_late_running() -> Result<(), TestError> {
    for (handler, status) in [(boxed(converted), "DONE"), (boxed(wrong), "RUNNING")] {
        let (club, job) = (Club::start(false).await?, joins(1));
        let (sandbox, service) = (&club.home, club.service(&handler, 1)?);
        // The SDK sends RUNNING again, and its first request arrives after the job is done.
        sandbox.fail(Request::Other, Fault::Late);
        let delivered = sandbox.deliver(&service, &job).await;
        delivered.assert_all(Outcome::Completed);
        assert_eq!(sandbox.wire().deliver_late().await.len(), 1);
        assert_eq!(sandbox.items::<Value>("badges").await?[0]["status"], status);
    }
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn the_job_ends_as_done_under_every_fault() -> Result<(), TestError> {
    let function = |sandbox| Club::of(sandbox).service(&boxed(converted), 1);
    let is_done = async |sandbox: Sandbox| {
        let jobs = sandbox.items::<Value>("badges").await?;
        assert_eq!(jobs, [json!({ "id": "u-0", "status": "DONE" })]);
        assert_eq!(Club::of(sandbox).forwarded()?, ["u-0"]);
        Ok(())
    };
    let sandbox = Sandbox::builder().table("badges", ["id"]).start().await?;
    let test = sandbox.every_fault().accept(Gap::ShortMemory);
    test.run(function, &joins(1), is_done).await?;
    Ok(())
}
