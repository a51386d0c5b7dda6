//! The programs of `docs/orders.md`: a copy of the first function of `templates/orders`, and what
//! that project's README adds for its dead letters.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use lambda_idempotency::{
    Error, Handler, HandlerError, Idempotency, IdempotencyBuilder, Key, Message, Outcome,
    SqsService, Transaction, Update,
};
use lambda_idempotency_testing::{Mode, Queue, Sandbox, SqsMessage, TestError, sqs};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

// ---- From src/orders.rs

#[derive(Deserialize, Serialize)]
pub struct Order {
    order_id: String,
    sku: String,
    quantity: u32,
    /// In cents. For a decimal type, see `lambda_idempotency::number`.
    amount: u64,
    card_token: String,
}

pub struct Shop<P> {
    pub idempotency: Idempotency,
    pub provider: P,
}

impl<P: Provider> Handler<Order> for Shop<P> {
    type Output = Transaction;

    async fn handle(&self, message: Message<Order>) -> Result<Transaction, HandlerError> {
        let order = &message.body;

        // `run` commits the reservation now, so that no one pays for an item that is sold out.
        // If the handler runs again, `run` returns its first answer. Keep its key once you have
        // deployed, or an unfinished order would not find its reservation.
        let (id, deadline) = (order.order_id.as_str(), message.deadline());
        let work = |_| async { Ok(reserve(order)) };
        let done = self.idempotency.run(id, order, deadline, work).await?;
        let is_reserved = done.into_result().ok_or("the reservation has no result")?;
        if !is_reserved {
            return Ok(Transaction::new());
        }

        // The step saves the provider's answer. After an error the card may be charged, so the
        // stock stays reserved, and the next delivery asks again with the same key.
        let charge = |key| self.provider.charge(key, &order.card_token, order.amount);
        Ok(match message.step("charge", charge).await? {
            Payment::Paid { charge_id, .. } => confirm(order, &charge_id),
            Payment::Declined => give_back(order),
        })
    }
}

/// Takes the stock and returns `true`, or saves the order as sold out and returns `false`.
fn reserve(order: &Order) -> Transaction<bool> {
    let take = stock(order).set("quantity = quantity - :n");
    let sold_out = Transaction::new().write(open(order, "sold out"));
    Transaction::new()
        .write(take.when("quantity >= :n"))
        .write(open(order, "reserved"))
        .returning(true)
        .or_else(sold_out.returning(false))
}

/// Confirms the order, and tells the warehouse. The message leaves only if the write is committed.
fn confirm(order: &Order, charge_id: &str) -> Transaction {
    let parcel = Parcel {
        order_id: order.order_id.clone(),
        sku: order.sku.clone(),
        quantity: order.quantity,
    };
    let confirmed = close(order, "confirmed").set("charge_id = :id");
    Transaction::new()
        .write(confirmed.value(":id", charge_id))
        .send("shipping", parcel)
}

fn give_back(order: &Order) -> Transaction {
    Transaction::new()
        .write(close(order, "declined"))
        .write(stock(order).set("quantity = quantity + :n"))
}

fn open(order: &Order, status: &str) -> Update {
    set_status(order, status).when("attribute_not_exists(id)")
}

fn close(order: &Order, status: &str) -> Update {
    set_status(order, status)
        .when("status = :reserved")
        .value(":reserved", "reserved")
}

fn set_status(order: &Order, status: &str) -> Update {
    Update::of(table("orders"))
        .key("id", &order.order_id)
        .set("status = :status")
        .value(":status", status)
}

fn stock(order: &Order) -> Update {
    Update::of(table("stock"))
        .key("id", &order.sku)
        .value(":n", order.quantity)
}

// ---- From src/provider.rs

/// A final answer of the provider.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub enum Payment {
    Paid { charge_id: String, amount: u64 },
    Declined,
}

/// A timeout or a server error is an `Err`, and never `Declined`, because the card may be charged.
pub type Answer = Result<Payment, HandlerError>;

pub trait Provider: Send + Sync + 'static {
    /// Charges a card. Calls with the same key are one charge.
    fn charge(&self, key: String, card: &str, amount: u64) -> impl Future<Output = Answer> + Send;
}

// ---- From src/warehouse.rs

/// The message that the first function sends for a confirmed order.
#[derive(Deserialize, Serialize)]
pub struct Parcel {
    pub order_id: String,
    pub sku: String,
    pub quantity: u32,
}

// ---- From src/main.rs

