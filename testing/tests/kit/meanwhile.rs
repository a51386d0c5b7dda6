//! When the action of `meanwhile` runs, and how the kit keeps it apart from the function.

use std::sync::Mutex;
use std::time::Duration;

use lambda_idempotency::{HandlerError, Key, Message, Outcome, SqsService, Transaction};
use lambda_idempotency_testing::{Sandbox, TestError, sqs};
use serde_json::json;

use crate::boxed::RunBoxed as _;
use crate::shop::{Order, fails_with, first, fulfill, gaps_of, left, order, shop, wire};

/// The actions that have run in a sandbox.
#[derive(Default)]
struct Acted(Mutex<Vec<&'static str>>);

fn note(lab: &Sandbox, name: &'static str) -> Result<(), TestError> {
    lab.fake::<Acted>().0.lock().unwrap().push(name);
    Ok(())
}

fn shipping(lab: Sandbox) -> Result<SqsService<Order>, TestError> {
    wire(&lab, fulfill)
}

/// Returns the shop's function under this consumer, or under the sandbox's default.
fn shipping_as(lab: &Sandbox, consumer: Option<&str>) -> Result<SqsService<Order>, TestError> {
    let mut builder = lab.idempotency();
    if let Some(consumer) = consumer {
        builder = builder.consumer(consumer);
    }
    Ok(builder.build()?.sqs(fulfill).key(Key::body("/order_id")?))
}

async fn holds(lab: Sandbox) -> Result<(), TestError> {
    left(&lab).await.map(drop)
}

#[tokio::test]
async fn each_action_runs_once_and_in_order_in_one_more_case_for_each_request()
-> Result<(), TestError> {
    let (lab, orders) = (shop().await?, [order("o-1")]);
    let both_have_run = async |lab: Sandbox| {
        assert_eq!(*lab.fake::<Acted>().0.lock().unwrap(), ["first", "second"]);
        Ok(())
    };
    let test = first(usize::MAX, &lab).meanwhile(async |lab| note(&lab, "first"));
    let test = test.meanwhile(async |lab| note(&lab, "second"));
    let with = test.run_boxed(shipping, &orders, both_have_run).await?;
    let without = first(0, &lab).run_boxed(shipping, &orders, holds).await?;
    // The function sends a claim and a commit.
    assert_eq!(with.tried, without.left_out + 2);
    Ok(())
}

#[tokio::test]
async fn the_report_shows_the_action_in_its_place() -> Result<(), TestError> {
    async fn overwrite(message: Message<Order>) -> Result<Transaction, HandlerError> {
        let stock = json!({ "sku": message.body.sku, "quantity": 4 });
        Ok(Transaction::new().put("stock", stock))
    }
    async fn sell(lab: Sandbox) -> Result<(), TestError> {
        let read = lab.client().scan().table_name("orders");
        read.send().await?;
        lab.provider().call("mail", "k-1", 1).await?;
        let service = shipping_as(&lab, Some("counter"))?;
        let delivered = lab.deliver(&service, [&order("o-2")]).await;
        delivered.assert_all(Outcome::Completed);
        Ok(())
    }
    let three_are_left = async |lab: Sandbox| {
        assert_eq!(left(&lab).await?, 3);
        Ok(())
    };
    let test = first(usize::MAX, &shop().await?).meanwhile(sell);
    let function = |lab| wire(&lab, overwrite);
    let end = test
        .run_boxed(function, [&order("o-1")], three_are_left)
        .await;
    fails_with(
        end,
        r#"
What happened:
  delivery 1:
    FAULT: the function stalls before the claim of message "o-1"
  meanwhile, your action:
    your action sends Scan to the table "orders"
    your action calls "mail" with the key "k-1" -> 1
    message "o-2": completed
    orders, order_id "o-2": is created, {sku: "s-1"}
    stock, sku "s-1": quantity is 4 instead of 5
  delivery 1 continues:
    message "o-1": completed

"#,
    );
    Ok(())
}

#[tokio::test]
async fn a_failed_action_fails_the_test() -> Result<(), TestError> {
    let test = first(0, &shop().await?).meanwhile(async |_| Err("no such order".into()));
    let end = test.run_boxed(shipping, [&order("o-1")], holds).await;
    fails_with(end, "no fault\nyour action fails: no such order");
    Ok(())
}

#[tokio::test]
async fn a_key_is_shared_only_under_a_named_consumer() -> Result<(), TestError> {
    for (of_function, of_action, key, is_refused) in [
        (None, None, "o-1", true),
        (None, None, "o-2", false),
        (None, Some("counter"), "o-1", false),
        (Some("shop"), Some("shop"), "o-1", false),
    ] {
        let action = move |lab: Sandbox| async move {
            let service = shipping_as(&lab, of_action)?;
            let _ = lab.deliver(&service, [&order(key)]).await;
            Ok(())
        };
        let test = first(0, &shop().await?).meanwhile(action);
        let function = |lab| shipping_as(&lab, of_function);
        let end = test.run_boxed(function, [&order("o-1")], holds).await;
        if is_refused {
            fails_with(end, "Name both consumers");
        } else {
            end?;
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_fake_of_the_action_does_not_hide_a_step_without_one() -> Result<(), TestError> {
    async fn call_the_real_service(message: Message<Order>) -> Result<Transaction, HandlerError> {
        let call = async |_| Ok::<_, HandlerError>(1);
        message.step("charge", call).await?;
        fulfill(message).await
    }
    let test = first(0, &shop().await?).meanwhile(async |lab| {
        lab.provider().call("mail", "k-1", 1).await?;
        note(&lab, "mail")
    });
    let function = |lab: Sandbox| {
        let idempotency = lab.idempotency().strict_steps().build()?;
        let service = idempotency.sqs(call_the_real_service);
        Ok(service.key(Key::body("/order_id")?))
    };
    let gaps = gaps_of(test.run_boxed(function, [&order("o-1")], holds).await);
    assert!(gaps.starts_with("- UnseenCalls"), "{gaps}");
    Ok(())
}

#[tokio::test]
async fn a_path_that_only_the_action_opens_gets_its_faults() -> Result<(), TestError> {
    async fn apologize(lab: Sandbox, message: Message<Order>) -> Result<Transaction, HandlerError> {
        if !lab.fake::<Acted>().0.lock().unwrap().is_empty() {
            // Wrong: without a key, a retry sends a second voucher.
            lab.provider().call("voucher", "", 5).await?;
        }
        fulfill(message).await
    }
    let at_most_one = async |lab: Sandbox| {
        assert!(lab.provider().answers::<i32>("voucher").len() <= 1);
        Ok(())
    };
    let test = first(usize::MAX, &shop().await?).meanwhile(async |lab| note(&lab, "cancel"));
    let function =
        |lab: Sandbox| wire(&lab.clone(), move |message| apologize(lab.clone(), message));
    let end = test.run_boxed(function, [&order("o-1")], at_most_one).await;
    fails_with(end, "(commit); in delivery 2");
    Ok(())
}

#[tokio::test]
async fn a_service_that_the_invariant_calls_is_not_taken_for_the_function() -> Result<(), TestError>
{
    let send_a_duplicate = async |lab: Sandbox| {
        let service = shipping_as(&lab, Some("counter"))?;
        let context = sqs::context(lab.now() + Duration::from_secs(30));
        let batch = sqs::batch([order("o-0").record(1)]);
        service.process(batch, &context).await?;
        holds(lab).await
    };
    let lab = shop().await?;
    send_a_duplicate(lab.clone()).await?;
    let end = first(0, &lab)
        .run_boxed(shipping, [&order("o-1")], send_a_duplicate)
        .await;
    assert_eq!(gaps_of(end), "");
    Ok(())
}
