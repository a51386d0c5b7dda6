//! `order_by` and `in_order`, on a table of events with a job as its partition key.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use lambda_idempotency::Transaction;
use lambda_idempotency::stream::{Change, Changed, DynamoDbRecord, StreamEvent, StreamService};
use lambda_idempotency_testing::{Sandbox, TestError, sqs};
use serde_json::{Value, json};

type Service = StreamService<Change<Value>, DynamoDbRecord>;

/// Returns the insertions of events such as `a1`, which is the first event of the job `a`.
fn events(names: &[&str]) -> Result<StreamEvent, TestError> {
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
    let records = Vec::from_iter(names.iter().enumerate().map(record));
    let event = json!({ "Records": records });
    Ok(serde_json::from_str(&event.to_string())?)
}

#[tokio::test]
async fn a_failure_stops_its_item_its_job_or_the_whole_batch() -> Result<(), TestError> {
    let orders: [(fn(Service) -> Service, &[&str]); 3] = [
        (|service| service, &["a1", "a2", "b!", "b2"]),
        (|service| service.order_by("job"), &["a1", "a2", "b!"]),
        (Service::in_order, &["a1", "b!"]),
    ];
    for (order, expected) in orders {
        let sandbox = Sandbox::builder().start_embedded().await?;
        let started = Arc::new(Mutex::new(Vec::new()));
        let names = Arc::clone(&started);
        let handler = move |message: Changed<Value>| {
            let Change::Insert(event) = message.body else {
                unreachable!("all changes are insertions");
            };
            let name = event["name"].as_str().unwrap();
            names.lock().unwrap().push(name.to_owned());
            std::future::ready(match name {
                "b!" => Err("not now".into()),
                _ => Ok(Transaction::new()),
            })
        };
        let service = order(sandbox.idempotency().build()?.dynamodb_stream(handler));
        let context = sqs::context(sandbox.now() + Duration::from_secs(30));
        let event = events(&["a1", "b!", "a2", "b2"])?;
        assert!(service.process(event, &context).await.is_err());
        let mut started = started.lock().unwrap().clone();
        started.sort();
        assert_eq!(started, expected);
    }
    Ok(())
}
