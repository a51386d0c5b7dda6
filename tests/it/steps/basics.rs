//! Steps: the result of a finished call is kept with the message, and no attempt calls again.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use lambda_idempotency::{
    Attempt, Claim, Clock as _, ErrorKind, HandlerError, Idempotency, Key, Message, Outcome,
    Reason, SqsService, Transaction,
};
use lambda_idempotency_testing::Request;
use serde_json::json;

use crate::support::{Fault, Lab, Record, batch, text};

/// A provider that counts its calls, and keeps their keys.
#[derive(Clone, Default)]
struct Provider(Arc<Mutex<Vec<String>>>);

impl Provider {
    async fn charge(&self, key: String) -> Result<u32, HandlerError> {
        let mut calls = self.0.lock().unwrap();
        calls.push(key);
        Ok(u32::try_from(calls.len()).unwrap())
    }

    fn calls(&self) -> usize {
        self.0.lock().unwrap().len()
    }
}

fn with_steps(lab: &Lab) -> Idempotency {
    lab.builder().strict_steps().build().unwrap()
}

/// Charges in a step, and returns the charge's number as the result.
async fn charge(
    message: &Message<u32>,
    provider: &Provider,
) -> Result<Transaction<u32>, HandlerError> {
    let provider = provider.clone();
    let charge = message.step("charge", async move |key| provider.charge(key).await);
    Ok(Transaction::new().returning(charge.await?))
}

fn one() -> lambda_idempotency::SqsBatch {
    batch([Record::new("m", 1)])
}

#[tokio::test]
async fn a_redelivery_continues_with_the_result_and_does_not_call_again() {
    let lab = Lab::claiming_first().await;
    let provider = Provider::default();
    let runs = Arc::new(AtomicU32::new(0));
    let service = {
        let (provider, runs) = (provider.clone(), runs.clone());
        with_steps(&lab)
            .sqs(move |message: Message<u32>| {
                let (provider, runs) = (provider.clone(), runs.clone());
                async move {
                    let transaction = charge(&message, &provider).await?;
                    match runs.fetch_add(1, Ordering::Relaxed) {
                        0 => Err(HandlerError::from("after the charge")),
                        _ => Ok(transaction),
                    }
                }
            })
            .key(Key::message_id())
    };
    assert_eq!(lab.failures(&service, one()).await, ["m"]);
    // The claim, the name of the step, its result, and the release.
    assert_eq!(lab.wire.take_operations(), ["UpdateItem"; 4]);
    let record = lab.record("m").await.unwrap();
    assert_eq!(record["steps"].as_m().unwrap()["charge"], text("1"));
    assert!(!record.contains_key("claim_token"), "released: {record:?}");

    lab.take_reports();
    assert!(lab.failures(&service, one()).await.is_empty());
    let told = lab.take_report();
    assert_eq!(
        (told.outcome, told.result.as_deref()),
        (Outcome::Completed, Some("1"))
    );
    assert_eq!(provider.calls(), 1);
    assert_eq!(lab.wire.take_operations(), ["UpdateItem"; 2]);
    let record = lab.record("m").await.unwrap();
    assert_eq!(record["steps"].as_m().unwrap()["charge"], text("1"));
    assert!(!record.contains_key("claim_origin"));
}

