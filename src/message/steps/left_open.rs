//! Steps that a handler has left open. They stay open until an attempt reaches them (S4), because a replay is
//! faster than its call: the handler may come to the same end before they exist.

use std::collections::BTreeSet;

use super::book::Book;
use super::{LABEL, StepKeeper, StepName, Steps};
use crate::protocol::record::sha256_of;

/// The start of the name of a label with a JSON array of their names.
const OPEN: &str = "open#";

/// Returns whether this entry of a record's steps is such a label.
pub(super) fn is_label(entry: &str) -> bool {
    entry
        .strip_prefix(LABEL)
        .is_some_and(|label| label.starts_with(OPEN))
}

fn names_in(book: &Book) -> BTreeSet<String> {
    let labels = book.stored.iter().filter(|(entry, _)| is_label(entry));
    labels
        .filter_map(|(_, names)| serde_json::from_str::<Vec<String>>(names).ok())
        .flatten()
        .collect()
}

impl StepKeeper {
    /// Returns the steps that an earlier attempt has left open, and that this one has not reached.
    pub(super) fn left_open(&self, book: &Book) -> impl Iterator<Item = StepName> {
        let names = names_in(book).into_iter().filter(|name| !book.knows(name));
        names.map(|name| self.name(name, None))
    }
}

impl Steps {
    /// Hands the names of open steps to the engine. Without a result nothing is replayed, and a label would bind the
    /// record to its payload.
    pub(crate) fn leave_open(&self, open: &[StepName]) {
        let Some(first) = open.first().filter(|_| self.have_results()) else {
            return;
        };
        let known = names_in(&self.book());
        let new = open.iter().map(|step| step.text.as_str());
        let new: Vec<&str> = new.filter(|name| !known.contains(*name)).collect();
        let names = serde_json::Value::from(new.as_slice()).to_string();
        // The first entry of a name stays, so each list has its own.
        let text = format!("{LABEL}{OPEN}{:.16}", sha256_of(&names));
        if !new.is_empty() && self.leave_room_for(text.len() + names.len()) {
            self.hand_over(StepName { text, ..*first }, names);
        }
    }
}
