//! Handlers that leave the work to another one who seems to be at it.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::time::Duration;

use lambda_idempotency::{Claim, HandlerError, Key, Message, Transaction};
use lambda_idempotency_testing::{Calls, Sandbox, TestError, sqs};
use lambda_runtime::service_fn;
use serde_json::{Value, json};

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
        let idempotency = builder.min_lease(Duration::from_secs(60)).build()?;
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
    let report = lab.under_every_fault(wire, [&message], once).await;
    let report = report.unwrap_err().to_string();
    assert!(report.contains("second sending comes first"), "{report}");
    Ok(())
}

#[tokio::test]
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
                    let payment = Transaction::new().put("payments", json!({"id": "p-1"}));
                    let pay = |_| async { Ok::<_, HandlerError>(payment) };
                    let deadline = lab.now() + Duration::from_secs(30);
                    idempotency.run("p-1", &1, deadline, pay).await?;
                }
                Ok::<_, TestError>(http::Response::new(String::new()))
            }
        }))
    };
    let once = async |lab: Sandbox| {
        assert_eq!(lab.items::<Value>("payments").await?.len(), 1);
        Ok(())
    };
    let lab = Sandbox::builder().real_time().table("payments", ["id"]);
    let request = http::Request::post("/pay").body(String::new())?;
    let lab = lab.start().await?;
    let report = lab.requests_under_every_fault(wire, [request], once).await;
    let report = report.unwrap_err().to_string();
    assert!(report.contains("two functions get"), "{report}");
    Ok(())
}
