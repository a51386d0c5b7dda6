//! What a stop does to FIFO messages that wait for slow ones.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use lambda_idempotency::{Clock as _, Message, Worker};
use lambda_idempotency_testing::{Fault, Sandbox, sqs};
use serde_json::{Value, json};
use tracing::Level;

use super::{
    DEAD, DELETE, FIFO, HIDE, SECOND, append, appended, left_in, let_others_run, requests, start,
};
use crate::support::Logs;

/// The step by which the time passes, and the time that a poll takes.
const TICK: Duration = Duration::from_millis(500);

/// A FIFO queue of jobs, each with a number from 1 and the seconds that it takes.
struct Jobs {
    lab: Sandbox,
    seconds: Vec<u32>,
    calls: Arc<Mutex<Vec<u32>>>,
}

impl Jobs {
    async fn in_groups(jobs: &[(char, u32)], max_receive_count: u32) -> Self {
        let lab = start().await;
        lab.redrive_policy(FIFO, DEAD, max_receive_count);
        for (number, (group, _)) in (1_u32..).zip(jobs) {
            lab.send_to(FIFO, [&sqs::json(&number).fifo(&group.to_string())]);
        }
        lab.wire()
            .always("ReceiveMessage", Fault::SlowToArrive(TICK));
        Self {
            lab,
            seconds: jobs.iter().map(|(_, seconds)| *seconds).collect(),
            calls: Arc::default(),
        }
    }

    async fn in_one_group(seconds: &[u32], max_receive_count: u32) -> Self {
        let jobs = Vec::from_iter(seconds.iter().map(|seconds| ('a', *seconds)));
        Self::in_groups(&jobs, max_receive_count).await
    }

    fn worker(&self) -> Worker<u32> {
        let (clock, seconds) = (self.lab.clock().clone(), self.seconds.clone());
        let calls = Arc::clone(&self.calls);
        let idempotency = self.lab.idempotency().build().unwrap();
        let service = idempotency.sqs(move |message: Message<u32>| {
            calls.lock().unwrap().push(message.body);
            let work = clock.sleep(seconds[message.body as usize - 1] * SECOND);
            async move {
                work.await;
                Ok(append(message.body))
            }
        });
        service.worker(self.lab.sqs(), FIFO)
    }

    /// Runs a worker, and moves the clock whenever nothing else can happen.
    async fn run(&self, worker: Worker<u32>, shutdown: impl Future<Output = ()>) {
        let time_passes = async {
            loop {
                let sent = self.lab.wire().count();
                self.lab.wire().settled().await;
                let_others_run().await;
                let wire = self.lab.wire();
                if wire.count() == sent && wire.answers_to_come() == 0 {
                    self.lab.advance(TICK);
                }
            }
        };
        tokio::select! {
            biased;
            ended = worker.run_until(shutdown) => ended.unwrap(),
            () = time_passes => {}
        }
    }

    /// Stops a worker after this time, and checks that it ends when it has promised to.
    async fn stop(&self, worker: Worker<u32>, after: Duration) {
        let end = self.lab.now() + after + 25 * SECOND;
        self.run(worker, self.lab.clock().sleep(after)).await;
        assert!(self.lab.now() <= end);
    }

    /// Runs a worker until the queue is empty.
    async fn finish(&self) {
        let is_empty = async {
            while !self.lab.left_in(FIFO).is_empty() {
                self.lab.clock().sleep(TICK).await;
            }
        };
        self.run(self.worker(), is_empty).await;
    }

    fn calls(&self) -> Vec<u32> {
        self.calls.lock().unwrap().clone()
    }

    /// Returns the new visibility timeout of each message for which the worker has asked for one.
    fn visibility_timeouts(&self) -> Vec<u64> {
        let requests = requests(&self.lab, HIDE);
        let entries = (requests.iter()).flat_map(|request| request["Entries"].as_array().unwrap());
        entries
            .map(|entry| entry["VisibilityTimeout"].as_u64().unwrap())
            .collect()
    }
}

/// Counts the warnings and errors.
fn problems(logs: &Logs) -> usize {
    let levels = logs.levels().into_iter();
    levels.filter(|level| *level < Level::INFO).count()
}

#[tokio::test]
async fn a_stop_hands_back_the_jobs_that_would_not_get_the_whole_timeout() {
    let (jobs, logs) = (Jobs::in_one_group(&[15; 3], 5).await, Logs::listen());
    jobs.stop(jobs.worker(), 2 * SECOND).await;
    assert_eq!(jobs.visibility_timeouts(), [1, 1]);
    assert_eq!(left_in(&jobs.lab, FIFO), ["2", "3"]);

    // The next worker gets the group at its second poll.
    jobs.stop(jobs.worker(), 2 * TICK).await;
    assert_eq!(jobs.calls(), [1, 2]);
    jobs.finish().await;
    assert_eq!(jobs.calls(), [1, 2, 3]);
    assert_eq!(appended(&jobs.lab).await, [1, 2, 3]);
    assert_eq!(problems(&logs), 0);
}

#[tokio::test]
async fn a_refused_hand_back_is_only_a_warning() {
    let (jobs, logs) = (Jobs::in_one_group(&[15; 3], 5).await, Logs::listen());
    jobs.lab.fail(HIDE, Fault::code("AccessDenied"));
    jobs.stop(jobs.worker(), 2 * SECOND).await;
    assert_eq!(left_in(&jobs.lab, FIFO), ["2", "3"]);
    jobs.finish().await;
    assert_eq!(jobs.calls(), [1, 2, 3]);
    assert_eq!(problems(&logs), 1);
    assert!(logs.levels().contains(&Level::WARN));
    assert!(logs.text().contains("could not be made visible"));
}