/// Sets up the first function. Two messages with the same `order_id` are the same order.
fn orders_service(
    builder: IdempotencyBuilder,
    provider: impl Provider,
) -> Result<SqsService<Order>, Error> {
    let idempotency = builder.consumer("orders").strict_steps().build()?;
    let shop = Shop {
        idempotency: idempotency.clone(),
        provider,
    };
    let service = idempotency.sqs(shop).key(Key::body("/order_id")?);
    // A different order under a used id fails. If your producer's retries differ in a field such as
    // a timestamp, use `fingerprint_at` instead, and name the fields that count.
    Ok(service.fingerprint_body())
}

// ---- The page's addition

pub trait Cancel: Send + Sync + 'static {
    /// Returns the result of the charge with this key. If there is no such charge, makes the
    /// provider reject the key from now on, and returns `Declined`.
    fn cancel(&self, key: String) -> impl Future<Output = Answer> + Send;
}

pub struct GiveUp<P> {
    pub idempotency: Idempotency,
    pub provider: P,
}

impl<P: Cancel> Handler<Order> for GiveUp<P> {
    type Output = Transaction;

    async fn handle(&self, message: Message<Order>) -> Result<Transaction, HandlerError> {
        let order = &message.body;

        let (id, deadline) = (order.order_id.as_str(), message.deadline());
        let canceled = Transaction::new().write(open(order, "canceled"));
        let work = |_| async { Ok(canceled.returning(false)) };
        let done = self.idempotency.run(id, order, deadline, work).await?;
        let is_reserved = done.into_result().ok_or("the reservation has no result")?;
        if !is_reserved {
            return Ok(Transaction::new());
        }

        let cancel = |key| self.provider.cancel(key);
        Ok(match message.step("charge", cancel).await? {
            Payment::Paid { charge_id, .. } => confirm(order, &charge_id),
            Payment::Declined => Transaction::new()
                .write(close(order, "canceled"))
                .write(stock(order).set("quantity = quantity + :n")),
        })
    }
}

fn give_up_service(
    builder: IdempotencyBuilder,
    provider: impl Cancel,
) -> Result<SqsService<Order>, Error> {
    let idempotency = builder.consumer("orders").strict_steps().build()?;
    let give_up = GiveUp {
        idempotency: idempotency.clone(),
        provider,
    };
    let service = idempotency.sqs(give_up).key(Key::body("/order_id")?);
    Ok(service.fingerprint_body())
}

// ---- Tests

const SHIPPING_URL: &str = "http://localhost/123456789012/shipping";

fn table(name: &str) -> String {
    name.to_owned()
}

/// A provider that keeps one answer per key. It charges a good card, and then times out once.
#[derive(Default)]
struct Bank(Mutex<HashMap<String, Payment>>);

impl Provider for Arc<Bank> {
    async fn charge(&self, key: String, card: &str, amount: u64) -> Answer {
        let mut answers = self.0.lock().unwrap();
        match (answers.get(&key), card) {
            (Some(answer), _) => Ok(answer.clone()),
            (None, "unreachable") => Err("no connection".into()),
            (None, "expired") => Ok(answers.entry(key).or_insert(Payment::Declined).clone()),
            (None, _) => {
                let charge_id = "ch-1".to_owned();
                answers.insert(key, Payment::Paid { charge_id, amount });
                Err("timed out".into())
            }
        }
    }
}

impl Cancel for Arc<Bank> {
    async fn cancel(&self, key: String) -> Answer {
        let mut answers = self.0.lock().unwrap();
        Ok(answers.entry(key).or_insert(Payment::Declined).clone())
    }
}

type Function = fn(Sandbox) -> Result<SqsService<Order>, TestError>;

fn builder(sandbox: &Sandbox) -> IdempotencyBuilder {
    let outbox = sandbox.outbox().queue("shipping", SHIPPING_URL);
    sandbox.idempotency().outbox(outbox)
}

fn orders(sandbox: Sandbox) -> Result<SqsService<Order>, TestError> {
    Ok(orders_service(builder(&sandbox), sandbox.fake::<Bank>())?)
}

fn give_up(sandbox: Sandbox) -> Result<SqsService<Order>, TestError> {
    Ok(give_up_service(builder(&sandbox), sandbox.fake::<Bank>())?)
}

/// Starts a shop that has five packets of tea.
async fn start() -> Result<Sandbox, TestError> {
    let tables = Sandbox::builder()
        .table("orders", ["id"])
        .table("stock", ["id"]);
    let sandbox = tables.start().await?;
    sandbox
        .seed("stock", [json!({ "id": "tea", "quantity": 5 })])
        .await?;
    Ok(sandbox)
}

fn order(id: &str, quantity: u32, card: &str) -> SqsMessage {
    sqs::json(&json!({
        "order_id": id, "sku": "tea", "quantity": quantity, "amount": 900, "card_token": card,
    }))
}

