//! Finds the records, steps and calls of today's code that no recording has.

use std::collections::BTreeSet;

use super::compare::Observed;
use super::file::{Recording, TableItem};

/// Something that later versions must keep, so that they find today's work.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Name<'n> {
    Record(&'n str),
    Step(&'n str),
    Call(&'n str),
}

/// Returns a name that two runs of today's code share, and that no recording has. A name that only
/// one run has is random, so it can't be recorded.
pub(super) fn find_unrecorded<'n>(
    recordings: impl Iterator<Item = &'n Recording>,
    first: &'n Observed,
    second: &'n Observed,
) -> Option<Name<'n>> {
    let recorded: BTreeSet<_> = recordings.flat_map(recorded_names).collect();
    let constant = &observed_names(first) & &observed_names(second);
    constant.difference(&recorded).next().copied()
}

fn recorded_names(recording: &Recording) -> BTreeSet<Name<'_>> {
    let records = recording.records.iter().map(|id| Name::Record(id));
    let puts = recording.moments.iter().flat_map(|moment| &moment.puts);
    let steps = puts.flat_map(TableItem::steps).map(Name::Step);
    let calls = recording.calls.iter().map(|call| Name::Call(&call.name));
    records.chain(steps).chain(calls).collect()
}

fn observed_names(run: &Observed) -> BTreeSet<Name<'_>> {
    let records = run.records.iter().map(|id| Name::Record(id));
    let steps = run.steps.iter().map(|name| Name::Step(name));
    let calls = run.calls.iter().map(|call| Name::Call(&call.name));
    records.chain(steps).chain(calls).collect()
}

impl Name<'_> {
    /// Says that no recording has this name, and that `command` adds one.
    pub(super) fn describe_unrecorded(self, command: &str) -> String {
        let (kind, name, advice) = match self {
            Self::Record(id) => (
                "record",
                id,
                "If the test's inputs have a random id or today's date, make them constant. ",
            ),
            Self::Step(name) => ("step", name, ""),
            Self::Call(name) => ("call", name, ""),
        };
        format!(
            "no recording has the {kind} {name:?}, so a later change could break it unnoticed. \
             {advice}Record this version, and commit the file with your change: {command}"
        )
    }
}
