//! An item that every message reads, in "If a write depends on a different item" of `docs/contention.md`.

use lambda_idempotency::{Message, Outcome, Snapshot, Transaction};
use lambda_idempotency_testing::{Sandbox, TestError, sqs};
use serde_json::{Value, json};

use crate::support::text;

#[derive(serde::Deserialize, serde::Serialize)]
struct Month {
    is_open: bool,
}

/// Returns the number of bookings, if the month is closed between the handler's read and its commit.
async fn bookings(has_lock: bool) -> Result<usize, TestError> {
    let tables = Sandbox::builder().table("months", ["id"]);
    let sandbox = tables.table("bookings", ["id"]).start().await?;
    let month = |is_open| [json!({ "id": "may", "is_open": is_open })];
    sandbox.seed("months", month(true)).await?;
    let accountant = sandbox.clone();
    let book = move |_: Message<Value>| {
        let accountant = accountant.clone();
        async move {
            let get = accountant.client().get_item().table_name("months");
            let (may, snapshot) = Snapshot::<Month>::read(get.key("id", text("may"))).await?;
            accountant.seed("months", month(false)).await?;
            let mut transaction = Transaction::new();
            if may.is_some_and(|may| may.is_open) {
                transaction = transaction.put("bookings", json!({ "id": "b-1" }));
            }
            if has_lock {
                transaction.push(snapshot.check());
            }
            Ok(transaction)
        }
    };
    let service = sandbox.idempotency().build()?.sqs(book);
    let delivered = sandbox.deliver(&service, [&sqs::json(&json!({}))]).await;
    delivered.assert_all(Outcome::Completed);
    Ok(sandbox.items::<Value>("bookings").await?.len())
}

#[tokio::test]
async fn only_the_lock_keeps_a_booking_out_of_a_closed_month() -> Result<(), TestError> {
    assert_eq!(bookings(false).await?, 1);
    assert_eq!(bookings(true).await?, 0);
    Ok(())
}
