//! Handlers that do not wait for their steps (S4, S5).

use std::future::{pending, ready};
use std::time::Duration;

use futures_util::FutureExt as _;
use lambda_idempotency::{
    Attempt, Done, ErrorKind, HandlerError, Key, Message, MissingKey, Reason, Transaction,
};

use super::{Calls, declined, lab, one, run};
use crate::support::{CALL, Fault, Hold, Logs};

/// A way to stop waiting for a step whose call has returned.
#[derive(Clone, Copy, Debug)]
enum Impatience {
    Drop,
    Select,
    TryJoin,
    Spawn,
    Abort,
}

impl Impatience {
    async fn leave(
        self,
        calls: &Calls,
        step: impl Future<Output = Result<u32, HandlerError>> + Send + 'static,
    ) {
        let step = calls.until_made(step).await;
        match self {
            Self::Drop => drop(step),
            Self::Select => tokio::select! {
                biased;
                _ = step => panic!("the result is not recorded yet"),
                () = ready(()) => {}
            },
            Self::TryJoin => {
                let reserve = ready(Err::<(), _>(HandlerError::from("sold out")));
                assert!(tokio::try_join!(step, reserve).is_err());
            }
            Self::Spawn | Self::Abort => {
                let task = tokio::spawn(step);
                if matches!(self, Self::Abort) {
                    task.abort();
                }
            }
        }
    }
}

#[tokio::test]
async fn a_step_is_open_until_its_result_has_reached_the_handler() {
    use Impatience::{Abort, Drop, Select, Spawn, TryJoin};
    for impatience in [Drop, Select, TryJoin, Spawn, Abort] {
        let (lab, calls) = (lab().await, Calls::default());
        let impatient = run(&lab, async |attempt: Attempt| {
            let charge = attempt.step("charge", calls.returning(7));
            impatience.leave(&calls, charge).await;
            declined()
        });
        let kind = impatient.await.map_err(|error| error.kind());
        assert_eq!(kind, Err(ErrorKind::Step), "{impatience:?}");
        let patient = run(&lab, async |attempt: Attempt| {
            let charge = attempt.step("charge", calls.returning(8)).await?;
            Ok(Transaction::new().returning(charge))
        });
        assert_eq!(patient.await.unwrap(), Done::Completed(7));
        assert_eq!(calls.made(), 1);
    }
}

/// Charges, and then fails with this error.
async fn charge_and_fail(
    attempt: Attempt,
    error: HandlerError,
) -> Result<Transaction<u32>, HandlerError> {
    let call = Calls::default().returning(7);
    attempt.step("charge", call).await?;
    Err(error)
}

#[tokio::test]
async fn a_stored_result_that_loses_a_race_keeps_its_step_open() {
    let lab = lab().await;
    let first = run(&lab, |attempt| charge_and_fail(attempt, "later".into()));
    first.await.unwrap_err();
    let second = run(&lab, async |attempt: Attempt| {
        let reserve = ready(Err::<(), _>(HandlerError::from("sold out")));
        let charge = attempt.step("charge", Calls::default().returning(8));
        assert!(tokio::try_join!(reserve, charge).is_err());
        declined()
    });
    assert_eq!(second.await.unwrap_err().kind(), ErrorKind::Step);
}

#[tokio::test]
async fn a_failure_is_not_permanent_while_a_step_is_open() {
    let (lab, calls) = (lab().await, Calls::default());
    let failed = run(&lab, async |attempt: Attempt| {
        let charge = calls
            .until_made(attempt.step("charge", calls.hanging()))
            .await;
        let check = ready(Err::<(), _>(HandlerError::permanent("no such address")));
        tokio::try_join!(charge, check)?;
        declined()
    });
    let error = failed.await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Step);
    let text = error.to_string();
    assert!(text.contains(file!()), "{text}");
    assert!(text.contains("no such address"), "{text}");
}

#[tokio::test]
async fn a_permanent_failure_names_the_steps_that_are_done() {
    let lab = lab().await;
    let never = HandlerError::permanent("never");
    let error = run(&lab, |attempt| charge_and_fail(attempt, never)).await;
    let error = error.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::PermanentHandler);
    assert!(error.to_string().contains(file!()), "{error}");
}

