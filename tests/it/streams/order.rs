//! `order_by` and `in_order`, on a table of events with a job as its partition key. The simulation
//! tries both with bisecting, partial responses and parking.

use std::sync::{Arc, Mutex};

use lambda_idempotency::stream::{Change, Changed, DynamoDbRecord, StreamService};
use lambda_idempotency::{ErrorKind, Idempotency, Outcome, Reason, Transaction, Update};
use lambda_idempotency_testing::{Sandbox, TestError};
use serde_json::{Value, json};

use super::{event, idempotency};
use crate::support::Lab;

type Service = StreamService<Change<Value>, DynamoDbRecord>;
type Order = fn(Service) -> Service;
type Started = Arc<Mutex<Vec<String>>>;

/// Returns the insertions of events such as `a1`, which is the first event of the job `a`.
fn events(names: &[&str]) -> Value {
    let record = |(at, name): (usize, &&str)| {
        let keys = json!({ "job": { "S": name[..1] }, "name": { "S": name } });
        json!({
            "eventID": name,
            "eventName": "INSERT",
            "eventSource": "aws:dynamodb",
            "eventSourceARN": "arn:aws:dynamodb:eu-west-1:123456789012:table/events/stream/1",
            "dynamodb": { "Keys": keys, "NewImage": keys, "SequenceNumber": format!("10{at}") },
        })
    };
    event(&Vec::from_iter(names.iter().enumerate().map(record)))
}

/// Returns a service that appends each event to the list of its job, and fails at `b!`.
fn service(idempotency: &Idempotency, table: &str, started: &Started) -> Service {
    let (table, started) = (table.to_owned(), started.clone());
    idempotency.dynamodb_stream(move |message: Changed<Value>| {
        let Change::Insert(event) = message.body else {
            unreachable!("all changes are insertions");
        };
        let name = event["name"].as_str().unwrap();
        started.lock().unwrap().push(name.to_owned());
        let append = Update::of(&table)
            .key("id", &event["job"])
            .set("events = list_append(if_not_exists(events, :none), :new)")
            .value(":none", json!([]))
            .value(":new", [name]);
        std::future::ready(match name {
            "b!" => Err("not now".into()),
            _ => Ok(Transaction::new().write(append)),
        })
    })
}

/// Returns the events whose handlers have started, in that order.
async fn started_by(lab: &Lab, order: fn(Service) -> Service, names: &[&str]) -> Vec<String> {
    let started = Started::default();
    let service = order(service(&idempotency(lab), &lab.tables.accounts, &started));
    let ended = lab.stream(&service, &events(names)).await;
    assert_eq!(ended.is_err(), names.contains(&"b!"));
    started.lock().unwrap().clone()
}

#[tokio::test]
async fn a_failure_stops_its_item_its_job_or_the_whole_batch() {
    let orders: [(Order, &[&str]); 4] = [
        (|service| service, &["a1", "a2", "b!", "b2"]),
        (|service| service.order_by("job"), &["a1", "a2", "b!"]),
        (Service::in_order, &["a1", "b!"]),
        (|service| service.in_order().order_by("job"), &["a1", "b!"]),
    ];
    for (order, expected) in orders {
        let lab = Lab::new().await;
        let mut started = started_by(&lab, order, &["a1", "b!", "a2", "b2"]).await;
        started.sort();
        assert_eq!(started, expected);
        let reports = lab.take_reports().into_iter();
        let waiting = reports.filter(|report| report.outcome == Outcome::Unprocessed);
        let reasons = Vec::from_iter(waiting.map(|report| report.reason));
        assert_eq!(reasons, vec![Some(Reason::Group); 4 - expected.len()]);
    }
}

#[tokio::test]
async fn in_order_keeps_the_order_of_the_batch_across_ordering_keys() {
    let names = ["a1", "b1", "a2"];
    let order = |service: Service| service.order_by("job").in_order();
    assert_eq!(started_by(&Lab::new().await, order, &names).await, names);
}

#[tokio::test]
async fn a_name_that_is_no_key_attribute_fails_the_invocation_and_parks_nothing() {
    let (lab, started) = (Lab::new().await, Started::default());
    let service = service(&idempotency(&lab), &lab.tables.accounts, &started);
    let service = service.order_by("Job").partial_responses();
    let service = service.park_permanent(&lab.tables.payments);
    let error = lab.stream(&service, &events(&["a1"])).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Configuration);
    let advice = r#"Pass one of ["job", "name"]"#;
    assert!(error.to_string().ends_with(advice), "{error}");
    assert_eq!(lab.wire.count(), 0);
}

#[tokio::test]
async fn a_record_without_keys_holds_up_all_later_ones() {
    let (lab, started) = (Lab::new().await, Started::default());
    let service = service(&idempotency(&lab), &lab.tables.accounts, &started);
    let mut events = events(&["a1", "b1", "c1"]);
    events["Records"][1]["dynamodb"]["Keys"] = Value::Null;
    let service = service.order_by("job");
    let error = lab.stream(&service, &events).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Undone);
    assert_eq!(*started.lock().unwrap(), ["a1"]);
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn both_orders_hold_under_every_fault_and_the_default_does_not() -> Result<(), TestError> {
    let orders: [(Order, bool); 3] = [
        (|service| service.order_by("job"), true),
        (Service::in_order, true),
        (|service| service.concurrency(1), false),
    ];
    for (order, holds) in orders {
        let sandbox = Sandbox::builder().table("jobs", ["id"]);
        let sandbox = sandbox.start_embedded().await?;
        let function = |sandbox: Sandbox| {
            let idempotency = sandbox.idempotency().build()?;
            Ok(order(service(&idempotency, "jobs", &Started::default())))
        };
        let in_order = async |sandbox: Sandbox| {
            let jobs = sandbox.items::<Value>("jobs").await?;
            assert_eq!(jobs, [json!({ "id": "a", "events": ["a1", "a2"] })]);
            Ok(())
        };
        let cases = sandbox.events_under_every_fault(function, [events(&["a1", "a2"])], in_order);
        match cases.await {
            Ok(cases) => assert!(holds, "{cases}"),
            Err(error) => assert!(!holds && !error.to_string().contains("has gaps"), "{error}"),
        }
    }
    Ok(())
}
