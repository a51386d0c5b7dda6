//! A `run` in a handler that fails after its step has charged (S4, S5).

use std::future::pending;
use std::time::Duration;

use lambda_idempotency::{Attempt, Clock as _, Done, Error, ErrorKind, HandlerError, Transaction};

use super::{Calls, declined, lab, run, run_under};
use crate::support::{COMMIT, Fault, Lab, Logs};

const CLAIM: &str = "UpdateItem";

/// Charges in a `run`, whose commit the store refuses for good.
async fn charge_unbooked(lab: &Lab, key: &str, calls: &Calls) {
    lab.wire.next(COMMIT, Fault::code("AccessDeniedException"));
    let failed = charge(lab, key, calls).await.unwrap_err();
    assert_eq!(failed.kind(), ErrorKind::Store);
}

/// Makes a `run` whose claim the store refuses for good.
async fn charge_unclaimed(lab: &Lab, calls: &Calls) {
    lab.wire.next(CLAIM, Fault::code("AccessDeniedException"));
    charge(lab, "inner", calls).await.unwrap_err();
}

async fn charge(lab: &Lab, key: &str, calls: &Calls) -> Result<Done<u32>, Error> {
    let work = async |inner: Attempt| {
        let charge = inner.step("charge", calls.returning(7)).await?;
        let booking =
            Transaction::new().put(&lab.tables.payments, serde_json::json!({ "id": key }));
        Ok(booking.returning(charge))
    };
    run_under(lab, key, work).await
}

#[tokio::test]
async fn a_failed_commit_of_a_run_is_no_decline() {
    let (lab, calls) = (lab().await, Calls::default());
    let ended = run(&lab, async |_| {
        charge_unbooked(&lab, "inner", &calls).await;
        declined()
    });
    assert_eq!(ended.await.unwrap_err().kind(), ErrorKind::Step);
    let refused = run(&lab, async |_| {
        charge_unbooked(&lab, "inner", &calls).await;
        Err(HandlerError::permanent("declined"))
    });
    assert_eq!(refused.await.unwrap_err().kind(), ErrorKind::Step);
    let backup = run(&lab, async |outer: Attempt| {
        charge_unbooked(&lab, "inner", &calls).await;
        Ok(Transaction::new().returning(outer.step("backup", calls.returning(8)).await?))
    });
    backup.await.unwrap_err();
    assert_eq!(calls.made(), 1);
}

#[tokio::test]
async fn a_retry_of_the_run_frees_its_handler_only_if_it_gets_through() {
    let (lab, calls) = (lab().await, Calls::default());
    let ended = run(&lab, async |_| {
        charge_unbooked(&lab, "inner", &calls).await;
        charge_unclaimed(&lab, &calls).await;
        declined()
    });
    assert_eq!(ended.await.unwrap_err().kind(), ErrorKind::Step);
    let booked = run(&lab, async |_| {
        charge_unbooked(&lab, "inner", &calls).await;
        let charge = charge(&lab, "inner", &calls).await?.into_result();
        Ok(Transaction::new().returning(charge.unwrap()))
    });
    assert_eq!(booked.await.unwrap(), Done::Completed(7));
    assert_eq!(calls.made(), 1);
}

#[tokio::test]
async fn a_run_that_has_not_seen_its_record_is_no_decline_after_an_earlier_attempt() {
    for follows_another in [false, true] {
        let (lab, calls, logs) = (lab().await, Calls::default(), Logs::listen());
        if follows_another {
            run(&lab, async |_| Err("first".into())).await.unwrap_err();
        }
        let ended = run(&lab, async |_| {
            charge_unclaimed(&lab, &calls).await;
            declined()
        });
        assert_eq!(ended.await.is_err(), follows_another);
        let is_warned = logs
            .text()
            .contains("although a `run` call in its handler has failed");
        assert_eq!(is_warned, !follows_another);
    }
}

#[tokio::test]
async fn two_failed_runs_and_a_nested_one_can_be_retried() {
    let (lab, calls) = (lab().await, Calls::default());
    let booking = async |fails: bool| {
        let work = async |_| {
            if fails {
                charge_unbooked(&lab, "nested", &calls).await;
            }
            Ok(Transaction::new().returning(u32::from(
                !fails && charge(&lab, "nested", &calls).await.is_ok(),
            )))
        };
        run_under(&lab, "between", work).await
    };
    let ended = run(&lab, async |_| {
        let (failed, ()) = tokio::join!(booking(true), charge_unbooked(&lab, "inner", &calls));
        assert_eq!(failed.unwrap_err().kind(), ErrorKind::Step);
        assert_eq!(booking(false).await?, Done::Completed(1));
        charge(&lab, "inner", &calls).await?;
        Ok(Transaction::new().returning(1))
    });
    assert_eq!(ended.await.unwrap(), Done::Completed(1));
    assert_eq!(calls.made(), 2);
}

