//! A message that loses a race runs again within its invocation.

use std::future::ready;
use std::time::Duration;

use futures_util::future::join_all;
use lambda_idempotency::{
    Clock as _, ErrorKind, Key, Message, Outcome, Reason, Report, Transaction,
};
use serde_json::json;
use tracing::Level;

use super::{Teams, handler, lab, lab_with, numbers, requests};
use crate::steps::faults::Calls;
use crate::support::{COMMIT, Fault, Lab, Logs, ManualClock, drive, number, text};

#[tokio::test]
async fn each_message_of_a_batch_loses_at_most_once() {
    for count in [10, 40] {
        let lab = lab().await;
        let (teams, logs) = (Teams::of(&lab), Logs::listen());
        let service = lab.idempotency().sqs(teams.clone());
        assert!(lab.failures(&service, numbers(0..count)).await.is_empty());

        let reports = lab.take_reports();
        let reruns: u32 = reports.iter().map(|report| report.reruns).sum();
        assert_eq!(reports.len(), count as usize);
        assert!(reruns > 0 && reports.iter().all(|report| report.reruns <= 1));
        assert_eq!(teams.reads(), (count + reruns) as usize);
        assert!(requests(&reports) <= 5 * count, "{reports:?}");
        assert_eq!(
            lab.wire.count(),
            requests(&reports) as usize + teams.reads()
        );
        assert_eq!(lab.wire.conflicts(), 0);
        assert!(logs.levels().iter().all(|level| *level == Level::INFO));
        assert!(logs.text().contains("reruns=1"));
        assert_eq!(teams.members().await, Vec::from_iter(0..count));
    }
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn no_message_of_five_invocations_at_once_comes_back() {
    let lab = lab_with(ManualClock::standing()).await;
    let teams = Teams::of(&lab);
    let service = lab.idempotency().sqs(teams.clone());
    let invocations = (0..5).map(|at| lab.failures(&service, numbers(at * 10..at * 10 + 10)));
    assert!(join_all(invocations).await.concat().is_empty());
    assert_eq!(teams.members().await, Vec::from_iter(0..50));
    // Otherwise the invocations did not meet.
    assert!(lab.wire.conflicts() > 0);
}

#[tokio::test]
async fn a_loser_waits_for_its_turn_behind_slow_handlers_until_the_deadline() {
    let lab = lab_with(ManualClock::driven()).await;
    let (teams, clock) = (Teams::of(&lab), lab.clock.clone());
    let slow = handler(&teams, move |teams, message: Message<u32>| {
        let clock = clock.clone();
        async move {
            let transaction = teams.join(message.body).await;
            clock.sleep(Duration::from_secs(5)).await;
            Ok(transaction)
        }
    });
    let idempotency = lab.builder().max_retry_time(Duration::from_secs(6));
    let service = idempotency.build().unwrap().sqs(slow);
    // The first runs take 5 s together, and four turns fit into the rest of the 27 s.
    let failures = drive(&lab, lab.failures(&service, numbers(0..8))).await;
    assert_eq!(failures.len(), 3);
    assert_eq!(teams.reads(), 8 + 4);
    assert_eq!(teams.members().await.len(), 5);
    for report in lab.take_reports() {
        if report.outcome == Outcome::Failed {
            assert_eq!((report.reason, report.reruns), (Some(Reason::Condition), 0));
        }
    }
}

#[tokio::test]
async fn no_message_overtakes_a_rerun_with_a_concurrency_of_one() {
    let lab = lab().await;
    let teams = Teams::of(&lab);
    let join = handler(&teams, |teams, message: Message<u32>| async move {
        // The second loss is followed by a pause.
        Ok(match teams.reads() {
            0 | 1 => teams.join_and_lose(message.body).await,
            _ => teams.join(message.body).await,
        })
    });
    let service = lab.idempotency().sqs(join).concurrency(1);
    assert!(lab.failures(&service, numbers(0..4)).await.is_empty());
    assert_eq!(teams.read().await.0.members, [0, 1, 2, 3]);
}

#[tokio::test]
async fn a_takeover_before_a_rerun_is_reported() {
    for was_abandoned in [false, true] {
        let lab = Lab::claiming_first().await;
        if was_abandoned {
            let ended = ("in_progress_expiration", number(lab.clock.millis() - 1));
            lab.put_record("m-1", &[("status", text("INPROGRESS")), ended])
                .await;
        }
        let (sender, reports) = std::sync::mpsc::channel();
        let observer = move |report: &Report| {
            sender.send((report.took_over, report.reruns)).unwrap();
        };
        let join = handler(&Teams::of(&lab), async |teams, _: Message<u32>| {
            Ok(teams.join_at_second_run(1).await)
        });
        let service = lab.builder().observer(observer).build().unwrap().sqs(join);
        assert!(lab.failures(&service, numbers([1])).await.is_empty());
        assert_eq!(Vec::from_iter(reports.try_iter()), [(was_abandoned, 1)]);
    }
}

#[tokio::test]
async fn a_lost_race_commits_no_alternative() {
    let lab = lab().await;
    let (teams, declined) = (Teams::of(&lab), lab.tables.payments.clone());
    let join = handler(&teams, move |teams, message: Message<u32>| {
        let decline = Transaction::new().put(&declined, json!({ "id": "declined" }));
        async move {
            Ok(teams
                .join_at_second_run(message.body)
                .await
                .or_else(decline))
        }
    });
    let service = lab.idempotency().sqs(join);
    assert!(lab.failures(&service, numbers([1])).await.is_empty());
    assert_eq!(lab.take_report().reason, None);
    assert_eq!(lab.count(&lab.tables.payments).await, 0);
    assert_eq!(teams.members().await, [1]);
}

#[tokio::test]
async fn a_rerun_does_not_call_its_steps_again() {
    let lab = Lab::claiming_first().await;
    let (teams, calls, logs) = (Teams::of(&lab), Calls::default(), Logs::listen());
    let provider = calls.clone();
    let join = handler(&teams, move |teams, message: Message<u32>| {
        let charge = message.step("charge", provider.returning(7));
        async move { Ok(teams.join_at_second_run(charge.await?).await) }
    });
    let service = lab
        .builder()
        .strict_steps()
        .build()
        .unwrap()
        .sqs(join)
        .key(Key::message_id());
    assert!(lab.failures(&service, numbers([1])).await.is_empty());
    assert_eq!((lab.take_report().reruns, calls.made()), (1, 1));
    assert_eq!(teams.members().await, [7]);
    assert_eq!(logs.levels(), [Level::INFO]);
}

#[tokio::test]
async fn a_lock_on_an_item_that_is_not_read_again_fails_and_names_that_cause() {
    let lab = lab().await;
    let teams = Teams::of(&lab);
    let cached = teams.join_and_lose(1).await;
    let service = (lab.idempotency()).sqs(move |_: Message<u32>| ready(Ok(cached.clone())));
    assert_eq!(lab.failures(&service, numbers([1])).await, ["m-1"]);
    let report = lab.take_report();
    assert_eq!(report.reason, Some(Reason::Condition));
    let error = report.error.unwrap();
    assert!(error.contains("each run reads the whole item"), "{error}");
    assert_eq!(lab.count(&lab.tables.records).await, 0);
}

#[tokio::test]
async fn a_lock_without_its_mark_fails_with_an_error_that_names_the_mark() {
    let lab = lab().await;
    let unmarked = handler(&Teams::of(&lab), async |teams, _: Message<u32>| {
        let locked = teams.join_and_lose(1).await;
        let actions = locked.writes().iter().map(|write| write.action().clone());
        Ok(actions.collect::<Transaction>())
    });
    let service = lab.idempotency().sqs(unmarked);
    assert_eq!(lab.failures(&service, numbers([1])).await, ["m-1"]);
    let error = lab.take_report().error.unwrap();
    assert!(error.contains("`rerun_if_condition_fails`"), "{error}");
}

#[tokio::test]
async fn a_message_that_keeps_losing_stops_after_30_runs_or_at_the_time_limit() {
    for (seconds, runs) in [(60, 30), (2, 9)] {
        let lab = lab().await;
        let teams = Teams::of(&lab);
        let loses = handler(&teams, async |teams, message: Message<u32>| {
            Ok(teams.join_and_lose(message.body).await)
        });
        let builder = lab.builder().max_retry_time(Duration::from_secs(seconds));
        let service = builder.build().unwrap().sqs(loses);
        let deadline = lab.clock.now() + Duration::from_mins(15);
        let response = lab.process_until(deadline, &service, numbers([1])).await;
        assert_eq!(response.unwrap().batch_item_failures.len(), 1);
        assert_eq!(teams.reads(), runs);
        let error = lab.take_report().error.unwrap();
        assert!(error.contains("another writer has changed"), "{error}");
    }
}

#[tokio::test]
async fn a_message_does_not_run_again_while_its_commit_may_still_land() {
    let lab = Lab::claiming_at_commit().await;
    let teams = Teams::of(&lab);
    let join = handler(&teams, async |teams, message: Message<u32>| {
        Ok(teams.join_at_second_run(message.body).await)
    });
    lab.wire.next(COMMIT, Fault::Late);
    let service = lab.idempotency().sqs(join);
    assert_eq!(lab.failures(&service, numbers([1])).await, ["m-1"]);
    let report = lab.take_report();
    assert_eq!((report.reason, report.reruns), (Some(Reason::Store), 0));
}

#[tokio::test]
async fn a_run_that_loses_fails_and_can_be_called_again() {
    let lab = lab().await;
    let (teams, idempotency, logs) = (Teams::of(&lab), lab.idempotency(), Logs::listen());
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let join = async |_| Ok(teams.join_at_second_run(1).await);
    let lost = idempotency.run("k", &(), deadline, join).await;
    assert_eq!(lost.unwrap_err().kind(), ErrorKind::Condition);
    idempotency.run("k", &(), deadline, join).await.unwrap();
    assert_eq!(teams.members().await, [1]);
    assert_eq!(logs.levels(), [Level::INFO; 2]);
}
