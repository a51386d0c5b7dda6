//! Attempts that end, are frozen, lose an answer or are taken over, with steps under way.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::FutureExt as _;
use lambda_idempotency::{
    Attempt, Clock as _, Done, ErrorKind, HandlerError, Key, Message, Outcome, Reason, Transaction,
};
use lambda_idempotency_testing::wire::Request;
use tokio::sync::Notify;
use tokio::task::JoinHandle;

use super::{Calls, charging, lab, one, put_abandoned, read, run, stored, two_results_at_once};
use crate::support::{Fault, KEY, Record, batch, number, text};

#[tokio::test]
async fn no_step_begins_in_a_task_that_outlives_its_attempt() {
    // The attempt ends, or its whole invocation is dropped.
    for is_dropped in [false, true] {
        let lab = lab().await;
        let (calls, go_on) = (Calls::default(), Arc::new(Notify::new()));
        let late: Arc<Mutex<Option<JoinHandle<_>>>> = Arc::default();
        let service = {
            let (calls, go_on, late) = (calls.clone(), go_on.clone(), late.clone());
            let idempotency = lab.builder().strict_steps().build().unwrap();
            idempotency
                .sqs(move |message: Message<u32>| {
                    let (calls, go_on) = (calls.clone(), go_on.clone());
                    let task = tokio::spawn(async move {
                        go_on.notified().await;
                        message.step("late", calls.returning(1)).await
                    });
                    *late.lock().unwrap() = Some(task);
                    async move {
                        match is_dropped {
                            true => std::future::pending().await,
                            false => Ok::<_, HandlerError>(()),
                        }
                    }
                })
                .key(Key::message_id())
        };
        if is_dropped {
            let mut invocation = Box::pin(lab.process(&service, one()));
            while late.lock().unwrap().is_none() {
                assert!((&mut invocation).now_or_never().is_none());
                tokio::task::yield_now().await;
            }
        } else {
            assert!(lab.failures(&service, one()).await.is_empty());
        }
        go_on.notify_one();
        let late = late.lock().unwrap().take().unwrap();
        let error = late.await.unwrap().unwrap_err();
        assert!(
            error.to_string().contains("its attempt has ended"),
            "{error}"
        );
        assert_eq!(calls.made(), 0);
    }
}

#[tokio::test]
async fn no_step_begins_while_its_attempt_commits() {
    let lab = lab().await;
    let calls = Calls::default();
    let late: Arc<Mutex<Option<JoinHandle<_>>>> = Arc::default();
    let service = {
        let (calls, late, wire) = (calls.clone(), late.clone(), lab.wire.clone());
        let idempotency = lab.builder().strict_steps().build().unwrap();
        idempotency
            .sqs(move |message: Message<u32>| {
                let (calls, wire) = (calls.clone(), wire.clone());
                let task = tokio::spawn(async move {
                    // The claim, and the commit.
                    while wire.count() < 2 {
                        tokio::task::yield_now().await;
                    }
                    message.step("late", calls.returning(1)).await
                });
                *late.lock().unwrap() = Some(task);
                async { Ok::<_, HandlerError>(()) }
            })
            .key(Key::message_id())
    };
    assert!(lab.failures(&service, one()).await.is_empty());
    let late = late.lock().unwrap().take().unwrap();
    assert!(late.await.unwrap().is_err());
    assert_eq!(calls.made(), 0);
}

#[tokio::test]
async fn no_step_begins_after_the_time_of_its_attempt() {
    let lab = lab().await;
    let calls = Calls::default();
    let service = {
        let (calls, clock) = (calls.clone(), lab.clock.clone());
        let idempotency = lab.builder().strict_steps().build().unwrap();
        idempotency
            .sqs(move |message: Message<u32>| {
                let (calls, clock) = (calls.clone(), clock.clone());
                async move {
                    // The process was frozen, and another attempt may have the key.
                    clock.advance(Duration::from_hours(1));
                    message.step("late", calls.returning(1)).await?;
                    Ok(())
                }
            })
            .key(Key::message_id())
    };
    assert_eq!(lab.failures(&service, one()).await, ["m"]);
    assert_eq!(calls.made(), 0);
}