#[tokio::test]
async fn a_refusal_that_the_work_of_a_run_returns_is_no_decline() {
    for (result_bytes, kind) in [(1, ErrorKind::Step), (70_000, ErrorKind::PermanentHandler)] {
        let lab = lab().await;
        let refused = || {
            run_under(&lab, "inner", async |inner: Attempt| {
                let charge = Calls::default().returning("x".repeat(result_bytes));
                inner.step("charge", charge).await?;
                inner.step("charge", Calls::default().returning(())).await?;
                declined()
            })
        };
        let committed = run(&lab, async |_| {
            refused().await.map_or_else(|_| declined(), |_| panic!())
        });
        assert_eq!(committed.await.unwrap_err().kind(), ErrorKind::Step);
        let failed = run(&lab, async |_| {
            Err(HandlerError::permanent(refused().await.unwrap_err()))
        });
        assert_eq!(failed.await.unwrap_err().kind(), kind);
    }
}

#[tokio::test]
async fn a_handler_that_goes_on_without_the_result_of_a_run_that_is_done_is_warned() {
    let (lab, logs) = (lab().await, Logs::listen());
    charge(&lab, "inner", &Calls::default()).await.unwrap();
    let idempotency = lab.idempotency();
    let ended = run(&lab, async |outer: Attempt| {
        let of_another_type = async |_| Ok(Transaction::new().returning(true));
        let inner = idempotency.run("inner", &(), outer.deadline(), of_another_type);
        assert!(inner.await.unwrap_err().is_unreadable_result());
        declined()
    });
    assert_eq!(ended.await.unwrap(), Done::Completed(0));
    assert!(
        logs.text()
            .contains("although a `run` call in its handler has failed")
    );
}

#[tokio::test]
async fn a_run_that_is_refused_by_a_record_with_results_is_no_silent_decline() {
    for is_held in [true, false] {
        let (lab, logs) = (lab().await, Logs::listen());
        let (inner, deadline) = (
            lab.builder().strict_steps().build().unwrap(),
            lab.clock.now() + Duration::from_secs(30),
        );
        let (charged, has_charged) = tokio::sync::oneshot::channel();
        let first = inner.run("inner", &10, deadline, async |attempt| {
            attempt
                .step("charge", Calls::default().returning(7))
                .await?;
            if is_held {
                charged.send(()).unwrap();
                pending::<()>().await;
            }
            Err::<(), _>("later".into())
        });
        tokio::select! { _ = first => {}, Ok(()) = has_charged => {} }
        let (outer, amount) = (lab.idempotency(), if is_held { 10 } else { 20 });
        let ended = outer.run("outer", &(), deadline, async |_| {
            inner
                .run("inner", &amount, deadline, async |_| Ok(()))
                .await
                .unwrap_err();
            declined()
        });
        assert_eq!(ended.await.is_err(), is_held);
        assert_eq!(
            logs.text()
                .contains("although a `run` call in its handler has failed"),
            !is_held
        );
    }
}

#[tokio::test]
async fn a_retry_that_does_not_see_its_record_remembers_the_step_of_the_first_attempt() {
    let (lab, calls) = (lab().await, Calls::default());
    let ended = run(&lab, async |_| {
        let first = run_under(&lab, "inner", async |inner: Attempt| {
            inner.step("charge", calls.returning(7)).await?;
            Err("later".into())
        });
        first.await.unwrap_err();
        charge_unclaimed(&lab, &calls).await;
        declined()
    });
    assert_eq!(ended.await.unwrap_err().kind(), ErrorKind::Step);
}

