//! A mark in a cache loses a charge only if the retry comes before it expires.

use std::sync::{Mutex, OnceLock};
use std::time::{Duration, SystemTime};

use aws_sdk_dynamodb::types::{AttributeValue, ReturnValue};
use lambda_idempotency::{Event, HandlerError, Message, Transaction};
use lambda_idempotency_testing::{Calls, Cases, EveryFault, Mode, Sandbox, TestError};
use lambda_runtime::{LambdaEvent, service_fn};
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
    let until = lab.now() + Duration::from_mins(2);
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
        .run_events_boxed(of_events, [json!({})], one_is_charged)
        .await
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn events_and_fifo_messages_are_redelivered_early_after_each_kind_of_failure()
-> Result<(), TestError> {
    for (between, words) in [
        (Between::Read, "is denied, and the retry comes"),
        (
            Between::Call,
            "\"charge\", and the retry comes after one timeout",
        ),
        // A copy that waits for the first attempt's claim is the earliest retry.
        (
            Between::FirstAttempt,
            "two functions get the messages at once",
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
async fn an_event_without_a_claim_is_redelivered_at_once_after_a_crash_at_a_call()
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

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn a_new_message_id_meets_the_mark_that_a_crash_has_left_in_a_table() -> Result<(), TestError>
{
    async fn pay(lab: Sandbox, message: Message<Order>) -> Result<(), HandlerError> {
        let id = AttributeValue::S(message.delivery().message_id().unwrap().into());
        let mark = lab
            .client()
            .update_item()
            .table_name("orders")
            .key("order_id", AttributeValue::S("o-1".into()))
            .update_expression("SET holder = if_not_exists(holder, :id)")
            .expression_attribute_values(":id", id.clone())
            .return_values(ReturnValue::AllNew);
        if Box::pin(mark.send()).await?.attributes.unwrap()["holder"] == id {
            lab.fake::<Calls>().record("charge", "o-1");
        }
        Ok(())
    }
    let wire = |lab: Sandbox| wire(&lab.clone(), move |message| pay(lab.clone(), message));
    for (mode, message, words) in [
        (
            Mode::ClaimFirst,
            order("o-1"),
            "sends the message again before the retry",
        ),
        (
            Mode::AtCommit,
            order("o-1"),
            "sends the message again at once",
        ),
        (Mode::ClaimFirst, order("o-1").fifo("g"), "a redrive"),
    ] {
        let cases = shop().await?.every_fault().modes([mode]);
        fails_with(
            cases.run_boxed(wire, [&message], one_is_charged).await,
            words,
        );
    }
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn a_call_that_only_another_order_reaches_meets_a_second_sending() -> Result<(), TestError> {
    async fn settle(lab: Sandbox, message: Message<Order>) -> Result<(), HandlerError> {
        let calls = lab.fake::<Calls>();
        // Only the reverse order puts the payment before the first delivery of its cancellation.
        let first = lab
            .fake::<OnceLock<String>>()
            .get_or_init(|| message.body.order_id.clone())
            .clone();
        if message.body.order_id == "cancel" && first == "pay" {
            calls.record("refund", message.delivery().message_id().unwrap());
        }
        Ok(())
    }
    let wire = |lab: Sandbox| wire(&lab.clone(), move |message| settle(lab.clone(), message));
    let one_refund_at_most = async |lab: Sandbox| {
        assert!(lab.fake::<Calls>().keys("refund") <= 1);
        Ok(())
    };
    let end = first(usize::MAX, &shop().await?)
        .run_boxed(wire, &[order("cancel"), order("pay")], one_refund_at_most)
        .await;
    fails_with(
        end,
        "reverse order): the function crashes after a call of \"refund\"",
    );
    Ok(())
}

/// The event that has set a mark, and its time.
#[derive(Default)]
struct Mark(Mutex<Option<(Value, SystemTime)>>);

/// Takes a minute-old mark of an event with another id at this place for done work.
async fn skip_if_marked(
    lab: Sandbox,
    event: LambdaEvent<Value>,
    place: &str,
) -> Result<Value, lambda_idempotency::Error> {
    let (id, now) = (event.payload.pointer(place).unwrap().clone(), lab.now());
    let mark = lab
        .fake::<Mark>()
        .0
        .lock()
        .unwrap()
        .replace((id.clone(), now));
    let is_marked = mark.is_some_and(|(by, at)| by != id && now < at + Duration::from_mins(1));
    let order = json!({ "order_id": "o-1" });
    let save = async |_| match is_marked {
        true => Ok(Transaction::new()),
        false => Ok(Transaction::new().put("orders", &order)),
    };
    let idempotency = lab.idempotency().build()?;
    idempotency
        .run("o-1", &(), event.context.deadline(), save)
        .await?;
    Ok(json!({ "statusCode": 200 }))
}

#[tokio::test]
async fn a_new_id_meets_the_mark_of_a_failed_event() -> Result<(), TestError> {
    let is_saved = async |lab: Sandbox| {
        assert_eq!(lab.items::<Value>("orders").await?.len(), 1);
        Ok(())
    };
    for (place, event, words) in [
        (
            "/requestContext/requestId",
            json!({ "requestContext": { "apiId": "a", "requestId": "r-1" } }),
            "the invariant is broken",
        ),
        (
            "/id",
            json!({ "id": "e-1", "detail-type": "Paid", "detail": {} }),
            "sends the message again before the retry",
        ),
    ] {
        let wire = |lab: Sandbox| {
            Ok(service_fn(move |event| {
                skip_if_marked(lab.clone(), event, place)
            }))
        };
        let cases = shop().await?.every_fault().in_order();
        fails_with(cases.run_events_boxed(wire, [event], is_saved).await, words);
    }
    Ok(())
}

#[tokio::test]
async fn each_retry_of_a_gateway_s_event_has_a_new_id() -> Result<(), TestError> {
    let pay = async |lab: Sandbox, event: LambdaEvent<Value>| {
        let id = event.payload["requestContext"]["requestId"].as_str();
        lab.fake::<Calls>().record("request", id.unwrap());
        let idempotency = lab.idempotency().build()?;
        let run = idempotency.run("o-1", &(), event.context.deadline(), async |_| Ok(()));
        run.await.map(drop)
    };
    let wire = |lab: Sandbox| Ok(service_fn(move |event| pay(lab.clone(), event)));
    let all_differ = async |lab: Sandbox| {
        let calls = lab.fake::<Calls>();
        assert_eq!(calls.keys("request"), calls.count("request"));
        Ok(())
    };
    let event = json!({ "requestContext": { "apiId": "a", "requestId": "r-1" } });
    let cases = first(8, &shop().await?);
    cases
        .run_events_boxed(wire, [event], all_differ)
        .await
        .map(drop)
}