#[tokio::test]
async fn a_result_is_kept_although_another_one_could_not_be_recorded() {
    let (lab, calls) = (lab().await, Calls::default());
    // One is refused for good. The other has to be sent again after that.
    let refused = Fault::code("AccessDeniedException");
    for fault in [refused, Fault::Conflict, Fault::Conflict] {
        lab.wire.next(Request::Step, fault);
    }
    let first = run(&lab, |attempt| two_results_at_once(attempt, &calls));
    assert_eq!(first.await.unwrap_err().kind(), ErrorKind::Step);
    assert_eq!(read(&lab).await.unsettled_steps().len(), 1);
    let second = run(&lab, async |attempt: Attempt| {
        let a = attempt.step("a", calls.returning(1)).await?;
        let b = attempt.step("b", calls.returning(2)).await?;
        Ok(Transaction::new().returning(a + b))
    });
    assert_eq!(second.await.unwrap(), Done::Completed(3));
    assert_eq!(calls.made(), 3);
}

#[tokio::test]
async fn a_recorded_result_is_not_enough_if_the_handler_did_not_wait_for_it() {
    let lab = lab().await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let service = idempotency
        .sqs(async |message: Message<u32>| {
            // As under a timeout that ends after the call, and before its result is recorded.
            let calls = Calls::default();
            drop(
                calls
                    .until_made(message.step("a", calls.returning(1)))
                    .await,
            );
            Ok(())
        })
        .key(Key::message_id());
    assert_eq!(lab.failures(&service, one()).await, ["m"]);
    let sent = lab.wire.take_sent();
    let sent: Vec<_> = sent.iter().map(|sent| sent.request).collect();
    // The step's name, and its result.
    assert_eq!(
        sent,
        [
            Request::Claim,
            Request::Step,
            Request::Step,
            Request::Release
        ]
    );
}

#[tokio::test]
async fn a_claim_whose_reply_was_lost_continues_with_the_results() {
    let lab = lab().await;
    let calls = Calls::default();
    let service = charging(&lab, &calls);
    assert_eq!(lab.failures(&service, one()).await, ["m"]);
    lab.wire.next(Request::Claim, Fault::LostReply);
    assert!(lab.failures(&service, one()).await.is_empty());
    assert_eq!(calls.made(), 1);
}

#[tokio::test]
async fn a_record_that_has_ended_gives_no_result_and_keeps_new_ones() {
    let lab = lab().await;
    let ended = [("expiration", number(lab.clock.seconds() - 1))];
    put_abandoned(&lab, &[("charge", "7")], &ended).await;
    let calls = Calls::default();
    let service = charging(&lab, &calls);
    assert_eq!(lab.failures(&service, one()).await, ["m"]);
    assert_eq!(stored(&lab).await["charge"], text("1"));
    lab.take_reports();
    assert!(lab.failures(&service, one()).await.is_empty());
    assert_eq!(lab.take_report().result.as_deref(), Some("1"));
    assert_eq!(calls.made(), 1);
}

#[tokio::test]
async fn an_abandoned_record_without_an_end_is_continued() {
    let lab = lab().await;
    put_abandoned(&lab, &[("charge", "7")], &[]).await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let calls = Calls::default();
    let service = {
        let calls = calls.clone();
        idempotency
            .sqs(move |message: Message<u32>| {
                let calls = calls.clone();
                async move {
                    let charge = message.step("charge", calls.returning(1)).await?;
                    Ok(Transaction::new().returning(charge))
                }
            })
            .key(Key::message_id())
    };
    assert!(lab.failures(&service, one()).await.is_empty());
    assert_eq!(lab.take_report().result.as_deref(), Some("7"));
    assert_eq!(calls.made(), 0);
}

#[tokio::test]
async fn an_attempt_without_fingerprints_leaves_the_stored_one() {
    let lab = lab().await;
    let fails = async |message: Message<u32>| {
        message.step("a", Calls::default().returning(1)).await?;
        Err::<(), _>(HandlerError::from("no"))
    };
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let with_fingerprints = idempotency
        .sqs(fails)
        .key(Key::message_id())
        .fingerprint_body();
    assert_eq!(lab.failures(&with_fingerprints, one()).await, ["m"]);
    let before = lab.record("m").await.unwrap()["validation"].clone();
    let without = idempotency.sqs(fails).key(Key::message_id());
    let other_payload = batch([Record::new("m", 2)]);
    assert_eq!(lab.failures(&without, other_payload).await, ["m"]);
    assert_eq!(lab.record("m").await.unwrap()["validation"], before);
    lab.take_reports();
    let other_payload = batch([Record::new("m", 2)]);
    assert_eq!(lab.failures(&with_fingerprints, other_payload).await, ["m"]);
    assert_eq!(lab.take_report().reason, Some(Reason::PayloadMismatch));
}

