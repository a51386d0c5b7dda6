//! What the log and the spans of a batch tell.

use std::collections::HashMap;

use lambda_idempotency::{Idempotency, Message, TracePropagator};
use serde_json::Value;
use tracing::{Level, Span};

use crate::support::{Lab, Logs, Record, batch};

#[tokio::test]
async fn one_warning_counts_the_messages_that_were_not_started() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(async |_: Message<u32>| Ok(()));
    let records = ["poison", "1", "2", "3"].map(|body| Record::new(body, body).in_group("a"));
    let logs = Logs::listen();
    assert_eq!(lab.failures(&service, batch(records)).await.len(), 4);
    assert_eq!(logs.levels(), [Level::ERROR, Level::WARN]);
    for told in ["3 messages were not started", "deadline=0 store=0 group=3"] {
        assert!(logs.text().contains(told), "{}", logs.text());
    }
    // An observer still hears of each of them.
    assert_eq!(lab.take_reports().len(), 4);
}

struct NoContext;

impl TracePropagator for NoContext {
    fn link(&self, _: &Span, _: &HashMap<String, String>) {}

    fn inject(&self, _: &Span) -> HashMap<String, String> {
        HashMap::new()
    }
}

fn traced(lab: &Lab) -> Idempotency {
    lab.builder().trace_propagator(NoContext).build().unwrap()
}

#[tokio::test]
async fn the_span_of_a_message_names_its_queue() {
    let (lab, logs) = (Lab::new().await, Logs::listen());
    let service = traced(&lab).sqs(async |_: Message<Value>| Ok(()));
    let record = Record::new("m-1", 1).with("eventSourceARN", "arn:aws:sqs:eu-west-1:1:orders");
    assert!(lab.failures(&service, batch([record])).await.is_empty());
    let queue = r#"messaging.destination.name="orders""#;
    assert!(logs.text().contains(queue), "{}", logs.text());
}

#[cfg(feature = "event")]
#[tokio::test]
async fn the_span_of_an_event_names_no_queue() {
    let (lab, logs) = (Lab::new().await, Logs::listen());
    let service = traced(&lab).event(async |_: Message<Value, lambda_idempotency::Event>| Ok(()));
    let ended = crate::events::invoke(&lab, &service, super::event_bridge("e-1")).await;
    ended.unwrap();
    let text = logs.text();
    assert!(text.contains(r#"otel.kind="consumer""#), "{text}");
    assert!(!text.contains("messaging.destination.name"), "{text}");
}
