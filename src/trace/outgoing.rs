//! Finds the trace context for the messages that a handler sends through the outbox.

use tracing::Span;

use super::{
    TRACEPARENT, TRACESTATE, TraceContext, TracePropagator, X_RAY, contained, x_ray_header,
};

/// The variable in which `lambda_runtime::run` keeps the X-Ray header of the current invocation.
const X_RAY_VARIABLE: &str = "_X_AMZN_TRACE_ID";

impl TraceContext {
    /// Returns the context of the handler that has just run in the current span. If the user's
    /// propagator supplies no X-Ray header, the `incoming` one of the message is propagated.
    pub(crate) fn outgoing(
        incoming: Option<&str>,
        propagator: Option<&dyn TracePropagator>,
    ) -> Self {
        let incoming = incoming
            .map(str::to_owned)
            .or_else(|| std::env::var(X_RAY_VARIABLE).ok());
        let injected =
            propagator.map(|propagator| contained(|| propagator.inject(&Span::current())));
        let value = |name| injected.as_ref()?.get(name).map(String::as_str);
        let x_ray = x_ray_header(value(X_RAY), incoming.as_deref());
        Self::new(x_ray.as_deref(), value(TRACEPARENT), value(TRACESTATE))
    }

    /// Returns an upper bound of the bytes that the context adds to a row of the outbox.
    pub(crate) fn bytes(&self) -> usize {
        const NAMES: usize = 50;
        let values = [&self.x_ray, &self.traceparent, &self.tracestate];
        NAMES + values.into_iter().flatten().map(String::len).sum::<usize>()
    }
}
