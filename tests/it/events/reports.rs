//! What the records of a pipe cost, and what their reports and spans tell.

use std::collections::HashMap;
use std::sync::mpsc::{self, Sender};
use std::time::{Duration, UNIX_EPOCH};

use lambda_idempotency::{Clock as _, Event, Message, Outcome, Reason, Report, TracePropagator};
use serde_json::{Value, json};
use tracing::Span;

use super::{file, invoke};
use crate::support::{Lab, Logs, Record};

#[tokio::test]
async fn a_message_behind_a_pipe_is_as_old_as_its_queue_says() {
    let lab = Lab::new().await;
    let ((report, ages), (tell, times)) = (mpsc::channel(), mpsc::channel());
    let observer = move |of: &Report| report.send((of.outcome, of.age)).unwrap();
    let idempotency = lab.builder().observer(observer).build().unwrap();
    let service = idempotency.event(move |message: Message<Value, Event>| {
        tell.send(message.origin().sent_at).unwrap();
        async { Ok(()) }
    });
    let (pipe, sent) = (service.clone().pipe(), lab.clock.seconds() - 90);
    let record = Record::new("m-1", 1).attribute("SentTimestamp", format!("{sent}000"));
    let sent = UNIX_EPOCH + Duration::from_secs(sent);
    for outcome in [Outcome::Completed, Outcome::Duplicate] {
        lab.clock.advance(Duration::from_secs(5));
        let age = lab.clock.now().duration_since(sent).unwrap();
        invoke(&lab, &pipe, json!([record.0])).await.unwrap();
        assert_eq!(ages.try_recv(), Ok((outcome, Some(age))));
    }
    assert_eq!(times.try_recv(), Ok(Some(sent)));

    let bare = json!([{ "messageId": "m-2" }]);
    invoke(&lab, &pipe, bare).await.unwrap();
    assert_eq!(ages.try_recv(), Ok((Outcome::Completed, None)));
}

/// Passes on the contexts of the senders.
struct Links(Sender<HashMap<String, String>>);

impl TracePropagator for Links {
    fn link(&self, _: &Span, sender: &HashMap<String, String>) {
        self.0.send(sender.clone()).unwrap();
    }

    fn inject(&self, _: &Span) -> HashMap<String, String> {
        HashMap::new()
    }
}

#[tokio::test]
async fn the_span_of_a_piped_message_continues_the_trace_of_its_sender() {
    const X_RAY: &str = "Root=1-5759e988-bd862e3fe1be46a994272793;Sampled=1";
    const PARENT: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
    let (lab, logs, (link, links)) = (Lab::new().await, Logs::listen(), mpsc::channel());
    let idempotency = lab.builder().trace_propagator(Links(link)).build().unwrap();
    let service = idempotency.event(async |_: Message<Value, Event>| Ok(()));
    let service = service.pipe();

    invoke(&lab, &service, file("pipe-from-sqs")).await.unwrap();
    assert!(!logs.text().contains("aws_trace_header"), "{}", logs.text());
    assert!(links.try_recv().is_err());

    let parent = json!({ "dataType": "String", "stringValue": PARENT });
    let traced = Record::new("m-1", 1)
        .attribute("AWSTraceHeader", X_RAY)
        .message_attribute("traceparent", parent);
    invoke(&lab, &service, json!([traced.0])).await.unwrap();
    let field = format!("aws_trace_header={X_RAY:?}");
    assert!(logs.text().contains(&field), "{}", logs.text());
    assert_eq!(links.try_recv().unwrap()["traceparent"], PARENT);
}

#[tokio::test]
async fn only_a_redelivery_is_looked_up_before_a_handler_that_claims_at_the_commit() {
    let (lab, (tell, runs)) = (Lab::claiming_at_commit().await, mpsc::channel());
    let service = lab.idempotency().event(move |_: Message<Value, Event>| {
        tell.send(()).unwrap();
        async { Ok(()) }
    });
    let service = service.pipe();
    for (receives, outcome, handlers) in [
        ("1", Outcome::Completed, 2),
        ("2", Outcome::Duplicate, 0),
        ("3", Outcome::Duplicate, 0),
    ] {
        let delivered = |id| Record::new(id, 1).attribute("ApproximateReceiveCount", receives);
        let batch = json!([delivered("m-1").0, delivered("m-2").0]);
        invoke(&lab, &service, batch).await.unwrap();
        assert_eq!(runs.try_iter().count(), handlers);
        let reports = lab.take_reports().into_iter();
        let ends: Vec<_> = reports.map(|one| (one.outcome, one.requests)).collect();
        assert_eq!(ends, [(outcome, 1); 2]);
        let operations = lab.wire.take_operations();
        assert_eq!(operations.len(), 2, "{operations:?}");
        let writes = operations.iter().filter(|name| **name != "GetItem");
        assert_eq!(writes.count(), handlers, "{operations:?}");
    }
}

#[tokio::test]
async fn when_time_is_short_a_known_duplicate_is_done_and_a_new_record_is_not_decoded() {
    let (lab, (tell, keyed)) = (Lab::new().await, mpsc::channel());
    let clock = lab.clock.clone();
    let slow = move |message: Message<Value, Event>| {
        let seconds = message.body["seconds"].as_u64().unwrap();
        clock.advance(Duration::from_secs(seconds));
        async { Ok(()) }
    };
    let service = lab.idempotency().event(slow).pipe().key_by(move |record| {
        tell.send(record["seconds"].clone()).unwrap();
        record["seconds"].to_string()
    });
    let of_kafka = |seconds: u64| json!({ "eventSource": "aws:kafka", "seconds": seconds });
    for batch in [json!([of_kafka(0)]), json!([of_kafka(20), of_kafka(0)])] {
        invoke(&lab, &service, batch).await.unwrap();
    }
    let last = lab.take_reports().pop().unwrap();
    assert_eq!(last.outcome, Outcome::Duplicate);

    keyed.try_iter().for_each(drop);
    let with_id = |seconds: u64| json!({ "eventID": seconds.to_string(), "seconds": seconds });
    let response = invoke(&lab, &service, json!([with_id(21), with_id(1)])).await;
    let failures = json!({ "batchItemFailures": [{ "itemIdentifier": "1" }] });
    assert_eq!(response.unwrap(), failures);
    assert_eq!(Vec::from_iter(keyed.try_iter()), [21]);
    let last = lab.take_reports().pop().unwrap();
    assert_eq!(last.reason, Some(Reason::Deadline));
}

#[tokio::test]
async fn up_to_ten_records_of_a_standard_queue_run_at_the_same_time() {
    // In this mode, no request comes between the start of a record and its handler.
    let (lab, (tell, changes)) = (Lab::claiming_at_commit().await, mpsc::channel());
    let service = lab.idempotency().event(move |_: Message<Value, Event>| {
        let tell = tell.clone();
        async move {
            tell.send(1).unwrap();
            for _ in 0..100 {
                tokio::task::yield_now().await;
            }
            tell.send(-1).unwrap();
            Ok(())
        }
    });
    let batch = Value::from_iter((0..11).map(|at| Record::new(&format!("m-{at}"), 1).0));
    invoke(&lab, &service.pipe(), batch).await.unwrap();
    let running = changes.try_iter().scan(0, |running, change| {
        *running += change;
        Some(*running)
    });
    assert_eq!(running.max(), Some(10));
    assert_eq!(lab.records().await, 11);
}
