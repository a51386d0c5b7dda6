//! The logic of the second function: counts the items that are shipped.

use lambda_idempotency::{HandlerError, Message, Transaction, Update};
use serde::{Deserialize, Serialize};

use super::table;

/// The message that the first function sends for a confirmed order.
#[derive(Deserialize, Serialize)]
pub struct Parcel {
    pub order_id: String,
    pub sku: String,
    pub quantity: u32,
}

pub async fn ship(message: Message<Parcel>) -> Result<Transaction, HandlerError> {
    let parcel = &message.body;
    let count = Update::of(table("shipments"))
        .key("id", &parcel.sku)
        .add("quantity :n")
        .value(":n", parcel.quantity);
    Ok(Transaction::new().write(count))
}