#[tokio::test]
async fn a_round_that_begins_after_the_stop_postpones_its_late_jobs() {
    // The stop comes during the first poll, during the first job, and just before its end.
    for (after, done) in [(TICK / 2, 1), (2 * SECOND, 2), (4 * SECOND, 2)] {
        let (jobs, logs) = (
            Jobs::in_one_group(&[4, 4, 4, 4, 10], 5).await,
            Logs::listen(),
        );
        let worker = jobs.worker();
        if after < TICK {
            let slow = Fault::SlowToArrive(4 * SECOND);
            jobs.lab.fail("ReceiveMessage", slow);
        }
        jobs.stop(worker, after).await;
        assert_eq!(jobs.calls(), Vec::from_iter(1..=done), "{after:?}");
        jobs.finish().await;
        assert_eq!(jobs.calls(), [1, 2, 3, 4, 5], "{after:?}");
        assert_eq!(problems(&logs), 0, "{after:?}");
    }
}

#[tokio::test]
async fn a_stop_while_a_round_waits_for_sqs_hands_its_jobs_back() {
    let jobs = Jobs::in_one_group(&[15; 3], 5).await;
    jobs.lab.fail(HIDE, Fault::SlowToAnswer(9 * TICK));
    let is_hiding = async {
        while jobs.lab.wire().unused_faults() > 0 {
            tokio::task::yield_now().await;
        }
    };
    jobs.run(jobs.worker(), is_hiding).await;
    assert_eq!(jobs.calls(), [1]);
    assert_eq!(jobs.visibility_timeouts(), [30, 30, 1, 1]);
}

#[tokio::test]
async fn a_batch_goes_on_after_a_stop_if_a_waiting_job_has_only_one_receive_left() {
    let policy = |count: Value| json!({ "maxReceiveCount": count }).to_string();
    for (policy, calls) in [
        (Some(policy(json!(2))), 3),
        (Some(policy(json!("2"))), 3),
        (Some(policy(json!(3))), 1),
        (Some(policy(json!("3"))), 1),
        (None, 1),
    ] {
        let jobs = Jobs::in_one_group(&[7, 4, 4], 5).await;
        let mut queue = json!({
            "QueueArn": "arn:aws:sqs:eu-west-1:123456789012:orders.fifo",
            "VisibilityTimeout": "30",
        });
        if let Some(policy) = &policy {
            queue["RedrivePolicy"] = json!(policy);
        }
        let answer = Fault::Answer(200, json!({ "Attributes": queue }));
        jobs.lab.fail("GetQueueAttributes", answer);
        jobs.stop(jobs.worker(), 2 * SECOND).await;
        assert_eq!(jobs.calls(), Vec::from_iter(1..=calls), "{policy:?}");
        let asked = &requests(&jobs.lab, "GetQueueAttributes")[0]["AttributeNames"];
        assert!(asked.as_array().unwrap().contains(&json!("RedrivePolicy")));
    }
}

#[tokio::test]
async fn three_stops_make_no_dead_letter_of_short_jobs_that_may_be_received_three_times() {
    let jobs = Jobs::in_one_group(&[2; 10], 3).await;
    for _ in 0..3 {
        jobs.stop(jobs.worker(), 2 * TICK).await;
    }
    jobs.finish().await;
    assert_eq!(jobs.calls(), Vec::from_iter(1..=10));
    assert!(jobs.lab.left_in(DEAD).is_empty());
}

#[tokio::test]
async fn a_finished_group_is_deleted_before_the_next_round() {
    let mut all = vec![('a', 3), ('a', 3), ('a', 3)];
    all.extend([('b', 0); 8]);
    let jobs = Jobs::in_groups(&all, 5).await;
    // The worker never has to hide these messages for longer, which would delete them, too.
    let worker = jobs.worker().pollers(2).timeout(10 * SECOND);
    jobs.stop(worker, 6 * SECOND).await;
    // The last job of `b` was not in the batch, and has not waited for all of `a`.
    assert_eq!(jobs.calls().last(), Some(&3));
    assert_eq!(jobs.calls().len(), 11);
    assert_eq!(requests(&jobs.lab, DELETE).len(), 3);
}

/// `SEEDS=n` sets the number of seeds.
#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn three_stops_at_any_moments_cancel_no_job_and_make_no_dead_letter() {
    let seeds = std::env::var("SEEDS").map_or(12, |seeds| seeds.parse().unwrap());
    for seed in 0..seeds {
        let (mut rng, logs) = (fastrand::Rng::with_seed(seed), Logs::listen());
        let last_group = rng.char('a'..='c');
        let all = Vec::from_iter((0..14).map(|_| (rng.char('a'..=last_group), rng.u32(0..=12))));
        let jobs = Jobs::in_groups(&all, 5).await;
        for _ in 0..rng.u32(1..=3) {
            let poll = Fault::SlowToArrive(rng.u32(1..=9) * TICK);
            jobs.lab.fail("ReceiveMessage", poll);
            let worker = jobs.worker().pollers(rng.usize(1..=2));
            jobs.stop(worker, rng.u32(1..=40) * TICK).await;
        }
        jobs.finish().await;

        assert!(jobs.lab.left_in(DEAD).is_empty(), "seed {seed}");
        assert_eq!(problems(&logs), 0, "seed {seed}: {}", logs.text());
        let by_group = |mut numbers: Vec<u32>| {
            numbers.sort_by_key(|number| all[*number as usize - 1].0);
            numbers
        };
        let expected = by_group(Vec::from_iter(1..=14));
        assert_eq!(by_group(jobs.calls()), expected, "seed {seed}");
        assert_eq!(by_group(appended(&jobs.lab).await), expected, "seed {seed}");
    }
}
