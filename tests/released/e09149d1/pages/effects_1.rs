use lambda_idempotency::{HandlerError, Message, Transaction, Update};

#[derive(serde::Deserialize)]
struct Order {
    order_id: String,
    sku: String,
    quantity: u32,
}

async fn reserve(message: Message<Order>) -> Result<Transaction, HandlerError> {
    let order = &message.body;
    let from_stock = Update::of("stock")
        .key("sku", &order.sku)
        .set("quantity = quantity - :n")
        .when("quantity >= :n")
        .value(":n", order.quantity);
    Ok(Transaction::new()
        .write(from_stock)
        .send("confirmations", &order.order_id)
        .or_else(Transaction::new().send("regrets", &order.order_id)))
}
