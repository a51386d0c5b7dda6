//! A checkout with times, numbered charges and random ids: which values recordings compare, and what
//! `docs/testing.md#what-recordings-miss` lists.

use std::hash::{BuildHasher as _, RandomState};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::UNIX_EPOCH;

use lambda_idempotency::{HandlerError, Idempotency, Key, Message, Transaction, Update};
use lambda_idempotency_testing::{Sandbox, TestError, sqs};
use serde_json::{Value, json};

use super::{KEEP_OLD_CODE, assert_fails, directory_while_adding, sections, test_directory};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Change {
    None,
    // Caught.
    Currency,
    Provider,
    RenamedResultField,
    // Missed.
    RecordsTable,
    FeeForLargeOrders,
    SendOutOfRun,
    MovedAndAlteredWrite,
    RenamedStatus,
    RenamedBodyField,
    RenamedRandomResultField,
    Sign,
    Variant,
    CurrencyOfLaterCharges,
}

impl Change {
    /// Returns `new` if this is the given change, and `old` otherwise.
    fn pick<T>(self, change: Self, new: T, old: T) -> T {
        if self == change { new } else { old }
    }
}

#[derive(Clone, Debug)]
enum Capture {
    Now,
    Later,
}

fn random_id() -> String {
    format!("{:016x}", RandomState::new().hash_one(0))
}

fn seconds(sandbox: &Sandbox) -> u64 {
    sandbox.now().duration_since(UNIX_EPOCH).unwrap().as_secs()
}

/// Returns the charge's id, which the fake counts up, and a random token.
async fn charge(
    change: Change,
    sandbox: &Sandbox,
    key: String,
    amount: i64,
) -> Result<(String, String), HandlerError> {
    let number = sandbox.fake::<AtomicU64>().fetch_add(1, Ordering::Relaxed) + 1;
    let currency = match change {
        Change::Currency => "EUR",
        Change::CurrencyOfLaterCharges if number > 1 => "EUR",
        _ => "USD",
    };
    let amount = match change {
        Change::Sign => -amount,
        Change::FeeForLargeOrders if amount > 10_000 => amount + 50,
        _ => amount,
    };
    let sent = (
        // An escaped quote must not make the variant after it a part of a string.
        "a 7\" pot",
        change.pick(Change::Variant, Capture::Later, Capture::Now),
        change.pick(Change::Provider, "west bank", "east bank"),
        currency,
        amount,
        seconds(sandbox),
    );
    let ids = (format!("ch-{number}"), random_id());
    let provider = sandbox.provider();
    let (_, ids) = provider.call("charge", key, (sent, ids)).await?;
    Ok(ids)
}

async fn handle(
    change: Change,
    sandbox: Sandbox,
    idempotency: Idempotency,
    message: Message<Value>,
) -> Result<Transaction, HandlerError> {
    let order = &message.body;
    let id = order["id"].as_str().ok_or("no id")?;
    let amount = order["amount"].as_i64().ok_or("no amount")?;

    let mut opening = Transaction::new();
    let mut closing = Transaction::new();
    let count = Update::of("orders").key("id", "all").add("points :points");
    if change == Change::MovedAndAlteredWrite {
        closing = closing.write(count.value(":points", 2));
    } else {
        opening = opening.write(count.value(":points", 1));
    }
    if change == Change::SendOutOfRun {
        closing = closing.send("shipping", json!({ "id": id }));
    } else {
        opening = opening.send("shipping", json!({ "id": id }));
    }
    let work = async |_| Ok(opening);
    idempotency.run(id, &(), message.deadline(), work).await?;

    let id_field = change.pick(Change::RenamedResultField, "reference", "charge_id");
    let token_field = change.pick(Change::RenamedRandomResultField, "secret", "token");
    let pay = async |key: String| {
        let (charge_id, token) = charge(change, &sandbox, key, amount).await?;
        Ok::<_, HandlerError>(json!({ id_field: charge_id, token_field: token }))
    };
    let receipt = message.step("charge", pay).await?;
    let provider = sandbox.provider();
    provider.call("log", random_id(), ()).await?;

    let status = change.pick(Change::RenamedStatus, "confirmed", "paid");
    let gift_field = change.pick(Change::RenamedBodyField, "is_gift", "gift");
    let paid = json!({
        "id": id, "status": status, "gift": order[gift_field], "paid_at": seconds(&sandbox),
        "charge_id": receipt[id_field], "token": receipt[token_field],
    });
    let entry = json!({ "id": random_id(), "order": id });
    Ok(closing.put("orders", paid).put("journal", entry))
}

async fn check(change: Change, directory: &Path) -> Result<(), TestError> {
    let function = |sandbox: Sandbox| {
        let outbox = sandbox.outbox();
        let outbox = outbox.queue("shipping", "http://localhost/123456789012/shipping");
        let builder = sandbox.idempotency().strict_steps().outbox(outbox);
        let idempotency = builder.build()?;
        let service = idempotency
            .clone()
            .sqs(move |message| handle(change, sandbox.clone(), idempotency.clone(), message));
        Ok(service.key(Key::body("/id")?))
    };
    let tables = Sandbox::builder()
        .records_table(change.pick(Change::RecordsTable, "new-records", "records"))
        .table("orders", ["id"])
        .table("journal", ["id"]);
    let order = |id: &str| sqs::json(&json!({ "id": id, "amount": 900, "gift": true }));
    let orders = [order("o-1"), order("o-2")];
    let recordings = tables.start().await?.recordings(directory);
    recordings.run(function, &orders).await
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_changed_string_or_a_lost_field_of_a_result_fails() -> Result<(), TestError> {
    let Some(directory) = directory_while_adding() else {
        return Ok(());
    };
    check(Change::None, &directory).await?;
    for (change, parts) in [
        (Change::Currency, ["different values", "EUR"]),
        (Change::Provider, ["different values", "west bank"]),
        (Change::RenamedResultField, ["charge_id", "ch-1"]),
    ] {
        let way_out = assert_fails(check(change, &directory).await, &parts);
        assert_eq!(sections(&way_out), [KEEP_OLD_CODE]);
    }
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn what_the_manual_lists_as_missed_passes() -> Result<(), TestError> {
    if let Some(directory) = directory_while_adding() {
        return check(Change::None, &directory).await;
    }
    for change in [
        Change::RecordsTable,
        Change::FeeForLargeOrders,
        Change::SendOutOfRun,
        Change::MovedAndAlteredWrite,
        Change::RenamedStatus,
        Change::RenamedBodyField,
        Change::RenamedRandomResultField,
        Change::Sign,
        Change::Variant,
        Change::CurrencyOfLaterCharges,
    ] {
        let checked = check(change, &test_directory()).await;
        checked.unwrap_or_else(|error| panic!("{change:?}: {error}"));
    }
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn unchanged_code_passes_fifty_replays() -> Result<(), TestError> {
    if let Some(directory) = directory_while_adding() {
        return check(Change::None, &directory).await;
    }
    for _ in 0..50 {
        check(Change::None, &test_directory()).await?;
    }
    Ok(())
}
