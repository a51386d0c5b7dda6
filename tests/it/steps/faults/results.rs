//! Results that are too large, unreadable, another attempt's, or secret.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use lambda_idempotency::{
    Attempt, Clock as _, Done, HandlerError, Key, Message, Reason, Report, Transaction,
};
use lambda_idempotency_testing::wire::Request;
use serde::{Deserialize, Serialize};

use super::{Calls, lab, one, record_late, run, stored};
use crate::support::{CALL, Fault, Logs, Record, batch, text};

const SECRET: &str = "4111-1111";

#[tokio::test]
async fn results_that_fill_the_record_together_never_repeat_their_calls() {
    const STEPS: usize = 8;
    let lab = lab().await;
    let calls = Calls::default();
    let service = {
        let calls = calls.clone();
        let idempotency = lab.builder().strict_steps().build().unwrap();
        idempotency
            .sqs(move |message: Message<u32>| {
                let calls = calls.clone();
                async move {
                    let steps = (0..STEPS).map(|number| {
                        let call = calls.returning("x".repeat(60_000));
                        message.step(format!("page/{number}"), async move |key| {
                            // All have begun before the first one returns.
                            tokio::task::yield_now().await;
                            call(key).await
                        })
                    });
                    let pages = futures_util::future::join_all(steps).await;
                    pages.into_iter().collect::<Result<Vec<_>, _>>()?;
                    Ok(())
                }
            })
            .key(Key::message_id())
    };
    for _ in 0..2 {
        assert_eq!(lab.failures(&service, one()).await, ["m"]);
        let error = lab.take_report().error.unwrap();
        assert!(error.contains("does not fit into the record"), "{error}");
        assert_eq!(calls.made(), STEPS);
        assert_eq!(stored(&lab).await.len(), STEPS);
    }
}

#[tokio::test]
async fn no_call_is_made_if_its_result_might_not_fit_into_the_record() {
    let lab = lab().await;
    let calls = Calls::default();
    let service = {
        let calls = calls.clone();
        let idempotency = lab.builder().strict_steps().build().unwrap();
        idempotency
            .sqs(move |message: Message<u32>| {
                let calls = calls.clone();
                async move {
                    for number in 1.. {
                        let call = calls.returning("x".repeat(60_000));
                        message.step(format!("page/{number}"), call).await?;
                    }
                    Ok(())
                }
            })
            .key(Key::message_id())
    };
    for _ in 0..2 {
        assert_eq!(lab.failures(&service, one()).await, ["m"]);
        let error = lab.take_report().error.unwrap();
        assert!(error.contains("was not begun: the results"), "{error}");
        assert_eq!(calls.made(), 6);
    }
}

#[tokio::test]
async fn a_result_that_can_not_be_written_never_repeats_its_call() {
    let lab = lab().await;
    let calls = Calls::default();
    let service = {
        let calls = calls.clone();
        let idempotency = lab.builder().strict_steps().build().unwrap();
        idempotency
            .sqs(move |message: Message<u32>| {
                let calls = calls.clone();
                async move {
                    // A JSON object has texts for keys.
                    let seats = BTreeMap::from([((4111, 1111), true)]);
                    let _ = message.step("seats", calls.returning(seats)).await;
                    Ok(())
                }
            })
            .key(Key::message_id())
    };
    for _ in 0..2 {
        assert_eq!(lab.failures(&service, one()).await, ["m"]);
        let told = lab.take_report();
        assert_eq!(told.reason, Some(Reason::Step), "its error was ignored");
        assert!(told.error.unwrap().contains(file!()));
    }
    assert_eq!(calls.made(), 1);
    let why = stored(&lab).await["seats"].as_s().unwrap().clone();
    assert!(why.contains("can't be written as JSON"), "{why}");
    assert!(!why.contains("4111"));
}

/// A result of which a part is not stored.
#[derive(Deserialize, Serialize)]
struct Charge {
    id: u32,
    #[serde(skip)]
    is_new: bool,
}

#[tokio::test]
async fn the_first_attempt_continues_with_what_a_later_one_would_get() {
    let lab = lab().await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let service = idempotency
        .sqs(async |message: Message<u32>| {
            let charge = Charge {
                id: 7,
                is_new: true,
            };
            let call = Calls::default().returning(charge);
            let charge = message.step("charge", call).await?;
            Ok(Transaction::new().returning((charge.id, charge.is_new)))
        })
        .key(Key::message_id());
    assert!(lab.failures(&service, one()).await.is_empty());
    assert_eq!(lab.take_report().result.as_deref(), Some("[7,false]"));
}

#[tokio::test]
async fn an_attempt_continues_with_a_result_that_was_recorded_during_its_call() {
    let lab = Arc::new(lab().await);
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let service = {
        let lab = lab.clone();
        idempotency
            .sqs(move |message: Message<u32>| {
                let lab = lab.clone();
                async move {
                    let call = async move |_| {
                        record_late(&lab, "m", "charge", "7").await;
                        Ok::<_, HandlerError>(1)
                    };
                    Ok(Transaction::new().returning(message.step("charge", call).await?))
                }
            })
            .key(Key::message_id())
    };
    assert!(lab.failures(&service, one()).await.is_empty());
    assert_eq!(lab.take_report().result.as_deref(), Some("7"));
}