/// An older version of this library, or Powertools, replaces a record that was abandoned, whatever it holds.
#[tokio::test]
async fn a_takeover_by_one_that_does_not_know_steps_drops_their_results() {
    let lab = lab().await;
    let calls = Calls::default();
    let service = {
        let calls = calls.clone();
        let idempotency = lab.builder().strict_steps().build().unwrap();
        idempotency
            .sqs(move |message: Message<u32>| {
                let calls = calls.clone();
                async move {
                    message.step("a", calls.returning(1)).await?;
                    match calls.made() {
                        1 => Err(HandlerError::from("after the charge")),
                        _ => Ok(()),
                    }
                }
            })
            .key(Key::message_id())
    };
    assert_eq!(lab.failures(&service, one()).await, ["m"]);
    let expiration = number(lab.clock.seconds() + 60);
    let replaced = [
        ("status", text("INPROGRESS")),
        ("in_progress_expiration", number(1)),
        ("expiration", expiration),
    ];
    lab.put_record("m", &replaced).await;
    lab.take_reports();
    assert!(lab.failures(&service, one()).await.is_empty());
    assert_eq!(lab.take_report().outcome, Outcome::Completed);
    assert_eq!(calls.made(), 2);
}

#[tokio::test]
async fn a_result_is_kept_for_the_retention_after_a_long_lease() {
    let lab = lab().await;
    let (calls, hour) = (Calls::default(), Duration::from_hours(1));
    let idempotency = lab
        .builder()
        .strict_steps()
        .retention(hour)
        .build()
        .unwrap();
    let charge = async |attempt: Attempt| {
        attempt.step("charge", calls.returning(1)).await?;
        Err::<(), _>(HandlerError::from("after the charge"))
    };
    for _ in 0..2 {
        let run = idempotency.run(KEY, &(), lab.clock.now() + 2 * hour, charge);
        run.await.unwrap_err();
        lab.clock.advance(2 * hour + hour / 2);
    }
    assert_eq!(calls.made(), 1);
}

#[tokio::test]
async fn an_error_names_a_call_that_timed_out() {
    for (failure, is_named) in [
        (HandlerError::from("timed out"), true),
        (HandlerError::permanent("declined"), false),
    ] {
        let lab = lab().await;
        let failed = run(&lab, async |attempt| {
            let _ = attempt
                .step("charge", async |_| Err::<u32, _>(failure))
                .await;
            Err(HandlerError::from("no such address"))
        });
        let error = failed.await.unwrap_err().to_string();
        assert_eq!(error.contains("may have taken effect"), is_named, "{error}");
    }
}

#[tokio::test]
async fn each_kind_of_failure_names_a_call_that_timed_out_once() {
    for end in ["error", "panic", "invalid transaction"] {
        let lab = lab().await;
        let failed = run(&lab, async |attempt| {
            let charge = attempt.step("charge", async |_| Err::<u32, _>("timed out"));
            charge.await.unwrap_err();
            match end {
                "error" => Err("no such address".into()),
                "panic" => panic!("a bug"),
                _ => Ok(Transaction::new().put("orders", 7).returning(0)),
            }
        });
        let error = failed.await.unwrap_err().to_string();
        assert_eq!(error.matches("may have taken effect").count(), 1, "{error}");
    }
}

#[tokio::test]
async fn a_step_that_is_dropped_for_the_failed_recording_of_another_is_named() {
    let (lab, calls) = (lab().await, Calls::default());
    let ended = run(&lab, async |attempt: Attempt| {
        lab.wire
            .next(Request::Step, Fault::code("AccessDeniedException"));
        let charge = calls
            .until_made(attempt.step("charge", calls.hanging()))
            .await;
        let (charge, _) = tokio::join!(charge, attempt.step("mail", calls.returning(())));
        Ok(Transaction::new().returning(charge?))
    });
    let error = ended.await.unwrap_err().to_string();
    assert!(error.contains("may have taken effect"), "{error}");
}
