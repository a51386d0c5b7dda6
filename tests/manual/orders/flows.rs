//! "Keep the old code for old messages" in `docs/changing.md`. The template's function gets an
//! inserted step, a fee and a new provider while orders arrive.

use futures_util::future::join_all;
use lambda_idempotency::{
    Handler, HandlerError, Idempotency, Key, Message, Outcome, SqsService, Transaction,
};
use lambda_idempotency_testing::{Fault, Request, Sandbox, SqsMessage, TestError, sqs};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{SHIPPING_URL, builder, confirm, give_back, orders_with, reserve};
use crate::bank::provider::{Payment, pay};
use crate::bank::{Bank, Client, Rules};
use crate::support::MINUTE;

const FEE: u64 = 30;
const STOCK: u64 = 1000;

#[derive(Deserialize)]
struct Order {
    order_id: String,
    sku: String,
    quantity: u32,
    amount: u64,
    card_token: String,
    created_in_round: u64,
    #[serde(default)]
    flow: u8,
}

impl Order {
    /// Returns the order as the template's functions take it.
    fn for_the_template(&self) -> super::Order {
        super::Order {
            order_id: self.order_id.clone(),
            sku: self.sku.clone(),
            quantity: self.quantity,
            amount: self.amount,
            card_token: self.card_token.clone(),
        }
    }
}

struct NewShop {
    idempotency: Idempotency,
    old_provider: Client,
    new_provider: lambda_idempotency_testing::Provider,
    /// Lets a test choose the path by something other than the field.
    flow: fn(&Order) -> u8,
}

impl Handler<Order> for NewShop {
    type Output = Transaction;

    async fn handle(&self, mut message: Message<Order>) -> Result<Transaction, HandlerError> {
        message.body.flow = (self.flow)(&message.body);
        match message.body.flow {
            0 => self.old_path(&message).await,
            2 => self.new_path(&message).await,
            _ => Err("unknown flow".into()),
        }
    }
}

impl NewShop {
    async fn is_reserved(&self, message: &Message<Order>) -> Result<bool, HandlerError> {
        let order = &message.body.for_the_template();
        let (id, goods) = (order.order_id.as_str(), (&order.sku, order.quantity));
        let work = |_| async { Ok(reserve(order)) };
        let done = self.idempotency.run(id, &goods, message.deadline(), work);
        Ok(done.await?.into_result() == Some(true))
    }

    async fn old_path(&self, message: &Message<Order>) -> Result<Transaction, HandlerError> {
        if !self.is_reserved(message).await? {
            return Ok(Transaction::new());
        }
        let order = &message.body;
        let charge = |key| pay(&self.old_provider, key, &order.card_token, order.amount);
        Ok(close(order, message.step("charge", charge).await?))
    }

    async fn new_path(&self, message: &Message<Order>) -> Result<Transaction, HandlerError> {
        if !self.is_reserved(message).await? {
            return Ok(Transaction::new());
        }
        let order = &message.body;
        let screen = |key| self.new_provider.call("screen", key, ());
        message.step("screen", screen).await?;
        let paid = Payment::Paid {
            charge_id: format!("new-{}", order.order_id),
            amount: order.amount + FEE,
        };
        let charge = |key| self.new_provider.call("charge", key, paid);
        Ok(close(order, message.step("charge", charge).await?))
    }
}

fn close(order: &Order, payment: Payment) -> Transaction {
    match payment {
        Payment::Paid { charge_id, .. } => confirm(&order.for_the_template(), &charge_id),
        Payment::Declined => give_back(&order.for_the_template()),
    }
}

fn new_version(sandbox: &Sandbox, flow: fn(&Order) -> u8) -> Result<SqsService<Order>, TestError> {
    let idempotency = builder(sandbox).consumer("orders").strict_steps().build()?;
    let shop = NewShop {
        idempotency: idempotency.clone(),
        old_provider: Bank::of(sandbox).client(Rules::CannotSearch),
        new_provider: sandbox.provider(),
        flow,
    };
    Ok(idempotency.sqs(shop).key(Key::body("/order_id")?))
}

async fn start() -> Result<Sandbox, TestError> {
    let tables = Sandbox::builder().table("orders", ["id"]);
    let sandbox = tables.table("stock", ["id"]).start().await?;
    let tea = json!({ "id": "tea", "quantity": STOCK });
    sandbox.seed("stock", [tea]).await?;
    Ok(sandbox)
}

