//! The state of each step of one attempt.
//!
//! [`StepStates`] holds the results that the record has, and tracks each step from its creation
//! until the handler has its result. From that it tells which steps are open, whether a name is in
//! use, and whether the record has room for another result. It does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::task::{Context, Poll};

use super::blocked::{Limit, Misuse};
use super::entries::{LABEL, MAX_RESULT_BYTES, UNREADABLE};
use super::waiting::Waiting;
use super::{Blocked, StepName, labels};
use crate::message::handler_error::HandlerError;
use crate::protocol::record::StepResults;

/// The size limit of a record's `steps`, which holds the results and the labels (see `labels.rs`).
/// It leaves 16 KB of DynamoDB's 400 KB for the other attributes, and for what
/// [`StepStates::reserve_room`] does not count.
const MAX_STORED_BYTES: usize = (400 - 16) * 1024;

/// The size of the labels that do not count when a result is saved. A label about one step takes
/// less than 2 KB. A step writes one, and a stored record can have up to three more for a step that
/// has run alone, one for each way in which it can end with its call in doubt.
const UNCOUNTED_LABEL_BYTES: usize = 6 * 1024;

const MAX_NAME_BYTES: usize = 255;

#[derive(Default)]
pub(crate) struct StepStates {
    /// Whether the handler has ended, so that no step may begin.
    pub(super) has_ended: bool,
    /// Whether the message was made for a unit test. A test may pass one message to its handler
    /// several times, so names may repeat, and a dropped step does not block later steps.
    pub(super) is_in_test: bool,
    /// Whether this attempt continues the record of an earlier attempt, which may have made calls
    /// that have no saved result.
    pub(super) is_continued: bool,
    /// Whether the claim has replaced an unfinished record. Calls that were made for that record
    /// used the same downstream keys.
    pub(super) took_over: bool,
    /// The unfinished `run`s that the handler has not reached yet (S12): the names of their steps, by
    /// the id of their record.
    pub(super) unreached_runs: BTreeMap<String, BTreeSet<String>>,
    /// The notes of `run`s that are completed (S12.4). A note stays here after its removal from the
    /// record, because a late reply of the store can still contain it.
    pub(super) outdated_notes: BTreeSet<String>,
    /// The steps of earlier attempts that the handler has not reached, and the new steps that wait
    /// for them (S9).
    pub(super) waiting: Waiting,
    /// The size of the entries that mark steps as begun and are still being written to the record.
    /// It counts toward the record's size limit.
    pub(super) unconfirmed_bytes: usize,
    /// The error of the first call that was blocked because a step had failed. The handler may
    /// mistake this error for the provider's answer, so the attempt can't commit even if the failed
    /// step succeeds later.
    blocked_after_failure: Option<Blocked>,
    /// Whether a call has failed since the last call began. A new step then first yields to Tokio,
    /// so that a retry loop can't starve the rest of the batch.
    pub(super) has_just_failed: bool,
    /// The first step that was dropped after it had begun. Its call may have taken effect, so this
    /// attempt can't commit and should make no further calls (S4.6).
    abandoned: Option<StepName>,
    /// The steps whose calls have returned an error. The flag says whether any of a step's errors
    /// was not permanent, such as a timeout.
    failed: BTreeMap<String, (StepName, bool)>,
    /// The entries of the record's `steps` by name: the saved results, the labels (facts about the
    /// steps, see `labels.rs`), and the results that are still being written.
    pub(super) stored: StepResults,
    /// The steps whose calls have returned, and whose results the store has not confirmed yet. The
    /// set no longer changes once the handler has ended.
    pub(super) being_saved: BTreeSet<String>,
    /// The properties of the request, such as its HTTP client, to which `RecordedSteps::bind` has
    /// tied the results, and which the record does not have yet. Each pair is an entry's name and
    /// value.
    pub(super) unsaved_bindings: Vec<(String, String)>,
    /// The steps that the handler has created in this attempt, by name, and how far each has come.
    /// A step is removed if its call returns an error (see `failed`), or if it is dropped before it
    /// begins and has no saved result.
    created: BTreeMap<String, (StepName, StepProgress)>,
    /// The number of steps in `created` whose progress is `Running`.
    running: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum StepProgress {
    /// The handler has created the step, which has not begun yet.
    Created,
    /// The step has a saved result, but the handler dropped the step before it began.
    Dropped,
    /// The step's call is running, or its result has not reached the handler yet.
    Running,
    /// The handler has received the step's result.
    Delivered,
}

impl StepStates {
    pub(super) fn create(&mut self, name: &StepName) {
        if self.progress(&name.text).is_none() {
            self.set(name, StepProgress::Created);
        }
    }

