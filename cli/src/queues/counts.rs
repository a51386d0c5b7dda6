//! The result of a redrive. [`Counts`] is the output of `--json`, so scripts rely on its field names.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use serde::Serialize;

use super::holds::{Hold, Reason};
use super::unsettled::Unsettled;
use crate::explain::Topic;

/// The numbers of messages, by what happened to them.
#[derive(Default, Serialize)]
pub(super) struct Counts {
    /// Whether this was a dry run, which changes nothing.
    pub(super) dry_run: bool,
    /// The messages that were sent and deleted, or that would be in a dry run.
    pub(super) moved: usize,
    /// The messages that stay because the handler would not run for them.
    pub(super) kept: usize,
    /// The ids of messages whose key is completed without a fingerprint, whether moved or not.
    pub(super) key_only: Vec<String>,
    /// The moved messages that have failed again and are already back. `moved` counts them, too.
    pub(super) failed_again: usize,
    /// The approximate number of messages that were not read, or not sent because of Ctrl-C or an
    /// error.
    pub(super) unread: u64,
    /// The ids of moved messages that have no room for their original message id.
    pub(super) unmarked: Vec<String>,
    /// The ids of messages that are, or may be, in both queues.
    pub(super) uncertain: Vec<String>,
    /// The ids of messages that were moved only because of `--repeat-expired` or `--repeat-steps`.
    pub(super) repeated: Vec<String>,
    /// The risks of each chosen message that has any, by its id.
    pub(super) risks: BTreeMap<String, String>,
    /// The ids of messages that name no source queue, and were moved before a message from another
    /// queue showed that the dead-letter queue is shared.
    pub(super) doubtful_source: Vec<String>,
    /// The steps without a result of each message that has any, moved or not, by its id.
    pub(super) steps_without_result: BTreeMap<String, Unsettled>,
    /// The held messages. The output has their [lines](Self::held_lines).
    #[serde(skip)]
    pub(super) held: Vec<Hold>,
    /// The ids of messages that the target queue has accepted.
    #[serde(skip)]
    pub(super) sent: HashSet<String>,
    #[serde(skip)]
    pub(super) unreadable: usize,
    #[serde(skip)]
    pub(super) judged: usize,
    #[serde(skip)]
    pub(super) read: usize,
}

/// What the output says about a held message.
#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct Line<'a> {
    pub(super) reason_code: Topic,
    pub(super) message_id: &'a str,
    pub(super) reason: String,
}

impl Counts {
    pub(super) fn hold(&mut self, id: String, reason: Reason) {
        self.kept += usize::from(matches!(reason, Reason::WouldNotRun(..)));
        self.held.push(Hold { id, reason });
    }

    pub(super) fn reasons(&self) -> impl Iterator<Item = &Reason> {
        self.held.iter().map(|hold| &hold.reason)
    }

    /// Returns the number of messages that stay because they are done.
    pub(super) fn done(&self) -> usize {
        let undone = self
            .reasons()
            .filter(|reason| matches!(reason, Reason::WouldNotRun(..)));
        self.kept - undone.count()
    }

    /// Returns a line for each held message, sorted by reason.
    pub(super) fn held_lines(&self) -> BTreeSet<Line<'_>> {
        let has_unknown_sources = self
            .reasons()
            .any(|reason| *reason == Reason::UnknownSource);
        let lines = self.held.iter().map(|Hold { id, reason }| Line {
            reason_code: reason.topic(),
            message_id: id,
            reason: match reason {
                Reason::Conflict(rival) if self.sent.contains(&rival.id) => {
                    let summary = rival.summary(has_unknown_sources);
                    format!(
                        "{summary}; {} was moved before {id} could be read",
                        rival.id
                    )
                }
                Reason::Conflict(rival) => rival.summary(has_unknown_sources),
                _ => reason.summary(),
            },
        });
        lines.collect()
    }

    /// Returns a sum that grows by one for each chosen message whose fate is decided.
    pub(super) fn decided(&self) -> usize {
        self.moved + self.uncertain.len() + self.held.len()
    }

    /// Removes the caveats of messages that were chosen, and then certainly not sent.
    pub(super) fn forget_unsent(&mut self) {
        let may_be_sent =
            |id: &String| self.dry_run || self.sent.contains(id) || self.uncertain.contains(id);
        for ids in [
            &mut self.doubtful_source,
            &mut self.repeated,
            &mut self.unmarked,
        ] {
            ids.retain(may_be_sent);
        }
        self.risks.retain(|id, _| may_be_sent(id));
    }

    /// Returns whether a message that stays may conflict with a moved one.
    pub(super) fn may_leave_a_rival(&self, has_unread: bool) -> bool {
        let has_moved = !self.sent.is_empty();
        (has_unread && has_moved)
            || self.reasons().any(|reason| match reason {
                Reason::OtherQueue(_) => has_moved,
                Reason::Conflict(rival) => self.sent.contains(&rival.id),
                _ => false,
            })
    }
}
