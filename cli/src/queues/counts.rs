//! The result of a redrive.

use std::collections::{BTreeMap, HashSet};

use serde::Serialize;

use super::decision::Reason;
use super::holds::Hold;

/// The numbers of messages, by what happened to them.
#[derive(Default, Serialize)]
pub(super) struct Counts {
    /// Nothing was changed.
    pub(super) dry_run: bool,
    /// Sent and deleted, or what would be with `--dry-run`.
    pub(super) moved: usize,
    /// Not moved, because they would not run.
    pub(super) kept: usize,
    /// Those of `kept` that are not known to be done.
    pub(super) undone: usize,
    /// The ids of those whose key is done with an unknown payload, moved or not.
    pub(super) key_only: Vec<String>,
    /// Refused by the other queue. They stay.
    pub(super) not_sent: usize,
    /// Moved, and back already, because they have failed again. They are counted as moved, too.
    pub(super) failed_again: usize,
    /// The approximate number of those that were not read, or not sent any more after Ctrl-C or an error.
    pub(super) unread: u64,
    /// The ids of those that are to be moved, and have no room for their identity.
    pub(super) unmarked: Vec<String>,
    /// The ids of those that stay, because they would lose the results of their steps.
    pub(super) kept_for_steps: Vec<String>,
    /// The ids of those that stay, because --accept does not name them; each with the risks of its move.
    pub(super) unaccepted: BTreeMap<String, String>,
    /// The reasons of the other queue for those that it has refused, by their ids.
    pub(super) refusals: BTreeMap<String, String>,
    /// Not moved, because a message before them in their FIFO group stays and is not done.
    pub(super) waiting: usize,
    /// The ids of those that are, or may be, in both queues.
    pub(super) uncertain: Vec<String>,
    /// The ids of those that stay, because their record has expired and their work would be repeated.
    pub(super) expired: Vec<String>,
    /// The ids of those that only `--repeat-expired` or `--repeat-steps` lets through.
    pub(super) repeated: Vec<String>,
    /// The risks of each chosen message that has any, by its id.
    pub(super) risks: BTreeMap<String, String>,
    /// The ids of those that stay, each with that of a message with the same key and another payload.
    pub(super) conflicts: BTreeMap<String, String>,
    /// The same for messages that another redrive has moved.
    pub(super) moved_rivals: BTreeMap<String, String>,
    /// The ids of those that stay, because another payload has tried their key last.
    pub(super) overtaking: Vec<String>,
    /// Not moved, because their record was written with other settings; by the advice.
    pub(super) unchecked: BTreeMap<String, usize>,
    /// Not moved, because they come from other queues; by the names of these.
    pub(super) other_queues: BTreeMap<String, usize>,
    /// Not moved, because they may come from another queue.
    pub(super) unknown_source: usize,
    /// The ids of those that name no source, and were sent before a message of another queue showed.
    pub(super) doubtful_source: Vec<String>,
    /// Those that `undone`, `unchecked`, `waiting` and `unknown_source` only count.
    #[serde(skip)]
    pub(super) held: Vec<Hold>,
    /// The ids of those that the other queue has taken.
    #[serde(skip)]
    pub(super) sent: HashSet<String>,
    #[serde(skip)]
    pub(super) unreadable: usize,
    #[serde(skip)]
    pub(super) judged: usize,
    #[serde(skip)]
    pub(super) read: usize,
}

impl Counts {
    /// Counts the message with this id under the field for its reason.
    pub(super) fn hold(&mut self, id: String, reason: Reason) {
        let line = Hold::new(&id, reason.topic(), &reason.summary());
        match reason {
            Reason::Conflict(rival) => {
                self.conflicts.insert(id, rival);
            }
            Reason::EarlierRedrive(rival) => {
                self.moved_rivals.insert(id, rival);
            }
            Reason::NeedsAccept(risk) => {
                self.unaccepted.insert(id, risk);
            }
            Reason::Expired => self.expired.push(id),
            Reason::KeyInUse => self.overtaking.push(id),
            Reason::NoRoom => self.kept_for_steps.push(id),
            Reason::Unchecked(doubt) => {
                *self.unchecked.entry(doubt.in_json()).or_default() += 1;
                self.held.push(line);
            }
            Reason::WouldNotRun(..) => {
                self.kept += 1;
                self.undone += 1;
                self.held.push(line);
            }
        }
    }

    /// Adds up the counts in which a chosen message can end.
    pub(super) fn of_chosen(&self) -> usize {
        self.moved + self.uncertain.len() + self.not_sent + self.waiting + self.moved_rivals.len()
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
        let has_uncompared = has_unread || !self.other_queues.is_empty();
        (has_uncompared && !self.sent.is_empty())
            || self
                .conflicts
                .values()
                .any(|rival| self.sent.contains(rival))
    }
}
