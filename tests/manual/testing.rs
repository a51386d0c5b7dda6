//! The programs of `docs/testing.md`.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::{HandlerError, Key, Message, Outcome, SqsService, Transaction, Update};
use lambda_idempotency_testing::{
    Calls, Gap, Mode, Provider, Request, Sandbox, SqsMessage, Stream, TestError, sqs,
};
use serde_json::{Value, json};

#[derive(serde::Deserialize)]
struct Order {
    order_id: String,
    sku: String,
    amount: u64,
}

fn order(id: &str) -> SqsMessage {
    sqs::json(&json!({ "order_id": id, "sku": "tea", "amount": 4000 }))
}

async fn shop() -> Result<Sandbox, TestError> {
    let sandbox = Sandbox::builder().table("stock", ["sku"]).start().await?;
    let tea = json!({ "sku": "tea", "quantity": 5 });
    sandbox.seed("stock", [tea]).await?;
    Ok(sandbox)
}

async fn read_quantity(client: &Client, sku: &str) -> Result<u64, HandlerError> {
    let get = client.get_item().table_name("stock").consistent_read(true);
    let get = get.key("sku", AttributeValue::S(sku.to_owned()));
    let item = get.send().await?.item.ok_or("no such product")?;
    let quantity = item["quantity"].as_n().map_err(|_| "not a number")?;
    Ok(quantity.parse()?)
}

async fn ship(client: Client, message: Message<Order>) -> Result<Transaction, HandlerError> {
    let sku = &message.body.sku;
    let quantity = read_quantity(&client, sku).await?;
    // Wrong: another order can change the stock after this read.
    Ok(Transaction::new().put("stock", json!({ "sku": sku, "quantity": quantity - 1 })))
}

async fn ship_safely(message: Message<Order>) -> Result<Transaction, HandlerError> {
    let take_one = Update::of("stock").key("sku", &message.body.sku);
    Ok(Transaction::new().write(take_one.add("quantity :change").value(":change", -1)))
}

async fn three_are_left(sandbox: Sandbox) -> Result<(), TestError> {
    assert_eq!(sandbox.items::<Value>("stock").await?[0]["quantity"], 3);
    Ok(())
}

async fn two_orders(sandbox: Sandbox) -> Result<(), TestError> {
    let function = |sandbox: Sandbox| {
        let client = sandbox.client();
        let idempotency = sandbox.idempotency().build()?;
        let service = idempotency.sqs(move |message| ship(client.clone(), message));
        Ok(service.key(Key::body("/order_id")?))
    };
    let orders = [order("o-1"), order("o-2")];
    sandbox
        .under_every_fault(function, &orders, three_are_left)
        .await?;
    Ok(())
}

#[tokio::test]
async fn two_orders_find_the_lost_update() -> Result<(), TestError> {
    let report = two_orders(shop().await?).await.unwrap_err().to_string();
    assert!(report.contains("left: Number(4)"), "{report}");
    Ok(())
}

async fn beside_a_restock(
    sandbox: Sandbox,
    function: impl Fn(Sandbox) -> Result<SqsService<Order>, TestError>,
) -> Result<(), TestError> {
    let restock = async |sandbox: Sandbox| {
        let update = sandbox.client().update_item().table_name("stock");
        update
            .key("sku", AttributeValue::S("tea".to_owned()))
            .update_expression("ADD quantity :ten")
            .expression_attribute_values(":ten", AttributeValue::N("10".to_owned()))
            .send()
            .await?;
        Ok(())
    };
    let fourteen_are_left = async |sandbox: Sandbox| {
        assert_eq!(sandbox.items::<Value>("stock").await?[0]["quantity"], 14);
        Ok(())
    };
    let orders = [order("o-1")];
    let test = sandbox.every_fault().meanwhile(restock);
    test.run(function, &orders, fourteen_are_left).await?;
    Ok(())
}

