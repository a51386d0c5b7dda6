//! Mistakes that show only after an unknown outcome, a late duplicate or a second sending.

use std::sync::atomic::{AtomicBool, AtomicI32, Ordering::Relaxed};

use aws_sdk_dynamodb::types::AttributeValue::S;
use lambda_idempotency::{Done, Event, HandlerError, Message};
use lambda_idempotency_testing::{Calls, Sandbox, TestError};
use lambda_runtime::{LambdaEvent, service_fn};
use serde_json::Value;

use crate::boxed::RunBoxed as _;
use crate::shop::{Order, fails_with, first, order, shop, wire};

async fn is_paid(lab: Sandbox) -> Result<(), TestError> {
    assert!(lab.fake::<AtomicBool>().load(Relaxed), "refunded");
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn a_refund_after_a_commit_with_an_unknown_outcome_is_caught() -> Result<(), TestError> {
    async fn pay(lab: Sandbox, event: LambdaEvent<u32>) -> Result<(), TestError> {
        let (idempotency, paid) = (lab.idempotency().build()?, lab.fake::<AtomicBool>());
        let deadline = event.context.deadline();
        let mut has_charged = false;
        let charge = async |_| {
            has_charged = true;
            paid.store(true, Relaxed);
            Ok(())
        };
        let done = idempotency.run("p-1", &(), deadline, charge).await;
        if done.is_err() && has_charged && lab.now() < deadline {
            paid.store(false, Relaxed);
        }
        Ok(done.map(drop)?)
    }
    let wire = |lab: Sandbox| Ok(service_fn(move |event| pay(lab.clone(), event)));
    let end = first(usize::MAX, &shop().await?).run_events_boxed(wire, [1], is_paid);
    fails_with(
        end.await,
        "(commit) is applied, and the function never learns",
    );
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn a_refund_after_an_own_write_with_an_unknown_outcome_is_caught() -> Result<(), TestError> {
    async fn pay(lab: Sandbox) -> Result<(), HandlerError> {
        if lab.client().scan().table_name("orders").send().await?.count == 0 {
            let paid = lab.fake::<AtomicBool>();
            paid.store(true, Relaxed);
            let put = lab.client().put_item().table_name("orders");
            let put = put.item("order_id", S("o-1".into())).send().await;
            put.inspect_err(|_| paid.store(false, Relaxed))?;
        }
        Ok(())
    }
    let wire = |lab: Sandbox| wire(&lab.clone(), move |_: Message<Order>| pay(lab.clone()));
    let end = first(usize::MAX, &shop().await?)
        .run_boxed(wire, [&order("o-1")], is_paid)
        .await;
    fails_with(end, "own) is applied, and the function never learns");
    Ok(())
}

#[tokio::test]
async fn an_event_has_a_late_duplicate_after_a_crash() -> Result<(), TestError> {
    async fn count(lab: Sandbox, event: LambdaEvent<u32>) -> Result<(), TestError> {
        let (idempotency, runs) = (lab.idempotency().build()?, lab.fake::<AtomicI32>());
        let work = async |_| {
            runs.fetch_add(1, Relaxed);
            Ok(())
        };
        let done = idempotency
            .run("p-1", &(), event.context.deadline(), work)
            .await?;
        let is_paid = matches!(done, Done::Completed(())) || runs.load(Relaxed) == 1;
        lab.fake::<AtomicBool>().store(is_paid, Relaxed);
        Ok(())
    }
    let wire = |lab: Sandbox| Ok(service_fn(move |event| count(lab.clone(), event)));
    let end = first(2, &shop().await?).run_events_boxed(wire, [1], is_paid);
    fails_with(end.await, "crashes before request 2 (commit)");
    Ok(())
}

#[tokio::test]
async fn a_reservation_under_the_id_of_an_event_is_caught() -> Result<(), TestError> {
    async fn reserve(lab: Sandbox, event: Message<Value, Event>) -> Result<(), HandlerError> {
        let id = event.origin().id.unwrap().to_owned();
        let idempotency = lab.idempotency().build()?;
        idempotency
            .run(id, &(), event.deadline(), |_| async { Ok(()) })
            .await
            .map(drop)?;
        Ok(lab
            .fake::<Calls>()
            .record_and_time_out_once("charge", "o-1")?)
    }
    let wire = |lab: Sandbox| {
        let service = lab
            .idempotency()
            .build()?
            .event(move |event| reserve(lab.clone(), event));
        Ok(service.key_by(Value::to_string))
    };
    let one_reservation = async |lab: Sandbox| {
        assert_eq!(lab.records().await?.len(), 2);
        Ok(())
    };
    let event: Value = order("o-1").event_bridge("e-1").body().parse()?;
    let end = first(16, &shop().await?).run_events_boxed(wire, [event], one_reservation);
    fails_with(end.await, "sent twice");
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn an_ignored_error_without_an_answer_is_caught() -> Result<(), TestError> {
    async fn save(lab: Sandbox) -> Result<(), HandlerError> {
        let put = lab.client().put_item().table_name("orders");
        match put.item("order_id", S("o-1".into())).send().await {
            Err(error) if error.as_service_error().is_some() => Err(error.into()),
            _ => Ok(()),
        }
    }
    let wire = |lab: Sandbox| wire(&lab.clone(), move |_: Message<Order>| save(lab.clone()));
    let is_saved = async |lab: Sandbox| {
        assert_eq!(lab.items::<Value>("orders").await?.len(), 1);
        Ok(())
    };
    let orders = [order("o-1")];
    let end = first(usize::MAX, &shop().await?).run_boxed(wire, &orders, is_saved);
    fails_with(end.await, "own) is lost (its retries fail, too)");
    Ok(())
}
