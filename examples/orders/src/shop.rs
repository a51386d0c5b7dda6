//! The first function: reserves, charges, confirms, and tells the warehouse. `docs/reserve.md` explains the flow.

use lambda_idempotency::{
    Claim, Error, Handler, HandlerError, Idempotency, IdempotencyBuilder, Key, Message, SqsService,
    Transaction, Update,
};
use serde::{Deserialize, Serialize};

use crate::provider::{Payment, Provider};
use crate::warehouse::Parcel;

/// A customer's order.
#[derive(Debug, Deserialize, Serialize)]
pub struct Order {
    order_id: String,
    sku: String,
    quantity: u32,
    /// In cents.
    amount: u64,
    card_token: String,
}

/// The event for the bus.
#[derive(Serialize)]
struct Confirmed<'a> {
    order_id: &'a str,
    amount: u64,
}

/// The names of the shop's tables.
#[derive(Debug)]
pub struct Tables {
    /// The `status` of each order.
    pub orders: String,
    /// The `quantity` of each article.
    pub stock: String,
}

/// Adds the shop's settings. The builder needs an outbox with the queues `shipping` and `events`.
pub fn idempotency(builder: IdempotencyBuilder) -> Result<Idempotency, Error> {
    builder
        .consumer("orders")
        .claim(Claim::First)
        .strict_steps()
        .build()
}

/// Sets up the function.
pub fn service(
    idempotency: &Idempotency,
    provider: Provider,
    tables: Tables,
) -> Result<SqsService<Order>, Error> {
    let shop = Shop {
        idempotency: idempotency.clone(),
        provider,
        tables,
    };
    Ok(idempotency.sqs(shop).key(Key::body("/order_id")?))
}

struct Shop {
    idempotency: Idempotency,
    provider: Provider,
    tables: Tables,
}

impl Handler<Order> for Shop {
    type Output = Transaction;

    async fn handle(&self, message: Message<Order>) -> Result<Transaction, HandlerError> {
        let order = &message.body;

        // The reservation commits at once, so no one pays for an article that is sold out.
        let reserve = |_| async { Ok(self.reserve(order, message.delivery().body())) };
        let (id, deadline) = (order.order_id.as_str(), message.deadline());
        let done = self.idempotency.run(id, order, deadline, reserve).await?;
        let is_reserved = done.into_result().ok_or("the reservation has no result")?;
        if !is_reserved {
            return Ok(Transaction::new());
        }

        let charge = |key| self.provider.charge(key, &order.card_token, order.amount);
        Ok(match message.step("charge", charge).await? {
            Payment::Paid { charge_id } => self.confirm(order, &charge_id),
            Payment::Declined => self.give_back(order),
        })
    }
}

impl Shop {
    /// Takes the stock and returns `true`, or records the order as sold out and returns `false`.
    fn reserve(&self, order: &Order, body: &str) -> Transaction<bool> {
        let take = self.stock(order).set("quantity = quantity - :n");
        let open = |status| {
            self.set_status(order, status)
                .set("details = :body")
                .value(":body", body)
                .when("attribute_not_exists(id)")
        };
        Transaction::new()
            .write(take.when("quantity >= :n"))
            .write(open("reserved"))
            .returning(true)
            .or_else(Transaction::new().write(open("sold out")).returning(false))
    }

    /// Confirms the order. Both messages leave only if that write is committed.
    fn confirm(&self, order: &Order, charge_id: &str) -> Transaction {
        let confirm = self.close(order, "confirmed");
        let parcel = Parcel {
            order_id: order.order_id.clone(),
            sku: order.sku.clone(),
            quantity: order.quantity,
        };
        let event = Confirmed {
            order_id: &order.order_id,
            amount: order.amount,
        };
        Transaction::new()
            .write(confirm.set("charge_id = :id").value(":id", charge_id))
            .send("shipping", parcel)
            .send("events", event)
    }

    fn give_back(&self, order: &Order) -> Transaction {
        Transaction::new()
            .write(self.close(order, "declined"))
            .write(self.stock(order).add("quantity :n"))
    }

    fn close(&self, order: &Order, status: &str) -> Update {
        self.set_status(order, status)
            .when("status = :reserved")
            .value(":reserved", "reserved")
    }

    fn set_status(&self, order: &Order, status: &str) -> Update {
        Update::of(&self.tables.orders)
            .key("id", &order.order_id)
            .set("status = :status")
            .value(":status", status)
    }

    fn stock(&self, order: &Order) -> Update {
        Update::of(&self.tables.stock)
            .key("id", &order.sku)
            .value(":n", order.quantity)
    }
}