#[tokio::test]
async fn a_retry_around_a_step_is_told_to_keep_its_name() {
    for (has_returned, advice) in [(true, "keep the first result"), (false, "inside the step")] {
        let lab = lab().await;
        let retries = run(&lab, async |attempt: Attempt| {
            let call = async move |_| match has_returned {
                true => Ok::<u32, HandlerError>(1),
                false => pending().await,
            };
            match has_returned {
                true => drop(attempt.step("charge", call).await),
                false => {
                    let charge = attempt.step("charge", call);
                    drop(tokio::time::timeout(Duration::ZERO, charge).await);
                }
            }
            attempt.step("charge", call).await?;
            declined()
        });
        let text = retries.await.unwrap_err().to_string();
        assert!(text.contains(advice), "{text}");
        assert!(text.contains("a different call") && !text.contains("charge/2"));
    }
}

#[tokio::test]
async fn a_spawned_step_is_open_before_its_task_has_started() {
    let lab = lab().await;
    let spawns = run(&lab, async |attempt: Attempt| {
        tokio::spawn(attempt.step("payout", Calls::default().returning(1)));
        declined()
    });
    assert_eq!(spawns.await.unwrap_err().kind(), ErrorKind::Step);
}

#[tokio::test]
async fn a_step_that_is_dropped_unawaited_prevents_the_commit_only_if_it_was_begun_before() {
    for (was_begun, end) in [
        (false, Ok(Done::Completed(0))),
        (true, Err(ErrorKind::Step)),
    ] {
        let (lab, calls) = (lab().await, Calls::default());
        let charge = |attempt: Attempt| attempt.step("charge", calls.hanging());
        if was_begun {
            let begins = run(&lab, async |attempt| {
                drop(calls.until_made(charge(attempt)).await);
                declined()
            });
            begins.await.unwrap_err();
        }
        let drops = run(&lab, async |attempt| {
            drop(charge(attempt));
            declined()
        });
        assert_eq!(drops.await.map_err(|error| error.kind()), end);
    }
}

#[tokio::test]
async fn the_only_result_stays_in_the_record_although_the_handler_discards_it() {
    let lab = lab().await;
    let work = async |attempt: Attempt| {
        let charge_and_ship = async {
            let charge = attempt.step("charge", Calls::default().returning(7));
            charge.await?;
            Err::<(), HandlerError>("no courier".into())
        };
        assert!(tokio::try_join!(charge_and_ship, pending::<Result<(), _>>()).is_err());
        declined()
    };
    run(&lab, work).await.unwrap();
    let record = lab.record(CALL).await.unwrap();
    assert!(record["steps"].as_m().unwrap().contains_key("charge"));
}

#[tokio::test]
async fn the_discarded_result_of_a_spawned_step_stays_in_the_record() {
    let lab = lab().await;
    let work = async |attempt: Attempt| {
        let charge = attempt.step("charge", Calls::default().returning(7));
        drop(tokio::spawn(charge).await);
        declined()
    };
    run(&lab, work).await.unwrap();
    let record = lab.record(CALL).await.unwrap();
    assert!(record["steps"].as_m().unwrap().contains_key("charge"));
}

#[tokio::test]
async fn a_result_next_to_a_step_that_declines_stays_in_the_record() {
    let lab = lab().await;
    let work = async |attempt: Attempt| {
        let (is_charged, charged) = tokio::sync::oneshot::channel();
        let charge = async {
            attempt
                .step("charge", Calls::default().returning(7))
                .await?;
            is_charged
                .send(())
                .map_err(|()| HandlerError::from("no check"))
        };
        let check = async {
            charged.await?;
            let is_safe = attempt.step("fraud", Calls::default().returning(false));
            is_safe.await?.then_some(()).ok_or("fraud".into())
        };
        assert!(tokio::try_join!(charge, check).is_err());
        declined()
    };
    run(&lab, work).await.unwrap();
    let record = lab.record(CALL).await.unwrap();
    assert!(record["steps"].as_m().unwrap().contains_key("charge"));
}

#[tokio::test]
async fn a_call_that_returns_after_its_attempt_is_logged() {
    let (lab, calls) = (lab().await, Calls::default());
    let (answer, call) = tokio::sync::oneshot::channel::<u32>();
    let mut task = None;
    let ended = run(&lab, async |attempt| {
        let step = attempt.step("charge", calls.awaiting(call));
        task = Some(tokio::spawn(calls.until_made(step).await));
        Err("too slow".into())
    });
    ended.await.unwrap_err();
    let logs = Logs::listen();
    answer.send(7).unwrap();
    task.unwrap().await.unwrap().unwrap_err();
    assert!(logs.text().contains("may be repeated"));
}

