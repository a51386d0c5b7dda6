//! Later attempts, in which a stored result comes sooner than its call did (S4).

use std::future::{pending, ready};
use std::time::Duration;

use futures_util::future::try_join;
use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use lambda_idempotency::{Attempt, Done, ErrorKind, HandlerError, Transaction};
use lambda_idempotency_testing::Request;
use tokio::sync::Notify;

use super::{Calls, declined, lab, run};
use crate::support::{CALL, Fault, Lab, Logs};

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
        () = crash.notified() => lab.clock.advance(Duration::from_secs(60)),
    }
    let ended = run(&lab, async |attempt: Attempt| {
        decline_next_to_a_charge(&attempt, pending::<()>()).await;
        declined()
    });
    assert_eq!(ended.await.unwrap_err().kind(), ErrorKind::Step);
}

#[tokio::test]
async fn steps_that_ran_together_cost_no_other_write_and_may_be_skipped_together() {
    let lab = lab().await;
    let first = run(&lab, async |attempt: Attempt| {
        let step = |name| attempt.step(name, Calls::default().returning(1));
        try_join(step("a"), step("b")).await?;
        Err("after the steps".into())
    });
    first.await.unwrap_err();
    let sent = lab.wire.take_sent();
    assert_eq!(
        sent.iter()
            .filter(|sent| sent.request == Request::Step)
            .count(),
        2
    );
    assert_eq!(
        run(&lab, async |_| declined()).await.unwrap(),
        Done::Completed(0)
    );
}

#[tokio::test]
async fn a_call_that_timed_out_is_named_if_a_later_attempt_completes_without_its_result() {
    for skips in [true, false] {
        let (lab, logs) = (lab().await, Logs::listen());
        for is_first in [true, false] {
            let ended = run(&lab, async |attempt: Attempt| {
                attempt.step("quote", Calls::default().returning(7)).await?;
                if is_first {
                    attempt
                        .step("charge", async |_| Err::<(), _>("timed out"))
                        .await?;
                } else if !skips {
                    attempt
                        .step("charge", Calls::default().returning(()))
                        .await?;
                }
                declined()
            });
            assert_eq!(ended.await.is_err(), is_first);
        }
        assert_eq!(logs.text().contains("being completed"), skips);
    }
}