    /// Notes that a step's future was dropped. A step that has not begun has made no call, so it
    /// stays open only if the record has a result for it (S4.2). Otherwise a handler that always
    /// drops that step could never succeed after one failed attempt. If an earlier attempt has begun
    /// the step, it counts as skipped instead.
    pub(super) fn dropped(&mut self, name: &StepName, has_begun: bool) {
        match self.progress(&name.text) {
            Some(StepProgress::Running) if has_begun => {
                self.abandoned.get_or_insert_with(|| name.clone());
            }
            Some(StepProgress::Created) if self.stored.contains_key(&name.text) => {
                self.set(name, StepProgress::Dropped);
            }
            Some(StepProgress::Created) => self.forget(name),
            _ => {}
        }
    }

    /// Returns a step that the handler has dropped while it was running, or although the record has its
    /// result (S4.6).
    pub(super) fn abandoned(&self) -> Option<StepName> {
        if self.is_in_test {
            return None;
        }
        let is_dropped = |name: &&String| self.progress(name) == Some(StepProgress::Dropped);
        let with_result = || self.created(self.stored.keys().rfind(is_dropped)?).cloned();
        self.abandoned.clone().or_else(with_result)
    }

    /// Notes that the handler has awaited a step. Returns `false` if the step is new, which means
    /// that the record has neither its name nor its result.
    pub(super) fn reach(&mut self, name: &StepName) -> bool {
        self.waiting.reach(&name.text)
            || self.stored.contains_key(&name.text)
            || labels::has_begun_entry(&self.stored, &name.text)
    }

    /// Polls the wait of a new step, as [`Waiting::poll`] does. The wait fails once the handler has
    /// ended.
    pub(super) fn poll_wait(&mut self, name: &StepName, cx: &Context<'_>) -> Poll<bool> {
        if self.has_ended {
            return Poll::Ready(false);
        }
        self.waiting.poll(name, cx.waker())
    }

    /// Fails if the handler has ended, or if `has_engine_stopped`. Only a task that the handler has
    /// spawned can begin a step that late. Nothing may be awaiting that task, so this logs an error.
    pub(super) fn require_open_attempt(
        &self,
        name: &StepName,
        has_engine_stopped: bool,
    ) -> Result<(), Blocked> {
        if !self.has_ended && !has_engine_stopped {
            return Ok(());
        }
        tracing::error!(
            "{name} was not begun, because its attempt has ended. If the attempt has completed the \
             message, this call is never made. To prevent that, await each step in the handler, and \
             each task that runs steps"
        );
        Err(Blocked::Limit(name.clone(), Limit::AttemptEnded))
    }

    /// Begins a step. Returns the result of an earlier attempt, if there is one.
    pub(super) fn begin(&mut self, name: &StepName) -> Result<Option<String>, Blocked> {
        if let Some(StepProgress::Created) = self.progress(&name.text) {
            self.forget(name);
        }
        if name.text.is_empty() || name.text.len() > MAX_NAME_BYTES {
            return Err(Blocked::Misuse(name.clone(), Misuse::NameLength));
        }
        if name.text.starts_with(LABEL) {
            return Err(Blocked::Misuse(name.clone(), Misuse::ReservedName));
        }
        self.require_free(name)?;
        let stored = self.stored.get(&name.text).cloned();
        // Only a new step needs room. Suppose that a step's call has timed out, and its label has
        // then taken the last room. If the retry were blocked, no attempt could learn the result of
        // that call.
        if stored.is_none()
            && !self.has_room_for(MAX_RESULT_BYTES)
            && labels::times(&self.stored, &name.text).is_none()
        {
            return Err(Blocked::Limit(name.clone(), Limit::RecordFull));
        }
        self.set(name, StepProgress::Running);
        Ok(stored)
    }

