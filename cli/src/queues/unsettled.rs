//! The steps of a dead letter that have begun and have no result. After a redrive, such a step calls
//! again within its window, and fails after it.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::time::SystemTime;

use lambda_idempotency::internal::{Moment, Record, Status};
use serde::Serialize;

use super::judge::Verdict;
use crate::record_id::RecordId;
use crate::records::{PROCEDURE, Step, ago};
use crate::visible::Lines;

/// One message's steps without a result, by the id of the record that lists them.
#[derive(Default, Serialize)]
pub(super) struct Unsettled(BTreeMap<String, Vec<Begun>>);

/// A step without a result. The JSON has only its name.
#[derive(Serialize)]
#[serde(transparent)]
struct Begun {
    name: String,
    #[serde(skip)]
    age: String,
    /// The time of the last `resolve --call-again`, in seconds since the epoch.
    #[serde(skip)]
    allowed_again: Option<u64>,
}

impl Unsettled {
    /// Looks at the message's own record, and at those of its `run`s.
    pub(super) fn from_verdict(verdict: &Verdict) -> Self {
        let Some(id) = verdict.assessment.record_id.as_deref().map(RecordId::parse) else {
            return Self::default();
        };
        let run_id = id.run();
        let own = verdict.assessment.record.iter().map(|record| (&id, record));
        let noted = verdict.noted_runs.iter().map(|(id, run)| (id, run));
        let records = own.chain(run_id.iter().zip(&verdict.run)).chain(noted);
        let steps = records
            .filter(|(_, record)| record.status != Status::Completed)
            .map(|(id, record)| (id.to_string(), without_result(record)));
        Self(steps.filter(|(_, steps)| !steps.is_empty()).collect())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether an operator has allowed each of these steps to call again.
    pub(super) fn are_allowed_again(&self) -> bool {
        self.steps().all(|step| step.allowed_again.is_some())
    }

    fn steps(&self) -> impl Iterator<Item = &Begun> {
        self.0.values().flatten()
    }
}

fn without_result(record: &Record) -> Vec<Begun> {
    let now = Moment::at(SystemTime::now());
    let steps = Step::all(record).filter(|step| step.saved.is_none());
    let begun = steps.map(|step| Begun {
        age: step.age(now),
        allowed_again: step.allowed_again,
        name: step.name,
    });
    begun.collect()
}

impl fmt::Display for Unsettled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let records = self.0.iter().map(|(id, steps)| {
            let steps = steps
                .iter()
                .map(|Begun { name, age, .. }| format!("{name} ({age})"));
            format!("{id}: {}", Vec::from_iter(steps).join(", "))
        });
        f.write_str(&Vec::from_iter(records).join("; "))
    }
}

/// Ends a report by counting the steps that may call again, and by listing the other messages that
/// have a step without a result.
pub(super) fn append<'a>(
    text: &mut Lines,
    by_message_id: impl Iterator<Item = (&'a String, &'a Unsettled)>,
) {
    let messages = by_message_id.filter(|(_, steps)| !steps.is_empty());
    let (allowed, others): (Vec<_>, Vec<_>) =
        messages.partition(|(_, steps)| steps.are_allowed_again());
    let allowed = allowed.iter().flat_map(|(_, steps)| steps.steps());
    let times = Vec::from_iter(allowed.filter_map(|step| step.allowed_again));
    if let Some(&earliest) = times.iter().min() {
        let steps = times.len();
        let earliest = ago(earliest, Moment::at(SystemTime::now()));
        let _ = writeln!(
            text,
            "{steps} steps were allowed again, the first {earliest}"
        );
    }
    if others.is_empty() {
        return;
    }
    let _ = writeln!(text);
    let _ = writeln!(
        text,
        "WARNING: {} messages have a step without a result. It calls again only within its window, by default 23 hours, and fails after that",
        others.len()
    );
    for (id, steps) in others {
        let _ = writeln!(text, "  {id}  {steps}");
    }
    let _ = writeln!(
        text,
        "Compare them with the provider's records: {PROCEDURE}"
    );
}
