//! The snippets and the log line of `docs/logs.md`.

use std::io::Write;
use std::sync::{Arc, Mutex};

use lambda_idempotency::{
    EmbeddedMetrics, HandlerError, Key, Message, Outcome, Report, SqsService,
};
use lambda_idempotency_testing::{Sandbox, SqsMessage, sqs};
use lambda_runtime::tracing::subscriber;
use serde_json::{Value, json};

fn start_logging() {
    lambda_runtime::tracing::init_default_subscriber();
}

#[derive(Clone, Default)]
pub struct Output(pub Arc<Mutex<Vec<u8>>>);

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

async fn pay(_: Message<Value>) -> Result<(), HandlerError> {
    Err("the bank is closed".into())
}

/// Delivers a message that fails, and returns its log line.
pub async fn line_of_failure<B: Send + 'static>(
    sandbox: &Sandbox,
    service: &SqsService<B>,
    message: &SqsMessage,
) -> Value {
    let output = Output::default();
    let writer = output.clone();
    let format = subscriber::fmt()
        .json()
        .without_time()
        .with_target(false)
        .with_span_list(false);
    // With a single subscriber, `tracing` would remember that another test's thread logs nothing.
    let _second = tracing::Dispatch::new(subscriber::registry());
    let _guard =
        tracing::subscriber::set_default(format.with_writer(move || writer.clone()).finish());
    let delivered = sandbox.deliver(service, [message]).await;
    delivered.assert_all(Outcome::Failed);

    let log = String::from_utf8(output.0.lock().unwrap().clone()).unwrap();
    let line = log.lines().find(|line| line.contains("message failed"));
    serde_json::from_str(line.unwrap()).unwrap()
}

/// Returns the first block of JSON on a page.
pub fn line_on(page: &str) -> Value {
    let text = crate::shown::read(page);
    let (_, rest) = text.split_once("```json").unwrap();
    serde_json::from_str(rest.split_once("```").unwrap().0).unwrap()
}

#[tokio::test]
async fn a_failure_is_logged_with_its_message() {
    let sandbox = Sandbox::builder().start().await.unwrap();
    let idempotency = sandbox.idempotency().consumer("payments").build().unwrap();
    let service = idempotency.sqs(pay).key(Key::body("/payment_id").unwrap());
    let message = sqs::json(&json!({ "payment_id": "p-1" })).with_id("m-1");
    let line = line_of_failure(&sandbox, &service, &message).await;
    let mut shown = line_on("logs.md");
    shown["fields"]["duration_ms"] = line["fields"]["duration_ms"].clone();
    assert_eq!(shown, line, "{line:#}");
}

#[tokio::test]
async fn observers_change_no_outcome() {
    let sandbox = Sandbox::builder().start().await.unwrap();
    let builder = sandbox.idempotency().consumer("payments");
    let builder = builder.observer(EmbeddedMetrics::new("my-stack"));
    let builder = builder.observer(|report: &Report| {
        println!("{} after {:?}", report.outcome, report.duration);
    });
    let service = builder.build().unwrap().sqs(pay);
    let deliveries = sandbox.deliver(&service, [&sqs::json(&json!({}))]).await;
    deliveries.assert_all(Outcome::Failed);
}

/// `docs/deploying.md` says to add this observer.
#[tokio::test]
async fn the_alarms_of_the_production_template_find_their_metrics() {
    crate::page_has("deploying.md", r#"?).service("payments")"#);
    let (output, sandbox) = (Output::default(), Sandbox::builder().start().await.unwrap());
    let metrics = EmbeddedMetrics::new("my-stack").service("payments");
    let builder = sandbox.idempotency().consumer("payments");
    let builder = builder.observer(metrics.output(output.clone()));
    let service = builder.build().unwrap().sqs(pay);
    let deliveries = sandbox.deliver(&service, [&sqs::json(&json!({}))]).await;
    deliveries.assert_all(Outcome::Failed);

    let line: Value = serde_json::from_slice(&output.0.lock().unwrap()).unwrap();
    let names = line["_aws"]["CloudWatchMetrics"][0]["Dimensions"][0].as_array();
    let dimension = |name: &Value| {
        let name = name.as_str().unwrap();
        format!(
            "{{ Name: {name}, Value: {} }}",
            line[name].as_str().unwrap()
        )
    };
    let dimensions = Vec::from_iter(names.unwrap().iter().map(dimension)).join(", ");
    let alarms = include_str!("../../template.yaml").matches(&dimensions);
    assert_eq!(alarms.count(), 2, "{dimensions}");
}
