//! Steps that outlive their handler, as in a spawned task, and change while the attempt is ending.

use std::time::Duration;

use futures_util::poll;
use lambda_idempotency::{Attempt, Done, ErrorKind, HandlerError, Transaction};
use lambda_idempotency_testing::Request;
use tokio::sync::oneshot;

use super::outdated::outdated;
use super::{Calls, lab, run};
use crate::support::{Fault, Lab, Logs};

const DELAY: Duration = Duration::from_millis(100);

fn hold_back_next(lab: &Lab, request: Request) {
    lab.wire.next(request, Fault::SlowToArrive(DELAY));
}

/// Waits until the request is held back, runs `change`, and then lets the request arrive.
async fn while_held_back<T>(lab: &Lab, change: impl Future<Output = T>) -> T {
    while lab.wire.unused_faults() > 0 {
        tokio::task::yield_now().await;
    }
    let changed = change.await;
    lab.clock.advance(DELAY);
    changed
}

#[tokio::test]
async fn a_step_that_was_running_forbids_the_commit_and_the_error_tells_how_it_has_ended() {
    for (end, summary) in [
        ("returns", Some("had taken effect")),
        ("times out", Some("may have taken effect")),
        ("fails permanently", None),
        ("is dropped", Some("may have taken effect")),
    ] {
        let (lab, calls) = (lab().await, Calls::default());
        let (answer, call) = oneshot::channel::<Result<u32, HandlerError>>();
        let (spawn, spawned) = oneshot::channel();
        hold_back_next(&lab, Request::Release);
        let attempt = run(&lab, async |attempt: Attempt| {
            let step = attempt.step("charge", calls.awaiting(async { call.await? }));
            assert!(spawn.send(calls.until_made(step).await).is_ok());
            Ok(Transaction::new().returning(1))
        });
        let task = while_held_back(&lab, async {
            let mut step = spawned.await.unwrap();
            let result = match end {
                "returns" => Ok(7),
                "times out" => Err("timeout".into()),
                "fails permanently" => Err(HandlerError::permanent("no such card")),
                _ => return None,
            };
            answer.send(result).unwrap();
            assert_eq!(poll!(&mut step).is_pending(), end == "returns");
            Some(step)
        });
        let (ended, _step) = tokio::join!(attempt, task);
        let error = ended.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Step, "{end}");
        let text = error.to_string();
        let told = ["had taken effect", "may have taken effect"];
        let told = told.into_iter().find(|words| text.contains(words));
        assert_eq!(told, summary, "{end}: {text}");
    }
}

#[tokio::test]
async fn a_step_that_is_blocked_while_the_last_result_is_saved_shows_in_the_error() {
    let (lab, calls) = (lab().await, Calls::default());
    let (spawn, spawned) = oneshot::channel();
    let (answer, call) = oneshot::channel::<u32>();
    let attempt = run(&lab, async |attempt: Attempt| {
        let charge = attempt.step("charge", calls.awaiting(call));
        let mut charge = calls.until_made(charge).await;
        hold_back_next(&lab, Request::Step);
        answer.send(7).unwrap();
        assert!(poll!(&mut charge).is_pending());
        assert!(spawn.send((attempt, charge)).is_ok());
        Err("no receipt".into())
    });
    let task = async {
        let (attempt, charge) = spawned.await.unwrap();
        let receipt = attempt.step("receipt", calls.returning(()));
        while_held_back(&lab, receipt).await.unwrap_err();
        charge.await.unwrap()
    };
    let (ended, charged) = tokio::join!(attempt, task);
    let text = ended.unwrap_err().to_string();
    assert!(text.contains("its attempt has ended"), "{text}");
    assert_eq!((charged, calls.made()), (7, 1));
}

#[tokio::test]
async fn a_call_during_the_commit_does_not_stop_it_but_counts_if_the_message_is_stale() {
    for late in ["step", "key", "none"] {
        for is_stale in [false, true] {
            let (lab, calls, logs) = (lab().await, Calls::default(), Logs::listen());
            let (spawn, spawned) = oneshot::channel();
            hold_back_next(&lab, Request::Commit);
            let attempt = run(&lab, async |attempt: Attempt| {
                assert!(spawn.send(attempt).is_ok());
                let guarded = outdated(&lab).await;
                let plain = Transaction::new().returning(0);
                Ok(if is_stale { guarded } else { plain })
            });
            let task = while_held_back(&lab, async {
                let attempt = spawned.await.unwrap();
                match late {
                    "step" => drop(attempt.step("a", calls.returning(())).await.unwrap_err()),
                    "key" => drop(attempt.downstream_key("a")),
                    _ => {}
                }
            });
            let (ended, ()) = tokio::join!(attempt, task);
            let expected = if is_stale {
                Done::Stale
            } else {
                Done::Completed(0)
            };
            assert_eq!((ended.unwrap(), calls.made()), (expected, 0), "{late}");
            let is_warned = logs.text().contains("so it writes nothing, but");
            assert_eq!(is_warned, is_stale && late != "none", "{late}");
        }
    }
}
