//! Handlers that leave the work to another one who seems to be at it.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use lambda_idempotency::{Claim, HandlerError, Idempotency, Key, Message, Transaction};
use lambda_idempotency_testing::{Calls, Sandbox, TestError, sqs};
use lambda_runtime::{LambdaEvent, service_fn};
use serde_json::{Value, json};

use crate::boxed::RunBoxed as _;

async fn payments() -> Result<Sandbox, TestError> {
    Sandbox::builder()
        .real_time()
        .table("payments", ["id"])
        .start()
        .await
}

async fn book(lab: &Sandbox, idempotency: &Idempotency) -> Result<(), TestError> {
    let payment = Transaction::new().put("payments", json!({"id": "p-1"}));
    let pay = |_| async { Ok::<_, HandlerError>(payment) };
    let deadline = lab.now() + Duration::from_secs(30);
    idempotency.run("p-1", &1, deadline, pay).await?;
    Ok(())
}

async fn is_paid(lab: Sandbox) -> Result<(), TestError> {
    assert_eq!(lab.items::<Value>("payments").await?.len(), 1);
    Ok(())
}

#[tokio::test]
async fn a_second_sending_comes_first_after_a_long_lease_too() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        let (lock, bank) = (lab.fake::<Mutex<Option<String>>>(), lab.fake::<Calls>());
        let pay = move |message: Message<Value>| {
            let (lock, bank) = (lock.clone(), bank.clone());
            async move {
                let own = message.delivery().message_id().unwrap().to_owned();
                if *lock.lock().unwrap().get_or_insert(own.clone()) == own {
                    bank.record("charge", "p-1");
                    lock.lock().unwrap().take();
                }
                Ok::<_, HandlerError>(())
            }
        };
        let builder = lab.idempotency().claim(Claim::First);
        let idempotency = builder.min_lease(Duration::from_mins(1)).build()?;
        Ok(idempotency.sqs(pay).key(Key::body("/id")?))
    };
    let once = async |lab: Sandbox| {
        assert_eq!(lab.fake::<Calls>().keys("charge"), 1);
        Ok(())
    };
    let (lab, message) = (
        Sandbox::builder().start().await?,
        sqs::json(&json!({"id": "p-1"})),
    );
    let report = lab.every_fault().run_boxed(wire, [&message], once).await;
    let report = report.unwrap_err().to_string();
    assert!(
        report.contains("sends the message again before the retry"),
        "{report}"
    );
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn two_requests_that_both_back_off_are_not_sent_again() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        let idempotency = lab.idempotency().claim(Claim::First).build()?;
        Ok(service_fn(move |_: http::Request<String>| {
            let (idempotency, lab) = (idempotency.clone(), lab.clone());
            async move {
                let (busy, calls) = (lab.fake::<AtomicU32>(), lab.fake::<Calls>());
                busy.fetch_add(1, SeqCst);
                calls.slow_reply().await;
                let is_alone = busy.load(SeqCst) == 1;
                calls.slow_reply().await;
                busy.fetch_sub(1, SeqCst);
                if is_alone {
                    book(&lab, &idempotency).await?;
                }
                Ok::<_, TestError>(http::Response::new(String::new()))
            }
        }))
    };
    let request = http::Request::post("/pay").body(String::new())?;
    let lab = payments().await?;
    let report = lab
        .requests_under_every_fault(wire, [request], is_paid)
        .await;
    let report = report.unwrap_err().to_string();
    assert!(report.contains("two functions get"), "{report}");
    Ok(())
}

/// Releases a lock, also in a crash, as a database does when a session ends.
struct Held(Arc<AtomicBool>);

