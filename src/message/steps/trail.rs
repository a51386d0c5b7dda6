//! Labels that tell later attempts of calls without a result (S4). A replay is faster than its call, and a handler
//! may take another path: either way it can end before it has created such a step.

use std::collections::BTreeSet;

use super::book::Book;
use super::{LABEL, StepKeeper, StepName, Steps};
use crate::protocol::record::{StepResults, sha256_of};

/// The kind of a label, whose value is a JSON array of names of steps.
#[derive(Clone, Copy)]
pub(crate) enum Trail {
    /// They were running when the result of one was recorded. An attempt that reaches one has to reach those of which
    /// nothing more is known, as after a crash.
    Together,
    /// Their handler went on without them. Each later attempt has to reach them.
    Open,
    /// Their calls have failed or were cut off, and may have taken effect.
    Unsure,
}

impl Trail {
    fn prefix(self) -> &'static str {
        match self {
            Self::Together => "together#",
            Self::Open => "open#",
            Self::Unsure => "unsure#",
        }
    }

    fn suffix_of(self, entry: &str) -> Option<&str> {
        entry.strip_prefix(LABEL)?.strip_prefix(self.prefix())
    }

    fn lists(self, book: &Book) -> impl Iterator<Item = BTreeSet<String>> {
        let labels = book.stored.iter();
        labels
            .filter(move |(entry, _)| self.suffix_of(entry).is_some())
            .filter_map(|(_, names)| serde_json::from_str(names).ok())
    }

    /// Returns the label for these steps, unless the record has one for all of them, or no room.
    fn label(self, steps: &[StepName], book: &Book) -> Option<(String, String)> {
        let names: BTreeSet<String> = steps.iter().map(|step| step.text.clone()).collect();
        if self.lists(book).any(|list| list.is_superset(&names)) {
            return None;
        }
        let names = serde_json::to_string(&names).ok()?;
        // The first entry of a name stays, so each list has its own.
        let entry = format!("{LABEL}{}{:.16}", self.prefix(), sha256_of(&names));
        book.has_room_for(entry.len() + names.len())
            .then_some((entry, names))
    }
}

/// Returns the entries of a parked record for its redrive, which a person has looked at: it need not reach a step.
pub(super) fn for_redrive(stored: StepResults) -> StepResults {
    let eased = stored.into_iter().map(|(entry, value)| {
        let suffix = Trail::Open
            .suffix_of(&entry)
            .or(Trail::Together.suffix_of(&entry));
        let unsure = suffix.map(|suffix| [LABEL, Trail::Unsure.prefix(), suffix].concat());
        (unsure.unwrap_or(entry), value)
    });
    eased.collect()
}

impl StepKeeper {
    /// Returns the steps of earlier attempts that this one has to reach, and has not reached.
    pub(super) fn unreached(&self, book: &Book) -> impl Iterator<Item = StepName> {
        let is_reached = |name: &String| book.knows(name);
        let begun = Trail::Together
            .lists(book)
            .filter(|list| list.iter().any(is_reached));
        let unsure: BTreeSet<String> = Trail::Unsure.lists(book).flatten().collect();
        let unknown = begun
            .flatten()
            .filter(|name| !book.stored.contains_key(name) && !unsure.contains(name));
        let due = unknown.chain(Trail::Open.lists(book).flatten());
        let names: BTreeSet<String> = due.filter(|name| !is_reached(name)).collect();
        names.into_iter().map(|name| self.name(name, None))
    }

    /// Returns the steps whose calls an earlier attempt has left undecided, and that still have no result.
    pub(crate) fn unsettled(&self) -> Vec<StepName> {
        let Some(book) = self.book() else {
            return Vec::new();
        };
        let names = Trail::Open
            .lists(&book)
            .chain(Trail::Unsure.lists(&book))
            .flatten();
        let names: BTreeSet<String> = names
            .filter(|name| !book.stored.contains_key(name))
            .collect();
        names
            .into_iter()
            .map(|name| self.name(name, None))
            .collect()
    }
}

impl Steps {
    /// Returns the label to record with a result, if other steps run next to its own.
    pub(crate) fn label_of_running(&self) -> Option<(String, String)> {
        let book = self.book();
        let running = book.running();
        (running.len() > 1).then(|| Trail::Together.label(&running, &book))?
    }

    /// Hands a label to the engine. A record without results gets none, because it would bind that to its payload.
    pub(crate) fn leave(&self, trail: Trail, steps: &[StepName]) {
        let Some(first) = steps.first().filter(|_| self.have_results()) else {
            return;
        };
        let label = trail.label(steps, &self.book());
        if let Some((text, names)) = label {
            self.hand_over(StepName { text, ..*first }, names);
        }
    }
}
