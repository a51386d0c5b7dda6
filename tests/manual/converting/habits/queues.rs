//! Functions that take triggers, read two queues, or delete their messages.

use lambda_idempotency::Outcome::{Completed, Duplicate};
use lambda_idempotency::{Key, Message, Transaction};
use lambda_idempotency_testing::{Queue, TestError};
use serde_json::{Value, json};

use super::{Job, by_id, credit, credited, drain, function, job, start};
use crate::support::Remote;

#[tokio::test]
async fn a_second_trigger_needs_the_default_key() -> Result<(), TestError> {
    for (key, second, stored) in [
        (by_id(), Duplicate, "old"),
        (Key::message_id(), Completed, "new"),
    ] {
        let sandbox = start().await?;
        let refresh =
            function(&sandbox, key, async |sandbox, message| {
                let address = sandbox.fake::<Remote>().fetch(&message.body.id).await?;
                Ok(Transaction::new()
                    .put("jobs", json!({ "id": message.body.id, "address": address })))
            });
        for (address, outcome) in [("old", Completed), ("new", second)] {
            sandbox.fake::<Remote>().set(address);
            assert_eq!(drain(&sandbox, &refresh, &[job("c-7")]).await, [outcome]);
        }
        assert_eq!(sandbox.items::<Value>("jobs").await?[0]["address"], stored);
    }
    Ok(())
}

#[tokio::test]
async fn the_work_of_a_second_queue_needs_its_own_consumer() -> Result<(), TestError> {
    for (consumer_of_bonuses, cents) in [("payments", 100), ("bonuses", 105)] {
        let sandbox = start().await?;
        // The last queue asks for the same work as the first.
        for (queue, consumer, amount) in [
            ("payments", "payments", 100),
            ("bonuses", consumer_of_bonuses, 5),
            ("urgent-payments", "payments", 100),
        ] {
            let idempotency = sandbox.idempotency().consumer(consumer).build()?;
            let pay =
                move |_: Message<Job>| async move { Ok(Transaction::new().write(credit(amount))) };
            let arn = format!("arn:aws:sqs:eu-west-1:123456789012:{queue}");
            let message = job("j-1").field("eventSourceARN", arn);
            drain(&sandbox, &idempotency.sqs(pay).key(by_id()), &[message]).await;
        }
        assert_eq!(credited(&sandbox).await?, cents);
    }
    Ok(())
}

#[tokio::test]
async fn a_function_that_only_notes_dead_letters_needs_its_own_consumer() -> Result<(), TestError> {
    for (consumer, retry, cents) in [("jobs", Duplicate, 0), ("failures", Completed, 100)] {
        let (sandbox, mut queue) = (start().await?, Queue::new());
        let jobs = sandbox.idempotency().consumer("jobs").build()?;
        let jobs = jobs.sqs(async |_: Message<Job>| {
            Ok(Transaction::new().write(credit(100).when("attribute_exists(id)")))
        });
        let failures = sandbox.idempotency().consumer(consumer).build()?;
        let failures =
            failures.sqs(async |job: Message<Job>| Ok(Transaction::new().put("jobs", job.body)));
        let (jobs, failures) = (jobs.key(by_id()), failures.key(by_id()));

        queue.send([&job("j-1")]);
        queue.drain(&sandbox, &jobs).await;
        assert_eq!(
            drain(&sandbox, &failures, queue.dead_letters()).await,
            [Completed]
        );
        sandbox.seed("wallets", [json!({ "id": "w-1" })]).await?;
        assert_eq!(drain(&sandbox, &jobs, &[job("j-1")]).await, [retry]);
        assert_eq!(credited(&sandbox).await?, cents);
    }
    Ok(())
}

/// The kit's SQS takes deletions only for a queue that a worker polls.
#[cfg(feature = "worker")]
#[tokio::test]
async fn a_message_that_its_handler_deletes_is_lost_if_the_commit_fails() -> Result<(), TestError> {
    use aws_sdk_sqs::types::DeleteMessageBatchRequestEntry;
    use lambda_idempotency_testing::{Fault, Request};

    use super::JOBS;
    use crate::support::HOUR;

    for (deletes, cents) in [(true, 0), (false, 100)] {
        let sandbox = start().await?;
        let service = function(&sandbox, by_id(), move |sandbox, message| async move {
            if deletes {
                let receipt = message.delivery().receipt_handle().ok_or("no receipt")?;
                let entry = DeleteMessageBatchRequestEntry::builder()
                    .id("0")
                    .receipt_handle(receipt);
                let delete = sandbox.sqs().delete_message_batch().queue_url(JOBS);
                delete.entries(entry.build()?).send().await?;
            }
            Ok(Transaction::new().write(credit(100)))
        });
        sandbox.send_to(JOBS, [&job("j-1")]);
        sandbox.fail(Request::Commit, Fault::code("AccessDeniedException"));
        for _ in 0..2 {
            let worker = service.clone().worker(sandbox.sqs(), JOBS);
            worker.run_until(sandbox.drained(JOBS)).await?;
            sandbox.advance(HOUR);
        }
        assert!(sandbox.left_in(JOBS).is_empty());
        assert_eq!(credited(&sandbox).await?, cents);
    }
    Ok(())
}
