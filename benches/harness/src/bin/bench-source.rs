//! Processes one invocation of a source `--times` times, on a store that answers at once, for
//! counting instructions.
//!
//! `--source` is `sqs` (a batch of 10, with the README's key), `event`, `http`, `kinesis`, `dynamodb`,
//! `kafka` or `run`. The payload has about `--bytes` bytes, in fields that the handler's type reads, or
//! with `--fields skipped` does not. `--system` is `library` (no SDK) or `library-sdk`.

use std::hint::black_box;
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, bail, ensure};
use bench_harness::arguments::Arguments;
use bench_harness::instant::{self, InstantStore};
use bench_harness::session::context;
use bench_harness::work::{RECORDS, deposit};
use lambda_idempotency::http::{HttpRequest, Reply, Scope};
use lambda_idempotency::stream::Change;
use lambda_idempotency::{
    DynamoDbStore, HandlerError, Idempotency, Key, Message, Source, Transaction,
};
use lambda_idempotency_testing::{ManualClock, Stream, sqs};
use lambda_runtime::LambdaEvent;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tower_service::Service;

/// The length of a payload without lines, and of each line.
const BYTES: (usize, usize) = (100, 72);

#[derive(Deserialize, Serialize)]
struct Order {
    payment_id: String,
    account: String,
    amount: u64,
    #[serde(default)]
    lines: Vec<Line>,
}

#[derive(Deserialize, Serialize)]
struct Line {
    sku: String,
    name: String,
    quantity: u32,
    price: u64,
}

impl Order {
    fn deposit(&self) -> Result<Transaction, HandlerError> {
        Ok(Transaction::new().write(deposit(&self.account, self.amount)?))
    }
}

fn payload(number: usize, bytes: usize, lines_field: &str) -> Value {
    let lines = (0..bytes.saturating_sub(BYTES.0) / BYTES.1).map(|line| {
        let (sku, name) = (format!("s-{line:06}"), format!("Article {line:06}"));
        json!({ "sku": sku, "name": name, "quantity": line % 9 + 1, "price": 1_000 + line % 9_000 })
    });
    json!({
        "payment_id": format!("p-{number:09}"),
        "account": format!("a-{number:09}"),
        "amount": 10,
        "currency": "USD",
        lines_field: Vec::from_iter(lines),
    })
}

async fn pay<S: Source>(message: Message<Order, S>) -> Result<Transaction, HandlerError> {
    message.body.deposit()
}

async fn pay_new<S: Source>(
    message: Message<Change<Order>, S>,
) -> Result<Transaction, HandlerError> {
    match message.body {
        Change::Insert(order) => order.deposit(),
        _ => Err(HandlerError::permanent("the benchmark only inserts")),
    }
}

async fn accept(request: HttpRequest<Order>) -> Result<Transaction<Reply>, HandlerError> {
    let reply = Reply::json(http::StatusCode::CREATED, &request.body.payment_id)?;
    Ok(request.body.deposit()?.returning(reply))
}

/// Returns the event of a stream with one record.
fn record_of(mut stream: Stream, payload: &Value) -> anyhow::Result<Value> {
    stream.put("a-1", payload);
    let batch = stream.next_batch().context("the stream has no batch")?;
    Ok(batch.event().clone())
}

/// Invokes the function again and again, from the event's JSON to the response's.
async fn invoke<E, F>(mut function: F, event: &Value, times: usize) -> anyhow::Result<()>
where
    E: DeserializeOwned,
    F: Service<LambdaEvent<E>, Response: Serialize, Error = lambda_idempotency::Error>,
{
    let event = serde_json::to_vec(event)?;
    for _ in 0..times {
        let event = LambdaEvent::new(serde_json::from_slice(&event)?, context());
        let response = serde_json::to_string(&function.call(event).await?)?;
        ensure!(!response.contains("itemIdentifier"), "failed: {response}");
    }
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let arguments = Arguments::read()?;
    let builder = match arguments.text("system")? {
        "library" => Idempotency::builder(InstantStore),
        "library-sdk" => Idempotency::builder(DynamoDbStore::new(instant::client(), RECORDS)),
        other => bail!("unknown system {other:?}"),
    };
    // The store forgets everything, so an event can be processed again.
    let idempotency = builder.consumer("bench").cache_completed(0).build()?;
    let lines_field = match arguments.text("fields")? {
        "read" => "lines",
        "skipped" => "others",
        other => bail!("unknown fields {other:?}"),
    };
    let (bytes, times) = (arguments.number("bytes", 0)?, arguments.number("times", 1)?);
    let (clock, first) = (ManualClock::default(), payload(0, bytes, lines_field));
    match arguments.text("source")? {
        "sqs" => {
            let payloads = (0..10).map(|number| payload(number, bytes, lines_field));
            let messages = Vec::from_iter(payloads.map(|payload| sqs::json(&payload)));
            let function = idempotency.sqs(pay).key(Key::body("/payment_id")?);
            invoke(function, &sqs::event(&messages), times).await
        }
        "event" => {
            let event = serde_json::from_str(sqs::json(&first).event_bridge("e-1").body())?;
            invoke(idempotency.event(pay), &event, times).await
        }
        "kinesis" => {
            let event = record_of(Stream::kinesis("payments", &clock), &first)?;
            invoke(idempotency.kinesis(pay), &event, times).await
        }
        "dynamodb" => {
            let event = record_of(Stream::dynamodb("payments", &clock), &first)?;
            invoke(idempotency.dynamodb_stream(pay_new), &event, times).await
        }
        "kafka" => {
            let event = record_of(Stream::kafka("payments", &clock), &first)?;
            invoke(idempotency.kafka(pay), &event, times).await
        }
        "http" => {
            let function = idempotency.http(accept).scope(Scope::anonymous());
            let request = http::Request::post("/orders")
                .header("idempotency-key", "8e03978e-40d5-43e8-bc93-6894a57f9324")
                .header("content-type", "application/json")
                .body(first.to_string())?;
            for _ in 0..times {
                let response = black_box(function.process(request.clone()).await);
                ensure!(response.status().is_success(), "failed: {response:?}");
            }
            Ok(())
        }
        "run" => {
            let order: Order = serde_json::from_value(first)?;
            for _ in 0..times {
                let deadline = SystemTime::now() + Duration::from_mins(5);
                let work = |_| async { order.deposit() };
                idempotency.run("p-1", &order, deadline, work).await?;
            }
            Ok(())
        }
        other => bail!("unknown source {other:?}"),
    }
}
