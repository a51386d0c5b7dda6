//! The programs of `docs/outbox.md`.

use std::env::var;
use std::time::Duration;

use aws_config::BehaviorVersion;
use lambda_idempotency::{
    Error, HandlerError, Idempotency, IdempotencyBuilder, Key, Message, Outbox, Outcome,
    OutgoingMessage, SqsService, Transaction, Update,
};
use lambda_idempotency_testing::{Calls, Sandbox, TestError, sqs};
use lambda_runtime::run;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

#[derive(Deserialize, Serialize)]
struct Order {
    id: String,
}

async fn place(message: Message<Order>) -> Result<Transaction, HandlerError> {
    let order = &message.body;
    Ok(Transaction::new()
        .put("orders", order)
        .send("shipping", order))
}

fn shop(
    builder: IdempotencyBuilder,
    outbox: Outbox,
    shipping_url: &str,
) -> Result<SqsService<Order>, Error> {
    let outbox = outbox.queue("shipping", shipping_url);
    let idempotency = builder.consumer("shop").outbox(outbox).build()?;
    Ok(idempotency.sqs(place).key(Key::body("/id")?))
}

fn remind(order: &Order) -> Transaction {
    let reminder = OutgoingMessage::json(order)
        .attribute("type", "PaymentDue")
        .delay(Duration::from_secs(600));
    Transaction::new().send("reminders", reminder)
}

async fn pack(message: Message<Order>) -> Result<Transaction, HandlerError> {
    let count = Update::of("shipments")
        .key("id", &message.body.id)
        .add("parcels :one")
        .value(":one", 1);
    Ok(Transaction::new().write(count))
}

fn warehouse(builder: IdempotencyBuilder) -> Result<SqsService<Order>, Error> {
    Ok(builder.consumer("warehouse").build()?.sqs(pack))
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), lambda_runtime::Error> {
    lambda_runtime::tracing::init_default_subscriber();
    let aws = aws_config::load_defaults(BehaviorVersion::latest()).await;
    let builder = || IdempotencyBuilder::from_env(&aws);
    let outbox = || Outbox::from_env(&aws);
    match var("FUNCTION")?.as_str() {
        "shop" => run(shop(builder()?, outbox()?, &var("SHIPPING_URL")?)?).await,
        "warehouse" => run(warehouse(builder()?)?).await,
        "relay" => run(outbox()?.relay()).await,
        _ => Err("set FUNCTION to shop, warehouse or relay".into()),
    }
}

const URL: &str = "http://localhost/123456789012/shipping";

async fn start() -> Result<Sandbox, TestError> {
    let tables = Sandbox::builder().table("orders", ["id"]);
    tables.table("shipments", ["id"]).start().await
}

async fn one_parcel(sandbox: Sandbox) -> Result<(), TestError> {
    let shipments = sandbox.items::<Value>("shipments").await?;
    assert_eq!(shipments, [json!({ "id": "o-1", "parcels": 1 })]);
    Ok(())
}

#[tokio::test]
async fn one_parcel_leaves_wherever_the_shop_crashes() -> Result<(), TestError> {
    let sandbox = start().await?;
    let order = sqs::json(&json!({ "id": "o-1" }));
    let function = |sandbox: Sandbox| Ok(shop(sandbox.idempotency(), sandbox.outbox(), URL)?);
    let invariant = async |sandbox: Sandbox| {
        let receiver = warehouse(sandbox.idempotency())?;
        let delivered = sandbox.deliver(&receiver, &sandbox.sent_to(URL)).await;
        assert!(delivered.coming_back().is_empty());

        let shipments = sandbox.items::<Value>("shipments").await?;
        assert_eq!(shipments, [json!({ "id": "o-1", "parcels": 1 })]);
        Ok(())
    };
    let cases = sandbox
        .under_every_fault(function, [&order], invariant)
        .await?;
    assert_eq!(cases.not_sent_again, 0, "the shop needs a key");
    Ok(())
}

#[tokio::test]
async fn one_parcel_leaves_wherever_the_warehouse_crashes() -> Result<(), TestError> {
    let sandbox = start().await?;
    let sender = shop(sandbox.idempotency(), sandbox.outbox(), URL)?;
    let order = sqs::json(&json!({ "id": "o-1" }));
    let delivered = sandbox.deliver(&sender, [&order]).await;
    delivered.assert_all(Outcome::Completed);
    assert_eq!(sandbox.sent::<Value>(URL)?, [json!({ "id": "o-1" })]);

    let function = |sandbox: Sandbox| Ok(warehouse(sandbox.idempotency())?);
    let sent = sandbox.sent_to(URL);
    sandbox
        .under_every_fault(function, &sent, one_parcel)
        .await?;
    Ok(())
}

/// A fake of SNS that also notes whether the order was stored when it was published.
#[derive(Clone)]
struct Topic(Sandbox);

impl Topic {
    async fn publish(&self, order: &Order) -> Result<(), TestError> {
        let is_stored = !self.0.items::<Value>("orders").await?.is_empty();
        let name = if is_stored { "publish" } else { "too early" };
        Ok(self
            .0
            .fake::<Calls>()
            .record_and_time_out_once(name, &order.id)?)
    }
}

async fn place_and_publish(
    idempotency: Idempotency,
    topic: Topic,
    message: Message<Order>,
) -> Result<(), HandlerError> {
    let writes = Transaction::new().put("orders", &message.body);
    let key = message.downstream_key("writes");
    idempotency
        .run(key, &(), message.deadline(), |_| async { Ok(writes) })
        .await?;
    topic.publish(&message.body).await?;
    Ok(())
}

#[tokio::test]
async fn an_order_is_published_after_its_commit_and_again_after_a_failure() -> Result<(), TestError>
{
    let sandbox = Sandbox::builder().table("orders", ["id"]).start().await?;
    let (idempotency, topic) = (sandbox.idempotency().build()?, Topic(sandbox.clone()));
    let service = idempotency
        .clone()
        .sqs(move |message| place_and_publish(idempotency.clone(), topic.clone(), message));
    let order = sqs::json(&json!({ "id": "o-1" }));

    for outcome in [Outcome::Failed, Outcome::Completed, Outcome::Duplicate] {
        sandbox
            .deliver(&service, [&order])
            .await
            .assert_all(outcome);
    }
    let calls = sandbox.fake::<Calls>();
    assert_eq!((calls.count("publish"), calls.count("too early")), (2, 0));
    Ok(())
}
