//! The user's observers, which get the report of each message.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use tracing::Span;

use super::{Report, TARGET};
use crate::runtime::panic::drop_payload;

/// Receives a report for every message, for metrics and tests. Every `Fn(&Report)` is an observer.
///
/// It is called once per message, including duplicates and messages that were not started, in the
/// order in which they finish. It should return immediately. A panic in it is logged and has no
/// other effect.
///
/// ```
/// # use lambda_idempotency::{IdempotencyBuilder, Report};
/// # fn observe(builder: IdempotencyBuilder) {
/// let builder = builder.observer(|report: &Report| {
///     println!("{} {:?} {:?}", report.outcome, report.reason, report.duration);
/// });
/// # }
/// ```
pub trait Observer: Send + Sync + 'static {
    /// Receives the report of one message.
    fn observe(&self, report: &Report);

    /// Writes what the observer has collected. Called when every message of an invocation is
    /// reported, and after each call to [`Idempotency::run`](crate::Idempotency::run). Does nothing
    /// by default.
    fn flush(&self) {}
}

impl<F: Fn(&Report) + Send + Sync + 'static> Observer for F {
    fn observe(&self, report: &Report) {
        self(report);
    }
}

/// Passes the report of a message to each observer.
pub(crate) fn tell(span: &Span, observers: &[Arc<dyn Observer>], report: &Report) {
    for observer in observers {
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| observer.observe(report))) {
            span.in_scope(|| log_observer_panic(panic));
        }
    }
}

/// Lets each observer write what it has collected.
pub(crate) fn flush(observers: &[Arc<dyn Observer>]) {
    for observer in observers {
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| observer.flush())) {
            log_observer_panic(panic);
        }
    }
}

fn log_observer_panic(panic: Box<dyn std::any::Any + Send>) {
    drop_payload(panic);
    tracing::error!(target: TARGET, "an observer panicked; no message is affected");
}
