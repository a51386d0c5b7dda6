//! The result of an invocation: the outcome of each message, the response, and the requests.

use std::fmt;

use lambda_idempotency::{Outcome, SqsBatch, SqsService};
use lambda_runtime::Context;
use serde_json::Value;

use super::Sandbox;
use super::data::{Item, advice_for_table};
use super::invocation_error::{InvocationError, InvocationErrorKind};
use crate::reports::Reported;
use crate::wire::{Fault, Request, Sent};

/// Once a sandbox has seen more requests than this, a delivery reads only its own idempotency
/// records. Reading the whole table each time would take quadratic time.
const FEW_REQUESTS: usize = 100;

/// The result of one invocation, with the outcome of each message.
///
/// Its `Debug` output and its failed assertions show each message, the response, the requests and
/// the idempotency records.
#[must_use = "nothing is checked until you look at the outcomes"]
pub struct Deliveries {
    /// The ids of the messages, in the order of the event.
    ids: Vec<String>,
    pub(crate) answer: Answer,
    reports: Vec<Reported>,
    pub(crate) overtaken: Vec<Reported>,
    /// How many times the invocation stalled, so that another invocation received its messages.
    pub(crate) takeovers: u32,
    requests: Vec<Sent>,
    records: Vec<Item>,
    /// The tables that were asked for and do not exist.
    missing_tables: Vec<String>,
    /// The number of planned faults that were not injected, because no matching request was sent.
    unused_faults: usize,
}

/// The answer of an invocation to Lambda.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    /// The response of an SQS service, with the ids of the messages that are not done.
    Response(Vec<String>),
    /// The response for another source.
    Other {
        response: Value,
        /// The ids of the events or requests that are not done.
        failures: Vec<String>,
        /// The kinds of the errors that `response` describes, if it combines invocations.
        errors: Vec<InvocationErrorKind>,
    },
    Error(InvocationError),
    /// There is no answer, because the function crashed or stalled.
    None,
}

impl Answer {
    /// Invokes a service for SQS.
    pub(crate) async fn from_service<B: Send + 'static>(
        service: &SqsService<B>,
        batch: SqsBatch,
        context: &Context,
    ) -> Self {
        match service.process(batch, context).await {
            Ok(response) => {
                let failures = response.batch_item_failures.into_iter();
                Self::Response(failures.map(|failure| failure.item_identifier).collect())
            }
            Err(error) => Self::Error(InvocationError::other(error)),
        }
    }

    /// Combines the answers of concurrent invocations into one answer for a failure report.
    pub(crate) fn summary(answers: &[Self]) -> Self {
        let each = answers.iter().map(|answer| match answer {
            Self::Response(failures) if failures.is_empty() => Some("all done".into()),
            Self::Response(failures) => Some(format!("not done: {}", failures.join(", ")).into()),
            Self::Other { response, .. } => Some(response.clone()),
            Self::Error(error) => Some(error.to_string().into()),
            Self::None => None,
        });
        let all: Option<Vec<Value>> = each.collect();
        all.map_or(Self::None, |all| Self::Other {
            response: all.into(),
            failures: Vec::new(),
            errors: answers.iter().flat_map(Self::errors).copied().collect(),
        })
    }

    pub(crate) fn has_error(&self, kind: InvocationErrorKind) -> bool {
        self.errors().contains(&kind)
    }

    fn errors(&self) -> &[InvocationErrorKind] {
        match self {
            Self::Error(error) => std::slice::from_ref(&error.kind),
            Self::Other { errors, .. } => errors,
            Self::Response(_) | Self::None => &[],
        }
    }

    pub(crate) fn redelivers(&self, id: &str) -> bool {
        match self {
            Self::Response(failures) | Self::Other { failures, .. } => {
                failures.iter().any(|failed| failed == id)
            }
            Self::Error(_) | Self::None => true,
        }
    }

    /// Returns whether the invocation returned a response that lists no failure.
    pub(crate) fn is_done(&self) -> bool {
        matches!(self, Self::Response(failures) | Self::Other { failures, .. } if failures.is_empty())
    }
}

