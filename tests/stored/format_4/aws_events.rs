//! Records of `d5a2f194` whose bodies are events of S3 and of EventBridge, behind SQS and on Kinesis.
//!
//! The members of each JSON object are sorted, for the reason that `stories/fingerprints.rs` gives.

use std::time::Duration;

use lambda_idempotency::stream::{KinesisRecord, StreamEvent};
use lambda_idempotency::{HandlerError, Message, Outcome, Reason, Source, Transaction};
use lambda_idempotency_testing::{Reports, Sandbox, Stream, TestError, sqs};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::balance;
use super::stories::parking::PARKED;
use super::stories::{ACCOUNTS, HOUR, deposit, start};
use crate::{restore, write_if_asked};

#[derive(Clone, Copy, Debug)]
enum Carrier {
    Sqs,
    Kinesis,
}

#[derive(Clone, Copy, Debug)]
enum Sender {
    S3,
    EventBridge,
    S3ThroughEventBridge,
}

type Route = (Carrier, Sender);

fn routes() -> impl Iterator<Item = Route> {
    let senders = [
        Sender::S3,
        Sender::EventBridge,
        Sender::S3ThroughEventBridge,
    ];
    let carriers = [Carrier::Sqs, Carrier::Kinesis].into_iter();
    carriers.flat_map(move |carrier| senders.map(|sender| (carrier, sender)))
}

/// The handler's type. It reads the object's name or the amount, and nothing else.
#[derive(Deserialize)]
#[expect(dead_code, reason = "the fields only make the fingerprint cover them")]
struct Body {
    #[serde(rename = "Records")]
    records: Option<Vec<Body>>,
    detail: Option<Box<Body>>,
    s3: Option<Box<Body>>,
    object: Option<Box<Body>>,
    key: Option<String>,
    amount: Option<usize>,
}

/// Returns the event about the object or payment `name`. Each `copy` has its own ids and times.
fn event(sender: Sender, copy: u32, name: &str) -> Value {
    let time = format!("2026-09-2{copy}T12:00:00Z");
    let of_bus = |kind: &str, detail: Value| {
        json!({
            "account": "123456789012", "detail": detail, "detail-type": kind, "id": format!("e-{copy}"),
            "region": "eu-west-1", "resources": [], "source": "shop", "time": time, "version": "0",
        })
    };
    match sender {
        Sender::S3 => json!({ "Records": [{
            "eventName": "ObjectCreated:Put", "eventSource": "aws:s3", "eventTime": time,
            "s3": {
                "bucket": { "name": "payments" },
                "object": { "eTag": "0123abcd", "key": name, "sequencer": format!("0{copy}"), "size": 7 },
            },
        }] }),
        Sender::EventBridge => of_bus("Paid", json!({ "amount": 40, "key": name })),
        Sender::S3ThroughEventBridge => of_bus(
            "Object Created",
            json!({
                "bucket": { "name": "payments" },
                "object": { "etag": "0123abcd", "key": name, "sequencer": format!("0{copy}"), "size": 7 },
                "request-id": format!("r-{copy}"), "requester": "123456789012",
            }),
        ),
    }
}

/// Charges in a step, and adds 40 to the account. With `times_out`, it fails after the charge.
async fn pay<S: Source>(
    message: Message<Body, S>,
    account: String,
    times_out: bool,
) -> Result<Transaction, HandlerError> {
    let charge = message.step("charge", async |_| Ok::<_, HandlerError>(times_out));
    let is_old_result = charge.await?;
    if times_out {
        return Err("timeout".into());
    }
    Ok(deposit(&account, if is_old_result { 41 } else { 40 }))
}

