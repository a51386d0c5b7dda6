//! "Keep a copy up to date" of `docs/contention.md`. A job's id names a release. The
//! function stores it as the current one, and copies the current release to a site.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use aws_sdk_dynamodb::operation::put_item::builders::PutItemFluentBuilder;
use lambda_idempotency::{Message, Outcome, Transaction};
use lambda_idempotency_testing::{Sandbox, TestError};

use super::versions::{Sent, converted, old};
use super::{
    Handled, JOBS, Job, by_id, by_request, call, calls, drain, function, get_item, idempotency,
    job, put_item, request_for, run, start,
};
use crate::support::{Item, text};

struct Site<'a>(&'a Sandbox);

impl Site<'_> {
    fn refuse_the_next_call(&self) {
        self.0.fake::<AtomicBool>().store(true, Ordering::Relaxed);
    }

    async fn make_live(&self, key: String, name: &str) -> io::Result<()> {
        if self.0.fake::<AtomicBool>().swap(false, Ordering::Relaxed) {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        call(self.0, &key, name).await.map(drop)
    }

    async fn publish(&self, release: Item) -> io::Result<()> {
        self.make_live(String::new(), release["name"].as_s().unwrap())
            .await
    }

    fn live(&self) -> String {
        calls(self.0).pop().unwrap()
    }
}

fn store(sandbox: &Sandbox, name: &str) -> PutItemFluentBuilder {
    put_item(sandbox, "items", "current").item("name", text(name))
}

async fn current(sandbox: &Sandbox) -> Result<String, TestError> {
    let release = get_item(sandbox, "items", "current").send().await?.item;
    Ok(release.unwrap()["name"].as_s().unwrap().clone())
}

async fn copy(sandbox: &Sandbox) -> Sent {
    let name = current(sandbox).await?;
    Ok(Site(sandbox).make_live(String::new(), &name).await?)
}

async fn copy_without_steps(sandbox: Sandbox, _: Message<Job>) -> Handled {
    copy(&sandbox).await?;
    Ok(Transaction::new())
}

async fn copy_in_steps(sandbox: Sandbox, message: Message<Job>) -> Handled {
    let site = Site(&sandbox);
    let name = message.step("read", |_| current(&sandbox)).await?;
    message
        .step("publish", |key| site.make_live(key, &name))
        .await?;
    Ok(Transaction::new())
}

async fn store_and_copy_in_steps(sandbox: Sandbox, message: Message<Job>) -> Handled {
    let writes = Transaction::new().write(store(&sandbox, &message.body.id));
    run(&sandbox, &message, "store", writes).await?;
    copy_in_steps(sandbox, message).await
}

async fn store_and_copy(sandbox: Sandbox, message: Message<Job>) -> Handled {
    let (site, idempotency) = (Site(&sandbox), idempotency(&sandbox));
    let (key, deadline) = (message.downstream_key("store"), message.deadline());
    let get = get_item(&sandbox, "items", "current");
    let name = &message.body.id;
    let store_release = async |_| Ok(Transaction::new().write(store(&sandbox, name)));
    idempotency.run(key, name, deadline, store_release).await?;
    let release = get.consistent_read(true).send().await?.item;
    site.publish(release.ok_or("no release")?).await?;
    Ok(Transaction::new())
}

/// The producer has stored each release before it sends the message.
#[tokio::test]
async fn a_saved_read_makes_the_old_release_live() -> Result<(), TestError> {
    for (version, live) in [
        (old(async |sandbox, _| copy(&sandbox).await).await, "v2"),
        (converted(copy_in_steps).await, "v1"),
        (converted(copy_without_steps).await, "v2"),
        (converted(store_and_copy_in_steps).await, "v1"),
        (converted(store_and_copy).await, "v2"),
    ] {
        let (sandbox, first) = (&version.sandbox, job("v1"));
        Site(sandbox).refuse_the_next_call();
        store(sandbox, "v1").send().await?;
        assert!(!version.finishes(&first).await);
        store(sandbox, "v2").send().await?;
        assert!(version.finishes(&job("v2")).await);
        assert!(version.finishes(&first).await);
        assert_eq!(current(sandbox).await?, "v2");
        assert_eq!(Site(sandbox).live(), live);
    }
    Ok(())
}

