//! The second function: adds a parcel to an order's shipment.

use lambda_idempotency::{
    Claim, Error, Handler, HandlerError, Idempotency, IdempotencyBuilder, Message, SqsService,
    Transaction, Update,
};
use serde::{Deserialize, Serialize};

/// A parcel that the shop asks for.
#[derive(Debug, Deserialize, Serialize)]
pub struct Parcel {
    pub(crate) order_id: String,
    pub(crate) sku: String,
    pub(crate) quantity: u32,
}

/// Adds the warehouse's settings.
pub fn idempotency(builder: IdempotencyBuilder) -> Result<Idempotency, Error> {
    // The handler only computes its write.
    builder.consumer("warehouse").claim(Claim::AtCommit).build()
}

/// Sets up the function on this table of shipments.
pub fn service(idempotency: &Idempotency, shipments: String) -> SqsService<Parcel> {
    // The outbox can send a message twice. Both copies have one identity, which is the default key.
    idempotency.sqs(Warehouse { shipments })
}

struct Warehouse {
    shipments: String,
}

impl Handler<Parcel> for Warehouse {
    type Output = Transaction;

    async fn handle(&self, message: Message<Parcel>) -> Result<Transaction, HandlerError> {
        let parcel = &message.body;
        let add = Update::of(&self.shipments)
            .key("id", &parcel.order_id)
            .set("parcels = list_append(if_not_exists(parcels, :none), :new)")
            .value(":none", Vec::<Parcel>::new())
            .value(":new", vec![parcel]);
        Ok(Transaction::new().write(add))
    }
}
