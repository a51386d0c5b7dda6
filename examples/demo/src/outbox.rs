//! `cargo run -- outbox`: a shop tells its warehouse, through a crash and a lost reply.

use std::io::Write as _;

use lambda_idempotency::{Message, Transaction, Update};
use lambda_idempotency_testing::{Fault, Request, Sandbox, TestError, sqs};
use serde_json::{Value, json};

const SHIPPING: &str = "http://localhost/1/shipping";

/// Plays the scene, and prints what tables and queue hold after each step.
pub(crate) async fn play() -> anyhow::Result<()> {
    let lines = steps().await.map_err(anyhow::Error::from_boxed)?;
    Ok(writeln!(std::io::stdout(), "{}", lines.join("\n"))?)
}

async fn steps() -> Result<Vec<String>, TestError> {
    let tables = Sandbox::builder()
        .table("orders", ["id"])
        .table("parcels", ["id"]);
    let lab = tables.start_embedded().await?;
    let shop = lab
        .idempotency()
        .outbox(lab.outbox().queue("shipping", SHIPPING));
    let shop = shop.build()?.sqs(async |order: Message<Value>| {
        Ok(Transaction::new()
            .put("orders", &order.body)
            .send("shipping", &order.body))
    });
    let warehouse =
        lab.idempotency()
            .consumer("warehouse")
            .build()?
            .sqs(async |order: Message<Value>| {
                let parcels = Update::of("parcels").key("id", &order.body["id"]);
                Ok(Transaction::new().write(parcels.add("packed :one").value(":one", 1)))
            });
    let order = sqs::json(&json!({ "id": "o-1" }));
    let mut lines = vec![format!(
        "{:50} orders waiting    sent parcels",
        "A shop tells its warehouse"
    )];

    lab.crash_after(Request::Commit);
    let _ = lab.deliver(&shop, [&order]).await;
    lines.push(line(&lab, "the shop commits, and crashes before it sends").await?);
    let _ = lab.deliver(&shop, [&order]).await;
    lines.push(line(&lab, "the order is redelivered").await?);
    lab.fail("SendMessageBatch", Fault::LostReply);
    lab.relay().await?;
    lines.push(line(&lab, "the relay sends, and the reply is lost").await?);
    lab.relay().await?;
    lines.push(line(&lab, "the relay sends again").await?);
    let _ = lab.deliver(&warehouse, &lab.sent_to(SHIPPING)).await;
    lines.push(line(&lab, "the warehouse gets both copies").await?);
    Ok(lines)
}

async fn line(lab: &Sandbox, step: &str) -> Result<String, TestError> {
    let orders = lab.items::<Value>("orders").await?.len();
    let waiting = lab.items::<Value>(Sandbox::OUTBOX_TABLE).await?.len();
    let sent = lab.sent_to(SHIPPING).len();
    let parcels = lab.items::<Value>("parcels").await?;
    let parcels: u64 = parcels
        .iter()
        .filter_map(|item| item["packed"].as_u64())
        .sum();
    Ok(format!(
        "  {step:47}{orders:8}{waiting:8}{sent:8}{parcels:8}"
    ))
}