#[tokio::test]
async fn a_takeover_continues_with_the_result_and_the_first_attempt_commits_nothing() {
    let lab = Lab::claiming_first().await;
    let provider = Provider::default();
    let later = lab.clock.skewed(3_600);
    let deadline = later.now() + Duration::from_secs(30);
    let second = {
        let provider = provider.clone();
        let idempotency = lab.builder().strict_steps().clock(later).build().unwrap();
        idempotency
            .sqs(move |message: Message<u32>| {
                let provider = provider.clone();
                async move { charge(&message, &provider).await }
            })
            .key(Key::message_id())
    };
    let first = {
        let provider = provider.clone();
        with_steps(&lab)
            .sqs(move |message: Message<u32>| {
                let (provider, second) = (provider.clone(), second.clone());
                async move {
                    let transaction = charge(&message, &provider).await?;
                    second
                        .process(one(), &crate::support::context(deadline))
                        .await?;
                    Ok(transaction)
                }
            })
            .key(Key::message_id())
    };
    assert!(lab.failures(&first, one()).await.is_empty());
    let told: Vec<_> = lab.take_reports();
    assert_eq!(told[0].outcome, Outcome::Completed);
    assert_eq!(told[1].outcome, Outcome::Duplicate);
    assert_eq!(told[0].result, told[1].result);
    assert_eq!(provider.calls(), 1);
}

#[tokio::test]
async fn a_step_that_finishes_after_a_takeover_is_recorded_and_ends_its_attempt() {
    let lab = Lab::claiming_first().await;
    let provider = Provider::default();
    let later = lab.clock.skewed(3_600);
    let deadline = later.now() + Duration::from_secs(30);
    // It takes the key over while the first attempt is in its call, and fails before a call of its own.
    let second = lab.builder().strict_steps().clock(later).build().unwrap();
    let second = second
        .sqs(async |_: Message<u32>| Err::<(), _>(HandlerError::from("no")))
        .key(Key::message_id());
    let goes_on = Arc::new(AtomicU32::new(0));
    let first = {
        let (provider, goes_on) = (provider.clone(), goes_on.clone());
        with_steps(&lab)
            .sqs(move |message: Message<u32>| {
                let (provider, second, goes_on) =
                    (provider.clone(), second.clone(), goes_on.clone());
                async move {
                    let call = async move |key| {
                        let charge = provider.charge(key).await?;
                        let context = crate::support::context(deadline);
                        second.process(one(), &context).await?;
                        Ok::<_, HandlerError>(charge)
                    };
                    message.step("charge", call).await?;
                    goes_on.fetch_add(1, Ordering::Relaxed);
                    Ok(())
                }
            })
            .key(Key::message_id())
    };
    assert_eq!(lab.failures(&first, one()).await, ["m"]);
    assert_eq!(lab.take_reports()[1].reason, Some(Reason::LeaseLost));
    assert_eq!(goes_on.load(Ordering::Relaxed), 0, "the handler is dropped");
    let record = lab.record("m").await.unwrap();
    assert_eq!(record["steps"].as_m().unwrap()["charge"], text("1"));
}

#[tokio::test]
async fn a_failed_call_frees_its_name() {
    let lab = Lab::claiming_first().await;
    let service = with_steps(&lab)
        .sqs(async |message: Message<u32>| {
            let fails = async |_| Err::<u32, _>(HandlerError::from("refused"));
            assert!(message.step("a", fails).await.is_err());
            let fine = async |_| Ok::<_, HandlerError>(7);
            assert_eq!(message.step("a", fine).await?, 7);
            let (b, c) = tokio::join!(message.step("b", fine), message.step("c", fine));
            Ok(Transaction::new().returning(b? + c?))
        })
        .key(Key::message_id());
    assert!(lab.failures(&service, one()).await.is_empty());
    assert_eq!(lab.take_report().result.as_deref(), Some("14"));
}

/// Returns the report of a message whose handler misuses a step.
async fn misused<H>(handler: H) -> crate::support::Reported
where
    H: lambda_idempotency::Handler<u32>,
{
    let lab = Lab::claiming_first().await;
    let service: SqsService<u32> = with_steps(&lab).sqs(handler).key(Key::message_id());
    assert_eq!(lab.failures(&service, one()).await, ["m"]);
    let record = lab.record("m").await.unwrap();
    assert_eq!(record["status"], text("INPROGRESS"));
    assert_eq!(lab.count(&lab.tables.payments).await, 0);
    lab.take_report()
}

async fn fine(_: String) -> Result<u32, HandlerError> {
    Ok(1)
}

