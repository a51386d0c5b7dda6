//! The programs of `docs/outbox.md`.

use std::env::var;
use std::sync::Arc;
use std::time::Duration;

use aws_config::BehaviorVersion;
use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::{
    Error, Handler, HandlerError, Idempotency, IdempotencyBuilder, Key, Message, Outbox, Outcome,
    OutgoingMessage, Snapshot, SqsService, Transaction, Update,
};
use lambda_idempotency_testing::{Calls, Queue, Request, Sandbox, SqsMessage, TestError, sqs};
use lambda_runtime::run;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::support::{DAY, MINUTE, number, text};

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
    sandbox
        .under_every_fault(function, [&order], invariant)
        .await?;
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

#[tokio::test]
async fn a_copy_on_day_55_is_a_duplicate() -> Result<(), TestError> {
    let sandbox = Sandbox::builder()
        .table("shipments", ["id"])
        .start()
        .await?;
    let receiver = warehouse(sandbox.idempotency())?;
    let order = sqs::json(&json!({ "id": "o-1" }));
    for outcome in [Outcome::Completed, Outcome::Duplicate] {
        sandbox
            .deliver(&receiver, [&order])
            .await
            .assert_all(outcome);
        sandbox.advance(55 * DAY);
    }
    assert_eq!(sandbox.items::<Value>("shipments").await?[0]["parcels"], 1);
    Ok(())
}

#[tokio::test]
async fn a_held_row_sends_the_messages_that_an_operator_leaves_in_it() -> Result<(), TestError> {
    let sandbox = start().await?;
    let outbox = sandbox.outbox().queue("shipping", URL);
    let idempotency = sandbox.idempotency().outbox(outbox).build()?;
    let service = idempotency.sqs(async |_: Message<Value>| {
        Ok(Transaction::new()
            .send("shipping", "processed")
            .send("shipping", "missing"))
    });
    sandbox.crash_after(Request::Commit);
    let delivered = sandbox.deliver(&service, [&sqs::json(&1)]).await;
    assert!(delivered.has_crashed());

    sandbox.advance(14 * DAY + 2 * MINUTE);
    let sweep = async || sandbox.outbox().sweep(sandbox.now() + MINUTE).await;
    let error = sweep().await.unwrap_err().to_string();
    let row = sandbox
        .items::<Value>(Sandbox::OUTBOX_TABLE)
        .await?
        .remove(0);
    let id = row["id"].as_str().unwrap();
    assert!(
        error.contains(&format!("are held, such as {id:?}")),
        "{error}"
    );
    assert!(sandbox.sent_to(URL).is_empty());

    let update = sandbox.client().update_item();
    update
        .table_name(Sandbox::OUTBOX_TABLE)
        .key("id", text(id))
        .update_expression("REMOVE messages.#processed SET due = :now")
        .expression_attribute_names("#processed", "00")
        .expression_attribute_values(":now", number(sandbox.clock().millis()))
        .send()
        .await?;
    sandbox.advance(MINUTE);
    assert_eq!(sweep().await?, 1);
    assert_eq!(sandbox.sent::<String>(URL)?, ["missing"]);
    Ok(())
}

/// A client of a fake service, whose first call for each status goes wrong.
enum Topic {
    /// The first call times out.
    Sns(Arc<Calls>),
    /// The first call succeeds with a failed entry.
    EventBridge {
        calls: Arc<Calls>,
        checks_entries: bool,
    },
}

impl Topic {
    async fn publish(&self, id: &str, status: &str) -> std::io::Result<()> {
        match self {
            Self::Sns(calls) => calls.record_and_time_out_once(status, id),
            Self::EventBridge {
                calls,
                checks_entries,
            } => {
                let failed_entry_count = put_events(calls, id, status);
                if *checks_entries && failed_entry_count != 0 {
                    return Err(std::io::Error::other("the event was not accepted"));
                }
                Ok(())
            }
        }
    }
}

fn put_events(calls: &Calls, id: &str, status: &str) -> usize {
    let is_throttled = calls.count("throttled") == 0;
    calls.record(if is_throttled { "throttled" } else { status }, id);
    usize::from(is_throttled)
}

#[derive(Deserialize, Serialize)]
struct Payment {
    id: String,
    account: String,
    amount: u64,
}

