//! The programs of `docs/steps.md`.

mod key_forms;
mod lookups;
mod pending;
mod personal_data;
mod random_ids;
mod refunds;
mod stuck;
mod unfinished;
mod window;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use lambda_idempotency::{
    Error, Handler, HandlerError, IdempotencyBuilder, Key, Message, Outcome, SqsService,
    Transaction,
};
use lambda_idempotency_testing::{Request, Sandbox, SqsMessage, TestError, sqs};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use crate::bank::provider::Payment;
use crate::bank::{self, Rules};

/// The page calls the client `Bank`.
type Bank = bank::Client;

#[derive(Deserialize)]
struct Order {
    order_id: String,
    amount: u64,
}

#[derive(Deserialize)]
struct Share {
    seller_id: String,
    amount: u64,
}

async fn pay(bank: Bank, message: Message<Order>) -> Result<Transaction, HandlerError> {
    let order = &message.body;

    let charge = |key| bank.charge(order.amount, key);
    let charge_id = message.step("charge", charge).await?;

    let item = json!({ "id": order.order_id, "charge_id": charge_id });
    Ok(Transaction::new().put("orders", item))
}

fn service(builder: IdempotencyBuilder, bank: Bank) -> Result<SqsService<Order>, Error> {
    let idempotency = builder.consumer("orders").strict_steps().build()?;
    let handler = move |message| pay(bank.clone(), message);
    Ok(idempotency.sqs(handler).key(Key::body("/order_id")?))
}

async fn pay_or_decline(bank: Bank, message: Message<Order>) -> Result<Transaction, HandlerError> {
    let order = &message.body;
    let charge = |key| bank.try_charge(order.amount, key);
    let status = match message.step("charge", charge).await? {
        Payment::Paid { .. } => "paid",
        Payment::Declined => "declined",
    };
    let item = json!({ "id": order.order_id, "status": status });
    Ok(Transaction::new().put("orders", item))
}

async fn pay_in_time(bank: Bank, message: Message<Order>) -> Result<Transaction, HandlerError> {
    let order = &message.body;
    let charge = |key| async {
        let request = bank.charge(order.amount, key);
        let charge_id = tokio::time::timeout(Duration::from_secs(5), request).await??;
        Ok::<_, HandlerError>(charge_id)
    };
    let charge_id = message.step("charge", charge).await?;
    let item = json!({ "id": order.order_id, "charge_id": charge_id });
    Ok(Transaction::new().put("orders", item))
}

async fn charge_fees(
    bank: Bank,
    message: Message<Vec<Share>>,
) -> Result<Transaction, HandlerError> {
    for share in &message.body {
        let name = format!("fee/{}", share.seller_id);
        let charge = |key| bank.charge(share.amount, key);
        message.step(name, charge).await?;
    }
    Ok(Transaction::new())
}

/// Stands for a table of sellers. The first read of the seller `a` fails.
#[derive(Default)]
struct Sellers {
    has_failed: AtomicBool,
}

impl Sellers {
    async fn check(&self, id: &str) -> std::io::Result<()> {
        if id == "a" && !self.has_failed.swap(true, Ordering::SeqCst) {
            return Err(std::io::ErrorKind::TimedOut.into());
        }
        Ok(())
    }
}

async fn charge_two_at_once(
    bank: &Bank,
    sellers: &Sellers,
    message: &Message<Vec<Share>>,
) -> Result<Transaction, HandlerError> {
    let permits = &Semaphore::new(2);
    let fees = message.body.iter().map(|share| async move {
        sellers.check(&share.seller_id).await?;
        let name = format!("fee/{}", share.seller_id);
        let charge = |key| async {
            let _permit = permits.acquire().await?;
            Ok::<_, HandlerError>(bank.charge(share.amount, key).await?)
        };
        message.step(name, charge).await
    });
    for result in join_all(fees).await {
        result?;
    }
    Ok(Transaction::new())
}

/// Stands for a service whose answer can change between two attempts.
#[derive(Default)]
struct Catalog {
    is_sold_out: AtomicBool,
}

impl Catalog {
    async fn is_available(&self, _: &Order) -> std::io::Result<bool> {
        Ok(!self.is_sold_out.load(Ordering::SeqCst))
    }
}

async fn check_outside(
    bank: &Bank,
    catalog: &Catalog,
    message: Message<Order>,
) -> Result<Transaction, HandlerError> {
    let order = &message.body;
    let charge = |key| bank.charge(order.amount, key);
    // Wrong: the next attempt can get a different answer.
    if catalog.is_available(order).await? {
        message.step("charge", charge).await?;
    }
    Ok(Transaction::new())
}

async fn check_inside(
    bank: &Bank,
    catalog: &Catalog,
    message: Message<Order>,
) -> Result<Transaction, HandlerError> {
    let order = &message.body;
    let charge = |key| bank.charge(order.amount, key);
    let lookup = message.step("lookup", |_key| catalog.is_available(order));
    if lookup.repeat_within(Duration::MAX).await? {
        message.step("charge", charge).await?;
    }
    Ok(Transaction::new())
}

async fn start() -> Result<(Sandbox, Bank), TestError> {
    let sandbox = Sandbox::builder().table("orders", ["id"]).start().await?;
    let bank = bank::Bank::of(&sandbox).client(Rules::All);
    Ok((sandbox, bank))
}

fn with_steps<B: serde::de::DeserializeOwned + Send + 'static>(
    sandbox: &Sandbox,
    handler: impl Handler<B>,
) -> Result<SqsService<B>, Error> {
    let builder = sandbox.idempotency().consumer("orders").strict_steps();
    Ok(builder.build()?.sqs(handler).key(Key::message_id()))
}

