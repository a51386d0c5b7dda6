//! The worker spends a receive only on a message that it starts.
//!
//! The queues allow one receive, so each message that comes back is a dead letter.

use std::sync::Arc;
use std::time::Duration;

use lambda_idempotency::{Clock as _, HandlerError, Message, SqsRetries, SqsService, Worker};
use lambda_idempotency_testing::{Fault, Sandbox, TestError, sqs};
use tokio::sync::Notify;
use tokio::task::yield_now;
use tracing::Level;

use super::{
    DEAD, FIFO, QUEUE, SECOND, append, appended, drain, left_in, let_others_run, numbers, service,
    start,
};
use crate::support::Logs;

/// Starts a sandbox whose FIFO queue has one message group with these numbers.
pub async fn with_group(bodies: impl IntoIterator<Item = u32>) -> Sandbox {
    let lab = start().await;
    lab.redrive_policy(FIFO, DEAD, 1);
    let group: Vec<_> = (bodies.into_iter())
        .map(|body| sqs::json(&body).fifo("a"))
        .collect();
    lab.send_to(FIFO, &group);
    lab
}

/// Returns a service whose handler calls `work` with the message's number.
pub fn working(
    lab: &Sandbox,
    work: impl Fn(u32) -> Result<Duration, HandlerError> + Send + Sync + 'static,
) -> SqsService<u32> {
    let clock = lab.clock().clone();
    let idempotency = lab.idempotency().build().unwrap();
    idempotency.sqs(move |message: Message<u32>| {
        let time = work(message.body).inspect(|time| clock.advance(*time));
        async move {
            // The deadline gets its chance to cancel the handler.
            yield_now().await;
            time.map(|_| append(message.body))
        }
    })
}

/// Returns the dead letters, after every message that was left in the queue has come back.
pub async fn dead_letters(lab: &Sandbox, url: &str) -> Vec<String> {
    lab.advance(Duration::from_mins(5));
    drain(lab, service(lab), url).await.unwrap();
    left_in(lab, DEAD)
}

/// Returns the operations that were sent to SQS, without the first request and the empty poll.
pub fn of_batches(lab: &Sandbox) -> Vec<String> {
    let mut operations = lab.wire().take_operations();
    operations.retain(|operation| operation.contains("Message"));
    operations.pop();
    operations
}

#[tokio::test]
async fn a_message_that_fails_too_often_is_a_dead_letter() -> Result<(), TestError> {
    let lab = start().await;
    lab.redrive_policy(QUEUE, DEAD, 2);
    lab.send_to(QUEUE, [&sqs::text("poison")]);
    for _ in 0..2 {
        assert!(dead_letters(&lab, QUEUE).await.is_empty());
    }
    assert_eq!(dead_letters(&lab, QUEUE).await, ["poison"]);
    assert!(lab.left_in(QUEUE).is_empty());
    Ok(())
}

/// Stops a worker with four open polls that get this fault, and then calls `then`.
async fn stop_during_polls(lab: &Sandbox, worker: Worker<u32>, fault: Fault, then: impl FnOnce()) {
    for _ in 0..4 {
        lab.fail("ReceiveMessage", fault.clone());
    }
    let shutdown = Notify::new();
    let worker = worker.pollers(4);
    let stop = async {
        while lab.wire().unused_faults() > 0 {
            yield_now().await;
        }
        shutdown.notify_one();
        let_others_run().await;
        then();
    };
    let (ended, ()) = tokio::join!(worker.run_until(shutdown.notified()), stop);
    ended.unwrap();
}

#[tokio::test]
async fn a_shutdown_processes_what_its_open_polls_receive() {
    // The poll ends almost 5 seconds after the stop, and the message still has much of its time.
    let poll = Duration::from_millis(4_900);
    for (timeout, work) in [(20, 15), (2, 1)] {
        let lab = start().await;
        lab.redrive_policy(QUEUE, DEAD, 1);
        let slow = working(&lab, move |_| Ok(work * SECOND));
        let worker = slow.worker(lab.sqs(), QUEUE).timeout(timeout * SECOND);
        stop_during_polls(&lab, worker, Fault::SlowToArrive(poll), || {
            lab.send_to(QUEUE, &numbers(1));
            lab.advance(poll);
        })
        .await;
        assert_eq!(appended(&lab).await, [1]);
        assert!(dead_letters(&lab, QUEUE).await.is_empty());
    }
}

#[tokio::test]
async fn a_shutdown_waits_five_seconds_for_a_poll_that_hangs() {
    let (lab, logs) = (start().await, Logs::listen());
    let hangs = Fault::SlowToArrive(Duration::from_hours(1));
    // The clock moves no further, so a worker that waited for longer would never end.
    let worker = service(&lab).worker(lab.sqs(), QUEUE);
    stop_during_polls(&lab, worker, hangs, || lab.advance(5 * SECOND)).await;
    assert!(logs.levels().iter().all(|level| *level == Level::INFO));
}