impl Deliveries {
    /// Takes the reports and requests of the invocation that has just ended.
    pub(crate) fn new(sandbox: &Sandbox, ids: Vec<String>, answer: Answer) -> Self {
        let reports = sandbox.reports().take_own();
        let requests = sandbox.wire().take_own();
        let known: Vec<String> = sandbox
            .tables()
            .into_iter()
            .map(|table| table.name)
            .collect();
        let mut missing_tables: Vec<String> = requests.iter().flat_map(Sent::all_tables).collect();
        missing_tables.sort_unstable();
        missing_tables.dedup();
        missing_tables.retain(|table| !known.contains(table));
        Self {
            ids,
            answer,
            reports,
            overtaken: Vec::new(),
            takeovers: 0,
            requests,
            records: Vec::new(),
            missing_tables,
            unused_faults: sandbox.wire().unused_faults(),
        }
    }

    pub(crate) async fn read_records(&mut self, sandbox: &Sandbox) {
        let records = if sandbox.wire().count() <= FEW_REQUESTS {
            sandbox.records().await
        } else {
            let reported = self
                .reports
                .iter()
                .map(|report| report.record_id.as_deref());
            let written = self
                .requests
                .iter()
                .map(|sent| sent.first_id()["S"].as_str());
            let ids = reported
                .chain(written)
                .flatten()
                .map(str::to_owned)
                .collect();
            sandbox.some_records(ids).await
        };
        self.records = records.unwrap_or_default();
    }

    /// Asserts that every message had this outcome.
    ///
    /// # Panics
    ///
    /// If a message had a different outcome, if the function crashed before it reported an outcome,
    /// or if no message was delivered.
    #[track_caller]
    pub fn assert_all(&self, outcome: Outcome) {
        assert!(
            !self.ids.is_empty(),
            "expected {outcome}, but no message was delivered"
        );
        let expected: Vec<Outcome> = self.ids.iter().map(|_| outcome).collect();
        self.assert(&expected);
    }

    /// Asserts the outcomes of the messages, in the order in which they were delivered.
    ///
    /// # Panics
    ///
    /// If the outcomes differ from those that you pass.
    #[track_caller]
    pub fn assert(&self, outcomes: &[Outcome]) {
        let expected: Vec<Option<Outcome>> = outcomes.iter().copied().map(Some).collect();
        assert!(
            self.outcomes() == expected,
            "expected {}, and got:\n{self:?}",
            names(&expected)
        );
    }

    /// Returns the outcome of each message, in the order in which they were delivered. `None` if
    /// the function crashed before it reported one.
    pub fn outcomes(&self) -> Vec<Option<Outcome>> {
        let reported = (0..self.ids.len()).map(|at| self.report(at));
        reported
            .map(|report| report.map(|report| report.outcome))
            .collect()
    }

    /// Returns the crate's report about each message, in the order in which the messages finished.
    pub fn reports(&self) -> &[Reported] {
        &self.reports
    }

    /// Returns the reports of an invocation that stalled and was [overtaken](Sandbox::take_over).
    pub fn overtaken(&self) -> &[Reported] {
        &self.overtaken
    }

    /// Returns the ids of the messages that SQS would redeliver. If the function returned no
    /// response, these are all messages of the batch.
    pub fn coming_back(&self) -> Vec<&str> {
        self.ids
            .iter()
            .filter(|id| self.answer.redelivers(id))
            .map(String::as_str)
            .collect()
    }

    /// Returns whether the function ended without a response.
    pub fn has_crashed(&self) -> bool {
        self.answer == Answer::None
    }

    /// Returns the kind of each request that the function sent, in order.
    pub fn requests(&self) -> Vec<Request> {
        self.requests.iter().map(|sent| sent.request).collect()
    }

