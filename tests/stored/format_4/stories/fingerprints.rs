//! A completed payment with the default fingerprint, for each way in which a payment can arrive.
//!
//! The members of each JSON object are sorted, because a fingerprint covers bytes, and a feature of `serde_json`
//! decides whether it keeps their order.

use std::sync::{Arc, Mutex};

use lambda_idempotency::stream::{Changed, KafkaRecord, KinesisRecord, StreamEvent};
use lambda_idempotency::{Envelope, Event, HandlerError, Message, Outcome, Reason, Report};
use lambda_idempotency_testing::{ManualClock, Sandbox, Stream, TestError, sqs};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::parking::PARKED;
use super::{TIME, deposit};

/// A way in which a payment arrives. Its name is that of the consumer and of the account.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Route {
    Sqs,
    SqsFromEventBridge,
    Sns,
    EventBridge,
    EventBridgeWithAddedField,
    S3,
    PipeWithText,
    PipeWithObject,
    PipeWithoutMessage,
    Kinesis,
    Kafka,
    DynamoDbStream,
}

pub const QUEUES_AND_EVENTS: [Route; 6] = [
    Route::Sqs,
    Route::SqsFromEventBridge,
    Route::Sns,
    Route::EventBridge,
    Route::EventBridgeWithAddedField,
    Route::S3,
];
pub const PIPES: [Route; 3] = [
    Route::PipeWithText,
    Route::PipeWithObject,
    Route::PipeWithoutMessage,
];
pub const STREAMS: [Route; 3] = [Route::Kinesis, Route::Kafka, Route::DynamoDbStream];

pub fn routes() -> impl Iterator<Item = Route> {
    QUEUES_AND_EVENTS.into_iter().chain(PIPES).chain(STREAMS)
}

/// The handler's type, which skips `sent_at`.
#[derive(Deserialize)]
pub struct Payment {
    #[expect(dead_code, reason = "the field only makes the fingerprint cover it")]
    amount: Option<usize>,
}

pub async fn begin(lab: &Sandbox) -> Result<(), TestError> {
    for route in routes() {
        let end = pay::<Payment>(lab, route, 1, 40).await?;
        assert_eq!(end, (Outcome::Completed, None), "{route:?}");
    }
    Ok(())
}

/// Delivers a payment with the key `p-1` to a handler whose type is `T`. Each `copy` has its own ids and times, as if
/// the producer had sent it again.
pub async fn pay<T: DeserializeOwned + Send + Sync + 'static>(
    lab: &Sandbox,
    route: Route,
    copy: u32,
    amount: usize,
) -> Result<(Outcome, Option<Reason>), TestError> {
    let name = format!("{route:?}");
    let end = Arc::new(Mutex::new(None));
    let seen = end.clone();
    let observer = move |it: &Report| *seen.lock().unwrap() = Some((it.outcome, it.reason));
    let builder = lab.idempotency().consumer(&name).observer(observer);
    let idempotency = builder.build()?;
    let pay = move || std::future::ready(Ok::<_, HandlerError>(deposit(&name, amount)));

    let context = sqs::context(lab.now() + TIME);
    let payload = payload(route, copy, amount);
    let batch_of = |new: fn(&str, &ManualClock) -> Stream| {
        let mut stream = new(&format!("payments-{copy}"), lab.clock());
        stream.put("p-1", &payload);
        let batch = stream.next_batch().ok_or("no batch")?;
        let event: StreamEvent = serde_json::from_str(&batch.event().to_string())?;
        Ok::<_, TestError>(event)
    };
    match route {
        Route::Sqs | Route::SqsFromEventBridge => {
            let mut service = idempotency.sqs(move |_: Message<T>| pay()).key_by(key);
            if route == Route::SqsFromEventBridge {
                service = service.envelope(Envelope::EventBridge);
            }
            let _ = lab.deliver(&service, [&sqs::json(&payload)]).await;
        }
        Route::Kinesis => {
            let service = idempotency.kinesis(move |_: Message<T, KinesisRecord>| pay());
            let batch = batch_of(Stream::kinesis)?;
            service
                .key_by(key)
                .park_permanent(PARKED)
                .process(batch, &context)
                .await?;
        }
        Route::Kafka => {
            let service = idempotency.kafka(move |_: Message<T, KafkaRecord>| pay());
            let batch = batch_of(Stream::kafka)?;
            service
                .key_by(key)
                .park_permanent(PARKED)
                .process(batch, &context)
                .await?;
        }
        Route::DynamoDbStream => {
            let service = idempotency.dynamodb_stream(move |_: Changed<T>| pay());
            let batch = batch_of(Stream::dynamodb)?;
            service
                .key_by(key)
                .park_permanent(PARKED)
                .process(batch, &context)
                .await?;
        }
        _ => {
            let service = idempotency.event(move |_: Message<T, Event>| pay());
            let mut service = service.key_by(key);
            if PIPES.contains(&route) {
                service = service.pipe();
            }
            let event = serde_json::from_str(&payload.to_string())?;
            // A failed event fails its invocation, and the report says why.
            let _ = service.process(event, &context).await;
        }
    }
    let end = end.lock().unwrap().take();
    Ok(end.ok_or("no report")?)
}

fn key<B>(_: &B) -> String {
    "p-1".to_owned()
}

/// Returns the body of a message, the data of a stream record, or a whole event.
fn payload(route: Route, copy: u32, amount: usize) -> Value {
    let (id, time) = (format!("m-{copy}"), format!("2026-09-2{copy}T12:00:00Z"));
    let payment = json!({ "amount": amount, "sent_at": time });
    let mut of_bus = json!({
        "account": "123456789012", "detail": payment, "detail-type": "Paid", "id": id, "region": "eu-west-1",
        "resources": [], "source": "shop", "time": time, "version": "0",
    });
    let queue = "arn:aws:sqs:eu-west-1:123456789012:payments";
    // The crate can't see what a handler skips inside this body, so it has no time.
    let of_pipe = |body: Value| {
        json!([{
            "body": body, "eventSource": "aws:sqs", "eventSourceARN": queue, "messageId": id, "receiptHandle": id,
        }])
    };
    match route {
        Route::Sqs | Route::Kinesis | Route::Kafka | Route::DynamoDbStream => payment,
        Route::SqsFromEventBridge | Route::EventBridge => of_bus,
        Route::EventBridgeWithAddedField => {
            of_bus["warehouse"] = "north".into();
            of_bus
        }
        Route::Sns => json!({ "Records": [{
            "EventSource": "aws:sns",
            "Sns": {
                "Message": payment.to_string(), "MessageId": id, "Timestamp": time,
                "TopicArn": "arn:aws:sns:eu-west-1:123456789012:payments", "Type": "Notification",
            },
        }] }),
        Route::S3 => json!({ "Records": [{
            "eventName": "ObjectCreated:Put", "eventSource": "aws:s3", "eventTime": time,
            "s3": {
                "bucket": { "name": "payments" },
                "object": { "eTag": "0123abcd", "key": "p-1", "sequencer": format!("0{copy}"), "size": amount },
            },
        }] }),
        Route::PipeWithText => of_pipe(json!({ "amount": amount }).to_string().into()),
        Route::PipeWithObject => of_pipe(json!({ "amount": amount })),
        Route::PipeWithoutMessage => json!([{
            "amount": amount, "eventSource": "aws:sqs", "eventSourceARN": queue, "messageId": id, "sent_at": time,
        }]),
    }
}
