//! Handlers that conclude too much from an error that lasts, or keep what they know of it in memory.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use aws_sdk_dynamodb::Error::TransactionCanceledException as Canceled;
use aws_sdk_dynamodb::config::retry::RetryConfig;
use aws_sdk_dynamodb::error::ProvideErrorMetadata as _;
use aws_sdk_dynamodb::operation::put_item::builders::PutItemFluentBuilder;
use aws_sdk_dynamodb::types::{AttributeValue, PutRequest, WriteRequest};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use lambda_idempotency::{HandlerError, Message, Outcome, Transaction};
use lambda_idempotency_testing::{Calls, Cases, Fault, Request, Sandbox, TestError};
use serde_json::{Value, json};

use crate::boxed::RunBoxed as _;
use crate::shop::{Order, fails_with, first, order, shop, wire};

type Handled = BoxFuture<'static, Result<(), HandlerError>>;

fn put(lab: &Sandbox) -> PutItemFluentBuilder {
    let put = lab.client().put_item().table_name("orders");
    put.item("order_id", AttributeValue::S("o-1".into()))
}

async fn book(lab: &Sandbox) -> Result<(), HandlerError> {
    put(lab).send().boxed().await?;
    Ok(())
}

fn entry(key: &str) -> Vec<WriteRequest> {
    let put = PutRequest::builder().item(key, AttributeValue::S("o-1".into()));
    vec![
        WriteRequest::builder()
            .put_request(put.build().unwrap())
            .build(),
    ]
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
#[ignore = "long: `.ci/run full` runs it"]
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
#[ignore = "long: `.ci/run full` runs it"]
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
    fails_with(end.await, "another environment continues");
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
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
#[ignore = "long: `.ci/run full` runs it"]
async fn a_second_attempt_does_not_tell_whether_the_first_was_applied() {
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

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn throttling_does_not_tell_that_nothing_was_written() {
    let end = test(|lab, _| {
        Box::pin(async move {
            lab.fake::<Calls>().record("charge", "o-1");
            match put(&lab).send().boxed().await {
                Err(error) if error.code() == Some("ThrottlingException") => {
                    lab.fake::<Calls>().record("refund", "o-1");
                }
                end => drop(end?),
            }
            Ok(())
        })
    });
    fails_with(end.await, "its reply is lost (its retries fail, too)");
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn lost_requests_outlast_a_loop_that_replaces_the_retries_of_the_sdk() {
    let end = test(|lab, _| {
        Box::pin(async move {
            lab.fake::<Calls>().record("charge", "o-1");
            let once = aws_sdk_dynamodb::Config::builder().retry_config(RetryConfig::disabled());
            for _ in 0..20 {
                let put = put(&lab).customize().config_override(once.clone());
                match put.send().boxed().await {
                    Err(error) if error.as_service_error().is_none() => {}
                    end => return Ok(end.map(drop)?),
                }
            }
            Ok(())
        })
    });
    fails_with(end.await, "is lost (its retries fail, too)");
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn an_outage_hits_a_fallback_by_another_operation() {
    let end = test(|lab, _| {
        Box::pin(async move {
            lab.fake::<Calls>().record("charge", "o-1");
            if book(&lab).await.is_err() {
                let batch = lab
                    .client()
                    .batch_write_item()
                    .request_items("orders", entry("order_id"));
                drop(batch.send().boxed().await);
            }
            Ok(())
        })
    });
    fails_with(end.await, "its retries fail, too");
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn an_entry_of_any_table_stays_unprocessed() {
    let end = test(|lab, _| {
        Box::pin(async move {
            if !lab.items::<Value>("orders").await.unwrap().is_empty() {
                return Ok(());
            }
            lab.fake::<Calls>().record("charge", "o-1");
            let both = [("orders", "order_id"), ("stock", "sku")]
                .map(|(table, key)| (table.to_owned(), entry(key)));
            let mut left = Some(both.into());
            for _ in 0..3 {
                let batch = lab.client().batch_write_item().set_request_items(left);
                left = batch
                    .send()
                    .boxed()
                    .await?
                    .unprocessed_items
                    .filter(|left| !left.is_empty());
                if left.is_none() {
                    return Ok(());
                }
            }
            lab.fake::<Calls>().record("refund", "o-1");

            Ok(())
        })
    });
    fails_with(end.await, "entry 2 unprocessed (its retries fail, too)");
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn the_commit_of_a_run_may_land_after_its_retry_has_failed() {
    let end = test(|lab, _| {
        Box::pin(async move {
            lab.fake::<Calls>().record("charge", "o-1");
            let once = lab.idempotency().build()?;
            let work = async |_| Ok(Transaction::new().put("orders", json!({ "order_id": "o-1" })));
            let run = || {
                once.run("o-1", &(), lab.now() + Duration::from_secs(8), work)
                    .boxed()
            };
            match run().await {
                Err(error) if error.is_unknown() => {}
                end => return Ok(end.map(drop)?),
            }
            if run().await.is_err() && lab.items::<Value>("orders").await.unwrap().is_empty() {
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
#[ignore = "long: `.ci/run full` runs it"]
async fn the_capacity_for_a_later_action_stays_exceeded() {
    let end = test(|lab, _| {
        Box::pin(async move {
            lab.fake::<Calls>().record("charge", "o-1");
            let both = Transaction::new()
                .put("stock", json!({ "sku": "1" }))
                .put("orders", json!({ "order_id": "o-1" }));
            let actions = both.writes().iter().map(|write| write.action().clone());
            let request = lab
                .client()
                .transact_write_items()
                .set_transact_items(Some(actions.collect()));
            let code = Some("ProvisionedThroughputExceeded");
            for _ in 0..3 {
                match request.clone().send().boxed().await.map_err(Into::into) {
                    Err(Canceled(error)) if error.cancellation_reasons()[1].code() == code => {}
                    end => return Ok(end.map(drop)?),
                }
            }
            Ok(())
        })
    });
    fails_with(end.await, "at its action 2 (its retries fail, too)");
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn an_outage_hits_the_read_that_checks_a_write() {
    let end = test(|lab, _| {
        Box::pin(async move {
            lab.fake::<Calls>().record("charge", "o-1");
            let look = lab.client().scan().table_name("orders").send().boxed();
            if book(&lab).await.is_err() && look.await.is_ok_and(|found| found.count == 0) {
                return Err("not booked".into());
            }
            Ok(())
        })
    });
    fails_with(end.await, "whole service is down");
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn the_outage_of_a_run_hits_its_fallback() {
    let end = test(|lab, _| {
        Box::pin(async move {
            lab.fake::<Calls>().record("charge", "o-1");
            let work = async |_| Ok(Transaction::new().put("orders", json!({ "order_id": "o-1" })));
            let (once, deadline) = (
                lab.idempotency().build()?,
                lab.now() + Duration::from_secs(8),
            );
            if once.run("o-1", &(), deadline, work).boxed().await.is_err() {
                drop(book(&lab).await);
            }
            Ok(())
        })
    });
    fails_with(end.await, "whole service is down");
}