async fn expect(
    sandbox: Sandbox,
    status: &str,
    left: u32,
    charges: usize,
) -> Result<(), TestError> {
    assert_eq!(sandbox.items::<Value>("orders").await?[0]["status"], status);
    assert_eq!(sandbox.items::<Value>("stock").await?[0]["quantity"], left);
    let answers = sandbox.fake::<Bank>().0.lock().unwrap().clone();
    let paid = answers
        .values()
        .filter(|answer| matches!(answer, Payment::Paid { .. }));
    assert_eq!(paid.count(), charges, "charges");
    let parcels = sandbox.sent::<Value>(SHIPPING_URL)?.len();
    assert_eq!(parcels, if status == "confirmed" { charges } else { 0 });
    Ok(())
}

#[test]
fn the_copy_is_the_code_of_the_template() {
    let read = |path: &str| {
        std::fs::read_to_string(format!("{}/{path}", env!("CARGO_MANIFEST_DIR"))).unwrap()
    };
    let copy = read("tests/manual/orders.rs");
    for part in copy.split("\n// ---- From ").skip(1) {
        let (file, code) = part.split_once('\n').unwrap();
        let code = code.split("\n// ---- ").next().unwrap();
        let template = read(&format!("templates/orders/{file}"));
        assert!(template.contains(code.trim()), "{file} has changed");
    }
}

#[tokio::test]
#[ignore = "long: `.ci/run sizes` runs it"]
async fn stock_and_money_agree_under_every_fault() -> Result<(), TestError> {
    for (order, status, left, charges) in [
        (order("o-1", 2, "good"), "confirmed", 3, 1),
        (order("o-1", 2, "expired"), "declined", 5, 0),
        (order("o-1", 6, "good"), "sold out", 5, 0),
    ] {
        let invariant = |sandbox| expect(sandbox, status, left, charges);
        let faults = start().await?.every_fault().modes([Mode::ClaimFirst]);
        let cases = faults.run(orders, [&order], invariant).await?;
        assert!(cases.gaps().is_empty(), "{cases}");
    }
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run sizes` runs it"]
async fn of_two_buyers_only_one_gets_the_last_packets() -> Result<(), TestError> {
    let both = [order("o-1", 5, "good"), order("o-2", 5, "good")];
    let one_is_charged = async |sandbox: Sandbox| {
        assert_eq!(sandbox.items::<Value>("stock").await?[0]["quantity"], 0);
        assert_eq!(sandbox.fake::<Bank>().0.lock().unwrap().len(), 1, "charges");
        Ok(())
    };
    let faults = start().await?.every_fault().modes([Mode::ClaimFirst]);
    faults.run(orders, &both, one_is_charged).await?;
    Ok(())
}

#[tokio::test]
async fn two_orders_on_one_card_are_both_paid() -> Result<(), TestError> {
    let (sandbox, mut queue) = (start().await?, Queue::new());
    queue.send([&order("o-1", 2, "good"), &order("o-2", 2, "good")]);
    queue.drain(&sandbox, &orders(sandbox.clone())?).await;
    expect(sandbox, "confirmed", 1, 2).await
}

#[tokio::test]
async fn a_dead_letter_keeps_its_stock_until_the_provider_answers() -> Result<(), TestError> {
    for (card, then, status, left, charges) in [
        ("good", orders as Function, "confirmed", 3, 1), // a redrive
        ("good", give_up, "confirmed", 3, 1),
        ("unreachable", give_up, "canceled", 5, 0),
    ] {
        let sandbox = start().await?;
        let (first, then) = (orders(sandbox.clone())?, then(sandbox.clone())?);
        let order = order("o-1", 2, card);
        let mut queue = Queue::new().max_receive_count(1);
        queue.send([&order]);
        queue.drain(&sandbox, &first).await;
        expect(sandbox.clone(), "reserved", 3, charges).await?;

        // A new message with the same body does as well as the dead letter itself.
        let delivered = sandbox.deliver(&then, [&order.sent_again()]).await;
        delivered.assert_all(Outcome::Completed);
        let delivered = sandbox.deliver(&first, [&order.sent_again()]).await;
        delivered.assert_all(Outcome::Duplicate);
        expect(sandbox, status, left, charges).await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_dead_letter_without_a_reservation_takes_no_stock() -> Result<(), TestError> {
    let untouched = async |sandbox: Sandbox| {
        assert_eq!(sandbox.items::<Value>("stock").await?[0]["quantity"], 5);
        Ok(())
    };
    let faults = start().await?.every_fault().modes([Mode::ClaimFirst]);
    let faults = faults.after_each_delivery(untouched);
    let invariant = |sandbox| expect(sandbox, "canceled", 5, 0);
    faults
        .run(give_up, [&order("o-1", 5, "good")], invariant)
        .await?;
    Ok(())
}
