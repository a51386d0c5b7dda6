//! Handlers that give up, and report success.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use aws_sdk_dynamodb::error::ProvideErrorMetadata as _;
use aws_sdk_dynamodb::types::{
    AttributeValue::S, ParameterizedStatement, Put, PutRequest, TransactWriteItem, WriteRequest,
};
use lambda_idempotency::{CallKey, Claim, HandlerError, Message};
use lambda_idempotency_testing::{Cases, Mode, Sandbox, TestError};
use serde_json::Value;

use crate::boxed::RunBoxed as _;
use crate::shop::{Order, fails_with, fulfill, one_is_shipped, order, shop, wire};

async fn tried<Fut>(save: fn(Sandbox, Message<Order>) -> Fut) -> Result<Cases, TestError>
where
    Fut: Future<Output = Result<(), HandlerError>> + Send + 'static,
{
    let wire = |lab: Sandbox| wire(&lab.clone(), move |message| save(lab.clone(), message));
    let is_saved = async |lab: Sandbox| {
        assert_eq!(lab.items::<Value>("orders").await?.len(), 1);
        Ok(())
    };
    let cases = shop().await?.every_fault().modes([Mode::AtCommit]);
    cases.run_boxed(wire, [&order("o-1")], is_saved).await
}

async fn write_batch(lab: Sandbox, attempts: usize) -> Result<(), HandlerError> {
    let put = PutRequest::builder().item("order_id", S("o-1".into()));
    let write = WriteRequest::builder().put_request(put.build()?).build();
    let batch = lab
        .client()
        .batch_write_item()
        .request_items("orders", vec![write]);
    for _ in 0..attempts {
        let left = batch.clone().send().await?.unprocessed_items;
        if left.unwrap_or_default().is_empty() {
            break;
        }
    }
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn only_a_loop_that_drops_unprocessed_entries_is_caught() -> Result<(), TestError> {
    fails_with(
        tried(|lab, _| write_batch(lab, 3)).await,
        "unprocessed (its retries fail, too)",
    );
    tried(|lab, _| write_batch(lab, usize::MAX)).await.map(drop)
}

/// Repeats a put after an error with this code, and drops the last such error.
async fn put_twice(lab: Sandbox, retried: Option<&str>) -> Result<(), HandlerError> {
    let put = lab.client().put_item().table_name("orders");
    let put = put.item("order_id", S("o-1".into()));
    for _ in 0..2 {
        match put.clone().send().await {
            Ok(_) => break,
            Err(error) if error.code() == retried => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn a_loop_that_drops_its_last_error_is_caught() {
    let end = tried(|lab, _| put_twice(lab, Some("ThrottlingException")));
    fails_with(end.await, "throttled (its retries fail, too)");
    let end = tried(|lab, _| put_twice(lab, None));
    fails_with(end.await, "is lost (its retries fail, too)");
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn taking_a_canceled_partiql_transaction_for_a_duplicate_is_caught() {
    let end = tried(|lab, _| async move {
        let insert = r#"INSERT INTO "orders" VALUE {'order_id':'o-1'}"#;
        let insert = ParameterizedStatement::builder()
            .statement(insert)
            .build()?;
        let request = lab.client().execute_transaction();
        match request.transact_statements(insert).send().await {
            Err(error) if error.code() != Some("TransactionCanceledException") => Err(error.into()),
            _ => Ok(()),
        }
    });
    fails_with(end.await, "own) is throttled\nthe invariant is broken");
}

#[tokio::test]
async fn taking_a_run_in_progress_for_done_is_caught() {
    let end = tried(|lab, message| async move {
        let idempotency = lab.idempotency().claim(Claim::First).build()?;
        let run = idempotency.run("o-1", &(), message.deadline(), |_| fulfill(message));
        match run.await {
            Err(error) if !error.is_in_progress() => Err(error.into()),
            _ => Ok(()),
        }
    });
    fails_with(end.await, "at once\nthe invariant is broken");
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn taking_an_unknown_outcome_for_done_is_caught() {
    let end = tried(|lab, message| async move {
        let idempotency = lab.idempotency().build()?;
        let run = idempotency.run("o-1", &(), message.deadline(), |_| fulfill(message));
        match run.await {
            Err(error) if !error.is_unknown() => Err(error.into()),
            _ => Ok(()),
        }
    });
    fails_with(end.await, "(commit) is lost (its retries fail, too)");
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn a_loop_that_drops_one_kind_of_error_is_caught() {
    async fn save(lab: Sandbox, code: &str) -> Result<(), HandlerError> {
        let put = lab.client().put_item().table_name("orders");
        for _ in 0..2 {
            match put.clone().item("order_id", S("o-1".into())).send().await {
                Err(error) if error.code() == Some(code) => {}
                end => return Ok(end.map(drop)?),
            }
        }
        Ok(())
    }
    let (conflict, capacity) = tokio::join!(
        Box::pin(tried(|lab, _| save(lab, "TransactionConflictException"))),
        Box::pin(tried(|lab, _| save(
            lab,
            "ProvisionedThroughputExceededException"
        ))),
    );
    fails_with(conflict, "conflict (its retries fail, too)");
    fails_with(capacity, "capacity (its retries fail, too)");
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn taking_any_reason_of_a_later_action_for_its_condition_is_caught() {
    use aws_sdk_dynamodb::Error::TransactionCanceledException as Canceled;
    let end = tried(|lab, _| async move {
        let mut request = lab.client().transact_write_items();
        for (table, key) in [("stock", "sku"), ("orders", "order_id")] {
            let put = Put::builder().table_name(table).item(key, S("1".into()));
            request =
                request.transact_items(TransactWriteItem::builder().put(put.build()?).build());
        }
        match request.send().await.map_err(Into::into) {
            Err(Canceled(error)) if error.cancellation_reasons()[1].code() != Some("None") => {
                Ok(())
            }
            end => Ok(end.map(drop)?),
        }
    });
    fails_with(end.await, "TransactionConflict at its action 2");
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn a_run_that_an_outage_has_left_in_progress_is_met() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        let builder = lab
            .idempotency()
            .retention(lambda_idempotency::Retention::default());
        let idempotency = builder.claim(Claim::First).build()?;
        let inner = idempotency.clone();
        let handler = move |message: Message<Order>| {
            let inner = inner.clone();
            async move {
                // The id of its record does not tell that it is a call's.
                let key = CallKey::powertools_python("shop.reserve", "o-1")?;
                match inner
                    .run(key, &(), message.deadline(), |_| fulfill(message))
                    .await
                {
                    Err(error) if !error.is_in_progress() => Err(HandlerError::from(error)),
                    _ => Ok(()),
                }
            }
        };
        Ok(idempotency.sqs(handler))
    };
    let cases = shop().await?.every_fault().modes([Mode::ClaimFirst]);
    let end = cases.run_boxed(wire, [&order("o-1")], one_is_shipped).await;
    fails_with(end, "(its retries fail, too), and the retry comes at once");
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn a_mark_in_memory_that_outlasts_one_kind_of_error_is_caught() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        let (client, mark) = (lab.client(), Arc::new(AtomicBool::new(false)));
        wire(&lab, move |_: Message<Order>| {
            let put = client
                .put_item()
                .table_name("orders")
                .item("order_id", S("o-1".into()));
            let mark = Arc::clone(&mark);
            async move {
                if !mark.swap(true, Relaxed)
                    && let Err(error) = Box::pin(put.send()).await
                {
                    mark.store(error.as_service_error().is_none(), Relaxed);
                    return Err(error.into());
                }
                Ok(())
            }
        })
    };
    let is_saved = async |lab: Sandbox| {
        assert_eq!(lab.items::<Value>("orders").await?.len(), 1);
        Ok(())
    };
    let cases = shop().await?.every_fault().modes([Mode::ClaimFirst]);
    fails_with(
        cases.run_boxed(wire, [&order("o-1")], is_saved).await,
        "is lost (its retries fail, too)",
    );
    Ok(())
}