    /// Returns a hint for each table that the function used but the sandbox lacks.
    pub(crate) fn missing_tables(&self) -> impl Iterator<Item = String> {
        self.missing_tables.iter().map(|table| {
            format!(
                "the function uses the table {table:?}, which the sandbox lacks: {}. If it is the idempotency table \
                 or the table of an outbox, use `sandbox.idempotency()` or `sandbox.outbox()` instead",
                advice_for_table(table)
            )
        })
    }

    pub(crate) fn sent(&self) -> &[Sent] {
        &self.requests
    }

    fn report(&self, position: usize) -> Option<&Reported> {
        let mut reports = self.reports.iter();
        reports.find(|report| report.position == Some(position))
    }
}

fn names(outcomes: &[Option<Outcome>]) -> String {
    let names = outcomes
        .iter()
        .map(|outcome| outcome.map_or("none", Outcome::as_str));
    names.collect::<Vec<_>>().join(", ")
}

impl fmt::Debug for Deliveries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, id) in self.ids.iter().enumerate() {
            write!(f, "  message {id}: ")?;
            match self.report(at) {
                Some(report) => write_report(f, report)?,
                None if matches!(self.answer, Answer::Response(_)) => {
                    writeln!(
                        f,
                        "no outcome: build the service from `sandbox.idempotency()`"
                    )?;
                }
                None => writeln!(f, "no outcome, the function had ended")?,
            }
        }
        for report in &self.reports {
            if report.position.is_none() || self.ids.is_empty() {
                write!(f, "  {}: ", report.record_id.as_deref().unwrap_or("no key"))?;
                write_report(f, report)?;
            }
        }
        for report in &self.overtaken {
            write!(f, "  overtaken: ")?;
            write_report(f, report)?;
        }
        match &self.answer {
            Answer::Response(failures) if failures.is_empty() => {
                writeln!(f, "  response: all done")?;
            }
            Answer::Response(failures) => {
                writeln!(f, "  response: not done are {}", failures.join(", "))?;
            }
            Answer::Other { response, .. } => writeln!(f, "  response: {response}")?,
            Answer::Error(error) => writeln!(f, "  the invocation failed: {error}")?,
            Answer::None
                if self
                    .requests
                    .iter()
                    .any(|sent| sent.fault == Some(Fault::Stall)) =>
            {
                writeln!(f, "  response: none, the function stalled")?;
            }
            Answer::None => writeln!(f, "  response: none, the function crashed")?,
        }
        let requests = self.requests.iter().map(ToString::to_string);
        writeln!(f, "  requests: {}", requests.collect::<Vec<_>>().join(", "))?;
        for record in &self.records {
            write!(f, "  record:")?;
            let mut attributes: Vec<_> = record.iter().collect();
            attributes.sort_by_key(|(name, _)| (*name != "id", *name != "status", *name));
            for (name, value) in attributes {
                let text = value.as_s().or_else(|_| value.as_n());
                match text {
                    Ok(text) => write!(f, " {name}={text}")?,
                    Err(_) => write!(f, " {name}={value:?}")?,
                }
            }
            writeln!(f)?;
        }
        if self.unused_faults > 0 {
            let faults = self.unused_faults;
            writeln!(f, "  planned faults that no request has met: {faults}")?;
        }
        for text in self.missing_tables() {
            writeln!(f, "  {text}")?;
        }
        Ok(())
    }
}

fn write_report(f: &mut fmt::Formatter<'_>, report: &Reported) -> fmt::Result {
    write!(f, "{}", report.outcome)?;
    if let Some(reason) = report.reason {
        write!(f, " ({reason})")?;
    }
    f.write_str(&report.after_reruns())?;
    match &report.error {
        Some(error) => writeln!(f, ": {error}"),
        None => writeln!(f),
    }
}