#[tokio::test]
async fn a_step_around_a_run_does_not_store_its_failure_as_a_decline() {
    for is_dropped in [false, true] {
        let (lab, calls) = (lab().await, Calls::default());
        let first = run(&lab, async |outer: Attempt| {
            let payment = outer.step("payment", async |_| {
                if is_dropped {
                    let (charged, has_charged) = tokio::sync::oneshot::channel();
                    let inner = run_under(&lab, "inner", async |inner: Attempt| {
                        inner.step("charge", calls.returning(7)).await?;
                        charged.send(()).unwrap();
                        pending().await
                    });
                    tokio::select! { _ = inner => panic!(), _ = has_charged => {} }
                } else {
                    charge_unbooked(&lab, "inner", &calls).await;
                }
                Ok::<_, HandlerError>(0)
            });
            Ok(Transaction::new().returning(payment.await?))
        });
        first.await.unwrap_err();
        // A dropped `run` holds its key until its lease ends.
        lab.clock.advance(Duration::from_mins(1));
        let second = run(&lab, async |outer: Attempt| {
            let payment = outer.step("payment", async |_| {
                let inner = run_under(&lab, "inner", async |inner: Attempt| {
                    let charge = inner.step("charge", calls.returning(8));
                    Ok(Transaction::new().returning(charge.await?))
                });
                inner.await.map(|done| done.into_result().unwrap())
            });
            Ok(Transaction::new().returning(payment.await?))
        });
        assert_eq!(second.await.unwrap(), Done::Completed(7));
    }
}

#[tokio::test]
async fn a_run_without_steps_that_is_dropped_in_its_work_is_named() {
    let (lab, logs) = (lab().await, Logs::listen());
    let idempotency = lab.idempotency();
    let dropped = async |key: &str, outer: Attempt| {
        let (entered, has_entered) = tokio::sync::oneshot::channel();
        let inner = idempotency.run(key, &(), outer.deadline(), async |_| {
            entered.send(()).unwrap();
            pending::<Result<(), HandlerError>>().await
        });
        tokio::select! { _ = inner => panic!(), _ = has_entered => {} }
    };
    let failed = run(&lab, async |outer| {
        dropped("a", outer).await;
        Err(HandlerError::permanent("not paid"))
    });
    let error = failed.await.unwrap_err().to_string();
    assert!(error.contains("a `run` call, or a call"), "{error}");
    let ended = run(&lab, async |outer| {
        dropped("b", outer).await;
        declined()
    });
    ended.await.unwrap();
    assert!(logs.text().contains("has failed or was dropped"));
}

#[tokio::test]
async fn a_dropped_run_is_told_of_a_call_only_if_it_has_taken_a_downstream_key() {
    for takes_key in [false, true] {
        let (lab, logs) = (Lab::new().await, Logs::listen());
        let (entered, has_entered) = tokio::sync::oneshot::channel();
        let idempotency = lab.idempotency();
        let work = async |attempt: Attempt| {
            entered
                .send(takes_key.then(|| attempt.downstream_key("charge")))
                .unwrap();
            pending::<Result<(), HandlerError>>().await
        };
        let deadline = lab.clock.now() + Duration::from_secs(30);
        let dropped = idempotency.run("k", &(), deadline, work);
        tokio::select! { _ = dropped => panic!(), _ = has_entered => {} }
        assert_eq!(logs.text().contains("a `run` call was dropped"), takes_key);
    }
}

#[tokio::test]
async fn a_final_error_says_that_a_run_may_have_taken_effect() {
    let (lab, calls) = (lab().await, Calls::default());
    // In the second round, the `run` is a duplicate.
    for _ in 0..2 {
        let refused = run(&lab, async |_| {
            charge(&lab, "inner", &calls).await?;
            Err(HandlerError::permanent("no address"))
        });
        let error = refused.await.unwrap_err().to_string();
        assert!(error.contains("a `run` call, or a call"), "{error}");
    }
}

#[tokio::test]
async fn a_failed_commit_names_a_run_and_a_downstream_key() {
    let (lab, calls) = (lab().await, Calls::default());
    let failed = run(&lab, async |outer: Attempt| {
        drop(outer.downstream_key("mail"));
        charge(&lab, "inner", &calls).await?;
        lab.wire.next(COMMIT, Fault::code("AccessDeniedException"));
        Ok(Transaction::new()
            .put(&lab.tables.payments, serde_json::json!({ "id": "p" }))
            .returning(0))
    });
    let error = failed.await.unwrap_err().to_string();
    for told in ["a `run`", "without a recorded result"] {
        assert!(error.contains(told), "{error}");
    }
}

#[tokio::test]
async fn an_error_tells_of_the_call_of_a_run_that_has_failed() {
    let lab = lab().await;
    let ended = run(&lab, async |_| {
        let inner = run_under(&lab, "order", async |attempt: Attempt| {
            assert!(!attempt.downstream_key("charge").is_empty());
            Err(HandlerError::permanent("no stock"))
        });
        inner.await.unwrap_err();
        Err(HandlerError::permanent("sold out"))
    });
    let error = ended.await.unwrap_err().to_string();
    assert!(error.contains("may have taken effect"), "{error}");
}