/// Without a payload, the correction would complete, and make `v1` live.
#[tokio::test]
async fn a_correction_after_a_failed_publish_fails_instead_of_being_lost() -> Result<(), TestError>
{
    let sandbox = start().await?;
    let service = function(&sandbox, by_request(), store_and_copy);
    let [first, correction] = ["v1", "v2"].map(|release| request_for(release, "r-1", 0));
    Site(&sandbox).refuse_the_next_call();
    sandbox
        .deliver(&service, [&first])
        .await
        .assert_all(Outcome::Failed);

    let corrected = sandbox.deliver(&service, [&correction]).await;
    corrected.assert_all(Outcome::Failed);
    let report = format!("{:?}", corrected.reports());
    assert!(report.contains("a different payload"), "{report}");
    assert!(calls(&sandbox).is_empty());

    sandbox
        .deliver(&service, [&first])
        .await
        .assert_all(Outcome::Completed);
    assert_eq!(calls(&sandbox), ["v1"]);
    Ok(())
}

#[tokio::test]
async fn the_receiver_of_the_outbox_publishes_the_newest_release() -> Result<(), TestError> {
    let sender = converted(async |sandbox, message| {
        let store = Transaction::new().write(store(&sandbox, &message.body.id));
        let id = format!("copy {}", message.body.id);
        Ok(store.send("jobs", Job { id, ..message.body }))
    })
    .await;
    let sandbox = &sender.sandbox;
    let receiver = function(sandbox, by_id(), copy_without_steps);
    Site(sandbox).refuse_the_next_call();
    for (release, outcome) in [("v1", Outcome::Failed), ("v2", Outcome::Completed)] {
        assert!(sender.finishes(&job(release)).await);
        sandbox
            .deliver(&receiver, sandbox.sent_to(JOBS).last())
            .await
            .assert_all(outcome);
    }
    sandbox
        .deliver(&receiver, sandbox.sent_to(JOBS).first())
        .await
        .assert_all(Outcome::Completed);
    assert_eq!(calls(sandbox), ["v2", "v2"]);
    Ok(())
}

#[tokio::test]
async fn a_message_group_keeps_the_order_of_steps_until_a_redrive() -> Result<(), TestError> {
    for (is_dead_letter, live) in [(false, "v2"), (true, "v1")] {
        let sandbox = start().await?;
        let service = function(&sandbox, by_id(), store_and_copy_in_steps);
        let mut queue = ["v1", "v2"].map(|release| job(release).fifo("site"));
        Site(&sandbox).refuse_the_next_call();
        let failed = sandbox.deliver(&service, &queue).await;
        assert_eq!(failed.coming_back().len(), 2);
        if is_dead_letter {
            queue = [queue[1].clone(), queue[0].sent_again()];
        }
        drain(&sandbox, &service, &queue).await;
        assert_eq!(Site(&sandbox).live(), live);
    }
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn only_a_fresh_read_ends_with_the_current_release_under_every_fault() -> Result<(), TestError>
{
    let is_current = async |sandbox: Sandbox| {
        assert_eq!(Site(&sandbox).live(), current(&sandbox).await?);
        Ok(())
    };
    let (sandbox, releases) = (start().await?, ["v1", "v2"].map(job));
    let wrong = |sandbox| Ok(function(&sandbox, by_id(), store_and_copy_in_steps));
    let report = sandbox
        .under_every_fault(wrong, &releases, is_current)
        .await;
    let report = report.unwrap_err().to_string();
    assert!(report.contains("the invariant is broken"), "{report}");

    let right = |sandbox| Ok(function(&sandbox, by_id(), store_and_copy));
    sandbox
        .under_every_fault(right, &releases, is_current)
        .await?;
    Ok(())
}
