//! CloudWatch metrics in the [embedded metric format][emf]. The observer adds up the reports of a
//! batch and prints them as a JSON log line, from which CloudWatch extracts the metrics.
//!
//! [emf]: https://docs.aws.amazon.com/AmazonCloudWatch/latest/monitoring/CloudWatch_Embedded_Metric_Format_Specification.html

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::io::Write;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Map, Value, json};

use super::{Observer, Outcome, Reason, Report};
use crate::runtime::clock::{Clock as _, SystemClock, epoch_millis};
use crate::runtime::mutex::locked;

/// CloudWatch's limit for the metrics in one line, and for the values of one metric. Within it, a
/// line stays far below the limit of 1 MB.
const MAX_PER_LINE: usize = 100;

/// The outcomes that are published even with a count of zero, so that their graphs have no gaps.
const ALWAYS_COUNTED: [Outcome; 5] = [
    Outcome::Completed,
    Outcome::Duplicate,
    Outcome::InProgress,
    Outcome::Failed,
    Outcome::Unprocessed,
];

/// An observer that publishes CloudWatch metrics. It prints one line per batch to standard output,
/// which CloudWatch turns into metrics, so it sends no request.
///
/// The dimensions are `service` and `consumer`. A batch of more than 100 messages can take several
/// lines. The manual lists the metrics in `docs/logs.md`.
///
/// ```
/// # use lambda_idempotency::{EmbeddedMetrics, IdempotencyBuilder};
/// # fn observe(builder: IdempotencyBuilder) {
/// let builder = builder.observer(EmbeddedMetrics::new("payments"));
/// # }
/// ```
pub struct EmbeddedMetrics {
    namespace: String,
    service: String,
    state: Mutex<State>,
}

struct State {
    output: Box<dyn Write + Send>,
    /// The figures that are not yet printed, by the consumer's name.
    collected: BTreeMap<Arc<str>, Collected>,
}

/// The counts and durations of one consumer since its last line was printed.
#[derive(Default)]
struct Collected {
    messages: HashMap<(Outcome, Option<Reason>), u64>,
    requests: u64,
    takeovers: u64,
    grouped: u64,
    /// Durations by the name of their metric.
    durations: BTreeMap<&'static str, Vec<Duration>>,
}

impl EmbeddedMetrics {
    /// Creates the observer for this CloudWatch namespace. The dimension `service` is the
    /// function's name from `AWS_LAMBDA_FUNCTION_NAME`, or `local` if that variable is not set.
    pub fn new(namespace: impl Into<String>) -> Self {
        let function = std::env::var("AWS_LAMBDA_FUNCTION_NAME");
        Self {
            namespace: namespace.into(),
            service: function.unwrap_or_else(|_| "local".to_owned()),
            state: Mutex::new(State {
                output: Box::new(std::io::stdout()),
                collected: BTreeMap::new(),
            }),
        }
    }

    /// Sets the value of the dimension `service`.
    #[must_use]
    pub fn service(mut self, name: impl Into<String>) -> Self {
        self.service = name.into();
        self
    }

    /// Writes to `output` instead of standard output, for tests.
    #[must_use]
    pub fn output(self, output: impl Write + Send + 'static) -> Self {
        locked(&self.state).output = Box::new(output);
        self
    }

    fn write(&self, state: &mut State) {
        for (consumer, collected) in std::mem::take(&mut state.collected) {
            for metrics in collected.into_metrics().chunks(MAX_PER_LINE) {
                let line = self.line(&consumer, metrics);
                // If the log can't be written, there is nowhere to report that error.
                let _ = state.output.write_all(line.as_bytes());
            }
        }
        let _ = state.output.flush();
    }

