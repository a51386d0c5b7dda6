// The tutorial's part "Charge a card". Your function does not use this file, so you can delete it.

use std::collections::BTreeMap;
use std::io;
use std::time::{Duration, SystemTime};

use lambda_idempotency::{Error, HandlerError, Key, Message, SqsService, Transaction};
use lambda_idempotency_testing::{Provider, Sandbox, SqsMessage, TestError, sqs};
use serde::{Deserialize, Serialize};
use serde_json::json;

type Item = BTreeMap<String, String>;

#[derive(Deserialize)]
struct Order {
    order_id: String,
    card: String,
    /// In cents.
    amount: u64,
}

/// The provider's final answer.
#[derive(Clone, Debug, Deserialize, Serialize)]
enum Payment {
    Paid { charge_id: String },
    Declined,
}

/// The bug: a retry of the message charges the card again.
#[cfg(test)]
async fn pay_directly(bank: Bank, message: Message<Order>) -> Result<Transaction, HandlerError> {
    let order = &message.body;
    let payment = bank.charge(order, None).await?;
    Ok(save(order, payment))
}

async fn pay(bank: Bank, message: Message<Order>) -> Result<Transaction, HandlerError> {
    let order = &message.body;
    let charge = |key| bank.charge(order, Some(key));
    let payment = message.step("charge", charge).await?;
    Ok(save(order, payment))
}

fn save(order: &Order, payment: Payment) -> Transaction {
    let id = &order.order_id;
    let item = match payment {
        Payment::Paid { charge_id } => json!({ "id": id, "status": "paid", "charge": charge_id }),
        Payment::Declined => json!({ "id": id, "status": "declined" }),
    };
    Transaction::new().put("orders", item)
}

fn service(sandbox: &Sandbox, bank: Bank) -> Result<SqsService<Order>, Error> {
    let builder = sandbox.idempotency();
    let idempotency = builder.consumer("orders").strict_steps().build()?;
    let handler = move |message| pay(bank.clone(), message);
    Ok(idempotency.sqs(handler).key(Key::body("/order_id")?))
}

/// A fake payment provider, which moves no money.
#[derive(Clone)]
struct Bank {
    provider: Provider,
    times_out: bool,
}

impl Bank {
    fn new(sandbox: &Sandbox) -> Self {
        Self {
            provider: sandbox.provider(),
            times_out: false,
        }
    }

    /// Charges the card. If the provider knows the key, it returns its first answer instead.
    async fn charge(&self, order: &Order, key: Option<String>) -> io::Result<Payment> {
        let key = key.unwrap_or_default();
        if order.card == "expired" {
            return self.provider.call("decline", key, Payment::Declined).await;
        }
        let charge = Charge {
            id: format!("ch_{}", self.charges().len() + 1),
            amount: order.amount,
            reference: key.clone(),
        };
        let charge_id = self.provider.call("charge", key, charge).await?.id;
        if self.times_out {
            return Err(io::ErrorKind::TimedOut.into());
        }
        Ok(Payment::Paid { charge_id })
    }

    fn charges(&self) -> Vec<Charge> {
        self.provider.answers("charge")
    }
}

#[derive(Clone)]
struct Charge {
    id: String,
    amount: u64,
    reference: String,
}

impl std::fmt::Debug for Charge {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} for {} cents", self.id, self.amount)
    }
}

fn order(card: &str) -> SqsMessage {
    sqs::json(&json!({ "order_id": "o-1", "card": card, "amount": 4000 }))
}

/// Leaves an order stuck, and redelivers its message each time you press Enter.
#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), TestError> {
    let sandbox = start().await?;
    let message = order("good");
    println!("export AWS_ENDPOINT_URL_DYNAMODB={}", sandbox.endpoint());
    println!("\n{}", time_out_yesterday(&sandbox, &message).await?);
    for _ in io::stdin().lines() {
        println!(
            "{}",
            deliver(&sandbox, Bank::new(&sandbox), &message).await?
        );
    }
    Ok(())
}

async fn start() -> Result<Sandbox, TestError> {
    let sandbox = Sandbox::builder().records_table("idempotency");
    sandbox.table("orders", ["id"]).start_embedded().await
}

/// Delivers the message 24 hours ago, to a provider that charges the card and then times out.
async fn time_out_yesterday(sandbox: &Sandbox, message: &SqsMessage) -> Result<String, TestError> {
    // The CLI uses the real time, and refuses to resolve a record that has expired by that time.
    let day = Duration::from_hours(24);
    sandbox.clock().set(SystemTime::now() - day);
    let mut bank = Bank::new(sandbox);
    bank.times_out = true;
    let report = deliver(sandbox, bank, message).await?;
    sandbox.advance(day);
    Ok(report)
}

/// Delivers the message, and describes its outcome, the provider's charges and the saved orders.
async fn deliver(sandbox: &Sandbox, bank: Bank, message: &SqsMessage) -> Result<String, TestError> {
    let function = service(sandbox, bank.clone())?;
    let delivery = sandbox.deliver(&function, [message]).await;
    let report = &delivery.reports()[0];
    let mut text = format!("message: {}", report.outcome);
    if let Some(error) = &report.error {
        text += &format!("\nerror: {error}");
    }
    for charge in bank.charges() {
        text += &format!("\ncharge: {charge:?}, reference {}", charge.reference);
    }
    for order in sandbox.items::<Item>("orders").await? {
        text += &format!("\norder: {}", json!(order));
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use lambda_idempotency_testing::Mode;

    use super::*;

    #[tokio::test]
    async fn a_direct_call_charges_twice() {
        let result = under_every_fault(without_step, "good", 1, "paid").await;
        println!("{:?}", result.expect_err("the test kit finds the bug"));
    }

    #[tokio::test]
    async fn a_step_charges_once() -> Result<(), TestError> {
        under_every_fault(with_step, "good", 1, "paid").await
    }

    #[tokio::test]
    async fn a_declined_card_is_a_result() -> Result<(), TestError> {
        under_every_fault(with_step, "expired", 0, "declined").await
    }

    fn without_step(sandbox: Sandbox) -> Result<SqsService<Order>, TestError> {
        let idempotency = sandbox.idempotency().consumer("orders").build()?;
        let handler = move |message| pay_directly(Bank::new(&sandbox), message);
        Ok(idempotency.sqs(handler).key(Key::body("/order_id")?))
    }

    fn with_step(sandbox: Sandbox) -> Result<SqsService<Order>, TestError> {
        Ok(service(&sandbox, Bank::new(&sandbox))?)
    }

    /// Checks that an order with this card always ends with this many charges and this status.
    async fn under_every_fault(
        function: fn(Sandbox) -> Result<SqsService<Order>, TestError>,
        card: &str,
        charges: usize,
        status: &str,
    ) -> Result<(), TestError> {
        let invariant = async |sandbox: Sandbox| {
            let found = Bank::new(&sandbox).charges();
            assert!(found.len() == charges, "the customer paid {found:?}");
            let orders = sandbox.items::<Item>("orders").await?;
            assert_eq!(orders[0]["status"], status);
            Ok(())
        };
        let faults = start().await?.every_fault().modes([Mode::ClaimFirst]);
        faults.run(function, [&order(card)], invariant).await?;
        Ok(())
    }
}
