//! Continues the traces of OpenTelemetry through SQS queues and the outbox. `docs/logs.md#follow-a-trace-through-the-queues`
//! explains it, and `tests/trace.rs` follows one trace through a crash.

use std::collections::HashMap;

use lambda_idempotency::TracePropagator;
use opentelemetry::propagation::TextMapPropagator as _;
use opentelemetry::trace::TraceContextExt as _;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use tracing::Span;
use tracing_opentelemetry::OpenTelemetrySpanExt as _;

/// Reads and writes the message attributes `traceparent` and `tracestate`.
#[derive(Debug)]
pub struct OpenTelemetry;

impl TracePropagator for OpenTelemetry {
    fn link(&self, span: &Span, sender: &HashMap<String, String>) {
        let empty = opentelemetry::Context::new();
        let sender = TraceContextPropagator::new().extract_with_context(&empty, sender);
        let id = sender.span().span_context().clone();
        if id.is_valid() {
            span.add_link(id);
            // Leave this out if each function should have its own trace, with only a link.
            let _ = span.set_parent(sender);
        }
    }

    fn inject(&self, span: &Span) -> HashMap<String, String> {
        let mut context = HashMap::new();
        TraceContextPropagator::new().inject_context(&span.context(), &mut context);
        context
    }
}