#[tokio::test]
async fn results_are_in_no_error_log_or_report() {
    let lab = lab().await;
    let logs = Logs::listen();
    let told: Arc<Mutex<String>> = Arc::default();
    let idempotency = {
        let told = told.clone();
        let observer = move |report: &Report| {
            let error = report.error.as_ref();
            *told.lock().unwrap() += &format!("{report:?} {error:?} {error:#?}");
        };
        let builder = lab.builder().strict_steps().observer(observer);
        builder.build().unwrap()
    };
    let calls = Calls::default();
    let service = {
        let (calls, lab_clock) = (calls.clone(), lab.clock.skewed(3_600));
        let other = lab.builder().strict_steps().clock(lab_clock.clone());
        let other = other
            .build()
            .unwrap()
            .sqs(async |message: Message<u32>| {
                let call = Calls::default().returning(SECRET.to_owned());
                message.step("charge", call).await?;
                Err::<(), _>(HandlerError::from("after the charge"))
            })
            .key(Key::message_id());
        idempotency
            .sqs(move |message: Message<u32>| {
                let (calls, other, clock) = (calls.clone(), other.clone(), lab_clock.clone());
                async move {
                    // Another attempt takes the key over, and records the same step first.
                    let call = async move |key| {
                        let deadline =
                            lambda_idempotency::Clock::now(&clock) + Duration::from_secs(30);
                        let context = crate::support::context(deadline);
                        other.process(one(), &context).await?;
                        calls.returning(format!("{SECRET}-0"))(key).await
                    };
                    message.step("charge", call).await?;
                    Ok(())
                }
            })
            .key(Key::message_id())
    };
    assert_eq!(lab.failures(&service, one()).await, ["m"]);
    assert_eq!(calls.made(), 1);
    assert_eq!(
        stored(&lab).await["charge"],
        text(&format!("\"{SECRET}\"")),
        "the first one stays"
    );
    let text = logs.text();
    assert!(text.contains("the call was made twice"), "{text}");
    assert!(told.lock().unwrap().contains("repeated_calls: 1"));
    // The stored result is of another type.
    let service = idempotency
        .sqs(async |message: Message<u32>| {
            message
                .step("charge", Calls::default().returning(1))
                .await?;
            Ok(())
        })
        .key(Key::message_id());
    lab.clock.advance(Duration::from_hours(2));
    assert_eq!(lab.failures(&service, one()).await, ["m"]);
    let told = told.lock().unwrap();
    assert!(told.contains("of another type"), "{told}");
    let text = logs.text();
    assert!(
        !told.contains("4111") && !text.contains("4111"),
        "{told}\n{text}"
    );
}

#[tokio::test]
async fn a_step_without_a_record_makes_its_call_each_time() {
    let calls = Calls::default();
    let message = Message::new(1);
    for _ in 0..2 {
        assert_eq!(message.step("a", calls.returning(7)).await.unwrap(), 7);
    }
    assert_eq!(calls.made(), 2);
}

#[tokio::test]
async fn names_of_steps_are_in_no_error_or_log_unless_keys_are() {
    const NAME: &str = "mail/alice@example.com";
    let handler = async |message: Message<u32>| {
        let mail = |bytes| message.step(NAME, Calls::default().returning("x".repeat(bytes)));
        match message.body {
            0 => drop(futures_util::FutureExt::now_or_never(mail(1))),
            1 => drop((mail(1).await?, mail(1).await?)),
            2 => drop(mail(70_000).await?),
            _ => drop(mail(1).await?),
        }
        Err::<(), _>(HandlerError::permanent("never"))
    };
    for (log_keys, case) in [false, true]
        .into_iter()
        .flat_map(|keys| (0..6).map(move |case| (keys, case)))
    {
        let lab = lab().await;
        let logs = Logs::listen();
        let builder = lab.builder().log_keys(log_keys);
        let builder = if case == 5 {
            builder
        } else {
            builder.strict_steps()
        };
        if case == 4 {
            lab.wire
                .next(Request::Step, Fault::code("AccessDeniedException"));
        }
        let service = builder.build().unwrap().sqs(handler).key(Key::message_id());
        lab.failures(&service, batch([Record::new("m", case)]))
            .await;
        for text in [lab.take_report().error.unwrap(), logs.text()] {
            assert_eq!(text.contains("alice"), log_keys, "{case}: {text}");
            assert!(text.contains(file!()), "{case}: {text}");
        }
    }
}