async fn endless(_: String) -> Result<u32, HandlerError> {
    std::future::pending().await
}

#[tokio::test]
async fn nothing_is_committed_after_a_step_whose_result_is_unknown() {
    let dropped = misused(async |message: Message<u32>| {
        let step = message.step("charge", endless);
        let _ = tokio::time::timeout(Duration::from_millis(1), step).await;
        Ok(())
    });
    let running = misused(async |message: Message<u32>| {
        tokio::spawn(message.step("charge", endless));
        tokio::task::yield_now().await;
        Ok(())
    });
    let panicked = misused(async |message: Message<u32>| {
        let panics = async |_| -> Result<u32, HandlerError> { panic!("in the call") };
        let step = tokio::spawn(message.step("charge", panics));
        assert!(step.await.is_err());
        let _ = message.step("other", fine).await;
        Ok(())
    });
    for told in [dropped.await, running.await, panicked.await] {
        assert_eq!(told.reason, Some(Reason::Step), "{told:?}");
        assert!(told.error.unwrap().contains(file!()));
    }
}

#[tokio::test]
async fn nothing_is_committed_after_a_step_that_was_refused() {
    let ignores_the_error = async |message: Message<u32>| {
        let charged = message.step("charge", fine).await.is_ok();
        Ok(Transaction::new().returning(charged))
    };
    // Without `.strict_steps()` the call is not made, and "not charged" would be committed.
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(ignores_the_error);
    assert_eq!(lab.failures(&service, one()).await, ["m"]);
    let without_steps = lab.take_report();
    assert!(
        without_steps
            .error
            .as_ref()
            .unwrap()
            .contains("Call `.strict_steps()`"),
        "{without_steps:?}"
    );

    let nameless = misused(async |message: Message<u32>| {
        let _ = message.step("", fine).await;
        Ok(())
    });
    // Two items of a loop under one name: the second would never be charged.
    let repeated = misused(async |message: Message<u32>| {
        message.step("charge", fine).await?;
        let again = message.step("charge", fine).await.unwrap_err();
        assert!(again.to_string().contains("a name of its own"), "{again}");
        Ok(())
    });
    for told in [without_steps, nameless.await, repeated.await] {
        assert_eq!(told.reason, Some(Reason::Step), "{told:?}");
    }
}

#[tokio::test]
async fn a_result_is_recorded_although_its_handler_was_dropped() {
    let lab = Lab::claiming_first().await;
    let provider = Provider::default();
    let service = {
        let (provider, clock) = (provider.clone(), lab.clock.clone());
        with_steps(&lab)
            .sqs(move |message: Message<u32>| {
                let (provider, clock) = (provider.clone(), clock.clone());
                async move {
                    let call = async move |key| {
                        // The time is up when the call returns.
                        clock.advance(Duration::from_secs(27));
                        provider.charge(key).await
                    };
                    message.step("charge", call).await?;
                    std::future::pending::<Result<(), HandlerError>>().await
                }
            })
            .key(Key::message_id())
    };
    assert_eq!(lab.failures(&service, one()).await, ["m"]);
    let report = lab.take_report();
    assert_eq!(report.reason, Some(Reason::Deadline));
    let error = report.error.unwrap();
    assert!(error.contains("still on its way to DynamoDB"), "{error}");
    let record = lab.record("m").await.unwrap();
    assert_eq!(record["steps"].as_m().unwrap()["charge"], text("1"));
}

#[tokio::test]
async fn a_recording_is_sent_again_and_the_first_result_stays() {
    let lab = crate::steps::faults::lab().await;
    let provider = Provider::default();
    let handler = {
        let provider = provider.clone();
        move |message: Message<u32>| {
            let provider = provider.clone();
            async move { charge(&message, &provider).await }
        }
    };
    let service = with_steps(&lab).sqs(handler).key(Key::message_id());
    for fault in [Fault::LostReply, Fault::Conflict, Fault::Throttled] {
        lab.wire.next(Request::Step, fault);
    }
    assert!(lab.failures(&service, one()).await.is_empty());
    assert_eq!(provider.calls(), 1);
    // The claim, the name, four copies of the result, and the commit.
    assert_eq!(lab.take_report().requests, 7);
}