    /// Fails for the name of a step that is running or done, because the two calls would share one
    /// downstream key.
    fn require_free(&self, name: &StepName) -> Result<(), Blocked> {
        let misuse = match self.progress(&name.text) {
            Some(StepProgress::Delivered) => Misuse::NameOfDoneStep,
            Some(StepProgress::Running) => Misuse::NameOfRunningStep,
            Some(StepProgress::Created | StepProgress::Dropped) | None => return Ok(()),
        };
        Err(Blocked::Misuse(name.clone(), misuse))
    }

    /// Begins a step of an attempt that has no record. Returns whether a unit test repeats a step
    /// that has begun before.
    pub(super) fn begin_without_record(&mut self, name: &StepName) -> Result<bool, Blocked> {
        self.require_open_attempt(name, false)?;
        let is_repeated = match self.require_free(name) {
            Ok(()) => false,
            Err(_) if self.is_in_test => true,
            Err(blocked) => return Err(blocked),
        };
        self.set(name, StepProgress::Running);
        Ok(is_repeated)
    }

    /// Notes that the call of a step has returned an error, or that the step is overdue, which means
    /// that an earlier call has no result.
    pub(super) fn fail(&mut self, name: &StepName, error: &HandlerError) {
        self.forget(name);
        self.has_just_failed = true;
        let known = self.failed.entry(name.text.clone());
        let (_, is_undecided) = known.or_insert_with(|| (name.clone(), false));
        *is_undecided |= !error.is_permanent();
    }

    /// Reserves room for a step's result, and returns the text to store. That is `result`, or an
    /// explanation if the record is full. Each step had enough room when it began, but steps that
    /// run at the same time can exceed the limit together.
    ///
    /// Suppose that a step runs alone, and begins with just enough room for the largest result. That
    /// result has to be saved, because the call was made, even if the step has got labels in the
    /// meantime. So the step's own name does not count here, and neither do the first 6 KB of labels.
    pub(super) fn reserve_room(&mut self, name: &StepName, result: String) -> String {
        let uncounted = self.stored_label_bytes().min(UNCOUNTED_LABEL_BYTES);
        let result = if self.used_bytes() - uncounted + result.len() <= MAX_STORED_BYTES {
            result
        } else {
            format!(
                "{UNREADABLE}its result does not fit into the record next to those of other steps; return \
                 references to large results"
            )
        };
        self.stored.insert(name.text.clone(), result.clone());
        if !self.has_ended {
            self.being_saved.insert(name.text.clone());
        }
        result
    }

    /// Stops tracking a step, so that it no longer counts as open and the handler can use its name
    /// again.
    pub(super) fn forget(&mut self, name: &StepName) {
        let before = self.created.remove(&name.text);
        self.running -= usize::from(matches!(before, Some((_, StepProgress::Running))));
    }

    pub(super) fn deliver(&mut self, name: &StepName) {
        self.set(name, StepProgress::Delivered);
    }

    /// Notes the end of the handler: no step begins any more. Returns the steps whose results have
    /// not reached the handler's code (S4).
    pub(super) fn close(&mut self) -> Vec<StepName> {
        self.waiting.close();
        self.has_ended = true;
        self.names(|progress| progress != StepProgress::Delivered)
    }

    /// Returns the steps of earlier attempts that this attempt has to run again, because their
    /// calls may have taken effect, but that it has skipped. Any such step forbids the commit
    /// (S4.3, S4.4, S10).
    pub(super) fn required_but_skipped(&self) -> BTreeSet<String> {
        let mut required = labels::required(&self.stored, |name| self.has_created(name));
        required.extend(self.waiting.unreached.iter().cloned());
        required.retain(|name| !self.has_created(name));
        required
    }