    /// Returns the metrics as one JSON object, followed by a line break.
    fn line(&self, consumer: &str, metrics: &[Metric]) -> String {
        let directive = json!({
            "Namespace": self.namespace,
            "Dimensions": [["service", "consumer"]],
            "Metrics": metrics.iter()
                .map(|metric| json!({ "Name": metric.name, "Unit": metric.unit }))
                .collect::<Value>(),
        });
        let now = epoch_millis(SystemClock.now());
        let mut line = Map::new();
        line.insert(
            "_aws".to_owned(),
            json!({ "Timestamp": now, "CloudWatchMetrics": [directive] }),
        );
        line.insert("service".to_owned(), self.service.as_str().into());
        line.insert("consumer".to_owned(), consumer.into());
        line.extend((metrics.iter()).map(|metric| (metric.name.clone(), metric.value.clone())));
        format!("{}\n", Value::Object(line))
    }
}

impl Observer for EmbeddedMetrics {
    fn observe(&self, report: &Report) {
        let mut state = locked(&self.state);
        let consumer = Arc::clone(&report.consumer);
        let collected = state.collected.entry(consumer).or_default();
        collected.add(report);
        if collected.is_full() {
            self.write(&mut state);
        }
    }

    fn flush(&self) {
        self.write(&mut locked(&self.state));
    }
}

impl fmt::Debug for EmbeddedMetrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EmbeddedMetrics")
            .field("namespace", &self.namespace)
            .field("service", &self.service)
            .finish_non_exhaustive()
    }
}

struct Metric {
    name: String,
    unit: &'static str,
    value: Value,
}

impl Collected {
    fn add(&mut self, report: &Report) {
        let outcome = (report.outcome, report.reason);
        *self.messages.entry(outcome).or_default() += 1;
        self.requests += u64::from(report.requests);
        self.takeovers += u64::from(report.took_over);
        self.grouped += u64::from(report.is_grouped);
        let age = match (report.outcome, report.receive_count) {
            (Outcome::Duplicate, _) => report.age.map(|age| ("DuplicateAge", age)),
            (_, Some(1)) => report.age.map(|age| ("FirstDeliveryAge", age)),
            _ => None,
        };
        let handler = report.handler_duration.map(|time| ("HandlerTime", time));
        let commit = report.commit_duration.map(|time| ("CommitTime", time));
        for (name, duration) in [age, handler, commit].into_iter().flatten() {
            self.durations.entry(name).or_default().push(duration);
        }
    }

    fn is_full(&self) -> bool {
        self.durations
            .values()
            .any(|values| values.len() == MAX_PER_LINE)
    }

    /// Returns the metrics to print: the counters, a count for each outcome such as `Failed`, a
    /// count for each outcome with its reason such as `FailedHandler`, and the lists of durations.
    fn into_metrics(self) -> Vec<Metric> {
        let mut counts = BTreeMap::from([
            ("Requests".to_owned(), self.requests),
            ("Takeovers".to_owned(), self.takeovers),
            ("Grouped".to_owned(), self.grouped),
        ]);
        counts.extend(ALWAYS_COUNTED.map(|outcome| (pascal(outcome.as_str()), 0)));
        for ((outcome, reason), messages) in self.messages {
            let outcome = pascal(outcome.as_str());
            if let Some(reason) = reason {
                counts.insert(outcome.clone() + &pascal(reason.as_str()), messages);
            }
            *counts.entry(outcome).or_default() += messages;
        }
        let counts = counts.into_iter().map(|(name, count)| Metric {
            name,
            unit: "Count",
            value: count.into(),
        });
        let durations = self.durations.into_iter().map(|(name, values)| Metric {
            name: name.to_owned(),
            unit: "Milliseconds",
            value: values.into_iter().map(millis).collect(),
        });
        counts.chain(durations).collect()
    }
}

/// Returns a duration in milliseconds, to the microsecond.
fn millis(duration: Duration) -> f64 {
    duration.as_micros() as f64 / 1_000.0
}

/// Turns `in_progress` into `InProgress`, as CloudWatch names its metrics.
fn pascal(name: &str) -> String {
    let words = name.split('_').flat_map(|word| {
        let (first, rest) = word.split_at_checked(1).unwrap_or((word, ""));
        [first.to_ascii_uppercase(), rest.to_owned()]
    });
    words.collect()
}
