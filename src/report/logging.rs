//! The span of a message, and the log line with its outcome.

use std::sync::Once;

use tracing::subscriber::NoSubscriber;
use tracing::{Dispatch, Level, Span, field};

use super::{Outcome, Reason, Report, TARGET};
use crate::error::ErrorKind;
use crate::message::SourceKind;
use crate::runtime::panic::text_contained;

/// The fields that a span is opened with.
pub(crate) struct SpanFields<'a> {
    pub(crate) consumer: &'a str,
    pub(crate) source: Option<SourceKind>,
    pub(crate) message_id: Option<&'a str>,
    pub(crate) receive_count: Option<u32>,
    pub(crate) trace_header: Option<&'a str>,
}

/// Opens the span of one message. The record id, the outcome and the reason are recorded later.
///
/// Names with dots are those of the [semantic conventions][messaging] of OpenTelemetry.
///
/// [messaging]: https://opentelemetry.io/docs/specs/semconv/messaging/messaging-spans/
pub(crate) fn span(fields: &SpanFields<'_>) -> Span {
    // Without a subscriber, `tracing` would pass each new span on to `log` as an error.
    if tracing::dispatcher::get_default(Dispatch::is::<NoSubscriber>) {
        static WARNING: Once = Once::new();
        WARNING.call_once(|| {
            tracing::warn!(
                target: TARGET,
                "there is no `tracing` subscriber, so warnings about calls and steps will not name their message or key; \
                 install one, such as with `lambda_runtime::tracing::init_default_subscriber()`"
            );
        });
        return Span::none();
    }
    // The span has the level `ERROR`, so that it is enabled under any log filter. Otherwise the
    // line about a failure would not name its message.
    tracing::error_span!(
        target: TARGET,
        "message",
        consumer = fields.consumer,
        messaging.system = fields.source.and_then(SourceKind::messaging_system),
        messaging.message.id = fields.message_id,
        record_id = field::Empty,
        receive_count = fields.receive_count,
        aws_trace_header = fields.trace_header,
        outcome = field::Empty,
        reason = field::Empty,
        alternative = field::Empty,
        otel.kind = field::Empty,
        "messaging.operation.type" = field::Empty,
        messaging.destination.name = field::Empty,
    )
}

/// Adds the fields by which a tracing system recognizes the span of a message. They are left out
/// otherwise, because each log line would repeat them.
pub(crate) fn describe_as_consumer(span: &Span, queue: Option<&str>) {
    tracing::record_all!(
        span,
        otel.kind = "consumer",
        "messaging.operation.type" = "process",
        messaging.destination.name = queue,
    );
}

/// The number of messages of a batch that were not started, by reason. They share one log line,
/// because thousands of them can be left when the time is up.
#[derive(Default)]
pub(crate) struct NotStarted {
    deadline: u64,
    store: u64,
    group: u64,
}

impl NotStarted {
    pub(crate) fn count(&mut self, reason: Reason) {
        match reason {
            Reason::Group => self.group += 1,
            Reason::Store => self.store += 1,
            _ => self.deadline += 1,
        }
    }

    /// Logs the numbers, unless all are zero.
    pub(crate) fn log(self) {
        let Self {
            deadline,
            store,
            group,
        } = self;
        let messages = deadline + store + group;
        if messages > 0 {
            tracing::warn!(
                target: TARGET,
                outcome = Outcome::Unprocessed.as_str(),
                messages,
                deadline,
                store,
                group,
                "{messages} messages were not started and will be retried"
            );
        }
    }
}

/// Records the outcome of a message in its span, and logs one line. If the span is disabled, the
/// line itself carries the message id.
pub(crate) fn log(span: &Span, report: &Report, log_keys: bool) {
    // One call, because a JSON formatter rewrites all fields of the span at each.
    tracing::record_all!(
        span,
        outcome = report.outcome.as_str(),
        reason = report.reason.map(Reason::as_str),
        alternative = report.alternative,
    );
    let error = report.error.as_ref().map(text_contained);
    span.in_scope(|| log_line(span, report, error.as_deref(), log_keys));
}

/// Returns the record id that a log line has to carry itself, because the span is disabled.
fn record_id_without_span<'r>(span: &Span, report: &'r Report, log_keys: bool) -> Option<&'r str> {
    if span.is_disabled() && log_keys {
        report.record_id.as_deref()
    } else {
        None
    }
}

/// Returns whether an error of this kind is a mistake in the request, which only its sender can
/// fix.
fn is_client_mistake(kind: ErrorKind) -> bool {
    matches!(
        kind,
        ErrorKind::MissingKey
            | ErrorKind::InvalidKey
            | ErrorKind::Decode
            | ErrorKind::PayloadMismatch
    )
}

/// Logs the line with a message's outcome, at a level that depends on whether a person has to act.
/// If the span is disabled, the line itself carries the message id, and also the record id if
/// `log_keys` allows that.
fn log_line(span: &Span, report: &Report, error: Option<&str>, log_keys: bool) {
    // The line of a `run` says "call". If it said "message", a `run` inside a handler would look
    // like the outcome of that handler's message.
    let subject = report.source.map_or("call", |_| "message");
    let message_id = if span.is_disabled() {
        report.message_id.as_deref()
    } else {
        None
    };
    // A macro, because `tracing` fixes the level at the call site.
    macro_rules! line {
        ($level:expr) => {
            tracing::event!(
                target: TARGET,
                $level,
                outcome = report.outcome.as_str(),
                reason = report.reason.map(Reason::as_str),
                messaging.message.id = message_id,
                record_id = record_id_without_span(span, report, log_keys),
                alternative = report.alternative,
                error,
                requests = report.requests,
                reruns = (report.reruns > 0).then_some(report.reruns),
                duration_ms = u64::try_from(report.duration.as_millis()).unwrap_or(u64::MAX),
                "{subject} {}",
                report.outcome
            )
        };
    }
    match (report.outcome, report.error.as_ref()) {
        // S11. No retry helps until a person has asked the provider.
        (Outcome::Failed, Some(error)) if error.steps().has_overdue_step => line!(Level::ERROR),
        // The caller of a `run` is expected to call it again after a lost race.
        (Outcome::Failed, Some(error)) if error.is_lost_race() && report.source.is_none() => {
            line!(Level::INFO);
        }
        // A temporary error of the handler or a lost race is retried, so it is only a warning.
        // `ERROR` is for failures that need a person.
        (Outcome::Failed, Some(error))
            if error.kind() == ErrorKind::Handler || error.is_lost_race() =>
        {
            line!(Level::WARN);
        }
        // The HTTP client made the mistake, and the response tells it so.
        (Outcome::Failed, Some(error))
            if report.source == Some(SourceKind::Http) && is_client_mistake(error.kind()) =>
        {
            line!(Level::WARN);
        }
        (Outcome::Failed, _)
        | (Outcome::Completed | Outcome::Unprotected | Outcome::Skipped, Some(_)) => {
            line!(Level::ERROR);
        }
        _ => line!(Level::INFO),
    }
}
