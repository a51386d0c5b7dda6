//! Later attempts, in which a stored result comes sooner than its call did (S4).

use std::future::{pending, ready};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::try_join;
use lambda_idempotency::{Attempt, Done, ErrorKind, HandlerError, Transaction};
use lambda_idempotency_testing::Request;
use tokio::sync::Notify;

use super::{Calls, declined, lab, run};
use crate::support::Lab;

async fn fail_after(lab: &Lab, step: &str) {
    let work = async |attempt: Attempt| {
        attempt.step(step, Calls::default().returning(7)).await?;
        Err("after the step".into())
    };
    run(lab, work).await.unwrap_err();
}

/// Returns the error of a check that declines next to a charge that hangs. The charge begins after `wait`.
async fn decline_next_to_a_charge(attempt: &Attempt, wait: impl Future) -> HandlerError {
    let check = async {
        attempt.step("check", Calls::default().returning(7)).await?;
        Err::<(), _>(HandlerError::permanent("refused"))
    };
    let charge = async {
        wait.await;
        let hangs = |_| pending::<Result<(), HandlerError>>();
        attempt.step("charge", hangs).await
    };
    try_join(check, charge).await.unwrap_err()
}

#[tokio::test]
async fn a_replayed_decline_does_not_hide_the_step_next_to_it_after_a_crash() {
    let lab = lab().await;
    let crash = Notify::new();
    let first = run(&lab, async |attempt: Attempt| {
        decline_next_to_a_charge(&attempt, ready(())).await;
        crash.notify_one();
        pending().await
    });
    tokio::select! {
        _ = first => panic!("the attempt hangs"),
        () = crash.notified() => lab.clock.advance(Duration::from_mins(1)),
    }
    let ended = run(&lab, async |attempt: Attempt| {
        decline_next_to_a_charge(&attempt, pending::<()>()).await;
        declined()
    });
    assert_eq!(ended.await.unwrap_err().kind(), ErrorKind::Step);
}

#[tokio::test]
async fn a_step_that_was_left_open_stays_open_until_an_attempt_reaches_it() {
    for commits in [true, false] {
        let lab = lab().await;
        for is_first in [true, false, false] {
            let ended = run(&lab, async |attempt: Attempt| {
                let wait = async {
                    if !is_first {
                        pending().await
                    }
                };
                let error = decline_next_to_a_charge(&attempt, wait).await;
                if commits { declined() } else { Err(error) }
            });
            let error = ended.await.unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Step);
            assert_eq!(
                error
                    .to_string()
                    .contains("which an earlier attempt has begun"),
                !is_first
            );
        }
        let ended = run(&lab, async |attempt: Attempt| {
            attempt.step("check", Calls::default().returning(7)).await?;
            attempt
                .step("charge", Calls::default().returning(()))
                .await?;
            declined()
        });
        assert_eq!(ended.await.unwrap(), Done::Completed(0));
    }
}

#[tokio::test]
async fn no_call_takes_the_place_of_a_stored_result_that_was_dropped() {
    let (lab, calls) = (lab().await, Calls::default());
    fail_after(&lab, "card").await;
    let ended = run(&lab, async |attempt: Attempt| {
        drop(attempt.step("card", calls.returning(8)));
        let paid = attempt.step("wallet", calls.returning(9)).await?;
        Ok(Transaction::new().returning(paid))
    });
    let error = ended.await.unwrap_err().to_string();
    assert!(error.contains("has not reached"), "{error}");
    assert_eq!(calls.made(), 0);
}

#[tokio::test]
async fn a_stored_result_wins_against_a_deadline_that_has_passed() {
    let lab = lab().await;
    fail_after(&lab, "card").await;
    let ended = run(&lab, async |attempt: Attempt| {
        let card = attempt.step("card", Calls::default().returning(8));
        let paid = card.now_or_never().ok_or("too late")??;
        Ok(Transaction::new().returning(paid))
    });
    assert_eq!(ended.await.unwrap(), Done::Completed(7));
}

#[tokio::test]
async fn a_stored_result_that_was_dropped_can_be_asked_for_again() {
    let (lab, calls) = (lab().await, Calls::default());
    fail_after(&lab, "card").await;
    let ended = run(&lab, async |attempt: Attempt| {
        drop(attempt.step("card", calls.returning(8)));
        let paid = attempt.step("card", calls.returning(8)).await?;
        attempt.step("receipt", calls.returning(())).await?;
        Ok(Transaction::new().returning(paid))
    });
    assert_eq!(
        (ended.await.unwrap(), calls.made()),
        (Done::Completed(7), 1)
    );
}

#[tokio::test]
async fn retries_do_not_write_the_name_of_a_step_again() {
    let lab = lab().await;
    // The first attempt writes two names and one result.
    for writes in [3, 0] {
        let ended = run(&lab, async |attempt: Attempt| {
            attempt
                .step("charge", Calls::default().returning(1))
                .await?;
            attempt.step("mail", async |_| Err::<(), _>("503")).await?;
            declined()
        });
        ended.await.unwrap_err();
        let mut sent = lab.wire.take_sent();
        sent.retain(|sent| sent.request == Request::Step);
        assert_eq!(sent.len(), writes);
    }
}
