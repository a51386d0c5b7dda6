//! The result of a check.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::model::Unread;

/// How serious a violation of a rule is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// The problem costs money or time, or makes errors harder to find.
    Warn,
    /// The problem loses, repeats or blocks messages, or makes AWS reject the deployment.
    Fail,
}

/// The result of checking a deployment. Every rule that applies to one of its parts is in one of
/// the lists.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Report {
    /// The problems.
    pub problems: Vec<Finding>,
    /// The checks that could not be made.
    pub unchecked: Vec<Unchecked>,
    /// The checks that found nothing.
    pub passed: Vec<Checked>,
    /// The functions without an event source mapping, of which only tables and roles were checked.
    pub without_mapping: Vec<String>,
    /// Remarks that are neither a problem nor an unchecked rule, such as why a function was left
    /// out.
    pub notes: Vec<String>,
    /// Things that matter for a deployment, but that no rule checks.
    pub not_looked_at: Vec<&'static str>,
}

/// A problem, and how to fix it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The code of the rule, such as `LI001`.
    pub code: &'static str,
    /// The severity of the rule.
    pub severity: Severity,
    /// The part of the deployment.
    pub subject: String,
    /// A sentence that says what is wrong.
    pub problem: String,
    /// The part of a template that the fix belongs to.
    pub place: &'static str,
    /// The lines of a template that fix it.
    pub template: String,
    /// The command that fixes it in an account, if there is one.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub command: String,
    /// The parameter values with which the problem occurs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parameters: Option<String>,
}

/// A check that could not be made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Unchecked {
    /// The code of the rule, or `all` for a part that could not be read.
    pub code: &'static str,
    /// The part of the deployment.
    pub subject: String,
    /// The reason.
    pub reason: String,
}

/// A check that found nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Checked {
    /// The code of the rule.
    pub code: &'static str,
    /// The part of the deployment.
    pub subject: String,
}

impl Report {
    /// Returns the highest severity among the problems.
    pub fn worst(&self) -> Option<Severity> {
        self.problems.iter().map(|found| found.severity).max()
    }
}

/// A finding, with the topic and the demand of its `Problem`.
#[derive(Clone)]
pub(crate) struct Found {
    pub(crate) finding: Finding,
    pub(crate) topic: String,
    pub(crate) demand: u64,
}

impl Found {
    /// Returns what two findings share if the report shows only one of them.
    pub(crate) fn identity(&self) -> [&str; 3] {
        [self.finding.code, &self.finding.subject, &self.topic]
    }
}

/// Collects results while the rules run. A rule can run several times for one part, with different
/// parameter values. Its problems are then reported, or else the first reason why it could not be
/// checked.
#[derive(Default)]
pub(crate) struct Tally {
    pub(crate) report: Report,
    /// The notes so far. It is a set, because a template is read several times and would repeat
    /// them.
    pub(crate) notes: BTreeSet<String>,
    results: BTreeMap<(&'static str, String), Results>,
}

/// The results of one rule for one part of the deployment. If it holds none, the rule has passed.
#[derive(Default)]
pub(crate) struct Results {
    /// For each topic, the problem whose fix asks for the most. See `Problem::demanding`.
    problems: BTreeMap<String, Found>,
    why_unchecked: Option<String>,
}

impl Results {
    pub(crate) fn mark_unchecked(&mut self, why: &Unread) {
        self.why_unchecked.get_or_insert_with(|| why.to_string());
    }
}

impl Tally {
    /// Notes that a rule applies to a part, and returns its results.
    pub(crate) fn results_for(&mut self, code: &'static str, subject: &str) -> &mut Results {
        self.results.entry((code, subject.to_owned())).or_default()
    }

    /// Keeps a finding, unless one with the same topic asks for as much.
    pub(crate) fn add(&mut self, found: Found) {
        let results = self.results_for(found.finding.code, &found.finding.subject);
        let kept = results.problems.get(&found.topic);
        if kept.is_none_or(|kept| found.demand > kept.demand) {
            results.problems.insert(found.topic.clone(), found);
        }
    }

    /// Notes a part that could not be read.
    pub(crate) fn unread(&mut self, subject: &str, why: &Unread) {
        self.results_for("all", subject).mark_unchecked(why);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.results.is_empty()
    }

    pub(crate) fn into_report(self) -> Report {
        let mut report = self.report;
        report.notes.extend(self.notes);
        for (
            (code, subject),
            Results {
                problems,
                why_unchecked,
            },
        ) in self.results
        {
            match why_unchecked {
                _ if !problems.is_empty() => report
                    .problems
                    .extend(problems.into_values().map(|found| found.finding)),
                Some(reason) => report.unchecked.push(Unchecked {
                    code,
                    subject,
                    reason,
                }),
                None => report.passed.push(Checked { code, subject }),
            }
        }
        report
            .problems
            .sort_by_key(|found| std::cmp::Reverse(found.severity));
        report
    }
}