/// Each order has its own amount, so that a charge shows whose it is.
fn order(number: u64, round: u64, flow: Option<u8>) -> Value {
    let mut order = json!({
        "order_id": format!("o-{number}"), "sku": "tea", "quantity": 1, "amount": 100 * (number + 1),
        "card_token": "good", "created_in_round": round,
    });
    if let Some(flow) = flow {
        order["flow"] = flow.into();
    }
    order
}

const ORDERS_PER_ROUND: u64 = 4;
const ROUNDS: u64 = 10;
/// Both versions get messages in these rounds. Before them only the old one does, and after them only
/// the new one.
const DEPLOYMENT: std::ops::Range<u64> = 1..5;
/// The first round whose orders take the new path.
const SWITCH: u64 = 5;
/// From this round on, a producer that sends the flow has gone back to the old one.
const UNDO: u64 = 9;

/// What an operator counts.
#[derive(Debug, PartialEq)]
struct Counts {
    old_charges: Vec<u64>,
    new_charges: Vec<u64>,
    parcels: usize,
    sold: u64,
    dead_letters: usize,
}

impl Counts {
    fn expected(is_new: impl Fn(u64) -> bool) -> Self {
        let orders = ROUNDS * ORDERS_PER_ROUND;
        let (new, old): (Vec<_>, Vec<_>) =
            (0..orders).partition(|number| is_new(number / ORDERS_PER_ROUND));
        Self {
            old_charges: old.iter().map(|number| 100 * (number + 1)).collect(),
            new_charges: new.iter().map(|number| 100 * (number + 1) + FEE).collect(),
            parcels: orders as usize,
            sold: orders,
            dead_letters: 0,
        }
    }

    async fn read(sandbox: &Sandbox, dead_letters: usize) -> Result<Self, TestError> {
        let mut old_charges = Bank::of(sandbox).paid_amounts();
        let mut new_charges = Vec::new();
        for payment in sandbox.provider().answers("charge") {
            if let Payment::Paid { amount, .. } = payment {
                new_charges.push(amount);
            }
        }
        old_charges.sort_unstable();
        new_charges.sort_unstable();
        let stock = sandbox.items::<Value>("stock").await?[0]["quantity"].as_u64();
        Ok(Self {
            old_charges,
            new_charges,
            parcels: sandbox.sent::<Value>(SHIPPING_URL)?.len(),
            sold: STOCK - stock.ok_or("no stock")?,
            dead_letters,
        })
    }
}

/// Makes some of the next invocations crash, with a charge in doubt or around a commit.
fn inject_crashes(sandbox: &Sandbox, random: &mut fastrand::Rng) {
    sandbox.crash_before(Request::Step);
    for _ in 0..2 {
        let requests = [Request::Claim, Request::Step, Request::Commit];
        let faults = [Fault::CrashBefore, Fault::CrashAfter, Fault::LostReply];
        let (request, fault) = random.choice(requests).zip(random.choice(faults)).unwrap();
        sandbox.fail(request, fault);
    }
}

/// Deploys the new version while orders and resends arrive. In each round, several invocations run at
/// once, and in every other round some of them crash.
async fn hand_over(
    seed: u64,
    sends_the_flow: bool,
    flow: fn(&Order) -> u8,
) -> Result<Counts, TestError> {
    let sandbox = start().await?;
    let mut random = fastrand::Rng::with_seed(seed);
    let mut sent: Vec<SqsMessage> = Vec::new();
    let mut queue: Vec<(SqsMessage, u32)> = Vec::new();
    let mut dead_letters = 0;
    for round in 0.. {
        if round < ROUNDS {
            queue.extend(
                random
                    .choice(&sent)
                    .map(|message| (message.sent_again(), 0)),
            );
            let flow = (sends_the_flow && (SWITCH..UNDO).contains(&round)).then_some(2);
            for number in round * ORDERS_PER_ROUND..(round + 1) * ORDERS_PER_ROUND {
                let message = sqs::json(&order(number, round, flow));
                sent.push(message.clone());
                queue.push((message, 0));
            }
        } else if queue.is_empty() {
            break;
        }
        if round % 2 == 0 {
            inject_crashes(&sandbox, &mut random);
        }
        random.shuffle(&mut queue);
        let invocations = queue.chunks(2).map(|batch| {
            let is_old = round < DEPLOYMENT.start || (DEPLOYMENT.contains(&round) && random.bool());
            let (sandbox, batch) = (&sandbox, batch.iter().map(|(message, _)| message));
            async move {
                Ok::<_, TestError>(if is_old {
                    let old = orders_with(sandbox, Rules::CannotSearch)?;
                    sandbox.deliver(&old, batch).await
                } else {
                    sandbox.deliver(&new_version(sandbox, flow)?, batch).await
                })
            }
        });
        let mut failed = Vec::new();
        for delivered in join_all(invocations).await {
            failed.extend(delivered?.coming_back().into_iter().map(str::to_owned));
        }
        queue.retain_mut(|(message, receives)| {
            *receives += 1;
            failed.iter().any(|id| id == message.id())
        });
        dead_letters += queue.extract_if(.., |(_, receives)| *receives == 5).count();
        sandbox.wire().heal();
        sandbox.advance(3 * MINUTE);
    }
    sandbox.relay().await?;
    Counts::read(&sandbox, dead_letters).await
}