#[tokio::test]
async fn a_large_or_changed_result_never_repeats_the_call() {
    let lab = Lab::claiming_first().await;
    let calls = Arc::new(AtomicU32::new(0));
    let service = {
        let calls = calls.clone();
        with_steps(&lab)
            .sqs(move |message: Message<u32>| {
                let calls = calls.clone();
                async move {
                    let call = async move |_| {
                        calls.fetch_add(1, Ordering::Relaxed);
                        Ok::<_, HandlerError>("x".repeat(70_000))
                    };
                    message.step("report", call).await?;
                    Ok(())
                }
            })
            .key(Key::message_id())
    };
    for _ in 0..2 {
        assert_eq!(lab.failures(&service, one()).await, ["m"]);
        let told = lab.take_report();
        let error = told.error.unwrap();
        assert!(error.contains("larger than 64 KB"), "{error}");
        assert!(!error.contains("xxx"));
    }
    assert_eq!(calls.load(Ordering::Relaxed), 1);

    let steps = aws_sdk_dynamodb::types::AttributeValue::M([("n".into(), text("\"text\""))].into());
    let abandoned = [
        ("status", text("INPROGRESS")),
        ("in_progress_expiration", crate::support::number(1)),
        (
            "expiration",
            crate::support::number(lab.clock.seconds() + 60),
        ),
        ("claim_origin", text("o")),
        ("steps", steps),
    ];
    lab.put_record("m-2", &abandoned).await;
    let service = with_steps(&lab)
        .sqs(async |message: Message<u32>| {
            let never = async |_| -> Result<u32, HandlerError> { panic!("called again") };
            let _ = message.step("n", never).await;
            Ok(())
        })
        .key(Key::message_id());
    let other = batch([Record::new("m-2", 1)]);
    assert_eq!(lab.failures(&service, other).await, ["m-2"]);
    assert_eq!(lab.take_report().reason, Some(Reason::Step));
}

#[tokio::test]
async fn an_attempt_without_steps_leaves_results_alone_and_says_so() {
    let lab = Lab::new().await;
    let steps = aws_sdk_dynamodb::types::AttributeValue::M([("n".into(), text("1"))].into());
    let abandoned = [
        ("status", text("INPROGRESS")),
        ("in_progress_expiration", crate::support::number(1)),
        (
            "expiration",
            crate::support::number(lab.clock.seconds() + 60),
        ),
        ("claim_origin", text("o")),
        ("steps", steps),
    ];
    lab.put_record("m", &abandoned).await;
    let before = lab.record("m").await;
    let service = lab.idempotency().sqs(async |_: Message<u32>| Ok(()));
    assert_eq!(lab.failures(&service, one()).await, ["m"]);
    let told = lab.take_report();
    assert!(told.error.unwrap().contains(".strict_steps()"));
    assert_eq!(lab.record("m").await, before);
}

#[tokio::test]
async fn steps_need_a_claim_and_a_switch() {
    let lab = Lab::claiming_first().await;
    let at_commit = lab.builder().claim(Claim::AtCommit).strict_steps().build();
    let error = at_commit.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Configuration);
    assert!(error.to_string().contains("Claim::First"), "{error}");
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let call = |attempt: Attempt| async move {
        let step = attempt.step("a", async |_| Ok::<u32, HandlerError>(1));
        Ok(Transaction::new().returning(step.await?))
    };
    let off = lab.idempotency().run("k", &(), deadline, call).await;
    assert!(off.unwrap_err().to_string().contains(".strict_steps()"));
    let on = with_steps(&lab).run("k", &json!(1), deadline, call).await;
    assert_eq!(on.unwrap(), lambda_idempotency::Done::Completed(1));
}