    /// Returns whether this attempt has created a step of this name, so that the step does not
    /// count as skipped. A step whose call has failed counts, too.
    fn has_created(&self, name: &str) -> bool {
        self.created.contains_key(name) || self.failed.contains_key(name)
    }

    pub(super) fn has_running_step(&self) -> bool {
        self.running > 0
    }

    pub(super) fn delivered(&self) -> Vec<StepName> {
        self.names(|progress| progress == StepProgress::Delivered)
    }

    /// Returns the steps whose calls have failed with an error that is not permanent, such as a
    /// timeout, and that neither have a result nor were started again. These calls may have taken
    /// effect.
    pub(super) fn undecided(&self) -> Vec<StepName> {
        let is_wanted = |(name, is_undecided): &&(StepName, bool)| {
            *is_undecided
                && !self.stored.contains_key(&name.text)
                && self.progress(&name.text).is_none()
        };
        let wanted = self.failed.values().filter(is_wanted);
        wanted.map(|(name, _)| name.clone()).collect()
    }

    /// Returns a step whose call has failed, unless that step was repeated and runs or has
    /// succeeded.
    pub(super) fn first_failed(&self) -> Option<&StepName> {
        let mut failed = self.failed.values().map(|(name, _)| name);
        failed.find(|name| {
            !matches!(
                self.progress(&name.text),
                Some(StepProgress::Running | StepProgress::Delivered)
            )
        })
    }

    /// If a step has failed, returns the error for the step or `run` that is named `next`. From then
    /// on, the attempt can't commit (S8.1).
    pub(super) fn block_after_failure(&mut self, next: impl Display) -> Option<Blocked> {
        let blocked = Blocked::because(next, Blocked::Failed(self.first_failed()?.clone()));
        self.blocked_after_failure
            .get_or_insert_with(|| blocked.clone());
        Some(blocked)
    }

    /// Returns the error that blocks the commit if a step has failed, or has blocked a call (S8.1).
    pub(super) fn blocked_by_failure(&self) -> Option<Blocked> {
        let failed = self.first_failed().cloned().map(Blocked::Failed);
        failed.or_else(|| self.blocked_after_failure.clone())
    }

    pub(super) fn has_failed(&self, name: &str) -> bool {
        self.failed.contains_key(name)
    }

    /// Returns the steps that have begun, and whose results have not reached the handler.
    pub(super) fn unfinished(&self) -> Vec<StepName> {
        self.names(|progress| progress == StepProgress::Running)
    }

    fn names(&self, is_wanted: fn(StepProgress) -> bool) -> Vec<StepName> {
        let wanted = self
            .created
            .values()
            .filter(|(_, progress)| is_wanted(*progress));
        wanted.map(|(name, _)| name.clone()).collect()
    }

    /// Returns the step of this name with its location in the code, if this attempt has created it.
    pub(super) fn created(&self, name: &str) -> Option<&StepName> {
        self.created.get(name).map(|(name, _)| name)
    }

    pub(super) fn has_room_for(&self, bytes: usize) -> bool {
        self.used_bytes() + bytes <= MAX_STORED_BYTES
    }

    fn stored_label_bytes(&self) -> usize {
        let entries = self.stored.iter();
        let labels = entries.filter(|(entry, _)| entry.starts_with(LABEL));
        labels.map(|(entry, json)| entry.len() + json.len()).sum()
    }

    /// Returns the size of all results and labels, including those that are still being written.
    fn used_bytes(&self) -> usize {
        let texts = self.stored.iter();
        let stored: usize = texts.map(|(name, text)| name.len() + text.len()).sum();
        stored + self.unconfirmed_bytes
    }

    fn progress(&self, name: &str) -> Option<StepProgress> {
        self.created.get(name).map(|(_, progress)| *progress)
    }

    fn set(&mut self, name: &StepName, progress: StepProgress) {
        self.forget(name);
        self.running += usize::from(progress == StepProgress::Running);
        self.created
            .insert(name.text.clone(), (name.clone(), progress));
    }
}
