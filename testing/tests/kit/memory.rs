//! Handlers that keep what they know of an error in memory, or conclude too much from it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use aws_sdk_dynamodb::types::AttributeValue;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use lambda_idempotency::{HandlerError, Message, Outcome};
use lambda_idempotency_testing::{Calls, Cases, Fault, Request, Sandbox, TestError};
use serde_json::Value;

use crate::boxed::RunBoxed as _;
use crate::shop::{Order, fails_with, first, order, shop, wire};

type Handled = BoxFuture<'static, Result<(), HandlerError>>;

async fn book(lab: &Sandbox) -> Result<(), HandlerError> {
    let put = lab.client().put_item().table_name("orders");
    put.item("order_id", AttributeValue::S("o-1".into()))
        .send()
        .boxed()
        .await?;
    Ok(())
}

/// Tests a handler that has a number in the memory of its environment. An order is booked if it is paid.
async fn test(handle: fn(Sandbox, Arc<AtomicU32>) -> Handled) -> Result<Cases, TestError> {
    let wire = |lab: Sandbox| {
        let memory = Arc::<AtomicU32>::default();
        wire(&lab.clone(), move |_: Message<Order>| {
            handle(lab.clone(), memory.clone())
        })
    };
    let invariant = async |lab: Sandbox| {
        let bank = lab.fake::<Calls>();
        let paid = bank.keys("charge") - bank.keys("refund");
        assert_eq!(lab.items::<Value>("orders").await?.len(), paid);
        Ok(())
    };
    first(usize::MAX, &shop().await?)
        .run_boxed(wire, [&order("o-1")], invariant)
        .await
}

#[tokio::test]
#[ignore = "long: `.ci/run sizes` runs it"]
async fn a_mark_that_only_an_error_removes_outlasts_the_deadline() {
    let end = test(|lab, seen| {
        Box::pin(async move {
            if seen.swap(1, Relaxed) == 1 {
                return Ok(());
            }
            lab.fake::<Calls>().record("charge", "o-1");
            book(&lab).await.inspect_err(|_| seen.store(0, Relaxed))
        })
    });
    fails_with(end.await, "hangs until the handler's deadline");
}

#[tokio::test]
#[ignore = "long: `.ci/run sizes` runs it"]
async fn a_refunded_key_is_unknown_to_another_environment() {
    let end = test(|lab, round| {
        Box::pin(async move {
            let (bank, key) = (lab.fake::<Calls>(), round.load(Relaxed).to_string());
            bank.record("charge", &key);
            book(&lab).await.inspect_err(|_| {
                bank.record("refund", &key);
                round.fetch_add(1, Relaxed);
            })
        })
    });
    fails_with(end.await, "another environment goes on");
}

#[tokio::test]
#[ignore = "long: `.ci/run sizes` runs it"]
async fn a_write_that_is_absent_after_its_error_may_still_land() {
    let end = test(|lab, _| {
        Box::pin(async move {
            lab.fake::<Calls>().record("charge", "o-1");
            if book(&lab).await.is_err() && lab.items::<Value>("orders").await.unwrap().is_empty() {
                lab.fake::<Calls>().record("refund", "o-1");
            }
            Ok(())
        })
    });
    fails_with(
        end.await,
        "arrives after everything else (its retries fail, too)",
    );
}

#[tokio::test]
#[ignore = "long: `.ci/run sizes` runs it"]
async fn a_second_try_does_not_tell_whether_the_first_was_applied() {
    let end = test(|lab, _| {
        Box::pin(async move {
            lab.fake::<Calls>().record("charge", "o-1");
            if book(&lab).await.is_err() && book(&lab).await.is_err() {
                lab.fake::<Calls>().record("refund", "o-1");
            }
            Ok(())
        })
    });
    fails_with(end.await, "never learns that");
}

#[tokio::test]
async fn a_hanging_request_fails_only_its_message_and_never_lands() -> Result<(), TestError> {
    let lab = shop().await?;
    let inner = lab.clone();
    let service = wire(&lab, move |message: Message<Order>| {
        let lab = inner.clone();
        async move {
            if message.body.order_id == "o-1" {
                tokio::spawn(async move { book(&lab).await }).await??;
            }
            Ok::<_, HandlerError>(())
        }
    })?;
    lab.fail(Request::Other, Fault::Hang(Duration::from_millis(29_800)));
    let end = lab
        .deliver(&service, &["o-1", "o-2", "o-3"].map(order))
        .await;
    end.assert(&[Outcome::Failed, Outcome::Completed, Outcome::Completed]);
    assert!(lab.items::<Value>("orders").await?.is_empty());
    Ok(())
}
