//! The logic of the first function: reserves the stock, charges the card, and confirms the order.

use lambda_idempotency::{Handler, HandlerError, Idempotency, Message, Transaction, Update};
use serde::Deserialize;

use crate::provider::{Payment, Provider, pay};
use crate::table;
use crate::warehouse::Parcel;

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
