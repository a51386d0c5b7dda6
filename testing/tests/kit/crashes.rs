//! A crash is the end of a process, behind each source.

use std::sync::Arc;
use std::time::Duration;

use aws_sdk_dynamodb::types::AttributeValue;
use http::StatusCode;
use lambda_idempotency::http::{HttpRequest, Scope};
use lambda_idempotency::{Claim, HandlerError, Message, Outcome};
use lambda_idempotency_testing::{Calls, Fault, Gap, Queue, Request, Sandbox, TestError};
use lambda_runtime::Service as _;
use tokio::sync::Mutex;

use crate::boxed::RunBoxed as _;
use crate::shop::{Order, first, fulfill, one_is_shipped, order, order_of, shop, wire};

/// Holds a lock while it sends a request.
async fn locked(lab: Sandbox) -> Result<(), HandlerError> {
    let _guard = lab.fake::<Mutex<()>>().lock_owned().await;
    lab.client().list_tables().send().await?;
    Ok(())
}

#[tokio::test]
async fn no_destructor_runs_after_a_crash() -> Result<(), TestError> {
    let lab = shop().await?;
    let inner = lab.clone();
    let service = wire(&lab, move |_: Message<Order>| locked(inner.clone()))?;
    lab.crash_before(Request::Other);
    assert!(lab.deliver(&service, [&order("o-1")]).await.has_crashed());
    assert!(lab.fake::<Mutex<()>>().try_lock().is_err());
    Ok(())
}

#[tokio::test]
async fn a_function_that_waits_for_a_crashed_one_fails_its_test() -> Result<(), TestError> {
    let lab = Sandbox::builder()
        .timeout(Duration::from_millis(500))
        .start()
        .await?;
    let wire = |lab: Sandbox| wire(&lab.clone(), move |_: Message<Order>| locked(lab.clone()));
    let end = lab
        .every_fault()
        .run_boxed(wire, [&order("o-1")], async |_| Ok(()))
        .await;
    let error = end.unwrap_err().to_string();
    assert!(error.contains("does it wait for a lock"), "{error}");
    Ok(())
}