#[tokio::test]
async fn a_restock_finds_the_lost_update_with_one_order() -> Result<(), TestError> {
    let function = |sandbox: Sandbox| {
        let client = sandbox.client();
        let idempotency = sandbox.idempotency().build()?;
        let service = idempotency.sqs(move |message| ship(client.clone(), message));
        Ok(service.key(Key::body("/order_id")?))
    };
    let failure = beside_a_restock(shop().await?, function).await;
    let report = failure.unwrap_err().to_string();
    let (_, timeline) = report.split_once("What happened:").unwrap();
    let (timeline, _) = timeline.split_once("\n\n").unwrap();
    crate::page_has("testing.md", timeline);

    let function = |sandbox: Sandbox| {
        let service = sandbox.idempotency().build()?.sqs(ship_safely);
        Ok(service.key(Key::body("/order_id")?))
    };
    beside_a_restock(shop().await?, function).await
}

async fn pay(provider: Provider, message: Message<Order>) -> Result<(), HandlerError> {
    let amount = message.body.amount;
    let charge = |key| provider.call("charge", key, amount);
    message.step("charge", charge).await?;
    Ok(())
}

#[tokio::test]
async fn an_order_is_charged_once() -> Result<(), TestError> {
    let sandbox = Sandbox::builder().start().await?;
    let function = |sandbox: Sandbox| {
        let provider = sandbox.provider();
        let idempotency = sandbox.idempotency().strict_steps().build()?;
        let service = idempotency.sqs(move |message| pay(provider.clone(), message));
        Ok(service.key(Key::body("/order_id")?))
    };
    let charged_once = async |sandbox: Sandbox| {
        assert_eq!(sandbox.provider().answers::<u64>("charge"), [4000]);
        Ok(())
    };
    sandbox
        .under_every_fault(function, [&order("o-1")], charged_once)
        .await?;
    Ok(())
}

#[tokio::test]
async fn a_gap_fails_the_test_until_it_is_accepted() -> Result<(), TestError> {
    let sandbox = shop().await?;
    let function = |sandbox: Sandbox| Ok(sandbox.idempotency().build()?.sqs(ship_safely));
    let orders = [order("o-1"), order("o-2")];
    let test = sandbox.every_fault().max_cases(1);
    let failure = test.run(function, &orders, three_are_left).await;
    let report = failure.unwrap_err().to_string();
    assert!(report.contains(".accept(Gap::NotSentAgain)"), "{report}");

    let test = sandbox.every_fault().accept(Gap::NotSentAgain);
    test.run(function, &orders, three_are_left).await?;
    Ok(())
}

#[derive(Default)]
struct Mailer {
    sent: Mutex<Vec<String>>,
}

async fn send_mail(sandbox: &Sandbox, to: &str) -> std::io::Result<()> {
    let (mailer, calls) = (sandbox.fake::<Mailer>(), sandbox.fake::<Calls>());
    calls.slow_reply().await;
    calls.record("connect", "");
    mailer.sent.lock().unwrap().push(to.to_owned());
    calls.record_and_time_out_once("mail", "")
}

#[tokio::test]
async fn a_mail_whose_reply_times_out_is_sent_again() -> Result<(), TestError> {
    let sandbox = Sandbox::builder().start().await?;
    let inner = sandbox.clone();
    let notify = move |_: Message<Order>| {
        let sandbox = inner.clone();
        async move { Ok::<_, HandlerError>(send_mail(&sandbox, "ada@example.com").await?) }
    };
    let (service, order) = (sandbox.idempotency().build()?.sqs(notify), order("o-1"));
    for outcome in [Outcome::Failed, Outcome::Completed] {
        let delivery = sandbox.deliver(&service, [&order]).await;
        delivery.assert_all(outcome);
    }
    assert_eq!(sandbox.fake::<Mailer>().sent.lock().unwrap().len(), 2);
    assert_eq!(sandbox.fake::<Calls>().count("mail"), 2);
    Ok(())
}

/// Welcomes the customer of these orders with a handler that checks before it sends.
async fn welcome_under_every_fault(orders: &[SqsMessage]) -> Result<(), TestError> {
    async fn welcome(sandbox: Sandbox) -> Result<(), HandlerError> {
        let is_new = sandbox.fake::<Mailer>().sent.lock().unwrap().is_empty();
        if is_new {
            send_mail(&sandbox, "ada@example.com").await?;
        }
        Ok(())
    }
    let function = |sandbox: Sandbox| {
        let idempotency = sandbox.idempotency().build()?;
        let service = idempotency.sqs(move |_: Message<Order>| welcome(sandbox.clone()));
        Ok(service.key(Key::body("/order_id")?))
    };
    let welcomed_once = async |sandbox: Sandbox| {
        let mails = sandbox.fake::<Mailer>().sent.lock().unwrap().len();
        assert!(mails == 1, "{mails} mails were sent");
        Ok(())
    };
    let sandbox = Sandbox::builder().start().await?;
    let test = sandbox.every_fault().modes([Mode::ClaimFirst]);
    test.run(function, orders, welcomed_once).await?;
    Ok(())
}

