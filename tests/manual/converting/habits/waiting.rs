//! "Try again later": a function that waits for another service, or for one of its own items.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use lambda_idempotency::Outcome::{Completed, Duplicate, Failed, Unprocessed};
use lambda_idempotency::{HandlerError, Message, Snapshot, SqsRetries, SqsService, Transaction};
use lambda_idempotency_testing::{Queue, Sandbox, TestError};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{
    Handled, JOBS, Job, by_id, credit, credited, drain, function, idempotency, job, start,
};
use crate::support::{MINUTE, text};

/// A service that has its price from the second request on.
#[derive(Default)]
struct Api(AtomicBool);

impl Api {
    async fn price(&self) -> std::io::Result<Option<u64>> {
        Ok(self.0.swap(true, Ordering::Relaxed).then_some(100))
    }
}

fn waiting(sandbox: &Sandbox) -> SqsService<Job> {
    let service = function(sandbox, by_id(), async |sandbox, message| {
        let api = sandbox.fake::<Api>();
        let ask = async |_| match api.price().await? {
            Some(price) => Ok(price),
            None => Err(HandlerError::retry_after(MINUTE, "the price is not ready")),
        };
        let price = message.step("price", ask);
        let price = price.repeat_within(Duration::MAX).await?;
        Ok(Transaction::new().write(credit(price)))
    });
    service.retries(SqsRetries::new(sandbox.sqs()))
}

#[tokio::test]
async fn a_copy_in_the_own_queue_is_dropped_but_an_error_comes_back() -> Result<(), TestError> {
    let sandbox = start().await?;
    let sends_a_copy = function(&sandbox, by_id(), async |sandbox, message| {
        if let Some(price) = sandbox.fake::<Api>().price().await? {
            return Ok(Transaction::new().write(credit(price)));
        }
        let copy = sandbox.sqs().send_message().queue_url(JOBS);
        copy.message_body(json!(message.body).to_string())
            .send()
            .await?;
        Ok(Transaction::new())
    });
    assert_eq!(
        drain(&sandbox, &sends_a_copy, &[job("j-1")]).await,
        [Completed, Duplicate]
    );
    assert_eq!(credited(&sandbox).await?, 0);

    let sandbox = start().await?;
    let began = sandbox.now();
    assert_eq!(
        drain(&sandbox, &waiting(&sandbox), &[job("j-1")]).await,
        [Failed, Completed]
    );
    assert_eq!(credited(&sandbox).await?, 100);
    assert_eq!(sandbox.now(), began + MINUTE);
    Ok(())
}

#[tokio::test]
async fn a_saved_not_ready_stays_after_a_redrive() -> Result<(), TestError> {
    let sandbox = start().await?;
    let service = function(&sandbox, by_id(), async |sandbox, message| {
        let api = sandbox.fake::<Api>();
        match message.step("price", |_| api.price()).await? {
            Some(price) => Ok(Transaction::new().write(credit(price))),
            None => Err(HandlerError::retry_after(MINUTE, "the price is not ready")),
        }
    });
    for message in [job("j-1"), job("j-1")] {
        assert_eq!(drain(&sandbox, &service, &[message]).await, [Failed; 5]);
    }
    assert_eq!(credited(&sandbox).await?, 0);

    // The price has been ready since the first delivery, so the same handler finishes another job.
    assert_eq!(drain(&sandbox, &service, &[job("j-2")]).await, [Completed]);
    assert_eq!(credited(&sandbox).await?, 100);
    Ok(())
}

#[tokio::test]
async fn a_wait_holds_up_its_fifo_group() -> Result<(), TestError> {
    let sandbox = start().await?;
    let group = ["j-1", "j-2"].map(|id| job(id).fifo("g"));
    let outcomes = drain(&sandbox, &waiting(&sandbox), &group).await;
    assert_eq!(outcomes, [Failed, Unprocessed, Completed, Completed]);
    Ok(())
}

#[tokio::test]
async fn an_error_inside_a_run_waits_for_an_item() -> Result<(), TestError> {
    #[derive(Deserialize, Serialize)]
    struct Show {
        seats: u32,
    }

    async fn take_seat(sandbox: Sandbox, message: Message<Job>) -> Handled {
        let work = async |_| {
            let get = sandbox.client().get_item().table_name("shows");
            let (show, snapshot) = Snapshot::<Show>::read(get.key("id", text("s-1"))).await?;
            match show.and_then(|show| show.seats.checked_sub(1)) {
                Some(seats) => Ok(Transaction::new().write(snapshot.save(&Show { seats }))),
                None => Err(HandlerError::retry_after(MINUTE, "no seat is free")),
            }
        };
        let key = message.downstream_key("seat");
        idempotency(&sandbox)
            .run(key, &(), message.deadline(), work)
            .await?;
        Ok(Transaction::new())
    }

    let (sandbox, mut queue) = (start().await?, Queue::new());
    let service = function(&sandbox, by_id(), take_seat).retries(SqsRetries::new(sandbox.sqs()));
    let began = sandbox.now();
    queue.send([&job("j-1")]);
    queue
        .poll(&sandbox, &service)
        .await
        .unwrap()
        .assert_all(Failed);
    sandbox
        .seed("shows", [json!({ "id": "s-1", "seats": 1 })])
        .await?;
    queue
        .poll(&sandbox, &service)
        .await
        .unwrap()
        .assert_all(Completed);
    assert_eq!(sandbox.items::<Show>("shows").await?[0].seats, 0);
    assert_eq!(sandbox.now(), began + MINUTE);
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_wait_credits_once_under_every_fault() -> Result<(), TestError> {
    let credited_once = async |sandbox: Sandbox| {
        assert_eq!(credited(&sandbox).await?, 100);
        Ok(())
    };
    let (sandbox, function) = (start().await?, |sandbox| Ok(waiting(&sandbox)));
    sandbox
        .under_every_fault(function, [&job("j-1")], credited_once)
        .await?;
    Ok(())
}
