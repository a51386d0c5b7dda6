//! The reports that the library gives, kept for later checks.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use lambda_idempotency::{Observer, Outcome, Reason, Report};

use crate::delivery_tag::DeliveryTag;

/// The report about one message.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reported {
    /// The position of the message in its batch, starting at 0. `None` for a `run` call.
    pub position: Option<usize>,
    /// The message id.
    pub message_id: Option<String>,
    /// The id of the record.
    pub record_id: Option<String>,
    /// The outcome.
    pub outcome: Outcome,
    /// The reason, where the outcome alone does not explain it.
    pub reason: Option<Reason>,
    /// The error with all its causes.
    pub error: Option<String>,
    /// The stored result as JSON text.
    pub result: Option<String>,
    /// The number of requests to DynamoDB.
    pub requests: u32,
    /// The number of steps that called their service, only to find that another attempt had saved a
    /// result for the same step in the meantime.
    pub repeated_calls: u32,
    /// The number of reruns in this delivery, each after a write conflict (a failed optimistic
    /// lock).
    pub reruns: u32,
    pub(crate) belongs_to_run: bool,
}

impl Reported {
    /// Returns the words that follow the outcome if the message has run again.
    pub(crate) fn after_reruns(&self) -> String {
        match self.reruns {
            0 => String::new(),
            1 => ", after 1 rerun".to_owned(),
            reruns => format!(", after {reruns} reruns"),
        }
    }
}

impl From<&Report> for Reported {
    fn from(report: &Report) -> Self {
        Self {
            position: report.position,
            message_id: report.message_id.clone(),
            record_id: report.record_id.as_deref().map(str::to_owned),
            outcome: report.outcome,
            reason: report.reason,
            error: report.error.as_ref().map(ToString::to_string),
            result: report.result.clone(),
            requests: report.requests,
            repeated_calls: report.repeated_calls,
            reruns: report.reruns,
            belongs_to_run: report.source.is_none(),
        }
    }
}

/// An observer that keeps every report. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Reports(Arc<Mutex<Vec<(DeliveryTag, Reported)>>>);

impl Reports {
    /// Returns the number of reports since the last call to [`take`](Self::take).
    pub fn count(&self) -> usize {
        self.all().len()
    }

    /// Takes the reports since the last call, in the order in which the messages finished.
    pub fn take(&self) -> Vec<Reported> {
        self.all().drain(..).map(|(_, report)| report).collect()
    }

    pub(crate) fn take_own(&self) -> Vec<Reported> {
        DeliveryTag::take(&mut self.all())
    }

    /// Removes all reports until [`put_back`](Self::put_back).
    pub(crate) fn set_aside(&self) -> Vec<(DeliveryTag, Reported)> {
        std::mem::take(&mut self.all())
    }

    /// Restores the reports that were set aside, and drops those that have come since.
    pub(crate) fn put_back(&self, reports: Vec<(DeliveryTag, Reported)>) {
        *self.all() = reports;
    }

    fn all(&self) -> MutexGuard<'_, Vec<(DeliveryTag, Reported)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Observer for Reports {
    fn observe(&self, report: &Report) {
        self.all().push((DeliveryTag::current(), report.into()));
    }
}