#[tokio::test]
async fn a_result_that_lands_after_the_next_claim_outlasts_the_completion() {
    let lab = lab().await;
    super::put_abandoned(&lab, &[], &[]).await;
    let late = lab
        .direct
        .update_item()
        .table_name(&lab.tables.records)
        .key("id", lab.record("m").await.unwrap()["id"].clone())
        .update_expression("SET steps.charge = :result")
        .expression_attribute_values(":result", crate::support::text("7"));
    let service = lab
        .builder()
        .strict_steps()
        .build()
        .unwrap()
        .sqs(move |_: lambda_idempotency::Message<u32>| {
            let late = late.clone();
            async move {
                late.send().await?;
                Ok(())
            }
        })
        .key(Key::message_id());
    assert!(lab.failures(&service, super::one()).await.is_empty());
    assert_eq!(super::stored(&lab).await["charge"], text("7"));
}

#[tokio::test]
async fn a_result_that_comes_after_another_attempt_has_completed_is_logged() {
    let lab = lab().await;
    let logs = Logs::listen();
    let ended = super::run(&lab, async |attempt: Attempt| {
        let overtaken = async |_: String| {
            lab.put_record(CALL, &[("status", text("COMPLETED"))]).await;
            Ok::<_, HandlerError>(7)
        };
        Ok(Transaction::new().returning(attempt.step("charge", overtaken).await?))
    });
    assert_eq!(ended.await.unwrap(), Done::Duplicate(None));
    assert!(logs.text().contains("must be undone"));
}

#[tokio::test]
async fn a_result_is_sent_again_after_an_answer_without_a_code() {
    let lab = lab().await;
    let done = super::run(&lab, async |attempt: Attempt| {
        lab.wire
            .next(Request::Step, Fault::Answer(404, serde_json::json!({})));
        let charge = attempt.step("charge", Calls::default().returning(1));
        Ok(Transaction::new().returning(charge.await?))
    });
    assert_eq!(done.await.unwrap(), Done::Completed(1));
    assert_eq!(lab.wire.unused_faults(), 0);
}

/// Made to read a provider's JSON: it does not read what it writes.
#[derive(Debug, Deserialize, Serialize)]
#[serde(rename_all(deserialize = "camelCase"))]
struct Answer {
    failure_code: Option<String>,
}

fn declined() -> Answer {
    let failure_code = Some(SECRET.to_owned());
    Answer { failure_code }
}

#[tokio::test]
async fn a_step_never_hands_out_another_value_than_its_call_returned() {
    let lab = lab().await;
    for _ in 0..2 {
        let ended = super::run(&lab, async |attempt: Attempt| {
            let charge = attempt.step("charge", async |_| Ok::<_, HandlerError>(declined()));
            let is_paid = charge.await?.failure_code.is_none();
            Ok(Transaction::new().returning(u32::from(is_paid)))
        });
        let error = ended.await.unwrap_err().to_string();
        assert!(
            error.contains("reads what it writes") && !error.contains(SECRET),
            "{error}"
        );
    }
    let record = lab.record(CALL).await.unwrap();
    let kept = record["steps"].as_m().unwrap()["charge"].as_s().unwrap();
    assert_eq!(
        kept.lines().last().unwrap(),
        serde_json::to_string(&declined()).unwrap()
    );
}

#[tokio::test]
async fn a_run_commits_no_result_that_would_come_back_as_another() {
    let lab = lab().await;
    let table = &lab.tables.payments;
    let work = Transaction::new().put(table, BTreeMap::from([("id", "p")]));
    let (idempotency, deadline) = (lab.idempotency(), lab.clock.now() + Duration::from_secs(30));
    let ended = idempotency.run("k", &(), deadline, async |_| Ok(work.returning(declined())));
    let error = ended.await.unwrap_err();
    assert!(
        error.to_string().contains("reads what it writes"),
        "{error}"
    );
    assert_eq!(lab.count(table).await, 0);
}

#[tokio::test]
async fn a_name_that_the_record_can_not_hold_as_a_result_is_refused_before_its_call() {
    let lab = lab().await;
    for name in [String::new(), "x".repeat(256), "%label#x".to_owned()] {
        let work = async |attempt: Attempt| {
            let never = async |_| -> Result<(), HandlerError> { panic!("it was called") };
            attempt.step(name.clone(), never).await?;
            Ok(Transaction::new().returning(0))
        };
        let error = run(&lab, work).await.unwrap_err().to_string();
        assert!(error.contains("was not begun: its name"), "{error}");
    }
}

#[tokio::test]
async fn some_of_a_null_that_an_earlier_version_has_refused_is_read_as_none() {
    let (lab, calls) = (lab().await, Calls::default());
    let refused = "!its result changes when it is read back from its JSON. The record has the JSON below this text\nnull";
    super::put_abandoned(&lab, &[("mail", refused)], &[]).await;
    let made = calls.clone();
    let service = lab
        .builder()
        .strict_steps()
        .build()
        .unwrap()
        .sqs(move |message: Message<u32>| {
            let mail = message.step("mail", made.returning(Some(())));
            async { mail.await.map(|sent| assert_eq!(sent, None)) }
        })
        .key(Key::message_id());
    assert!(lab.failures(&service, one()).await.is_empty());
    assert_eq!(calls.made(), 0);
}
