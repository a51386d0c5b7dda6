//! Work that leaves each kind of item of stored format 3. The file `items.json` of each commit up to `b648f5eb` is the
//! table that this work has left with the crates of that commit. It also has the items of format 2.
//!
//! [`begin`] leaves each piece of work unfinished. [`order`] delivers one piece, so a test can continue it.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::Duration;

use lambda_idempotency::{
    HandlerError, Key, Message, Outcome, OutgoingMessage, TracePropagator, Transaction,
};
use lambda_idempotency_testing::{Request, Sandbox, TestError, sqs};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tracing::Span;

use crate::format_2::stories as format_2;

pub const TABLES: [&str; 4] = ["idempotency", "parked", Sandbox::OUTBOX_TABLE, CALLS];
/// The table with each [`Call`] that the released version has made.
pub const CALLS: &str = "calls";
pub const MAIL: &str = "https://sqs.eu-west-1.amazonaws.com/123456789012/mail";
pub const DELAY: Duration = Duration::from_mins(10);
pub const TRACEPARENT: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0c1902b7-01";
pub const TRACESTATE: &str = "shop=1";
pub const X_RAY: &str =
    "Root=1-5759e988-bd862e3fe1be46a994272793;Parent=53995c3f42cd8ad8;Sampled=1";

/// The call of a step.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct Call {
    /// The message's id and the step's name, such as `crashed/charge`.
    pub id: String,
    /// The idempotency key that the provider got.
    pub key: String,
}

#[derive(Default)]
pub struct Provider {
    calls: Mutex<Vec<Call>>,
}

impl Provider {
    pub fn record(&self, id: &str, step: &str, key: String) {
        let id = format!("{id}/{step}");
        self.calls.lock().unwrap().push(Call { id, key });
    }
}

/// What the provider does when it is asked for a charge.
#[derive(Clone, Copy, PartialEq)]
pub enum Charge {
    TimesOut,
    Succeeds,
}

pub async fn start() -> Result<Sandbox, TestError> {
    let tables = Sandbox::builder().table("parked", ["id"]);
    let lab = tables.table(CALLS, ["id"]).start().await?;
    // This adds the outbox's table.
    drop(lab.outbox());
    Ok(lab)
}

pub async fn begin(lab: &Sandbox) -> Result<(), TestError> {
    crash_before_sending(lab).await?;

    // Each of these records names the step `charge` as begun, and has no result for that step.
    let failed = order(
        lab,
        "strict",
        "failed",
        &["rate", "charge"],
        Charge::TimesOut,
    )
    .await?;
    assert_eq!(failed, Some(Outcome::Failed));
    lab.crash_before(Request::Step);
    let crashed = order(lab, "strict", "crashed", &["charge"], Charge::Succeeds).await?;
    assert_eq!(crashed, None);
    assert_eq!(calls(lab).len(), 3);
    lab.seed(CALLS, calls(lab)).await?;

    format_2::begin(lab).await
}

/// Returns the calls that the provider has got in this sandbox.
pub fn calls(lab: &Sandbox) -> Vec<Call> {
    lab.fake::<Provider>().calls.lock().unwrap().clone()
}

/// Delivers the message `id` to a handler that makes these steps.
pub async fn order(
    lab: &Sandbox,
    consumer: &str,
    id: &'static str,
    steps: &'static [&str],
    charge: Charge,
) -> Result<Option<Outcome>, TestError> {
    let provider = lab.fake::<Provider>();
    let handler = move |message: Message<Value>| {
        let provider = provider.clone();
        async move {
            for &name in steps {
                let call = async |key: String| {
                    provider.record(id, name, key);
                    match (name, charge) {
                        ("charge", Charge::TimesOut) => Err(HandlerError::from("timed out")),
                        _ => Ok(1),
                    }
                };
                message.step(name, call).await?;
            }
            Ok(())
        }
    };
    let builder = lab.idempotency().consumer(consumer).strict_steps();
    let service = builder.build()?.sqs(handler).key(Key::message_id());
    let end = lab.deliver(&service, [&sqs::json(&1).with_id(id)]).await;
    Ok(end.outcomes()[0])
}

/// Gives every handler the same trace context.
struct OneTrace;

impl TracePropagator for OneTrace {
    fn link(&self, _: &Span, _: &HashMap<String, String>) {}

    fn inject(&self, _: &Span) -> HashMap<String, String> {
        let context = [("traceparent", TRACEPARENT), ("tracestate", TRACESTATE)];
        context
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into()
    }
}

/// Commits a row with a trace, and crashes before it sends the row's messages. The first message has an attribute of
/// each type, and the second has a delay.
async fn crash_before_sending(lab: &Sandbox) -> Result<(), TestError> {
    let handler = async |_: Message<Value>| {
        let receipt = OutgoingMessage::text("<receipt/>")
            .attribute("type", "Receipt")
            .number_attribute("tenant", 7)
            .binary_attribute("signature", b"\x00\xff");
        let reminder = OutgoingMessage::json("reminder").delay(DELAY);
        Ok(Transaction::new()
            .send("mail", receipt)
            .send("mail", reminder))
    };
    let builder = lab.idempotency().outbox(lab.outbox().queue("mail", MAIL));
    let builder = builder.consumer("mail").trace_propagator(OneTrace);
    let service = builder.build()?.sqs(handler);
    let message = sqs::json(&1).with_id("m");
    let message = message.system_attribute("AWSTraceHeader", X_RAY);
    lab.crash_after(Request::Commit);
    assert!(lab.deliver(&service, [&message]).await.has_crashed());
    Ok(())
}