#[derive(Deserialize, Serialize)]
struct Account {
    balance: u64,
}

struct Bank {
    idempotency: Idempotency,
    client: Client,
    topic: Topic,
}

impl Handler<Payment> for Bank {
    type Output = ();

    async fn handle(&self, message: Message<Payment>) -> Result<(), HandlerError> {
        let payment = &message.body;
        let withdraw = async |_| {
            let get = self.client.get_item().table_name("accounts");
            let get = get.key("id", AttributeValue::S(payment.account.clone()));
            let (account, snapshot) = Snapshot::<Account>::read(get).await?;
            let balance = account.map_or(0, |account| account.balance);
            let Some(balance) = balance.checked_sub(payment.amount) else {
                return Ok(Transaction::new().returning("declined".to_owned()));
            };
            let save = Transaction::new().write(snapshot.save(&Account { balance }));
            Ok(save.returning("paid".to_owned()))
        };
        let (key, deadline) = (message.downstream_key("writes"), message.deadline());
        let done = self
            .idempotency
            .run(key, payment, deadline, withdraw)
            .await?;
        let status = done.into_result().ok_or("the withdrawal has no result")?;
        self.topic.publish(&payment.id, &status).await?;
        Ok(())
    }
}

async fn start_bank(
    topic: impl FnOnce(Arc<Calls>) -> Topic,
) -> Result<(Sandbox, SqsService<Payment>, SqsMessage), TestError> {
    let sandbox = Sandbox::builder().table("accounts", ["id"]).start().await?;
    sandbox
        .seed("accounts", [json!({ "id": "a-1", "balance": 50 })])
        .await?;
    let idempotency = sandbox.idempotency().build()?;
    let bank = Bank {
        idempotency: idempotency.clone(),
        client: sandbox.client(),
        topic: topic(sandbox.fake()),
    };
    let service = idempotency.sqs(bank).key(Key::body("/id")?);
    let payment = sqs::json(&json!({ "id": "p-1", "account": "a-1", "amount": 40 }));
    Ok((sandbox, service, payment))
}

#[tokio::test]
async fn an_event_is_lost_unless_the_client_checks_its_entry() -> Result<(), TestError> {
    for (checks_entries, receives, events) in [(false, 1, 0), (true, 2, 1)] {
        let topic = |calls| Topic::EventBridge {
            calls,
            checks_entries,
        };
        let (sandbox, service, payment) = start_bank(topic).await?;
        let mut queue = Queue::new();
        queue.send([&payment]);
        assert_eq!(queue.drain(&sandbox, &service).await.len(), receives);
        assert_eq!(sandbox.items::<Account>("accounts").await?[0].balance, 10);
        assert_eq!(sandbox.fake::<Calls>().count("paid"), events);
    }
    Ok(())
}

#[tokio::test]
async fn a_redriven_payment_publishes_its_first_answer() -> Result<(), TestError> {
    let (sandbox, service, payment) = start_bank(Topic::Sns).await?;
    for outcome in [Outcome::Failed, Outcome::Completed, Outcome::Duplicate] {
        sandbox
            .deliver(&service, [&payment.sent_again()])
            .await
            .assert_all(outcome);
        assert_eq!(sandbox.items::<Account>("accounts").await?[0].balance, 10);
    }
    let calls = sandbox.fake::<Calls>();
    assert_eq!((calls.count("paid"), calls.count("declined")), (2, 0));
    Ok(())
}

#[tokio::test]
async fn a_correction_does_not_publish_the_answer_of_the_first_payment() -> Result<(), TestError> {
    let (sandbox, service, payment) = start_bank(Topic::Sns).await?;
    let first = sandbox.deliver(&service, [&payment]).await;
    first.assert_all(Outcome::Failed);
    let correction = sqs::json(&json!({ "id": "p-1", "account": "a-1", "amount": 600 }));
    let second = sandbox.deliver(&service, [&correction]).await;
    second.assert_all(Outcome::Failed);
    let error = second.reports()[0].error.as_deref().unwrap_or_default();
    assert!(error.contains("a different payload"), "{error}");
    assert_eq!(sandbox.fake::<Calls>().count("paid"), 1);
    Ok(())
}