async fn assert_hand_overs_are_right(seeds: std::ops::Range<u64>) -> Result<(), TestError> {
    for seed in seeds {
        let by_field = hand_over(seed, true, |order| order.flow).await?;
        let expected = Counts::expected(|round| (SWITCH..UNDO).contains(&round));
        assert_eq!(by_field, expected, "seed {seed}");

        let flow = |order: &Order| {
            if order.created_in_round < SWITCH {
                0
            } else {
                2
            }
        };
        let by_time = hand_over(seed, false, flow).await?;
        assert_eq!(
            by_time,
            Counts::expected(|round| round >= SWITCH),
            "seed {seed}"
        );
    }
    Ok(())
}

#[tokio::test]
async fn each_order_is_charged_once_with_the_amount_of_its_flow() -> Result<(), TestError> {
    assert_hand_overs_are_right(0..1).await
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn each_order_is_charged_once_in_more_hand_overs() -> Result<(), TestError> {
    assert_hand_overs_are_right(1..6).await
}

/// Returns an order whose charge at the old provider is in doubt.
async fn in_doubt(sandbox: &Sandbox) -> Result<SqsMessage, TestError> {
    let message = sqs::json(&order(0, 0, None));
    sandbox.crash_before(Request::Step);
    let old = orders_with(sandbox, Rules::CannotSearch)?;
    assert!(sandbox.deliver(&old, [&message]).await.has_crashed());
    assert_eq!(Bank::of(sandbox).paid_amounts(), [100]);
    sandbox.advance(3 * MINUTE);
    Ok(message)
}

#[tokio::test]
async fn an_old_message_is_stuck_on_the_new_path_and_fails_on_an_error() -> Result<(), TestError> {
    let new_path: fn(&Order) -> u8 = |_| 2;
    for (flow, cause) in [(new_path, "step"), (|_| 1, "unknown flow")] {
        let sandbox = start().await?;
        let message = in_doubt(&sandbox).await?;
        let delivered = sandbox
            .deliver(&new_version(&sandbox, flow)?, [&message])
            .await;
        delivered.assert_all(Outcome::Failed);
        let error = delivered
            .reports()
            .last()
            .and_then(|last| last.error.clone());
        let error = error.unwrap_or_default();
        assert!(error.contains(cause), "{error}");
    }
    Ok(())
}

#[tokio::test]
async fn a_finished_old_message_is_a_duplicate_once_the_old_path_is_an_error()
-> Result<(), TestError> {
    let sandbox = start().await?;
    let message = in_doubt(&sandbox).await?;
    let with_both = new_version(&sandbox, |order| order.flow)?;
    let delivered = sandbox.deliver(&with_both, [&message]).await;
    delivered.assert_all(Outcome::Completed);
    let without_old_path = new_version(&sandbox, |_| 1)?;
    let resent = sandbox
        .deliver(&without_old_path, [&message.sent_again()])
        .await;
    resent.assert_all(Outcome::Duplicate);
    Ok(())
}

/// The page forbids this rollback. The old version does not read the flow.
#[tokio::test]
async fn a_version_without_the_new_path_charges_a_new_order_without_its_fee()
-> Result<(), TestError> {
    let sandbox = start().await?;
    let old = orders_with(&sandbox, Rules::CannotSearch)?;
    let message = sqs::json(&order(0, 0, Some(2)));
    let delivered = sandbox.deliver(&old, [&message]).await;
    delivered.assert_all(Outcome::Completed);
    assert_eq!(Bank::of(&sandbox).paid_amounts(), [100]);
    Ok(())
}
