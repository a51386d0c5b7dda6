//! One trace from the producer through the shop, a crash and the relay to the warehouse.

use lambda_idempotency::{HandlerError, Message, Outcome, Transaction};
use lambda_idempotency_testing::{Request, Sandbox, TestError, sqs};
use opentelemetry::trace::{SpanKind, TracerProvider as _};
use opentelemetry_sdk::trace::{InMemorySpanExporter, SdkTracerProvider, SpanData};
use serde_json::{Value, json};
use traces::OpenTelemetry;
use tracing_subscriber::layer::SubscriberExt as _;

const SHIPPING: &str = "https://sqs.eu-west-1.amazonaws.com/123456789012/shipping";
const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
const PRODUCER: &str = "00f067aa0c1902b7";

async fn place(order: Message<Value>) -> Result<Transaction, HandlerError> {
    Ok(Transaction::new()
        .put("orders", &order.body)
        .send("shipping", &order.body))
}

async fn pack(order: Message<Value>) -> Result<Transaction, HandlerError> {
    Ok(Transaction::new().put("parcels", &order.body))
}

fn attribute(span: &SpanData, name: &str) -> Option<String> {
    let found = span
        .attributes
        .iter()
        .find(|attribute| attribute.key.as_str() == name);
    found.map(|attribute| attribute.value.to_string())
}

#[tokio::test]
async fn a_trace_survives_a_crash_before_its_message_is_sent() -> Result<(), TestError> {
    let exporter = InMemorySpanExporter::default();
    let provider = SdkTracerProvider::builder()
        .with_simple_exporter(exporter.clone())
        .build();
    let layer = tracing_opentelemetry::layer().with_tracer(provider.tracer("shop"));
    tracing::subscriber::set_global_default(tracing_subscriber::registry().with(layer))?;

    let sandbox = Sandbox::builder()
        .table("orders", ["id"])
        .table("parcels", ["id"])
        .start()
        .await?;
    let traced = |consumer| {
        let builder = sandbox.idempotency().consumer(consumer);
        let builder = builder.trace_propagator(OpenTelemetry);
        builder
            .outbox(sandbox.outbox().queue("shipping", SHIPPING))
            .build()
    };
    let order = sqs::json(&json!({ "id": "o-1" }))
        .attribute("traceparent", format!("00-{TRACE}-{PRODUCER}-01"));

    sandbox.crash_before(Request::Outbox);
    assert!(
        sandbox
            .deliver(&traced("shop")?.sqs(place), [&order])
            .await
            .has_crashed()
    );
    assert_eq!(sandbox.relay().await?, 1);
    let packed = sandbox
        .deliver(&traced("warehouse")?.sqs(pack), &sandbox.sent_to(SHIPPING))
        .await;
    packed.assert_all(Outcome::Completed);

    let spans = exporter.get_finished_spans()?;
    let find_span = |consumer: &str| {
        let mut spans = spans.iter();
        spans
            .find(|span| attribute(span, "consumer").as_deref() == Some(consumer))
            .ok_or("a span is missing")
    };
    let shop = find_span("shop")?;
    let warehouse = find_span("warehouse")?;
    let shop_id = shop.span_context.span_id().to_string();
    for (span, sender) in [(shop, PRODUCER), (warehouse, &shop_id)] {
        let links = span
            .links
            .iter()
            .map(|link| link.span_context.span_id().to_string());
        assert_eq!(links.collect::<Vec<_>>(), [sender]);
        assert_eq!(span.parent_span_id.to_string(), sender);
        assert_eq!(span.span_context.trace_id().to_string(), TRACE);
        assert_eq!(span.span_kind, SpanKind::Consumer);
        assert_eq!(
            attribute(span, "messaging.operation.type").as_deref(),
            Some("process")
        );
    }
    assert_eq!(
        attribute(warehouse, "messaging.destination.name").as_deref(),
        Some("shipping")
    );
    Ok(())
}
