//! Why today's code can't continue a recording, and the way out for each cause.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use serde_json::Value;

use super::file::{Attribute, Call, Moment};
use crate::TestError;

const KEEP_OLD_CODE: &str = "docs/changing.md#keep-the-old-code-for-old-messages";
const DRAIN: &str = "docs/changing.md#change-the-key-or-the-consumer";
const SAFE_CHANGES: &str = "docs/changing.md#which-changes-are-safe";
const RECORDINGS: &str = "docs/changing.md#test-each-change-against-recordings";

/// The first problem of one recording.
pub(super) struct Finding<'r> {
    pub(super) problem: Problem,
    /// The moment from which today's code has retried, unless no retry has started.
    pub(super) moment: Option<&'r Moment>,
    pub(super) timeline: String,
}

/// A way in which today's code does worse than the recorded code.
pub(super) enum Problem {
    OtherSource,
    /// The retry has not reached its end, for example because the function can't be built.
    Aborted(TestError),
    OtherRecord {
        recorded: String,
        today: String,
        change: IdChange,
    },
    Rejected(Rejection),
    MissedRecord(String),
    WritesAgainWithoutRecords,
    WritesAgainWithNewRecords,
    OtherAnswer {
        recorded: Call,
        today: Call,
    },
    OtherCallKey {
        recorded: Call,
        today: Call,
    },
    OtherCall {
        recorded: Call,
        today: Call,
    },
    OtherFinalValue {
        attribute: Attribute,
        expected: Value,
        found: Option<Value>,
    },
}

/// The part of a record's id that has changed.
#[derive(Clone, Copy)]
pub(super) enum IdChange {
    Consumer,
    Key,
    RunKey,
    /// The key, the scope or the path of an HTTP request.
    Request,
}

/// An input that the function has failed, parked, skipped or answered with 4xx.
#[derive(Clone)]
pub(super) struct Rejection {
    pub(super) description: String,
    pub(super) cause: RejectionCause,
}

#[derive(Clone, Copy)]
pub(super) enum RejectionCause {
    Undecodable,
    StepOrRun,
    Unknown,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum WayOut {
    KeepOldCode,
    KeepOldKey,
    KeepOldRequestId,
    KeepOldCodeOrFake,
    KeepOldCodeOrField,
    KeepGuard,
    ReadOldInputs,
    Drain,
    LookUp,
}

/// Describes each finding. Findings with the same way out stand together, and only the first has its
/// timeline, because most recordings of a directory fail alike.
pub(super) fn describe(findings: &BTreeMap<&Path, Finding<'_>>) -> String {
    let mut groups: BTreeMap<Option<WayOut>, Vec<String>> = BTreeMap::new();
    for (path, finding) in findings {
        let problem = &finding.problem;
        let group = groups.entry(problem.way_out()).or_default();
        let path = path.display();
        let start = finding
            .moment
            .map_or_default(|moment| format!(" from the moment {:?}", moment.name));
        let mut text = format!("today's code can't continue {path}{start}:\n{problem}");
        if group.is_empty() {
            text += &finding.timeline;
        }
        group.push(text);
    }
    let mut paragraphs = Vec::new();
    for (way_out, group) in groups {
        paragraphs.extend(group);
        if let Some(way_out) = way_out {
            paragraphs.push(format!(
                "{way_out}\nBefore you delete a recording, read {RECORDINGS}"
            ));
        }
    }
    paragraphs.join("\n\n")
}

impl Problem {
    /// Returns `None` if the problem lies in the test, and not in a change of the function.
    fn way_out(&self) -> Option<WayOut> {
        Some(match self {
            Self::OtherSource | Self::Aborted(_) => return None,
            Self::OtherRecord { change, .. } => match change {
                IdChange::Consumer => WayOut::Drain,
                IdChange::Key => WayOut::KeepOldKey,
                IdChange::RunKey => WayOut::KeepOldCode,
                IdChange::Request => WayOut::KeepOldRequestId,
            },
            Self::Rejected(rejection) => match rejection.cause {
                RejectionCause::Undecodable => WayOut::ReadOldInputs,
                RejectionCause::StepOrRun => WayOut::KeepOldCode,
                RejectionCause::Unknown => WayOut::LookUp,
            },
            Self::MissedRecord(_) | Self::OtherCallKey { .. } => WayOut::KeepOldCode,
            Self::WritesAgainWithoutRecords | Self::WritesAgainWithNewRecords => WayOut::KeepGuard,
            Self::OtherAnswer { .. } | Self::OtherCall { .. } => WayOut::KeepOldCodeOrFake,
            Self::OtherFinalValue { .. } => WayOut::KeepOldCodeOrField,
        })
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OtherSource => f.write_str(
                "that file was recorded with a different `run` method. If it belongs to another \
                 function, give each function its own directory.",
            ),
            Self::Aborted(error) => write!(f, "{error}"),
            Self::OtherRecord {
                recorded,
                today,
                change,
            } => write!(
                f,
                "it uses the record {today:?} instead of {recorded:?}, so work can take effect \
                 twice. {change} has changed."
            ),
            Self::Rejected(rejection) => f.write_str(&rejection.description),
            Self::MissedRecord(id) => write!(
                f,
                "it never reaches the record {id:?}, so that work can be left unfinished or take \
                 effect twice. A `run` call may have been removed."
            ),
            Self::WritesAgainWithoutRecords => {
                f.write_str("it keeps no records, and writes again for inputs that are done.")
            }
            Self::WritesAgainWithNewRecords => f.write_str(
                "it writes again for inputs that the recorded code has done without records.",
            ),
            Self::OtherAnswer { recorded, today } => write!(
                f,
                "it repeats the call {:?} with different values: {} instead of {}. A provider \
                 refuses a known key with different parameters, and a new provider does not know \
                 the key.",
                recorded.name, today.answer, recorded.answer
            ),
            Self::OtherCallKey { recorded, today } => write!(
                f,
                "it repeats the call {:?} with the key {:?} instead of {:?}, so the call takes \
                 effect twice.",
                recorded.name, today.key, recorded.key
            ),
            Self::OtherCall { recorded, today } => write!(
                f,
                "it makes the call {:?} instead of repeating the call {:?}, which may have taken \
                 effect.",
                today.name, recorded.name
            ),
            Self::OtherFinalValue {
                attribute: Attribute { table, key, name },
                expected,
                found,
            } => {
                write!(f, "the attribute {name:?} of the item {key} in {table:?} ")?;
                match found {
                    Some(found) => write!(f, "ends as {found}")?,
                    None => f.write_str("is missing at the end")?,
                }
                write!(
                    f,
                    ", but is {expected} if either version does all the work. A write may have \
                     moved into or out of a `run` call, or a saved result may have lost a field."
                )
            }
        }
    }
}

