//! The programs of "Which key to use" in `docs/keys.md`.

use lambda_idempotency::{
    HandlerError, Idempotency, Key, Message, SqsService, Transaction, Update,
};
use lambda_idempotency_testing::{Queue, Sandbox, SqsMessage, TestError, sqs};
use serde_json::Value;

#[derive(serde::Deserialize, serde::Serialize)]
struct Reading {
    device: String,
    measured_at: u64,
}

fn add_one() -> Transaction {
    Transaction::new().write(Update::of("totals").key("id", "all").increment("count", 1))
}

async fn count(_: Message<Reading>) -> Result<Transaction, HandlerError> {
    Ok(add_one())
}

async fn count_each(
    idempotency: Idempotency,
    message: Message<Vec<Reading>>,
) -> Result<(), HandlerError> {
    for reading in &message.body {
        let key = format!("{}/{}", reading.device, reading.measured_at);
        let work = async |_| Ok(add_one());
        idempotency.run(key, &(), message.deadline(), work).await?;
    }
    Ok(())
}

/// Returns the readings of two devices that measure at the same times.
fn readings(count: u64) -> Vec<Reading> {
    let reading = |number| Reading {
        device: format!("d-{}", number % 2),
        measured_at: 1_767_603_600 + number / 2,
    };
    (0..count).map(reading).collect()
}

async fn start() -> Result<(Sandbox, Idempotency), TestError> {
    let sandbox = Sandbox::builder().table("totals", ["id"]).start().await?;
    let idempotency = sandbox.idempotency().build()?;
    Ok((sandbox, idempotency))
}

async fn total<B: Send + 'static>(
    sandbox: &Sandbox,
    service: &SqsService<B>,
    messages: &[SqsMessage],
) -> Result<Value, TestError> {
    let mut queue = Queue::new();
    queue.send(messages);
    queue.drain(sandbox, service).await;
    assert!(queue.dead_letters().is_empty());
    Ok(sandbox.items::<Value>("totals").await?[0]["count"].take())
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn readings_that_are_sent_twice_count_once_only_with_their_fields_as_the_key()
-> Result<(), TestError> {
    let key = Key::parts([Key::body("/device")?, Key::body("/measured_at")?]);
    let readings = readings(400);
    let twice = Vec::from_iter(readings.iter().chain(&readings).map(sqs::json));
    for (key, counted) in [(Key::message_id(), 800), (key, 400)] {
        let (sandbox, idempotency) = start().await?;
        let service = idempotency.sqs(count).key(key);
        assert_eq!(total(&sandbox, &service, &twice).await?, counted);
    }
    Ok(())
}

#[tokio::test]
async fn a_reading_counts_once_even_if_it_comes_again_in_another_list() -> Result<(), TestError> {
    let (sandbox, idempotency) = start().await?;
    let service = (idempotency.clone()).sqs(move |list| count_each(idempotency.clone(), list));
    let readings = readings(12);
    let lists = [&readings[..8], &readings[..8], &readings[5..]].map(sqs::json);
    assert_eq!(total(&sandbox, &service, &lists).await?, 12);
    Ok(())
}