fn order(amount: u64) -> SqsMessage {
    sqs::json(&json!({ "order_id": "o-1", "amount": amount }))
}

fn charges(sandbox: &Sandbox) -> Vec<u64> {
    bank::Bank::of(sandbox).paid_amounts()
}

/// Delivers a message to a function that crashes before its commit, and waits for the lease to end.
async fn crash<B: serde::de::DeserializeOwned + Send + 'static>(
    sandbox: &Sandbox,
    function: &SqsService<B>,
    message: &SqsMessage,
) {
    sandbox.crash_before(Request::Commit);
    assert!(sandbox.deliver(function, [message]).await.has_crashed());
    sandbox.advance(Duration::from_mins(3));
}

#[tokio::test]
async fn a_crash_after_the_charge_does_not_charge_again() -> Result<(), TestError> {
    let (sandbox, bank) = start().await?;
    let (function, order) = (service(sandbox.idempotency(), bank)?, order(40));
    crash(&sandbox, &function, &order).await;

    for outcome in [Outcome::Completed, Outcome::Duplicate] {
        let delivered = sandbox.deliver(&function, [&order]).await;
        delivered.assert_all(outcome);
    }
    assert_eq!(charges(&sandbox), [40]);
    let orders = sandbox.items::<Value>("orders").await?;
    assert_eq!(orders, [json!({ "id": "o-1", "charge_id": "ch_42" })]);
    Ok(())
}

#[tokio::test]
async fn a_declined_card_completes_its_message() -> Result<(), TestError> {
    for (amount, status) in [(40, "paid"), (40_000, "declined")] {
        let (sandbox, bank) = start().await?;
        let handler = move |message| pay_or_decline(bank.clone(), message);
        let function = with_steps(&sandbox, handler)?;
        let delivered = sandbox.deliver(&function, [&order(amount)]).await;
        delivered.assert_all(Outcome::Completed);
        assert_eq!(sandbox.items::<Value>("orders").await?[0]["status"], status);
    }
    Ok(())
}

#[tokio::test]
async fn a_step_can_have_a_timeout_inside() -> Result<(), TestError> {
    let (sandbox, bank) = start().await?;
    let function = with_steps(&sandbox, move |message| pay_in_time(bank.clone(), message))?;
    let delivered = sandbox.deliver(&function, [&order(40)]).await;
    delivered.assert_all(Outcome::Completed);
    assert_eq!(charges(&sandbox), [40]);
    Ok(())
}

#[tokio::test]
async fn each_seller_is_charged_once() -> Result<(), TestError> {
    let (sandbox, bank) = start().await?;
    let function = with_steps(&sandbox, move |message| charge_fees(bank.clone(), message))?;
    let shares = sqs::json(&json!([
        { "seller_id": "a", "amount": 1 },
        { "seller_id": "b", "amount": 2 },
    ]));
    crash(&sandbox, &function, &shares).await;
    let delivered = sandbox.deliver(&function, [&shares]).await;
    delivered.assert_all(Outcome::Completed);
    assert_eq!(charges(&sandbox), [1, 2]);
    Ok(())
}

#[tokio::test]
async fn steps_that_share_a_semaphore_recover_from_a_failed_read() -> Result<(), TestError> {
    let (sandbox, bank) = start().await?;
    let sellers = sandbox.fake::<Sellers>();
    let handler = move |message| {
        let (bank, sellers) = (bank.clone(), sellers.clone());
        async move { charge_two_at_once(&bank, &sellers, &message).await }
    };
    let function = with_steps(&sandbox, handler)?;
    let shares = [("a", 1), ("b", 2), ("c", 3), ("d", 4)];
    let shares =
        sqs::json(&shares.map(|(id, amount)| json!({ "seller_id": id, "amount": amount })));
    for (outcome, expected) in [
        (Outcome::Failed, &[2, 3, 4][..]),
        (Outcome::Completed, &[1, 2, 3, 4]),
    ] {
        let delivered = sandbox.deliver(&function, [&shares]).await;
        delivered.assert_all(outcome);
        let mut charged = charges(&sandbox);
        charged.sort_unstable();
        assert_eq!(charged, expected);
    }
    Ok(())
}

#[tokio::test]
async fn only_a_choice_inside_a_step_survives_a_change() -> Result<(), TestError> {
    for (is_inside, outcome) in [(false, Outcome::Failed), (true, Outcome::Completed)] {
        let (sandbox, bank) = start().await?;
        let catalog = sandbox.fake::<Catalog>();
        let handler = move |message| {
            let (bank, catalog) = (bank.clone(), catalog.clone());
            async move {
                match is_inside {
                    true => check_inside(&bank, &catalog, message).await,
                    false => check_outside(&bank, &catalog, message).await,
                }
            }
        };
        let (function, order) = (with_steps(&sandbox, handler)?, order(40));
        crash(&sandbox, &function, &order).await;

        let catalog = sandbox.fake::<Catalog>();
        catalog.is_sold_out.store(true, Ordering::SeqCst);
        let delivered = sandbox.deliver(&function, [&order]).await;
        delivered.assert_all(outcome);
        let told = format!("{:?}", delivered.reports());
        assert_eq!(told.contains("has not reached"), !is_inside, "{told}");
        assert_eq!(charges(&sandbox), [40]);
    }
    Ok(())
}

#[test]
fn a_downstream_key_has_64_digits_of_which_the_first_32_tell_calls_apart() {
    let message = Message::new(());
    let [charge, refund] = ["charge", "refund"].map(|name| message.downstream_key(name));
    assert!(charge.len() == 64 && charge.bytes().all(|digit| digit.is_ascii_hexdigit()));
    assert_ne!(charge[..32], refund[..32]);
}
