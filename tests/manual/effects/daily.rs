//! "Count by the day" in `docs/effects.md`, and the changelog's row about a counter that is reset.

use lambda_idempotency::{Key, Message, Outcome, SqsService, Transaction, Update};
use lambda_idempotency_testing::{Sandbox, TestError, sqs};
use serde_json::{Value, json};

use crate::in_use::{Rollout, in_use};

#[derive(serde::Deserialize)]
struct Visit {
    team: String,
    day: u64,
}

fn count_by_day(visit: &Visit) -> Transaction {
    let id = format!("{}#{}", visit.team, visit.day);
    Transaction::new().write(Update::of("visits").key("id", id).increment("n", 1))
}

/// The page warns of this counter.
fn count_or_reset(visit: &Visit) -> Transaction {
    let add = Update::of("visits")
        .key("id", &visit.team)
        .increment("n", 1);
    let add = add.when("period = :today").value(":today", visit.day);
    let reset = json!({ "id": visit.team, "period": visit.day, "n": 1 });
    Transaction::new()
        .write(add)
        .or_else(Transaction::new().put("visits", reset))
}

fn service(
    sandbox: &Sandbox,
    count: fn(&Visit) -> Transaction,
) -> Result<SqsService<Visit>, TestError> {
    let handler = move |message: Message<Visit>| async move { Ok(count(&message.body)) };
    let service = sandbox.idempotency().build()?.sqs(handler);
    Ok(service.key(Key::body("/id")?))
}

fn visit(id: &str, day: u64) -> Value {
    json!({ "id": id, "team": "reds", "day": day })
}

/// Returns a day's count, in whichever item it stands.
async fn visits_on(sandbox: &Sandbox, day: u64) -> Result<Option<u64>, TestError> {
    let items = sandbox.items::<Value>("visits").await?;
    let item = items
        .iter()
        .find(|item| item["id"] == format!("reds#{day}") || item["period"] == day);
    Ok(item.and_then(|item| item["n"].as_u64()))
}

async fn wrong_cases(count: fn(&Visit) -> Transaction) -> Result<usize, TestError> {
    let bodies = [visit("a", 1), visit("b", 2), visit("c", 2)];
    let deploy = async |sandbox: &Sandbox| service(sandbox, count);
    let is_right = async |sandbox: &Sandbox, dead_letters| {
        Ok(dead_letters == 0 && visits_on(sandbox, 2).await? == Some(2))
    };
    let rollout = Rollout::Stopped;
    let wrong = in_use(&["visits"], &bodies, deploy, deploy, rollout, is_right);
    Ok(wrong.await?.len())
}

#[tokio::test]
async fn in_use_finds_that_a_late_message_erases_a_count_that_is_reset() -> Result<(), TestError> {
    assert_ne!(wrong_cases(count_or_reset).await?, 0);
    Ok(())
}

#[tokio::test]
async fn a_count_with_the_day_in_its_key_is_right_in_use() -> Result<(), TestError> {
    assert_eq!(wrong_cases(count_by_day).await?, 0);
    Ok(())
}

#[tokio::test]
async fn a_counter_that_changes_its_key_on_a_future_day_keeps_each_count() -> Result<(), TestError>
{
    let sandbox = Sandbox::builder().table("visits", ["id"]).start().await?;
    let old = service(&sandbox, count_or_reset)?;
    let new = service(&sandbox, |visit| match visit.day {
        ..2 => count_or_reset(visit),
        2.. => count_by_day(visit),
    })?;
    for (code, id, day) in [
        (&old, "a", 1),
        (&new, "b", 1),
        (&old, "c", 1),
        (&new, "d", 2),
        (&new, "late", 1),
        (&new, "e", 2),
    ] {
        let delivered = sandbox.deliver(code, [&sqs::json(&visit(id, day))]).await;
        delivered.assert_all(Outcome::Completed);
    }
    assert_eq!(visits_on(&sandbox, 1).await?, Some(4));
    assert_eq!(visits_on(&sandbox, 2).await?, Some(2));
    Ok(())
}