/// Delivers an event under `key`, which is also the end of its account's name.
async fn deliver(
    lab: &Sandbox,
    route: Route,
    (key, times_out): (&'static str, bool),
    event: &impl Serialize,
) -> Result<(Outcome, Option<Reason>), TestError> {
    let (consumer, reports) = (format!("{:?}-{:?}", route.0, route.1), Reports::default());
    let builder = lab.idempotency().consumer(&consumer).strict_steps();
    let idempotency = builder.observer(reports.clone()).build()?;
    let account = account(route, key);
    let (name, key) = (key, move |_: &Body| key.to_owned());
    match route.0 {
        Carrier::Sqs => {
            let handler = move |message: Message<Body>| pay(message, account.clone(), times_out);
            let service = idempotency.sqs(handler).key_by(key);
            let _ = lab.deliver(&service, [&sqs::json(event)]).await;
        }
        Carrier::Kinesis => {
            let handler = move |message: Message<Body, KinesisRecord>| {
                pay(message, account.clone(), times_out)
            };
            let service = idempotency
                .kinesis(handler)
                .key_by(key)
                .park_permanent(PARKED);
            let mut stream = Stream::kinesis(name, lab.clock());
            stream.put("p-1", event);
            let batch = stream.next_batch().ok_or("no batch")?;
            let batch: StreamEvent = serde_json::from_str(&batch.event().to_string())?;
            let context = sqs::context(lab.now() + Duration::from_secs(30));
            // A failed record fails its invocation, and the report says why.
            let _ = service.process(batch, &context).await;
        }
    }
    let report = reports.take().pop().ok_or("no report")?;
    Ok((report.outcome, report.reason))
}

fn account((carrier, sender): Route, key: &str) -> String {
    format!("{carrier:?}-{sender:?}-{key}")
}

async fn restored() -> Result<Sandbox, TestError> {
    let lab = start().await?;
    restore(&lab, include_str!("d5a2f194/aws-events.json")).await?;
    lab.advance(HOUR);
    Ok(lab)
}

#[tokio::test]
async fn the_stories_end_as_told() -> Result<(), TestError> {
    let lab = start().await?;
    for route in routes() {
        let event = event(route.1, 1, "p-1");
        let done = deliver(&lab, route, ("done", false), &event).await?;
        let begun = deliver(&lab, route, ("begun", true), &event).await?;
        assert_eq!((done.0, begun.0), (Outcome::Completed, Outcome::Failed));
    }
    write_if_asked(&lab, &["idempotency", ACCOUNTS]).await
}

#[tokio::test]
async fn a_redelivery_and_a_copy_with_other_ids_are_duplicates() -> Result<(), TestError> {
    let lab = restored().await?;
    for route in routes() {
        for copy in [1, 2] {
            let end = deliver(&lab, route, ("done", false), &event(route.1, copy, "p-1")).await?;
            assert_eq!(end, (Outcome::Duplicate, None), "{route:?}");
        }
        assert_eq!(balance(&lab, &account(route, "done")).await?, 40);
    }
    Ok(())
}

#[tokio::test]
async fn a_field_that_the_type_reads_is_still_compared() -> Result<(), TestError> {
    let lab = restored().await?;
    for route in routes() {
        for key in ["done", "begun"] {
            let (_, reason) = deliver(&lab, route, (key, false), &event(route.1, 2, "p-2")).await?;
            assert!(
                matches!(reason, Some(Reason::PayloadMismatch | Reason::Parked)),
                "{route:?}"
            );
        }
        assert_eq!(balance(&lab, &account(route, "done")).await?, 40);
        assert_eq!(balance(&lab, &account(route, "begun")).await?, 0);
    }
    Ok(())
}

#[tokio::test]
async fn the_same_event_continues_with_the_saved_result_in_any_spelling() -> Result<(), TestError> {
    for spell in [serde_json::to_string, serde_json::to_string_pretty] {
        let lab = restored().await?;
        for route in routes() {
            let event = RawValue::from_string(spell(&event(route.1, 1, "p-1"))?)?;
            let end = deliver(&lab, route, ("begun", false), &event).await?;
            assert_eq!(end, (Outcome::Completed, None), "{route:?}");
            assert_eq!(balance(&lab, &account(route, "begun")).await?, 41);
        }
    }
    Ok(())
}