impl Drop for Held {
    fn drop(&mut self) {
        self.0.store(false, SeqCst);
    }
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn a_client_that_stops_waiting_hears_only_its_retry() -> Result<(), TestError> {
    for (is_shared, place) in [(true, "another process"), (false, "the same process")] {
        let wire = |lab: Sandbox| {
            let idempotency = lab.idempotency().claim(Claim::First).build()?;
            let lock = if is_shared {
                lab.fake::<AtomicBool>()
            } else {
                Arc::default()
            };
            lock.store(false, SeqCst);
            Ok(service_fn(move |_: http::Request<String>| {
                let (idempotency, lab, lock) = (idempotency.clone(), lab.clone(), lock.clone());
                async move {
                    let answer =
                        |code| Ok::<_, TestError>(http::Response::builder().status(code).body(())?);
                    if lock.swap(true, SeqCst) {
                        return answer(202);
                    }
                    let _held = Held(lock);
                    let (tries, calls) = (lab.fake::<AtomicU32>(), lab.fake::<Calls>());
                    let pay = |_| async move {
                        calls.slow_reply().await;
                        match tries.fetch_add(1, SeqCst) {
                            0 => Err(HandlerError::from("no connection")),
                            _ => Ok(Transaction::new().put("payments", json!({"id": "p-1"}))),
                        }
                    };
                    let deadline = lab.now() + Duration::from_secs(30);
                    let end = idempotency.run("p-1", &1, deadline, pay).await;
                    answer(end.map_or(503, |_| 200))
                }
            }))
        };
        let request = http::Request::post("/pay").body(String::new())?;
        let lab = payments().await?;
        let report = lab
            .requests_under_every_fault(wire, [request], is_paid)
            .await;
        let report = report.unwrap_err().to_string();
        assert!(
            report.contains(&format!("its retry runs in {place}")),
            "{report}"
        );
    }
    Ok(())
}

#[tokio::test]
async fn one_answer_that_says_done_deletes_a_message_whose_commit_is_denied()
-> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        let idempotency = lab.idempotency().claim(Claim::First).build()?;
        let lock = lab.fake::<AtomicBool>();
        lock.store(false, SeqCst);
        Ok(service_fn(move |_: LambdaEvent<Value>| {
            let (idempotency, lab, lock) = (idempotency.clone(), lab.clone(), lock.clone());
            async move {
                if !lock.swap(true, SeqCst) {
                    let _held = Held(lock);
                    book(&lab, &idempotency).await?;
                }
                Ok::<_, TestError>(())
            }
        }))
    };
    let (lab, event) = (payments().await?, sqs::event([&sqs::json(&1)]));
    let report = lab.events_under_every_fault(wire, [event], is_paid).await;
    let report = report.unwrap_err().to_string();
    assert!(
        report.contains("a commit is denied while the sender"),
        "{report}"
    );
    Ok(())
}

#[tokio::test]
async fn in_order_still_sends_a_message_twice_at_the_same_time() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        let bank = lab.fake::<Calls>();
        let pay = move |message: Message<Value>| {
            let (bank, order) = (bank.clone(), message.body["id"].to_string());
            async move {
                let is_new = bank.count(&order) == 0;
                bank.slow_reply().await;
                if is_new {
                    bank.record(&order, message.delivery().message_id().unwrap());
                }
                Ok::<_, HandlerError>(())
            }
        };
        let idempotency = lab.idempotency().claim(Claim::AtCommit).build()?;
        Ok(idempotency.sqs(pay).key(Key::body("/id")?))
    };
    let once = async |lab: Sandbox| {
        assert_eq!(lab.fake::<Calls>().keys("1"), 1);
        Ok(())
    };
    let (lab, messages) = (
        payments().await?,
        [1, 2].map(|id| sqs::json(&json!({"id": id}))),
    );
    let report = lab
        .every_fault()
        .in_order()
        .run_boxed(wire, &messages, once)
        .await;
    let report = report.unwrap_err().to_string();
    assert!(
        report.contains("sent twice, in separate environments"),
        "{report}"
    );
    Ok(())
}

#[tokio::test]
async fn a_deadline_from_the_real_clock_is_named_as_a_cause() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        let idempotency = lab.idempotency().build()?;
        Ok(service_fn(move |_: LambdaEvent<Value>| {
            let idempotency = idempotency.clone();
            let deadline = std::time::SystemTime::now() + Duration::from_mins(1);
            let pay = |_| async { Ok(Transaction::new().put("payments", json!({"id": "p-1"}))) };
            async move { idempotency.run("p-1", &1, deadline, pay).await.map(drop) }
        }))
    };
    let report = payments()
        .await?
        .events_under_every_fault(wire, [1], is_paid)
        .await;
    let report = report.unwrap_err().to_string();
    assert!(report.contains("`context.deadline()`"), "{report}");
    Ok(())
}