#[tokio::test]
async fn each_slow_message_of_a_fifo_group_runs_at_its_first_receive() -> Result<(), TestError> {
    let slow_after_fast = |number| {
        if number % 4 == 0 {
            15 * SECOND
        } else {
            SECOND / 2
        }
    };
    let times: [fn(u32) -> Duration; 2] = [|_| 9 * SECOND, slow_after_fast];
    for time in times {
        let (lab, logs) = (with_group(1..=10).await, Logs::listen());
        let (rival, ran) = (lab.sqs(), Arc::new(Notify::new()));
        let of_handler = Arc::clone(&ran);
        let service = working(&lab, move |number| {
            of_handler.notify_one();
            Ok(time(number))
        });
        // Another worker gets no message while this one has the group.
        let poll = async {
            loop {
                ran.notified().await;
                let answer = rival.receive_message().queue_url(FIFO).send().await;
                assert!(answer.unwrap().messages().is_empty());
            }
        };
        let worker = service.worker(lab.sqs(), FIFO);
        let is_empty = async {
            while !lab.left_in(FIFO).is_empty() {
                yield_now().await;
            }
        };
        tokio::select! {
            ended = worker.run_until(is_empty) => ended?,
            () = poll => {}
        }
        assert_eq!(appended(&lab).await, Vec::from_iter(1..=10));
        assert_eq!(logs.text().matches("message=message ").count(), 10);
        assert!(logs.levels().iter().all(|level| *level == Level::INFO));
        assert!(dead_letters(&lab, FIFO).await.is_empty());
    }
    Ok(())
}

#[tokio::test]
async fn ten_fast_fifo_messages_take_two_requests() -> Result<(), TestError> {
    // These take several rounds, but end before the visibility timeout has to be extended.
    for time in [Duration::ZERO, SECOND / 2] {
        let lab = with_group(1..=10).await;
        drain(&lab, working(&lab, move |_| Ok(time)), FIFO).await?;
        assert_eq!(of_batches(&lab), ["ReceiveMessage", "DeleteMessageBatch"]);
        assert_eq!(appended(&lab).await, Vec::from_iter(1..=10));
    }
    Ok(())
}

#[tokio::test]
async fn no_later_round_overtakes_a_failed_message() -> Result<(), TestError> {
    let lab = with_group(1..=4).await;
    lab.send_to(FIFO, &[11, 12].map(|body| sqs::json(&body).fifo("b")));
    let service = working(&lab, |number| match number {
        2 => Err("not yet".into()),
        _ => Ok(3 * SECOND),
    });
    let retries =
        SqsRetries::new(lab.sqs()).backoff(Duration::from_mins(10), Duration::from_mins(10));
    drain(&lab, service.retries(retries), FIFO).await?;
    let mut done = appended(&lab).await;
    done.sort_unstable();
    assert_eq!(done, [1, 11, 12]);
    let left = [left_in(&lab, FIFO), left_in(&lab, DEAD)].concat();
    assert_eq!(left, ["2", "3", "4"]);
    Ok(())
}

#[tokio::test]
async fn a_message_that_may_be_visible_again_is_not_started() -> Result<(), TestError> {
    let (lab, logs) = (with_group(1..=3).await, Logs::listen());
    lab.fail("ChangeMessageVisibilityBatch", Fault::code("AccessDenied"));
    drain(&lab, working(&lab, |_| Ok(9 * SECOND)), FIFO).await?;
    assert_eq!(appended(&lab).await, [1]);
    assert_eq!(left_in(&lab, FIFO), ["2", "3"]);
    assert!(logs.text().contains("2 messages could not be hidden"));
    Ok(())
}

#[tokio::test]
async fn a_stop_ends_a_fifo_group_within_the_timeout_and_five_seconds() -> Result<(), TestError> {
    for (seconds, done) in [(1, 10), (9, 2)] {
        let (lab, started) = (with_group(1..=10).await, Arc::new(Notify::new()));
        let of_handler = Arc::clone(&started);
        let service = working(&lab, move |_| {
            of_handler.notify_one();
            Ok(seconds * SECOND)
        });
        let mut requested_at = None;
        let shutdown = async {
            started.notified().await;
            requested_at = Some(lab.clock().now());
        };
        service.worker(lab.sqs(), FIFO).run_until(shutdown).await?;
        assert!(lab.clock().now() <= requested_at.unwrap() + 25 * SECOND);
        let appended = appended(&lab).await;
        assert!(appended.len() >= done, "{appended:?}");
        assert_eq!(appended.len() + lab.left_in(FIFO).len(), 10);
    }
    Ok(())
}

#[tokio::test]
async fn a_handler_that_runs_out_of_time_is_told_the_setting_of_the_worker() -> Result<(), TestError>
{
    let (lab, logs) = (with_group([1]).await, Logs::listen());
    drain(&lab, working(&lab, |_| Ok(18 * SECOND)), FIFO).await?;
    let error = logs.text();
    assert!(error.contains("increase the worker's `timeout`"), "{error}");
    assert!(!error.contains("function"), "{error}");
    Ok(())
}

#[tokio::test]
async fn a_run_that_runs_out_of_time_is_told_the_setting_of_the_worker() -> Result<(), TestError> {
    let lab = with_group([1]).await;
    let idempotency = lab.idempotency().build()?;
    let clock = lab.clock().clone();
    let (sender, errors) = std::sync::mpsc::channel();
    let handler = move |_: Message<u32>| {
        let idempotency = idempotency.clone();
        let clock = clock.clone();
        let sender = sender.clone();
        async move {
            let deadline = clock.now() + 10 * SECOND;
            let work = async |_| {
                clock.advance(9 * SECOND);
                std::future::pending::<Result<(), HandlerError>>().await
            };
            let error = idempotency.run("k", &(), deadline, work).await.unwrap_err();
            sender.send(error.to_string())?;
            Ok(())
        }
    };
    drain(&lab, lab.idempotency().build()?.sqs(handler), FIFO).await?;
    let error = errors.try_recv().unwrap();
    assert!(error.contains("increase the worker's `timeout`"), "{error}");
    assert!(!error.contains("function"), "{error}");
    Ok(())
}
