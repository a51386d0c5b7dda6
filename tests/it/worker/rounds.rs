//! The time of a worker's rounds: how long their messages stay hidden, and when the last one ends.

use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use lambda_idempotency::{Clock, Message};
use lambda_idempotency_testing::{Fault, ManualClock, Sandbox, TestError};
use serde_json::json;
use tokio::task::yield_now;
use tracing::Level;

use super::receives::{dead_letters, of_batches, with_group, working};
use super::{
    DEAD, DELETE, FIFO, HIDE, QUEUE, SECOND, append, appended, drain, left_in, numbers, requests,
    start,
};
use crate::support::{Hold, Logs};

/// Returns the end of the lease of each claim that was sent.
fn leases(lab: &Sandbox) -> Vec<SystemTime> {
    let claims = requests(lab, "PutItem").into_iter();
    claims
        .map(|claim| {
            let millis = claim["Item"]["in_progress_expiration"]["N"].as_str();
            UNIX_EPOCH + Duration::from_millis(millis.unwrap().parse().unwrap())
        })
        .collect()
}

#[tokio::test]
async fn a_round_that_has_waited_for_sqs_has_its_whole_time_and_stays_hidden()
-> Result<(), TestError> {
    let timeout = 4 * SECOND;
    for slow in [HIDE, DELETE] {
        let lab = with_group(1..=3).await;
        // The worker hides these messages for no longer than it has to.
        let arn = "arn:aws:sqs:eu-west-1:123456789012:orders.fifo";
        let queue = json!({ "Attributes": { "QueueArn": arn, "VisibilityTimeout": "1" } });
        lab.fail("GetQueueAttributes", Fault::Answer(200, queue));
        for _ in 0..2 {
            lab.fail(slow, Fault::LateAnswer(Duration::from_millis(4_900)));
        }
        let (clock, runs) = (lab.clock().clone(), Arc::new(Mutex::new(Vec::new())));
        let of_handler = Arc::clone(&runs);
        let service = lab.idempotency().build()?;
        let service = service.sqs(move |message: Message<u32>| {
            let time = message.deadline().duration_since(clock.now()).unwrap();
            of_handler.lock().unwrap().push((clock.now(), time));
            clock.advance(2 * SECOND);
            async move { Ok(append(message.body)) }
        });
        let worker = service.worker(lab.sqs(), FIFO).timeout(timeout);
        worker.run_until(lab.drained(FIFO)).await?;

        let hides = requests(&lab, HIDE);
        assert_eq!(appended(&lab).await, [1, 2, 3], "{slow}");
        assert!(dead_letters(&lab, FIFO).await.is_empty(), "{slow}");
        assert_eq!(hides.len(), 2, "{slow}");
        let runs = runs.lock().unwrap();
        for (pair, hide) in runs.windows(2).zip(hides) {
            let ((earlier, usual_time), (started, time)) = (pair[0], pair[1]);
            assert_eq!(time, usual_time, "{slow}");
            // SQS may have applied the request as soon as the earlier message had ended.
            let seconds = hide["Entries"][0]["VisibilityTimeout"].as_u64().unwrap();
            let visible_at = earlier + 2 * SECOND + Duration::from_secs(seconds);
            assert!(started + timeout + 5 * SECOND <= visible_at, "{slow}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_round_after_a_pause_of_the_process_ends_before_its_messages_come_back()
-> Result<(), TestError> {
    let lab = with_group(1..=2).await;
    // The answer is there when the process continues, although the time to wait for it is over.
    lab.fail(HIDE, Fault::LateAnswer(8 * SECOND));
    let visible_at = lab.now() + (9 + 30) * SECOND;
    drain(&lab, working(&lab, |_| Ok(9 * SECOND)), FIFO).await?;
    assert_eq!(leases(&lab)[1], visible_at - 5 * SECOND);
    assert_eq!(appended(&lab).await, [1, 2]);
    Ok(())
}

#[tokio::test]
async fn waiting_messages_are_hidden_again_only_if_a_round_needs_it() -> Result<(), TestError> {
    let lab = with_group(1..=6).await;
    // The queue's 30 seconds cover the rounds that begin within 5 seconds, which are two.
    drain(&lab, working(&lab, |_| Ok(3 * SECOND)), FIFO).await?;
    let mut operations = of_batches(&lab);
    operations.sort();
    let expected = [HIDE, HIDE, DELETE, DELETE, DELETE, "ReceiveMessage"];
    assert_eq!(operations, expected);
    assert_eq!(appended(&lab).await, Vec::from_iter(1..=6));
    assert!(dead_letters(&lab, FIFO).await.is_empty());
    Ok(())
}

#[tokio::test]
async fn a_timeout_beyond_that_of_the_queue_costs_no_request() -> Result<(), TestError> {
    let lab = with_group([1]).await;
    let worker = working(&lab, |_| Ok(Duration::from_mins(1))).worker(lab.sqs(), FIFO);
    let worker = worker.timeout(100 * SECOND);
    worker.run_until(lab.drained(FIFO)).await?;
    assert_eq!(of_batches(&lab), ["ReceiveMessage", DELETE]);
    assert_eq!(appended(&lab).await, [1]);
    Ok(())
}

#[tokio::test]
async fn a_batch_is_handed_back_before_sqs_refuses_to_hide_it_any_longer() -> Result<(), TestError>
{
    const HOUR: Duration = Duration::from_hours(1);
    // With the longer visibility timeout, the last extension has to be shorter than that.
    for hidden_for in [30 * SECOND, 5 * HOUR] {
        let (lab, logs) = (with_group(1..=10).await, Logs::listen());
        lab.redrive_policy(FIFO, DEAD, 2);
        let arn = "arn:aws:sqs:eu-west-1:123456789012:orders.fifo";
        let queue =
            json!({ "QueueArn": arn, "VisibilityTimeout": hidden_for.as_secs().to_string() });
        let queue = Fault::Answer(200, json!({ "Attributes": queue }));
        lab.fail("GetQueueAttributes", queue);
        for done in [7, 10] {
            let worker = working(&lab, |_| Ok(HOUR * 3 / 2)).worker(lab.sqs(), FIFO);
            let worker = worker.timeout(2 * HOUR);
            worker.run_until(lab.drained(FIFO)).await?;
            assert_eq!(appended(&lab).await, Vec::from_iter(1..=done));
            lab.advance(SECOND);
        }
        let levels = logs.levels();
        assert!(
            levels.iter().all(|level| *level == Level::INFO),
            "{}",
            logs.text()
        );
    }
    Ok(())
}

#[tokio::test]
async fn the_last_round_and_its_deletion_end_within_the_time_to_stop() -> Result<(), TestError> {
    for (deletion, left) in [(Duration::ZERO, 0), (Duration::from_hours(1), 3)] {
        let (lab, logs, hold) = (with_group(1..=3).await, Logs::listen(), Hold::default());
        let (clock, of_handler) = (lab.clock().clone(), hold.clone());
        let service = lab.idempotency().build()?;
        let service = service.sqs(move |message: Message<u32>| {
            let (clock, hold) = (clock.clone(), of_handler.clone());
            async move {
                if message.body == 1 {
                    hold.here().await;
                    clock.advance(9 * SECOND);
                }
                clock.advance(4 * SECOND);
                Ok(append(message.body))
            }
        });
        lab.fail(DELETE, Fault::SlowToArrive(deletion));
        let end = lab.now() + 25 * SECOND;
        let shutdown = async {
            hold.reached().await;
            hold.let_go();
        };
        // The clock moves no further, so a worker that waited for longer would never end.
        let time_passes = async {
            while lab.wire().unused_faults() > 0 {
                yield_now().await;
            }
            if !deletion.is_zero() {
                lab.clock().set(end);
            }
        };
        let worker = service.worker(lab.sqs(), FIFO);
        tokio::join!(worker.run_until(shutdown), time_passes).0?;

        let leases = leases(&lab);
        assert_eq!(leases.len(), 3);
        assert!(leases.iter().all(|lease| *lease < end), "{leases:?}");
        assert_eq!(appended(&lab).await, [1, 2, 3]);
        assert_eq!(lab.left_in(FIFO).len(), left);
        assert_eq!(logs.text().contains("could not be deleted"), left > 0);
    }
    Ok(())
}

/// A clock that moves between any two readings, as a real one does.
struct Ticking(ManualClock);

impl Clock for Ticking {
    fn now(&self) -> SystemTime {
        self.0.advance(Duration::from_millis(1));
        self.0.now()
    }

    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        self.0.sleep(duration)
    }
}

#[tokio::test]
async fn a_timeout_that_is_too_short_for_any_message_is_reported_and_blocks_no_poller()
-> Result<(), TestError> {
    let (lab, logs) = (start().await, Logs::listen());
    lab.send_to(QUEUE, &numbers(1));
    let idempotency = lab.idempotency().clock(Ticking(lab.clock().clone()));
    let service = idempotency.build()?.sqs(async |_: Message<u32>| Ok(()));
    let worker = service.worker(lab.sqs(), QUEUE).timeout(SECOND / 1_000);
    worker.run_until(lab.drained(QUEUE)).await?;
    assert_eq!(left_in(&lab, QUEUE), ["1"]);
    assert!(logs.text().contains("1 messages were not started"));
    Ok(())
}