impl fmt::Display for IdChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Consumer => "The consumer, or the prefix of a Powertools key,",
            Self::Key => "The key",
            Self::RunKey => "The key of a `run` call",
            Self::Request => "The key, the scope or the path",
        })
    }
}

impl fmt::Display for WayOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::KeepOldCode => write!(f, "Keep the old code for old messages: {KEEP_OLD_CODE}"),
            Self::KeepOldKey => write!(
                f,
                "If the old key comes from the body, keep it for old messages: {KEEP_OLD_CODE}\n\
                 Otherwise wait until no earlier message can arrive: {DRAIN}"
            ),
            Self::KeepOldRequestId => write!(
                f,
                "If the old path is still served, keep the test's requests on it.\n\
                 To change a key that comes from the body, keep it for old requests: {KEEP_OLD_CODE}\n\
                 Otherwise wait until no earlier request can be retried: {DRAIN}"
            ),
            Self::KeepOldCodeOrFake => write!(
                f,
                "If you have only changed your fake, restore the call's name and the values in its \
                 answer.\nOtherwise keep the old code for old messages: {KEEP_OLD_CODE}"
            ),
            Self::KeepOldCodeOrField => write!(
                f,
                "If you have renamed a field of a result, name the old one with `#[serde(alias)]`.\n\
                 Otherwise keep the old code for old messages: {KEEP_OLD_CODE}"
            ),
            Self::KeepGuard => write!(
                f,
                "If the recorded code has a version guard, keep that guard.\n\
                 Otherwise wait until no earlier message can arrive: {DRAIN}"
            ),
            Self::ReadOldInputs => write!(
                f,
                "Keep old messages readable, for example with a default for each new field: \
                 {SAFE_CHANGES}"
            ),
            Self::Drain => write!(
                f,
                "Undo the change, or wait until no earlier message can arrive: {DRAIN}"
            ),
            Self::LookUp => write!(
                f,
                "If you have changed steps or `run` calls, keep the old code for old messages: \
                 {KEEP_OLD_CODE}\nOtherwise look up your change: {SAFE_CHANGES}"
            ),
        }
    }
}
