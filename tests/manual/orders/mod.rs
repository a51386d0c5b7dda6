//! The programs of `docs/reserve.md`: a copy of the first function of `templates/orders`, and what
//! that project's README adds for its dead letters.

mod beside_others;
mod flows;
mod payload;
mod payments;

use std::time::Duration;

use lambda_idempotency::{
    Error, Handler, HandlerError, Idempotency, IdempotencyBuilder, Key, Message, Outcome,
    SqsService, Transaction, Update,
};
use lambda_idempotency_testing::{Mode, Queue, Sandbox, SqsMessage, TestError, sqs};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::bank::provider::{Answer, Charge, Payment, Provider, pay};
use crate::bank::{Bank, Client, Fate, Rules};
use crate::support::DAY;

// ---- From src/orders.rs

#[derive(Deserialize)]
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
        // If the handler runs again, `run` returns its first answer. Its payload has only what the
        // reservation depends on, so that `Order` can get new fields. Keep the key and the payload
        // once you have deployed, or an unfinished order would not find its reservation.
        let (id, deadline) = (order.order_id.as_str(), message.deadline());
        let work = |_| async { Ok(reserve(order)) };
        let goods = (&order.sku, order.quantity);
        let done = self.idempotency.run(id, &goods, deadline, work).await?;
        let is_reserved = done.into_result().ok_or("the reservation has no result")?;
        if !is_reserved {
            return Ok(Transaction::new());
        }

        // The step saves the provider's answer. After an error the card may be charged, so the
        // stock stays reserved, and the next delivery asks again with the same key.
        let charge = |key| pay(&self.provider, key, &order.card_token, order.amount);
        let step = message.step("charge", charge);
        Ok(match step.repeat_within(P::REPEAT_WITHIN).await? {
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
    Ok(idempotency.sqs(shop).key(Key::body("/order_id")?))
}

// ---- The page's addition

pub trait Cancel: Send + Sync + 'static {
    /// Returns the charge that has this key as its reference, whatever its status. Returns `None`
    /// only if there is no such charge, and no request that was already sent can still make one.
    fn cancel(&self, key: &str) -> impl Future<Output = Answer<Option<Charge>>> + Send;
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
        let goods = (&order.sku, order.quantity);
        let done = self.idempotency.run(id, &goods, deadline, work).await?;
        let is_reserved = done.into_result().ok_or("the reservation has no result")?;
        if !is_reserved {
            return Ok(Transaction::new());
        }

        let cancel = async |key: String| match self.provider.cancel(&key).await? {
            Some(charge) => charge.into_payment(order.amount),
            None => Ok(Payment::Declined),
        };
        // `cancel` charges nothing, so it may be repeated at any time.
        let step = message.step("charge", cancel);
        Ok(match step.repeat_within(Duration::MAX).await? {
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
    Ok(idempotency.sqs(give_up).key(Key::body("/order_id")?))
}

// ---- Tests

const SHIPPING_URL: &str = "http://localhost/123456789012/shipping";

fn table(name: &str) -> String {
    name.to_owned()
}

/// The bank can't be told to reject a key, so this only searches.
impl Cancel for Client {
    async fn cancel(&self, key: &str) -> Answer<Option<Charge>> {
        self.find(key).await
    }
}

fn builder(sandbox: &Sandbox) -> IdempotencyBuilder {
    let outbox = sandbox.outbox().queue("shipping", SHIPPING_URL);
    sandbox.idempotency().outbox(outbox)
}

fn orders_with(sandbox: &Sandbox, rules: Rules) -> Result<SqsService<Order>, Error> {
    let client = Bank::of(sandbox).client(rules);
    match rules {
        Rules::CannotSearch | Rules::OnlySendsTheKey => {
            orders_service(builder(sandbox), WithWindow::<23>(client))
        }
        _ => orders_service(builder(sandbox), client),
    }
}

/// A client whose charge may be repeated only for so many hours.
struct WithWindow<const HOURS: u64>(Client);

impl<const HOURS: u64> Provider for WithWindow<HOURS> {
    const REPEAT_WITHIN: Duration = Duration::from_hours(HOURS);

    async fn find(&self, reference: &str) -> Answer<Option<Charge>> {
        self.0.find(reference).await
    }

    async fn charge(&self, key: &str, card: &str, amount: u64) -> Answer<Charge> {
        Provider::charge(&self.0, key, card, amount).await
    }
}

/// Returns the template's function, whose first charge times out.
fn orders(sandbox: Sandbox) -> Result<SqsService<Order>, TestError> {
    Bank::of(&sandbox).begin_with(&[Fate::LosesItsAnswer]);
    Ok(orders_with(&sandbox, Rules::All)?)
}

fn give_up(sandbox: Sandbox) -> Result<SqsService<Order>, TestError> {
    let client = Bank::of(&sandbox).client(Rules::All);
    Ok(give_up_service(builder(&sandbox), client)?)
}

/// Starts a shop that has five packets of tea.
async fn start() -> Result<Sandbox, TestError> {
    let tables = Sandbox::builder()
        .table("orders", ["id"])
        .table("stock", ["id"]);
    let sandbox = tables.real_time().start().await?;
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

#[derive(Clone, Debug, PartialEq)]
struct State {
    /// The status of the first order.
    status: String,
    left: u64,
    charges: usize,
    parcels: usize,
}

impl State {
    /// Returns a state in which each charge has a parcel if the order is confirmed.
    fn new(status: &str, left: u64, charges: usize) -> Self {
        Self {
            status: status.to_owned(),
            left,
            charges,
            parcels: if status == "confirmed" { charges } else { 0 },
        }
    }

    async fn of(sandbox: &Sandbox) -> Result<Self, TestError> {
        let orders = sandbox.items::<Value>("orders").await?;
        let stock = sandbox.items::<Value>("stock").await?;
        Ok(Self {
            status: orders[0]["status"].as_str().unwrap().to_owned(),
            left: stock[0]["quantity"].as_u64().unwrap(),
            charges: Bank::of(sandbox).paid_ids().len(),
            parcels: sandbox.sent::<Value>(SHIPPING_URL)?.len(),
        })
    }
}

async fn expect(
    sandbox: Sandbox,
    status: &str,
    left: u64,
    charges: usize,
) -> Result<(), TestError> {
    assert_eq!(
        State::of(&sandbox).await?,
        State::new(status, left, charges)
    );
    Ok(())
}

#[test]
fn the_copy_is_the_code_of_the_template() {
    let read = |path: &str| {
        std::fs::read_to_string(format!("{}/{path}", env!("CARGO_MANIFEST_DIR"))).unwrap()
    };
    let copy = read("tests/manual/orders/mod.rs");
    for part in copy.split("\n// ---- From ").skip(1) {
        let (file, code) = part.split_once('\n').unwrap();
        let code = code.split("\n// ---- ").next().unwrap();
        let template = read(&format!("templates/orders/{file}"));
        assert!(template.contains(code.trim()), "{file} has changed");
    }
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn stock_and_money_agree_under_every_fault() -> Result<(), TestError> {
    for (order, status, left, charges) in [
        (order("o-1", 2, "good"), "confirmed", 3, 1),
        (order("o-1", 2, "expired"), "declined", 5, 0),
        (order("o-1", 6, "good"), "sold out", 5, 0),
    ] {
        let invariant = |sandbox| expect(sandbox, status, left, charges);
        let faults = start().await?.every_fault().modes([Mode::ClaimFirst]);
        faults.run(orders, [&order], invariant).await?;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn of_two_buyers_only_one_gets_the_last_packets() -> Result<(), TestError> {
    let both = [order("o-1", 5, "good"), order("o-2", 5, "good")];
    let one_is_charged = async |sandbox: Sandbox| {
        assert_eq!(sandbox.items::<Value>("stock").await?[0]["quantity"], 0);
        assert_eq!(Bank::of(&sandbox).paid_amounts(), [900]);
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
    let (sandbox, order) = (start().await?, order("o-1", 2, "good"));
    let function = orders(sandbox.clone())?;
    let mut queue = Queue::new().max_receive_count(1);
    queue.send([&order]);
    queue.drain(&sandbox, &function).await;
    assert_eq!(queue.dead_letters().len(), 1);
    expect(sandbox.clone(), "reserved", 3, 1).await?;

    // A new message with the same body does as well as the dead letter itself.
    sandbox.advance(3 * DAY);
    for outcome in [Outcome::Completed, Outcome::Duplicate] {
        let delivered = sandbox.deliver(&function, [&order.sent_again()]).await;
        delivered.assert_all(outcome);
    }
    expect(sandbox, "confirmed", 3, 1).await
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