#[tokio::test]
async fn a_message_without_a_key_is_not_decided_while_its_step_is_open() {
    let lab = lab().await;
    let deliver = async |how: &'static str| {
        let service = lab.builder().strict_steps().build().unwrap();
        let service = service
            .sqs(move |message: Message<u32>| async move {
                let charge = message.step("charge", async move |_| match how {
                    "dropped" => pending().await,
                    _ => Ok::<u32, HandlerError>(1),
                });
                match how {
                    "spawned" => drop(tokio::spawn(charge)),
                    _ => drop(charge.now_or_never()),
                }
                match how {
                    "refused" => Err(HandlerError::permanent("no such address")),
                    _ => declined(),
                }
            })
            .key(Key::message_id());
        let service = service
            .key(Key::attribute("id"))
            .missing_key(MissingKey::RunUnprotected);
        lab.failures(&service, one()).await;
        lab.take_report()
    };
    assert_eq!(deliver("awaited").await.error, None);
    assert_eq!(deliver("dropped").await.reason, Some(Reason::Step));
    assert_eq!(deliver("spawned").await.reason, Some(Reason::Step));
    assert!(
        deliver("refused")
            .await
            .error
            .unwrap()
            .contains("had taken effect")
    );
}

#[tokio::test]
async fn a_message_without_a_key_makes_no_call_once_it_has_repeated_a_name() {
    let (lab, calls) = (lab().await, Calls::default());
    let made = calls.clone();
    let service = lab.builder().strict_steps().build().unwrap();
    let service = service
        .sqs(move |message: Message<u32>| {
            let made = made.clone();
            async move {
                for name in ["pay", "pay", "other"] {
                    let _ = message.step(name, made.returning(())).await;
                }
                Ok(())
            }
        })
        .key(Key::message_id());
    let service = service
        .key(Key::attribute("id"))
        .missing_key(MissingKey::RunUnprotected);
    assert_eq!(lab.failures(&service, one()).await, ["m"]);
    assert_eq!(lab.take_report().reason, Some(Reason::Step));
    assert_eq!(calls.made(), 1);
}

#[tokio::test]
async fn no_other_call_takes_the_place_of_a_step_that_was_dropped() {
    use Impatience::{Drop, Select, TryJoin};
    for impatience in [Drop, Select, TryJoin] {
        let (lab, calls) = (lab().await, Calls::default());
        let ended = run(&lab, async |attempt: Attempt| {
            impatience
                .leave(&calls, attempt.step("primary", calls.returning(1)))
                .await;
            let charge = attempt.step("backup", calls.returning(2)).await?;
            Ok(Transaction::new().returning(charge))
        });
        let error = ended.await.unwrap_err().to_string();
        assert!(error.contains("put timeouts inside steps"), "{error}");
        assert_eq!(calls.made(), 1, "{impatience:?}");
    }
}

#[tokio::test]
async fn a_loop_over_a_refused_step_lets_others_run() {
    let lab = lab().await;
    let ended = run(&lab, async |attempt: Attempt| {
        let retries = async {
            for _ in 0..1_000 {
                let _ = attempt.step("", Calls::default().returning(())).await;
            }
        };
        assert!(retries.now_or_never().is_none());
        declined()
    });
    assert_eq!(ended.await.unwrap_err().kind(), ErrorKind::Step);
}

#[tokio::test]
async fn no_run_commits_a_decision_after_a_step_was_dropped() {
    for has_key in [true, false] {
        let lab = lab().await;
        let idempotency = lab.builder().strict_steps().build().unwrap();
        let (inner, table) = (idempotency.clone(), lab.tables.payments.clone());
        let service = idempotency
            .sqs(move |message: Message<u32>| {
                let inner = inner.clone();
                let declined =
                    Transaction::new().put(&table, serde_json::json!({ "id": "declined" }));
                async move {
                    let calls = Calls::default();
                    let charge = message.step("charge", calls.hanging());
                    Impatience::Drop.leave(&calls, charge).await;
                    inner
                        .run("o", &(), message.deadline(), async |_| Ok(declined))
                        .await?;
                    Ok(())
                }
            })
            .key(Key::message_id());
        let key = if has_key {
            Key::message_id()
        } else {
            Key::attribute("id")
        };
        let service = service.key(key).missing_key(MissingKey::RunUnprotected);
        assert_eq!(lab.failures(&service, one()).await, ["m"]);
        assert_eq!(lab.count(&lab.tables.payments).await, 0);
    }
}

#[tokio::test]
async fn no_other_call_takes_the_place_of_a_step_whose_task_was_aborted() {
    let (lab, calls) = (lab().await, Calls::default());
    let ended = run(&lab, async |attempt: Attempt| {
        Impatience::Abort
            .leave(&calls, attempt.step("primary", calls.returning(1)))
            .await;
        let charge = attempt.step("backup", calls.returning(2)).await?;
        Ok(Transaction::new().returning(charge))
    });
    ended.await.unwrap_err();
    assert_eq!(calls.made(), 1);
}

