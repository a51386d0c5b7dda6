//! `serde_json` gives one name a meaning of its own. Anyone who chooses the keys of a map can write that name, and it
//! must not make an event unreadable.

use std::future::{Ready, ready};
use std::time::Duration;

use lambda_idempotency::stream::{Changed, StreamEvent, StreamService};
use lambda_idempotency::{HandlerError, Key, Message, Outcome, Source};
use lambda_idempotency_testing::{ManualClock, Reports, Sandbox, Stream, sqs};
use lambda_runtime::Context;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// Stands for the name until the event is text, because the kit builds events with `serde_json`.
const NAME: &str = "PRIVATE-NAME";

#[derive(Deserialize)]
struct Order {
    #[expect(dead_code, reason = "only its decoding counts")]
    amount: u32,
}

fn order(id: &str, amount: impl Into<Value>) -> Value {
    json!({ "order_id": id, "amount": amount.into(), "labels": { NAME: "{" } })
}

fn done<B, S: Source>(_: Message<B, S>) -> Ready<Result<(), HandlerError>> {
    ready(Ok(()))
}

fn as_sent<E: DeserializeOwned>(event: &impl ToString) -> E {
    serde_json::from_str(
        &event
            .to_string()
            .replace(NAME, "$serde_json::private::RawValue"),
    )
    .unwrap()
}

fn context(sandbox: &Sandbox) -> Context {
    sqs::context(sandbox.now() + Duration::from_secs(30))
}

fn outcomes(reports: &Reports) -> Vec<Outcome> {
    reports.take().iter().map(|report| report.outcome).collect()
}

async fn sandbox() -> (Sandbox, Reports, lambda_idempotency::Idempotency) {
    let tables = Sandbox::builder().table("parked", ["id"]);
    let (sandbox, reports) = (tables.start_embedded().await.unwrap(), Reports::default());
    let idempotency = sandbox.idempotency().observer(reports.clone());
    let idempotency = idempotency.build().unwrap();
    (sandbox, reports, idempotency)
}

/// Processes a record that can't be decoded and a healthy one, and returns the number of parked items.
async fn park_one<B: Send + 'static, S: Source>(
    sandbox: &Sandbox,
    service: StreamService<B, S>,
    mut stream: Stream,
) -> usize {
    stream.put("o-1", &order("o-1", "ten"));
    stream.put("o-2", &order("o-2", 10));
    // The records of Kinesis and Kafka hide their data in base64, but the name of a header does not.
    let event = stream.next_batch().unwrap().event().to_string();
    let header = format!(r#""headers":[{{"{NAME}":[1]}}]"#);
    let event: StreamEvent = as_sent(&event.replace(r#""headers":[]"#, &header));
    let service = service.park_permanent("parked");
    service.process(event, &context(sandbox)).await.unwrap();
    sandbox
        .items::<serde::de::IgnoredAny>("parked")
        .await
        .unwrap()
        .len()
}

#[tokio::test]
async fn a_record_of_a_stream_is_processed_or_parked() {
    let (sandbox, reports, idempotency) = sandbox().await;
    let clock = ManualClock::new();
    let of_table = idempotency.dynamodb_stream(|change: Changed<Order>| done(change));
    assert_eq!(
        park_one(&sandbox, of_table, Stream::dynamodb("orders", &clock)).await,
        1
    );
    let of_kinesis = idempotency.kinesis(done::<Order, _>);
    assert_eq!(
        park_one(&sandbox, of_kinesis, Stream::kinesis("orders", &clock)).await,
        2
    );
    let of_kafka = idempotency.kafka(done::<Order, _>);
    assert_eq!(
        park_one(&sandbox, of_kafka, Stream::kafka("orders", &clock)).await,
        3
    );
    let without_error = reports
        .take()
        .into_iter()
        .filter(|report| report.error.is_none());
    assert_eq!(without_error.count(), 3);
}

#[tokio::test]
async fn a_message_is_processed_and_compared() {
    let (sandbox, reports, idempotency) = sandbox().await;
    let key = Key::body("/order_id").unwrap();
    let service = idempotency.sqs(done::<Order, _>).key(key).concurrency(1);
    let mut resent = order("o-1", 10);
    resent["sent_at"] = json!(2);
    let messages = [order("o-1", 10), resent, order("o-1", 11)]
        .map(|body| sqs::json(&body).field("added", json!({ NAME: 1 })));
    let event: lambda_idempotency::SqsBatch = as_sent(&sqs::event(&messages));
    service.process(event, &context(&sandbox)).await.unwrap();
    assert_eq!(
        outcomes(&reports),
        [Outcome::Completed, Outcome::Duplicate, Outcome::Failed]
    );
}

#[tokio::test]
async fn an_event_and_the_record_of_a_pipe_are_processed_once() {
    let (sandbox, reports, idempotency) = sandbox().await;
    let event = json!({ "id": "e-1", "detail-type": "Order", "source": "shop", "detail": order("o-1", 10) });
    let mut stream = Stream::dynamodb("orders", &ManualClock::new());
    stream.put("o-2", &order("o-2", 10));
    let records = stream.next_batch().unwrap().event()["Records"].clone();
    let direct = idempotency.event(done::<Order, _>);
    let pipe = idempotency.event(done::<serde::de::IgnoredAny, _>).pipe();
    for expected in [Outcome::Completed, Outcome::Duplicate] {
        direct
            .process(as_sent(&event), &context(&sandbox))
            .await
            .unwrap();
        pipe.process(as_sent(&records), &context(&sandbox))
            .await
            .unwrap();
        assert_eq!(outcomes(&reports), [expected; 2]);
    }
}
