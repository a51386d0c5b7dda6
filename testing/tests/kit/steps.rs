//! Handlers that charge in a step, at a provider that merges calls with one key and at one that does not.

use std::cell::Cell;
use std::time::Duration;

use lambda_idempotency::{Attempt, Claim, Event, EventKey, HandlerError, Key, Message, SqsService};
use lambda_idempotency_testing::{Calls, Cases, Request, Sandbox, TestError, sqs};
use lambda_runtime::{LambdaEvent, Service as _};
use serde_json::Value;

use crate::boxed::RunBoxed as _;
use crate::shop::{Order, first, fulfill, one_is_charged, one_is_shipped, order, shop};

/// Wires a handler that charges in a step before it ships.
fn charging(lab: Sandbox) -> Result<SqsService<Order>, TestError> {
    let provider = lab.fake::<Calls>();
    let pay_and_ship = move |message: Message<Order>| {
        let provider = provider.clone();
        async move {
            let charge = async |key: String| {
                provider.record("charge", key);
                Ok::<_, HandlerError>(())
            };
            message.step("charge", charge).await?;
            fulfill(message).await
        }
    };
    let builder = lab.idempotency().claim(Claim::First).strict_steps();
    Ok(builder
        .build()?
        .sqs(pay_and_ship)
        .key(Key::body("/order_id")?))
}

async fn under_every_fault(effects: fn(&Calls) -> usize, most: usize) -> Result<Cases, TestError> {
    let lab = shop().await?;
    let order = order("o-1");
    lab.every_fault()
        .run_boxed(charging, [&order], async |lab| {
            match effects(&lab.fake::<Calls>()) {
                effects if (1..=most).contains(&effects) => Ok(()),
                effects => Err(format!("{effects} charges").into()),
            }
        })
        .await
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn a_provider_that_merges_calls_charges_once() -> Result<(), TestError> {
    let cases = under_every_fault(|calls| calls.keys("charge"), 1).await?;
    assert_eq!((cases.left_out, cases.gaps()), (0, vec![]));
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn one_fault_repeats_a_call_once_at_most() -> Result<(), TestError> {
    under_every_fault(|calls| calls.count("charge"), 2).await?;
    Ok(())
}

#[tokio::test]
async fn a_provider_that_ignores_keys_charges_twice_if_the_result_was_not_recorded()
-> Result<(), TestError> {
    let error = under_every_fault(|calls| calls.count("charge"), 1).await;
    let error = error.unwrap_err().to_string();
    let (case, _) = error.split_once('\n').unwrap_or_default();
    assert!(
        case.ends_with("(claim-first): the function crashes before request 3 (step)"),
        "{error}"
    );
    Ok(())
}

#[tokio::test]
async fn a_named_fault_meets_the_result_of_a_step_and_not_its_label() -> Result<(), TestError> {
    let lab = shop().await?;
    let calls = lab.fake::<Calls>();
    let charge = move |event: Message<Value, Event>| {
        let calls = calls.clone();
        async move {
            let call = async |key: String| {
                calls.record("charge", key);
                Ok::<_, HandlerError>(())
            };
            event.step("charge", call).await
        }
    };
    // Under a key of the user's, a label binds the results to the type of the event.
    let idempotency = lab.idempotency().strict_steps().build()?;
    let mut service = idempotency.event(charge).key(EventKey::body("/order_id")?);
    lab.crash_after(Request::Step);
    for is_answered in [false, true] {
        let payload = serde_json::from_str(order("o-1").event_bridge("e-1").body())?;
        let context = sqs::context(lab.now() + Duration::from_secs(30));
        let end = lab
            .invoke(service.call(LambdaEvent::new(payload, context)))
            .await;
        assert_eq!(end.transpose()?.is_some(), is_answered);
        lab.advance(Duration::from_secs(31));
    }
    assert_eq!(lab.fake::<Calls>().count("charge"), 1);
    Ok(())
}

/// The label that announces a step has the time, which differs between the runs of a test.
#[tokio::test]
async fn the_time_at_which_a_step_begins_adds_no_cases() -> Result<(), TestError> {
    let mut planned = Vec::new();
    for is_later in [false, true] {
        let seconds = Cell::new(0);
        let wire = |lab: Sandbox| {
            seconds.set(seconds.get() + u64::from(is_later));
            lab.advance(Duration::from_secs(seconds.get()));
            charging(lab)
        };
        let (test, orders) = (shop().await?.every_fault().max_cases(0), [order("o-1")]);
        planned.push(
            test.run_boxed(wire, &orders, one_is_charged)
                .await?
                .left_out,
        );
    }
    assert_eq!(planned[0], planned[1]);
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn a_step_inside_a_run_passes_without_a_gap() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        let idempotency = lab.idempotency().strict_steps().build()?;
        let (inner, provider) = (idempotency.clone(), lab.provider());
        let pay_and_ship = move |message: Message<Order>| {
            let (inner, provider) = (inner.clone(), provider.clone());
            async move {
                let pay = |attempt: Attempt| async move {
                    let charge = |key| provider.call("charge", key, 900);
                    attempt.step("charge", charge).await.map(drop)
                };
                inner.run("invoice", &(), message.deadline(), pay).await?;
                fulfill(message).await
            }
        };
        Ok(idempotency.sqs(pay_and_ship).key(Key::body("/order_id")?))
    };
    let is_paid_and_shipped = async |lab: Sandbox| {
        assert_eq!(lab.provider().answers::<i32>("charge"), [900]);
        one_is_shipped(lab).await
    };
    let cases = first(usize::MAX, &shop().await?)
        .run_boxed(wire, [&order("o-1")], is_paid_and_shipped)
        .await?;
    assert!(!cases.to_string().contains("missed"), "{cases}");
    Ok(())
}