#[tokio::test]
async fn nothing_is_committed_after_a_run_was_dropped_in_its_step() {
    for (makes_step, is_nested) in [(true, false), (true, true), (false, false)] {
        let lab = lab().await;
        let idempotency = lab.builder().strict_steps().build().unwrap();
        let ended = run(&lab, async |outer: Attempt| {
            let (entered, has_entered) = tokio::sync::oneshot::channel();
            let charge = async |_| {
                entered.send(()).unwrap();
                pending::<Result<(), HandlerError>>().await
            };
            let inner =
                idempotency.run(
                    "inner",
                    &(),
                    outer.deadline(),
                    async |inner| match makes_step {
                        true => inner.step("charge", charge).await,
                        false => charge(String::new()).await,
                    },
                );
            let inner = match is_nested {
                true => idempotency
                    .run("between", &(), outer.deadline(), async |_| {
                        Ok(inner.await.map(drop)?)
                    })
                    .boxed(),
                false => inner.boxed(),
            };
            tokio::select! { _ = inner => unreachable!(), _ = has_entered => declined() }
        });
        let ended = ended.await.map_err(|error| error.kind());
        if !makes_step {
            assert_eq!(ended, Ok(Done::Completed(0)));
            continue;
        }
        assert_eq!(ended, Err(ErrorKind::Step));
        // The next attempt drops it before it has its record.
        let logs = Logs::listen();
        let again = run(&lab, async |outer: Attempt| {
            lab.wire.next("UpdateItem", Fault::Throttled);
            let inner = idempotency.run("inner", &(), outer.deadline(), async |_| Ok(()));
            assert!(inner.now_or_never().is_none());
            declined()
        });
        let error = again.await.unwrap_err().to_string();
        assert!(error.contains("of an unfinished `run`"), "{error}");
        assert!(logs.text().contains("a `run` call was dropped"));
    }
}

#[tokio::test]
async fn a_run_under_way_makes_no_call_after_its_handler_has_dropped_a_step() {
    let (lab, calls, hold) = (lab().await, Calls::default(), Hold::default());
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let ended = run(&lab, async |outer: Attempt| {
        let inner = idempotency.run("inner", &(), outer.deadline(), async |inner| {
            hold.here().await;
            inner.step("backup", calls.returning(2)).await.map(drop)
        });
        let impatient = async {
            hold.reached().await;
            let primary = outer.step("primary", calls.returning(1));
            Impatience::Drop.leave(&calls, primary).await;
            hold.let_go();
        };
        tokio::join!(inner, impatient).0?;
        declined()
    });
    let error = ended.await.unwrap_err().to_string();
    assert!(error.contains("was dropped halfway"), "{error}");
    assert_eq!(calls.made(), 1);
}

#[tokio::test]
async fn a_loop_over_a_run_that_fails_at_once_lets_others_run() {
    let lab = lab().await;
    let idempotency = lab.idempotency();
    let retries = async {
        for _ in 0..1_000 {
            let failing = lab.run_under(&idempotency, "", async || Err("never".into()));
            failing.await.unwrap_err();
        }
    };
    assert!(retries.now_or_never().is_none());
}

#[tokio::test]
async fn a_run_that_returns_stops_its_handler_only_if_it_has_left_a_step_behind() {
    for (key, is_committed) in [(" ", true), ("inner", false)] {
        let (lab, logs) = (lab().await, Logs::listen());
        let idempotency = lab.builder().strict_steps().build().unwrap();
        run(&lab, async |_| Err("first".into())).await.unwrap_err();
        let ended = run(&lab, async |outer: Attempt| {
            let inner = idempotency.run(key, &(), outer.deadline(), async |inner| {
                let calls = Calls::default();
                let charge = inner.step("charge", calls.hanging());
                Impatience::Drop.leave(&calls, charge).await;
                Ok(())
            });
            inner.await.unwrap_err();
            declined()
        });
        assert_eq!(ended.await.is_ok(), is_committed);
        assert!(!logs.text().contains("a `run` call was dropped"));
    }
}

#[tokio::test]
async fn a_loop_over_a_call_that_fails_at_once_lets_others_run() {
    let message = Message::new(1);
    let retries = async {
        for _ in 0..1_000 {
            let failing = message.step("charge", async |_| Err::<(), _>("no connection"));
            failing.await.unwrap_err();
        }
    };
    assert!(retries.now_or_never().is_none());
}
