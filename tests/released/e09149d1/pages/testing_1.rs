use lambda_idempotency::{
    Error, HandlerError, IdempotencyBuilder, Key, Message, SqsService, Transaction, Update,
};

#[derive(serde::Deserialize, serde::Serialize)]
pub struct Order {
    order_id: String,
    sku: String,
}

/// Records an order, and takes one item out of stock.
async fn ship(message: Message<Order>) -> Result<Transaction, HandlerError> {
    let order = &message.body;
    let take_one = Update::of("stock")
        .key("sku", &order.sku)
        .set("quantity = quantity - :one")
        .when("quantity >= :one")
        .value(":one", 1);
    Ok(Transaction::new().put("orders", order).write(take_one))
}

/// Sets up the function, for `main` and for the tests.
pub fn service(builder: IdempotencyBuilder) -> Result<SqsService<Order>, Error> {
    let idempotency = builder.consumer("shop").build()?;
    Ok(idempotency.sqs(ship).key(Key::body("/order_id")?))
}

#[cfg(test)]
mod tests {
    use lambda_idempotency::Outcome;
    use lambda_idempotency_testing::{Sandbox, SqsMessage, TestError, sqs};
    use serde_json::{Value, json};

    use super::service;

    /// Starts a shop that has five packets of tea.
    async fn shop() -> Result<Sandbox, TestError> {
        let tables = Sandbox::builder()
            .table("orders", ["order_id"])
            .table("stock", ["sku"]);
        let lab = tables.start().await?;
        lab.seed("stock", [json!({ "sku": "tea", "quantity": 5 })])
            .await?;
        Ok(lab)
    }

    fn order() -> SqsMessage {
        sqs::json(&json!({ "order_id": "o-1", "sku": "tea" }))
    }

    /// Checks the invariant: one packet is gone.
    async fn one_packet_is_gone(lab: Sandbox) -> Result<(), TestError> {
        let stock = lab.items::<Value>("stock").await?;
        assert_eq!(stock, [json!({ "sku": "tea", "quantity": 4 })]);
        Ok(())
    }

    #[tokio::test]
    async fn an_order_ships_once() -> Result<(), TestError> {
        let lab = shop().await?;
        let service = service(lab.idempotency())?;
        let order = order();

        lab.deliver(&service, [&order])
            .await
            .assert_all(Outcome::Completed);
        lab.deliver(&service, [&order])
            .await
            .assert_all(Outcome::Duplicate);

        one_packet_is_gone(lab).await
    }

    #[tokio::test]
    async fn no_fault_ships_an_order_twice() -> Result<(), TestError> {
        let wire = |lab: Sandbox| Ok(service(lab.idempotency())?);
        let lab = shop().await?;
        let cases = lab
            .under_every_fault(wire, [&order()], one_packet_is_gone)
            .await?;
        assert!(cases.gaps().is_empty(), "{cases}");
        Ok(())
    }
}
