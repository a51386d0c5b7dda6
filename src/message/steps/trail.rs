//! Labels that tell later attempts of calls without a result (S4). A replay is faster than its call, and a handler
//! may take another path: either way it can end before it has created such a step.

use std::collections::BTreeSet;

use super::book::Book;
use super::{LABEL, StepKeeper, StepName, Steps};
use crate::protocol::record::{FencingToken, StepResults, sha256_of};

/// The kind of a label, whose value is a JSON array of names of steps.
#[derive(Clone, Copy)]
pub(crate) enum Trail {
    /// They were running when one attempt sent its latest result. An attempt that reaches one has to reach those of
    /// which nothing more is known, as after a crash.
    Together,
    /// Their handler went on without them. Each later attempt has to reach them.
    Open,
    /// Their calls have failed or were cut off, and may have taken effect.
    Unsure,
    /// Their calls have failed after they ran together with another.
    Failed,
}

impl Trail {
    fn prefix(self) -> &'static str {
        match self {
            Self::Together => "together#",
            Self::Open => "open#",
            Self::Unsure => "unsure#",
            Self::Failed => "failed#",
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

    fn names(self, book: &Book) -> BTreeSet<String> {
        self.lists(book).flatten().collect()
    }

    /// Returns the label for these steps, if the record has room. The id tells it from others of its kind.
    fn label(self, id: &str, steps: &[StepName], book: &Book) -> Option<(String, String)> {
        let names: serde_json::Value = steps.iter().map(|step| step.text.as_str()).collect();
        let names = names.to_string();
        let entry = format!("{LABEL}{}{:.16}", self.prefix(), sha256_of(id));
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
        let ended = &Trail::Unsure.names(book) | &Trail::Failed.names(book);
        let unknown = begun
            .flatten()
            .filter(|name| !book.stored.contains_key(name) && !ended.contains(name));
        let due = unknown.chain(Trail::Open.names(book));
        let names: BTreeSet<String> = due.filter(|name| !is_reached(name)).collect();
        names.into_iter().map(|name| self.name(name, None))
    }

    /// Returns the steps whose calls an earlier attempt has left undecided, and that still have no result.
    pub(crate) fn unsettled(&self) -> Vec<StepName> {
        let Some(book) = self.book() else {
            return Vec::new();
        };
        let mut names = &Trail::Open.names(&book) | &Trail::Unsure.names(&book);
        names.retain(|name| !book.stored.contains_key(name));
        names
            .into_iter()
            .map(|name| self.name(name, None))
            .collect()
    }
}

impl Steps {
    /// Returns the label to record with a result, if other steps run next to its own. Each replaces the one before.
    pub(crate) fn label_of_running(&self, attempt: &FencingToken) -> Option<(String, String)> {
        let book = self.book();
        let running = book.running();
        (running.len() > 1).then(|| Trail::Together.label(attempt.as_str(), &running, &book))?
    }

    /// Hands a label to the engine, for those steps that have none of its kind. A record without results gets none,
    /// because it would bind that to its payload.
    pub(crate) fn leave(&self, trail: Trail, mut steps: Vec<StepName>, attempt: &FencingToken) {
        if steps.is_empty() || !self.have_results() {
            return;
        }
        let label = {
            let book = self.book();
            let known = trail.names(&book);
            steps.retain(|step| !known.contains(&step.text));
            trail.label(attempt.as_str(), &steps, &book)
        };
        if let Some(((text, names), first)) = label.zip(steps.first()) {
            self.hand_over(StepName { text, ..*first }, names);
        }
    }

    /// Returns the steps whose calls have failed, and that a later attempt would take for cut off.
    pub(crate) fn failed_together(&self) -> Vec<StepName> {
        let book = self.book();
        let mut failed = book.failed(false);
        if !failed.is_empty() {
            let together = Trail::Together.names(&book);
            failed.retain(|step| together.contains(&step.text));
        }
        failed
    }
}
