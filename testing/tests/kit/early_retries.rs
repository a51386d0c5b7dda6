//! A mark in a cache loses a charge only if the retry comes before it expires.

use std::sync::Mutex;
use std::time::{Duration, SystemTime};

use lambda_idempotency::{Event, HandlerError, Message};
use lambda_idempotency_testing::{Calls, Cases, EveryFault, Mode, Sandbox, TestError};
use serde_json::{Value, json};

use crate::boxed::RunBoxed as _;
use crate::shop::{Order, fails_with, first, one_is_charged, order, shop, wire};

#[derive(Default)]
struct Cache(Mutex<Option<SystemTime>>);

/// The thing that can fail between the mark and the charge.
#[derive(Clone, Copy)]
enum Between {
    Read,
    Call,
    FirstAttempt,
}

async fn mark_and_charge(lab: Sandbox, between: Between) -> Result<(), HandlerError> {
    let until = lab.now() + Duration::from_secs(120);
    let mark = lab.fake::<Cache>().0.lock().unwrap().replace(until);
    match between {
        _ if mark > Some(lab.now()) => return Ok(()),
        Between::Read => drop(Box::pin(lab.client().scan().table_name("stock").send()).await?),
        Between::FirstAttempt if mark.is_none() => return Err("the provider is down".into()),
        Between::FirstAttempt | Between::Call => {}
    }
    lab.fake::<Calls>().record("charge", "o-1");
    Ok(())
}

async fn on_an_event(cases: EveryFault, between: Between) -> Result<Cases, TestError> {
    let of_events = |lab: Sandbox| {
        let idempotency = lab.idempotency().build()?;
        let pay = move |_: Message<Value, Event>| mark_and_charge(lab.clone(), between);
        Ok(idempotency.event(pay).key_by(Value::to_string))
    };
    cases
        .run_events(of_events, [json!({})], one_is_charged)
        .await
}

#[tokio::test]
async fn events_and_fifo_messages_come_back_early_after_each_kind_of_failure()
-> Result<(), TestError> {
    for (between, words) in [
        (Between::Read, "is denied, and the retry comes"),
        (
            Between::Call,
            "\"charge\", and the retry comes after one timeout",
        ),
        (
            Between::FirstAttempt,
            "the handler fails, and the retry comes",
        ),
    ] {
        let cases = first(usize::MAX, &shop().await?);
        fails_with(on_an_event(cases, between).await, words);
    }
    let of_queue = |lab: Sandbox| {
        wire(&lab.clone(), move |_: Message<Order>| {
            mark_and_charge(lab.clone(), Between::Call)
        })
    };
    let end = first(usize::MAX, &shop().await?)
        .run_boxed(of_queue, [&order("o-1").fifo("g")], one_is_charged)
        .await;
    fails_with(end, "the retry comes after one timeout");
    Ok(())
}

#[tokio::test]
async fn an_event_without_a_claim_comes_back_at_once_after_a_crash_at_a_call()
-> Result<(), TestError> {
    // The mark expires before the invocation's time is over.
    let lab = Sandbox::builder()
        .timeout(Duration::from_secs(150))
        .start()
        .await?;
    let end = on_an_event(lab.every_fault().modes([Mode::AtCommit]), Between::Call).await;
    fails_with(end, "\"charge\", and the retry comes at once");
    Ok(())
}
