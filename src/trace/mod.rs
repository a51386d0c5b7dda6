//! Carries trace contexts through queues, without depending on a tracing system.
//!
//! A [`TraceContext`] is read from each incoming message, and passed to the user's
//! [`TracePropagator`]. When a handler sends messages, `outgoing.rs` finds the context that they
//! get. A malformed value is dropped, because SQS would reject an outgoing message that has it.

mod outgoing;
mod w3c;

use std::collections::HashMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use serde::{Deserialize, Serialize};
use tracing::Span;

use crate::runtime::panic;

pub(crate) const TRACEPARENT: &str = "traceparent";
pub(crate) const TRACESTATE: &str = "tracestate";
/// The name under which the propagators of OpenTelemetry look for an X-Ray header.
const X_RAY: &str = "x-amzn-trace-id";

/// The longer of Lambda's two formats lists up to 16 functions, as in `43e12f0f:15|68fd508a:0`.
/// That takes up to 191 characters.
const MAX_LINEAGE_BYTES: usize = 200;

/// Connects the spans of messages to a tracing system such as OpenTelemetry. Pass it to
/// [`IdempotencyBuilder::trace_propagator`](crate::IdempotencyBuilder::trace_propagator).
///
/// A context is a map with some of the keys `traceparent`, `tracestate` and `x-amzn-trace-id`. The
/// propagators of OpenTelemetry read and write such a map directly. The manual has an
/// implementation in `docs/logs.md#follow-a-trace-through-the-queues`.
///
/// If a method panics, the crate logs an error and still processes the message.
pub trait TracePropagator: Send + Sync + 'static {
    /// Links the span of an incoming message to the context of its sender. The span has not been
    /// entered yet, so you can still set its parent. The method is not called for a message without
    /// a context.
    fn link(&self, span: &Span, sender: &HashMap<String, String>);

    /// Returns the context of the span in which a handler has run. The messages that the handler
    /// sends through the outbox carry this context. Other keys are dropped.
    fn inject(&self, span: &Span) -> HashMap<String, String>;
}

/// The trace context of a message. All its values are well-formed.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct TraceContext {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) x_ray: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    traceparent: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tracestate: Option<String>,
}

impl TraceContext {
    /// Creates a context from those of the values that are well-formed.
    pub(crate) fn new(
        x_ray: Option<&str>,
        traceparent: Option<&str>,
        tracestate: Option<&str>,
    ) -> Self {
        let traceparent = traceparent.and_then(w3c::traceparent);
        let tracestate = if traceparent.is_some() {
            tracestate.and_then(w3c::tracestate)
        } else {
            None
        };
        Self {
            x_ray: x_ray_header(x_ray, None),
            traceparent,
            tracestate,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the values that travel as message attributes, with their names.
    pub(crate) fn attributes(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let all = [
            (TRACEPARENT, &self.traceparent),
            (TRACESTATE, &self.tracestate),
        ];
        all.into_iter()
            .filter_map(|(name, value)| Some((name, value.as_deref()?)))
    }

    /// Lets the user's propagator link the span of a message to this context of its sender.
    pub(crate) fn link(&self, span: &Span, propagator: &dyn TracePropagator) {
        if self.is_empty() {
            return;
        }
        let all = self
            .attributes()
            .chain(self.x_ray.as_deref().map(|header| (X_RAY, header)));
        let sender = all
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect();
        contained(|| propagator.link(span, &sender));
    }
}

/// Returns a well-formed X-Ray header for the trace of a message. If the message has no usable
/// header, the trace is that of the invocation.
///
/// Lambda detects loops by a counter in the field `Lineage`, which it raises for each invocation.
/// So that field comes from the invocation. The message's own counter would never grow.
pub(crate) fn x_ray_header(message: Option<&str>, invocation: Option<&str>) -> Option<String> {
    let (header, root) = [message, invocation]
        .into_iter()
        .flatten()
        .find_map(|header| {
            let root = field(header, "Root").filter(|root| has_hex_parts(root, &[1, 8, 24]))?;
            Some((header, root))
        })?;
    let parent = field(header, "Parent").filter(|id| has_hex_parts(id, &[16]));
    let sampled = field(header, "Sampled").filter(|flag| matches!(*flag, "0" | "1"));
    let lineage = invocation
        .and_then(|header| field(header, "Lineage"))
        .or_else(|| field(header, "Lineage"));
    let lineage = lineage.filter(|text| {
        (1..=MAX_LINEAGE_BYTES).contains(&text.len())
            && text.bytes().all(|byte| byte.is_ascii_graphic())
    });
    let mut header = format!("Root={root}");
    for (name, value) in [
        ("Parent", parent),
        ("Sampled", sampled),
        ("Lineage", lineage),
    ] {
        header.extend(value.map(|value| format!(";{name}={value}")));
    }
    Some(header)
}

/// Returns the value of a field of an X-Ray header.
fn field<'a>(header: &'a str, name: &str) -> Option<&'a str> {
    header
        .split(';')
        .find_map(|field| field.trim().strip_prefix(name)?.strip_prefix('='))
}

/// Returns whether the text consists of hexadecimal numbers of these lengths, joined by hyphens.
fn has_hex_parts(text: &str, lengths: &[usize]) -> bool {
    text.bytes()
        .all(|byte| byte == b'-' || byte.is_ascii_hexdigit())
        && text.split('-').map(str::len).eq(lengths.iter().copied())
}

/// Calls the user's propagator, and logs a panic instead of propagating it.
fn contained<T: Default>(call: impl FnOnce() -> T) -> T {
    catch_unwind(AssertUnwindSafe(call)).unwrap_or_else(|payload| {
        panic::drop_payload(payload);
        tracing::error!("the trace propagator panicked; no message is affected");
        T::default()
    })
}