#[tokio::test]
async fn another_payload_takes_an_abandoned_key_only_if_no_step_is_done() {
    for (has_called, outcome) in [(false, Outcome::Completed), (true, Outcome::Failed)] {
        let lab = Lab::claiming_first().await;
        let service = with_steps(&lab)
            .sqs(move |message: Message<u32>| async move {
                if message.body == 1 {
                    if has_called {
                        message.step("a", fine).await?;
                    }
                    return Err(HandlerError::from("no"));
                }
                Ok(())
            })
            .key(Key::message_id());
        let service = service.fingerprint_body();
        assert_eq!(lab.failures(&service, one()).await, ["m"]);
        lab.take_reports();
        let _ = lab.failures(&service, batch([Record::new("m", 2)])).await;
        let told = lab.take_report();
        assert_eq!(told.outcome, outcome, "{told:?}");
        if has_called {
            assert_eq!(told.reason, Some(Reason::PayloadMismatch));
        }
    }
}

#[tokio::test]
async fn an_error_names_the_done_step_next_to_an_open_one() {
    let lab = Lab::claiming_first().await;
    let idempotency = lab.builder().strict_steps().log_keys(true).build().unwrap();
    let work = async |attempt: Attempt| {
        attempt
            .step("charge", async |_| Ok::<_, HandlerError>(7))
            .await?;
        let mail = attempt.step("mail", |_| {
            std::future::pending::<Result<(), HandlerError>>()
        });
        let ship = attempt.step("ship", async |_| {
            Err::<(), _>(HandlerError::from("no address"))
        });
        tokio::try_join!(mail, ship).map(drop)
    };
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let error = idempotency
        .run("k", &(), deadline, work)
        .await
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("charge") && error.contains("mail"),
        "{error}"
    );
}

#[tokio::test]
async fn a_redrive_key_of_an_unparked_message_takes_no_results_and_repeats_no_effect() {
    let lab = Lab::claiming_first().await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let charge = |who: &'static str| move |_| async move { Ok::<_, HandlerError>(who.to_owned()) };
    let charging = idempotency
        .sqs(move |message: Message<bool>| async move {
            message.step("charge", charge("alice")).await?;
            message.body.then_some(()).ok_or("later".into())
        })
        .key(Key::message_id());
    let records = batch([Record::new("done", true), Record::new("m", false)]);
    assert_eq!(lab.failures(&charging, records).await, ["m"]);
    let work = async |attempt: Attempt| {
        Ok(Transaction::new().returning(attempt.step("charge", charge("bob")).await?))
    };
    let deadline = lab.clock.now() + Duration::from_secs(30);
    for (key, told) in [
        ("m#redrive", "is unfinished"),
        ("done#redrive", "has already taken effect"),
        ("new#redrive", "has no parked record"),
    ] {
        let error = idempotency.run(key, &(), deadline, work).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::InvalidKey);
        assert!(error.to_string().contains(told), "{error}");
    }
}

#[tokio::test]
async fn a_call_with_none_and_one_with_a_payload_share_no_results() {
    let lab = Lab::claiming_first().await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let refund = async |key: &str, amount: Option<u64>, fails: bool| {
        let work = async move |attempt: Attempt| {
            let call = async |_| Ok::<_, HandlerError>(amount.unwrap_or(5_000));
            let refunded = attempt.step("refund", call).await?;
            match fails {
                true => Err("later".into()),
                false => Ok(Transaction::new().returning(refunded)),
            }
        };
        idempotency.run(key, &amount, deadline, work).await
    };
    for (key, first, second) in [("all", None, Some(5)), ("part", Some(5), None)] {
        refund(key, first, true).await.unwrap_err();
        let corrected = refund(key, second, false).await;
        assert!(corrected.unwrap_err().is_payload_mismatch());
        let done = refund(key, first, false).await.unwrap();
        assert_eq!(done.into_result(), Some(first.unwrap_or(5_000)));
    }
}