#[tokio::test]
async fn the_fake_reveals_the_race_of_a_handler_that_checks_before_it_sends()
-> Result<(), TestError> {
    // The claim lets only one handler at a time run for an order, so with one order the check works.
    welcome_under_every_fault(&[order("o-1")]).await?;

    let failure = welcome_under_every_fault(&[order("o-1"), order("o-2")]).await;
    let report = failure.unwrap_err().to_string();
    assert!(report.contains("2 mails were sent"), "{report}");
    Ok(())
}

#[tokio::test]
async fn the_fake_reveals_the_lost_mail_of_a_handler_that_notes_it_before_it_sends()
-> Result<(), TestError> {
    async fn welcome(sandbox: Sandbox) -> Result<(), HandlerError> {
        let is_sent = sandbox.fake::<AtomicBool>().swap(true, Ordering::SeqCst);
        if !is_sent {
            send_mail(&sandbox, "ada@example.com").await?;
        }
        Ok(())
    }
    let function = |sandbox: Sandbox| {
        let idempotency = sandbox.idempotency().build()?;
        Ok(idempotency.sqs(move |_: Message<Order>| welcome(sandbox.clone())))
    };
    let is_welcomed = async |sandbox: Sandbox| {
        let is_lost = sandbox.fake::<Mailer>().sent.lock().unwrap().is_empty();
        assert!(!is_lost, "the mail is lost");
        Ok(())
    };
    let sandbox = Sandbox::builder().start().await?;
    let test = sandbox.every_fault().modes([Mode::ClaimFirst]);
    let failure = test.run(function, [&order("o-1")], is_welcomed).await;
    let report = failure.unwrap_err().to_string();
    assert!(report.contains("the mail is lost"), "{report}");
    Ok(())
}

#[tokio::test]
async fn a_crashed_attempt_holds_its_key_until_its_lease_ends() -> Result<(), TestError> {
    let (sandbox, order) = (shop().await?, order("o-1"));
    let service = sandbox.idempotency().build()?.sqs(ship_safely);

    sandbox.crash_before(Request::Commit);
    assert!(sandbox.deliver(&service, [&order]).await.has_crashed());
    assert_eq!(sandbox.wire().unused_faults(), 0);

    sandbox.advance(Duration::from_secs(31));
    let retry = sandbox.deliver(&service, [&order]).await;
    retry.assert_all(Outcome::Completed);

    assert_eq!(sandbox.items::<Value>("stock").await?[0]["quantity"], 4);
    Ok(())
}

#[tokio::test]
async fn the_clock_can_start_at_the_real_time() -> Result<(), TestError> {
    let before = std::time::SystemTime::now() - Duration::from_secs(1);
    let sandbox = Sandbox::builder().real_time().start().await?;
    assert!(sandbox.now() > before);
    Ok(())
}

#[tokio::test]
async fn a_stream_is_tried_with_a_limit() -> Result<(), TestError> {
    let sandbox = shop().await?;
    let function = |sandbox: Sandbox| {
        let handler = async |record: Message<Order, _>| {
            let take_one = Update::of("stock").key("sku", &record.body.sku);
            let take_one = take_one.add("quantity :change").value(":change", -1);
            Ok::<_, HandlerError>(Transaction::new().write(take_one))
        };
        let service = sandbox.idempotency().build()?.kinesis(handler);
        Ok(service
            .key_by(|order| order.order_id.clone())
            .park_permanent("parked"))
    };

    let mut stream = Stream::kinesis("orders", sandbox.clock()).shards(8);
    for id in ["o-1", "o-2"] {
        stream.put(id, &json!({ "order_id": id, "sku": "tea", "amount": 4000 }));
    }

    let test = sandbox.every_fault().max_cases(10);
    let cases = test.run_stream(function, &stream, three_are_left).await?;

    assert_eq!(cases.tried, 10);
    assert!(cases.left_out > 0);
    Ok(())
}