#[tokio::test]
async fn a_step_that_was_left_open_stays_open_until_an_attempt_reaches_it() {
    for commits in [true, false] {
        let (lab, logs) = (lab().await, Logs::listen());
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
        // A call that only fails reaches it, too.
        let ended = run(&lab, async |attempt: Attempt| {
            let asks = async |_| Err::<(), _>(HandlerError::permanent("no charge"));
            attempt.step("charge", asks).await.unwrap_err();
            declined()
        });
        assert_eq!(ended.await.unwrap(), Done::Completed(0));
        assert!(logs.text().contains("being completed"));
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
    assert!(ended.await.unwrap_err().to_string().contains("was dropped"));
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
async fn a_call_that_failed_next_to_another_may_be_skipped_later() {
    for is_permanent in [true, false] {
        let lab = lab().await;
        let first = run(&lab, async |attempt: Attempt| {
            let is_paid = Notify::new();
            let pay = async {
                attempt
                    .step("pay", Calls::default().returning(1))
                    .await
                    .unwrap();
                is_paid.notify_one();
            };
            let points = attempt.step("points", async |_| {
                is_paid.notified().await;
                Err::<(), _>(match is_permanent {
                    true => HandlerError::permanent("closed"),
                    false => "timed out".into(),
                })
            });
            tokio::join!(pay, points).1.unwrap_err();
            declined()
        });
        lab.wire
            .next(Request::Commit, Fault::code("AccessDeniedException"));
        first.await.unwrap_err();
        let ended = run(&lab, async |attempt: Attempt| {
            let paid = attempt.step("pay", Calls::default().returning(2)).await?;
            Ok(Transaction::new().returning(paid))
        });
        assert_eq!(ended.await.unwrap(), Done::Completed(1));
    }
}

#[tokio::test]
async fn a_window_of_running_steps_lists_each_step_once() {
    let lab = lab().await;
    let ended = run(&lab, async |attempt: Attempt| {
        let pay = |seller| attempt.step(format!("pay/{seller}"), Calls::default().returning(()));
        let steps = stream::iter(0..40).map(pay).buffer_unordered(8);
        steps.try_collect::<()>().await?;
        declined()
    });
    ended.await.unwrap();
    let record = lab.record(CALL).await.unwrap();
    let entries = record["steps"].as_m().unwrap().values();
    let listed = entries.map(|text| text.as_s().unwrap().matches("pay/").count());
    assert!((8..=40).contains(&listed.sum::<usize>()));
}

#[tokio::test]
async fn a_charge_that_was_cut_off_stays_due_whatever_else_the_record_tells() {
    for is_crash in [true, false] {
        let lab = lab().await;
        let unavailable = async |attempt: Attempt| {
            attempt.step("quote", Calls::default().returning(1)).await?;
            attempt
                .step("charge", async |_| Err::<(), _>("503"))
                .await?;
            declined()
        };
        run(&lab, unavailable).await.unwrap_err();
        let is_packed = Notify::new();
        let mut second = Box::pin(run(&lab, async |attempt: Attempt| {
            let goods = async {
                attempt
                    .step("reserve", Calls::default().returning(1))
                    .await?;
                attempt.step("pack", Calls::default().returning(1)).await?;
                is_packed.notify_one();
                Ok(())
            };
            let hangs = |_| pending::<Result<(), HandlerError>>();
            try_join(goods, attempt.step("charge", hangs)).await?;
            declined()
        }));
        tokio::select! {
            _ = &mut second => panic!("the charge hangs"),
            () = is_packed.notified() => {}
        }
        if !is_crash {
            lab.clock.advance(Duration::from_secs(28));
            assert_eq!(second.await.unwrap_err().kind(), ErrorKind::Deadline);
        }
        lab.clock.advance(Duration::from_secs(60));
        let ended = run(&lab, async |attempt: Attempt| {
            attempt
                .step("reserve", Calls::default().returning(1))
                .await?;
            declined()
        });
        assert!(
            ended
                .await
                .unwrap_err()
                .to_string()
                .contains("has not reached")
        );
    }
}

#[tokio::test]
async fn retries_add_no_label_for_calls_that_have_failed_before() {
    let lab = lab().await;
    for failing in [&["a", "b"][..], &["a"], &["b"]] {
        let ended = run(&lab, async |attempt: Attempt| {
            attempt
                .step("charge", Calls::default().returning(1))
                .await?;
            for name in failing {
                attempt
                    .step(*name, async |_| Err::<(), _>("503"))
                    .await
                    .unwrap_err();
            }
            Err("the provider is down".into())
        });
        ended.await.unwrap_err();
        let record = lab.record(CALL).await.unwrap();
        assert_eq!(record["steps"].as_m().unwrap().len(), 2);
    }
}

#[tokio::test]
async fn a_step_that_was_cut_off_is_not_due_after_an_earlier_group() {
    let (lab, crash) = (lab().await, Notify::new());
    let work = async |attempt: Attempt, is_sold_out: bool| {
        let step = |name| attempt.step(name, Calls::default().returning(()));
        try_join(step("quote"), step("fraud")).await?;
        if !is_sold_out {
            let label = step("label").inspect(|_| crash.notify_one());
            let hangs = |_| pending::<Result<(), HandlerError>>();
            try_join(label, attempt.step("pickup", hangs)).await?;
        }
        declined()
    };
    tokio::select! {
        _ = run(&lab, |attempt| work(attempt, false)) => panic!("the pickup hangs"),
        () = crash.notified() => lab.clock.advance(Duration::from_secs(60)),
    }
    let ended = run(&lab, |attempt| work(attempt, true)).await;
    assert_eq!(ended.unwrap(), Done::Completed(0));
}

#[tokio::test]
async fn labels_leave_the_room_of_a_record_to_its_results() {
    let lab = lab().await;
    let ended = run(&lab, async |attempt: Attempt| {
        attempt.step("quote", Calls::default().returning(1)).await?;
        for number in 0..300 {
            let fails = async |_| Err::<(), _>("503");
            attempt
                .step(format!("{number:0>255}"), fails)
                .await
                .unwrap_err();
        }
        Err("the provider is down".into())
    });
    ended.await.unwrap_err();
    let record = lab.record(CALL).await.unwrap();
    let entries: Vec<_> = record["steps"].as_m().unwrap().keys().collect();
    assert_eq!(entries, ["quote"]);
}