#[tokio::test]
async fn a_function_that_polls_forever_fails_its_test() -> Result<(), TestError> {
    async fn poll(lab: Sandbox) -> Result<(), HandlerError> {
        loop {
            lab.client().list_tables().send().await?;
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
    let lab = Sandbox::builder()
        .timeout(Duration::from_millis(500))
        .start()
        .await?;
    let wire = |lab: Sandbox| wire(&lab.clone(), move |_: Message<Order>| poll(lab.clone()));
    let end = lab
        .every_fault()
        .run_boxed(wire, [&order("o-1")], async |_| Ok(()))
        .await;
    let error = end.unwrap_err().to_string();
    assert!(error.contains("did not return within 500ms"), "{error}");
    Ok(())
}

#[tokio::test]
async fn a_crashed_function_is_freed_when_its_case_is_over() -> Result<(), TestError> {
    let alive = Arc::new(());
    let wire = |lab: Sandbox| {
        let alive = Arc::clone(&alive);
        let handler = move |_: HttpRequest<()>| {
            let _ = &alive;
            async { Ok(()) }
        };
        Ok(lab
            .idempotency()
            .build()?
            .http(handler)
            .scope(Scope::anonymous()))
    };
    let crashes = shop()
        .await?
        .every_fault()
        .accept(Gap::BlindInvariant)
        .max_cases(2);
    crashes
        .run_requests_boxed(wire, [request("k-1")], async |_| Ok(()))
        .await?;
    assert_eq!(Arc::strong_count(&alive), 1);
    Ok(())
}

fn request(key: &str) -> http::Request<String> {
    let request = http::Request::post("/").header("idempotency-key", key);
    request.body("null".to_owned()).unwrap()
}

#[tokio::test]
async fn an_http_service_that_crashes_answers_and_keeps_its_claim() -> Result<(), TestError> {
    let lab = shop().await?;
    let service = lab
        .idempotency()
        .build()?
        .http(async |_: HttpRequest<()>| Ok(()));
    let service = service.scope(Scope::anonymous());
    let status = async |key| service.process(request(key)).await.status();
    lab.crash_before(Request::Commit);
    assert!(status("k-1").await.is_server_error());
    lab.crash_before(Request::Commit);
    assert_eq!(lab.invoke(status("k-2")).await, None);
    for expected in [StatusCode::CONFLICT, StatusCode::NO_CONTENT] {
        assert_eq!([status("k-1").await, status("k-2").await], [expected; 2]);
        lab.advance(Duration::from_secs(31));
    }
    Ok(())
}

#[tokio::test]
async fn a_takeover_ends_when_the_late_commit_is_answered() -> Result<(), TestError> {
    let lab = shop().await?;
    lab.take_over();
    let end = lab.deliver(&wire(&lab, fulfill)?, [&order("o-1")]).await;
    end.assert_all(Outcome::Completed);
    // A commit that is still to be sent would start now.
    tokio::task::yield_now().await;
    assert_eq!(lab.wire().answers_to_come(), 0);
    Ok(())
}

#[tokio::test]
async fn each_takeover_is_a_receive() -> Result<(), TestError> {
    let (lab, orders) = (shop().await?, [order("o-1")]);
    let service = wire(&lab, async |message: Message<Order>| {
        match message.delivery().receive_count() {
            Some(count @ 3..) => Err(HandlerError::from(format!("receive {count}"))),
            _ => Ok(()),
        }
    })?;
    lab.take_over();
    lab.take_over();
    for receive in ["receive 3", "receive 4"] {
        let end = format!("{:?}", lab.deliver(&service, &orders).await);
        assert!(end.contains(receive), "{end}");
    }
    Ok(())
}

#[tokio::test]
async fn a_takeover_hides_its_message_anew() -> Result<(), TestError> {
    let (lab, mut queue) = (shop().await?, Queue::new());
    queue.send([&order("o-1")]);
    lab.take_over();
    lab.crash_before(Request::Commit);
    queue.drain(&lab, &wire(&lab, fulfill)?).await[1].assert_all(Outcome::Completed);
    Ok(())
}

#[tokio::test]
async fn two_stops_in_one_batch_leave_no_crash_for_the_next_delivery() -> Result<(), TestError> {
    for fault in [Fault::CrashBefore, Fault::Stall] {
        // The products differ, or the second commit would wait for the first.
        let (lab, batch) = (shop().await?, [order("o-1"), order_of("s-2", "o-2")]);
        let service = lab
            .idempotency()
            .claim(Claim::AtCommit)
            .build()?
            .sqs(fulfill);
        lab.fail(Request::Commit, fault.clone());
        lab.fail(Request::Commit, fault.clone());
        let has_crashed = lab.deliver(&service, &batch).await.has_crashed();
        assert_eq!(has_crashed, fault == Fault::CrashBefore);
        assert!(!lab.deliver(&service, &batch).await.has_crashed());
    }
    Ok(())
}

#[tokio::test]
async fn a_spawned_attempt_never_continues_after_a_crash_or_stall() -> Result<(), TestError> {
    for fault in [Fault::CrashBefore, Fault::Stall] {
        let lab = shop().await?;
        let inner = lab.clone();
        let service = lab
            .idempotency()
            .build()?
            .http(move |_: HttpRequest<()>| locked(inner.clone()));
        let mut service = service.scope(Scope::anonymous());
        lab.fail(Request::Other, fault);
        assert!(lab.invoke(service.call(request("k-1"))).await.is_none());
        for seconds in [29, 2] {
            lab.advance(Duration::from_secs(seconds));
            // The attempt would run while this request waits.
            assert_eq!(lab.records().await?.len(), 1);
            tokio::task::yield_now().await;
        }
        assert!(lab.fake::<Mutex<()>>().try_lock().is_err());
    }
    Ok(())
}

#[tokio::test]
async fn a_takeover_resumes_its_own_commit_and_no_abandoned_one() -> Result<(), TestError> {
    let lab = shop().await?;
    let (idempotency, deadline) = (
        lab.idempotency().build()?,
        lab.now() + Duration::from_secs(30),
    );
    lab.take_over();
    assert!(
        lab.invoke(idempotency.run("k", &(), deadline, async |_| Ok(())))
            .await
            .is_none()
    );
    lab.keep_history();
    lab.take_over();
    lab.deliver(&idempotency.sqs(fulfill), [&order("o-1")])
        .await
        .assert_all(Outcome::Completed);
    for exchange in lab.wire().history() {
        assert!(!exchange.to_string().contains("not arrived"), "{exchange}");
    }
    Ok(())
}

#[tokio::test]
async fn a_fake_that_holds_its_sandbox_is_freed_when_its_case_is_over() -> Result<(), TestError> {
    type Holder = std::sync::OnceLock<(Sandbox, Arc<()>)>;
    let alive = Arc::new(());
    let holding = |lab: Sandbox| {
        lab.fake::<Holder>()
            .get_or_init(|| (lab.clone(), Arc::clone(&alive)));
        wire(&lab, fulfill)
    };
    first(2, &shop().await?)
        .run_boxed(holding, [&order("o-1")], one_is_shipped)
        .await?;
    assert_eq!(Arc::strong_count(&alive), 1);
    Ok(())
}

#[tokio::test]
async fn an_own_write_in_the_table_of_records_is_no_commit() -> Result<(), TestError> {
    let lab = shop().await?;
    let put = lab
        .client()
        .put_item()
        .table_name("idempotency")
        .item("id", AttributeValue::S("own".into()));
    let service = wire(&lab, move |_: Message<Order>| {
        let put = put.clone();
        async move { Ok(put.send().await.map(drop)?) }
    })?;
    lab.crash_before(Request::Commit);
    let end = lab.deliver(&service, [&order("o-1")]).await;
    assert_eq!(
        end.requests(),
        [Request::Claim, Request::Other, Request::Commit]
    );
    Ok(())
}

#[tokio::test]
async fn a_crash_outside_an_invocation_spares_the_next_delivery() -> Result<(), TestError> {
    let lab = shop().await?;
    let service = wire(&lab, fulfill)?;
    lab.crash_before(Request::Other);
    assert!(locked(lab.clone()).await.is_err());
    lab.deliver(&service, [&order("o-1")])
        .await
        .assert_all(Outcome::Completed);
    Ok(())
}

#[tokio::test]
async fn a_crashed_http_handler_gets_no_slow_reply() -> Result<(), TestError> {
    let lab = shop().await?;
    let (client, calls) = (lab.client(), lab.fake::<Calls>());
    let pay = move |_: HttpRequest<()>| {
        let (client, calls) = (client.clone(), calls.clone());
        async move {
            let payout = async {
                calls.slow_reply().await;
                calls.record("payout", "k");
            };
            tokio::join!(client.list_tables().send(), payout).0?;
            Ok::<_, HandlerError>(())
        }
    };
    let mut service = lab
        .idempotency()
        .build()?
        .http(pay)
        .scope(Scope::anonymous());
    lab.fail("ListTables", Fault::CrashAfter);
    assert!(lab.invoke(service.call(request("k"))).await.is_none());
    // The second one ends after all that the first has released.
    for _ in 0..2 {
        lab.fake::<Calls>().slow_reply().await;
    }
    assert_eq!(lab.fake::<Calls>().keys("payout"), 0);
    Ok(())
}
