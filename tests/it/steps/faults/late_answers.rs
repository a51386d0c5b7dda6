//! Results that are still being saved when their attempt has lost its key, its time or its store.

use std::future::pending;
use std::time::Duration;

use lambda_idempotency::{Attempt, Clock as _, ErrorKind, HandlerError};
use lambda_idempotency_testing::Request;

use super::{Calls, lab, read, record_late, run, two_results_at_once};
use crate::support::{CALL, Fault, Hold, KEY, Logs};

#[tokio::test]
async fn the_advice_on_throttling_is_given_only_for_a_result_that_is_still_being_saved() {
    for state in ["being saved", "calling", "replayed", "saved"] {
        let (lab, calls) = (lab().await, Calls::default());
        let first = run(&lab, async |attempt: Attempt| {
            attempt.step("quote", calls.returning(())).await?;
            Err("later".into())
        });
        first.await.unwrap_err();
        let time_is_up = || lab.clock.advance(Duration::from_secs(28));
        let second = run(&lab, async |attempt: Attempt| {
            if state != "replayed" {
                attempt.step("quote", calls.returning(())).await?;
            }
            let answer = async {
                if state != "saved" {
                    time_is_up();
                }
                if state == "calling" {
                    pending::<()>().await;
                }
                Ok::<_, HandlerError>(())
            };
            let name = if state == "replayed" {
                "quote"
            } else {
                "charge"
            };
            let step = attempt.step(name, calls.awaiting(answer));
            match state {
                "replayed" => time_is_up(),
                "saved" => {
                    // The handler never polls this step again, and takes another one once the
                    // result is saved.
                    let _step = calls.until_made(step).await;
                    while !read(&lab).await.steps.contains_key(name) {}
                    attempt.step("receipt", calls.returning(())).await?;
                    time_is_up();
                    pending().await
                }
                _ => step.await?,
            }
            pending().await
        });
        let error = second.await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Deadline, "{state}");
        let is_advised = error.to_string().contains("still on its way");
        assert_eq!(is_advised, state == "being saved", "{state}: {error}");
    }
}

#[tokio::test]
async fn a_repeated_call_is_reported_although_it_returns_at_the_deadline() {
    let (lab, logs) = (lab().await, Logs::listen());
    let ended = run(&lab, async |attempt: Attempt| {
        let charge = attempt.step("charge", async |_| {
            record_late(&lab, CALL, "charge", "7").await;
            lab.clock.advance(Duration::from_secs(28));
            Ok::<_, HandlerError>(8)
        });
        charge.await?;
        pending().await
    });
    assert_eq!(ended.await.unwrap_err().kind(), ErrorKind::Deadline);
    assert_eq!(read(&lab).await.steps["charge"], "7");
    assert_eq!(logs.text().matches("the call was made twice").count(), 1);
}

#[tokio::test]
async fn a_rejected_result_is_not_sent_again_after_its_attempt_has_failed() {
    let lab = lab().await;
    let rejected = Fault::code("AccessDeniedException");
    for fault in [rejected.clone(), Fault::Conflict, rejected] {
        lab.wire.next(Request::Step, fault);
    }
    let calls = Calls::default();
    let ended = run(&lab, |attempt| two_results_at_once(attempt, &calls));
    assert_eq!(ended.await.unwrap_err().kind(), ErrorKind::Step);
    let mut sent = lab.wire.take_sent();
    sent.retain(|sent| sent.request == Request::Step);
    // Two names, two results, and one retry after the conflict.
    assert_eq!(sent.len(), 5);
    assert_eq!(read(&lab).await.unsettled_steps().len(), 2);
}

#[tokio::test]
async fn a_spawned_step_saves_its_result_but_does_not_go_on_after_a_takeover() {
    let (lab, hold) = (lab().await, Hold::default());
    let (spawned, task) = tokio::sync::oneshot::channel();
    let first = run(&lab, async |attempt: Attempt| {
        let hold = hold.clone();
        let charge = attempt.step("charge", async move |_| {
            hold.here().await;
            Ok::<_, HandlerError>(7)
        });
        spawned.send(tokio::spawn(charge)).unwrap();
        pending().await
    });
    let takeover = async {
        hold.reached().await;
        let later = lab.clock.skewed(60);
        let deadline = later.now() + Duration::from_secs(30);
        let other = lab.builder().clock(later).strict_steps().build().unwrap();
        let failed = other.run(KEY, &(), deadline, async |_| Err::<(), _>("later".into()));
        assert_eq!(failed.await.unwrap_err().kind(), ErrorKind::Handler);
        hold.let_go();
    };
    let (ended, ()) = tokio::join!(first, takeover);
    assert_eq!(ended.unwrap_err().kind(), ErrorKind::LeaseLost);
    assert!(task.await.unwrap().await.unwrap().is_err());
    assert_eq!(read(&lab).await.steps["charge"], "7");
}
