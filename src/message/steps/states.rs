//! The state of each step of one attempt.
//!
//! [`StepStates`] holds the results that the record has, and tracks each step from its creation
//! until the handler has its result. From that it tells which steps are open, whether a name is in
//! use, and whether the record has room for another result. It does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::task::Waker;

use super::entries::{LABEL, MAX_RESULT_BYTES, UNREADABLE};
use super::{StepBlocked, StepName, labels};
use crate::message::handler_error::HandlerError;
use crate::protocol::record::StepResults;

/// The size limit of a record's `steps`, which holds the results and the labels (see `labels.rs`).
/// It leaves 16 KB of DynamoDB's 400 KB for the other attributes, and for what
/// [`StepStates::fitting`] does not count.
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
    /// The steps that earlier attempts had begun according to the record at the time of the claim,
    /// and that the handler has not awaited yet. No new call begins until this set is empty (S9).
    pub(super) unreached: BTreeSet<String>,
    /// The same for the steps of the parked record that this `run` reprocesses. They hold back new
    /// calls, but not the commit (S10).
    pub(super) unreached_parked: BTreeSet<String>,
    /// The unfinished `run`s that the handler has not reached yet (S12): the names of their steps, by
    /// the id of their record.
    pub(super) unreached_runs: BTreeMap<String, BTreeSet<String>>,
    /// The notes of `run`s that are completed (S12.4). A note stays here after its removal from the
    /// record, because a late reply of the store can still contain it.
    pub(super) outdated_notes: BTreeSet<String>,
    /// The new steps that wait until `unreached` and `unreached_parked` are empty (S9).
    pub(super) waiting: Waiting,
    /// The size of the entries that mark steps as begun and are still being written to the record.
    /// It counts toward the record's size limit.
    pub(super) unconfirmed_bytes: usize,
    /// The error of the first call that was refused because a step had failed. The handler may
    /// mistake this error for the provider's answer, so the attempt can't commit even if the failed
    /// step succeeds later.
    pub(super) refused_after_failure: Option<StepBlocked>,
    /// The step whose call has failed last. It is cleared when the next call begins. While it is
    /// set, a new step first yields to Tokio, so that a retry loop can't starve the rest of the
    /// batch.
    pub(super) last_failed: Option<StepName>,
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
    pub(super) labels: Vec<(String, String)>,
    /// The steps that the handler has created in this attempt, by name, and how far each has come.
    /// A step is removed if its call returns an error (see `failed`), or if it is dropped before it
    /// begins and has no saved result.
    made: BTreeMap<String, (StepName, Progress)>,
    /// The number of steps in `made` whose progress is `Begun`.
    begun: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    /// The handler has created the step, which has not begun yet.
    Created,
    /// The step has a saved result, but the handler dropped the step before it began.
    Dropped,
    /// The step's call is running, or its result has not reached the handler yet.
    Begun,
    /// The handler has received the step's result.
    Delivered,
}

/// The new steps that wait until the handler has awaited all steps that earlier attempts have
/// begun. A handler that takes another path than before thus can't make a second charge (S9).
#[derive(Default)]
pub(super) struct Waiting {
    pub(super) steps: BTreeMap<String, (StepName, Waker)>,
    /// The first step whose wait can never end, because the handler has skipped a step of an
    /// earlier attempt. Once this is set, all waiting steps fail.
    pub(super) stuck_step: Option<StepName>,
}

impl Waiting {
    pub(super) fn wake_all(&mut self) {
        for (_, waker) in std::mem::take(&mut self.steps).into_values() {
            waker.wake();
        }
    }
}

impl StepStates {
    pub(super) fn create(&mut self, name: &StepName) {
        if self.progress(&name.text).is_none() {
            self.set(name, Progress::Created);
        }
    }

    /// Notes that a step's future was dropped. A step that has not begun has made no call, so it
    /// blocks the commit only if the record has a result for it (S4.2). Otherwise a handler that
    /// always drops that step could never succeed after one failed attempt.
    pub(super) fn dropped(&mut self, name: &StepName, has_begun: bool) {
        match self.progress(&name.text) {
            Some(Progress::Begun) if has_begun => {
                self.abandoned.get_or_insert_with(|| name.clone());
            }
            Some(Progress::Created) if self.stored.contains_key(&name.text) => {
                self.set(name, Progress::Dropped);
            }
            Some(Progress::Created) => self.forget(name),
            _ => {}
        }
    }

    /// Returns a step that was dropped, and whose call may have taken effect.
    pub(super) fn abandoned(&self) -> Option<StepName> {
        let is_dropped = |name: &&String| self.progress(name) == Some(Progress::Dropped);
        let replay = || self.made(self.stored.keys().rfind(is_dropped)?).cloned();
        self.abandoned.clone().or_else(replay)
    }

    /// Begins a step. Returns the result of an earlier attempt, or why the step is refused.
    pub(super) fn begin(&mut self, name: &StepName) -> Result<Option<String>, &'static str> {
        if let Some(Progress::Created) = self.progress(&name.text) {
            self.forget(name);
        }
        if name.text.is_empty() || name.text.len() > MAX_NAME_BYTES {
            return Err("its name must have 1 to 255 bytes");
        }
        if name.text.starts_with(LABEL) {
            return Err(
                "its name begins with `%label#`, which this crate uses; put a word of your own first",
            );
        }
        self.require_free(name)?;
        let stored = self.stored.get(&name.text).cloned();
        // Only a new step needs room. Suppose that a step's call has timed out, and its label has
        // then taken the last room. If the retry were refused, no attempt could learn the result of
        // that call.
        if stored.is_none()
            && !self.has_room_for(MAX_RESULT_BYTES)
            && labels::times(&self.stored, &name.text).is_none()
        {
            return Err(
                "the results of the steps before it fill the record. Store large results \
                 elsewhere, such as in S3, and return references to them",
            );
        }
        self.set(name, Progress::Begun);
        Ok(stored)
    }

    /// Refuses the name of a step that is running or done, because the two calls would share one
    /// downstream key.
    fn require_free(&self, name: &StepName) -> Result<(), &'static str> {
        match self.progress(&name.text) {
            Some(Progress::Delivered) => Err(
                "a step of this name is done. If you are retrying the same call, keep the first \
                 result or retry inside the step, because a new name would repeat the effect. If \
                 this is a different call, give it a name of its own, such as one with the id of \
                 its item",
            ),
            Some(Progress::Begun) => Err(
                "a step of this name still runs, or was dropped. If you are retrying the same \
                 call, put the timeout and the retry inside the step, because a new name would \
                 repeat the effect. If this is a different call, give it a name of its own, such \
                 as one with the id of its item",
            ),
            Some(Progress::Created | Progress::Dropped) | None => Ok(()),
        }
    }

    /// Begins a step of an attempt that has no record. Returns whether a unit test repeats a step
    /// that has begun before. The error is the reason for refusing the step.
    pub(super) fn begin_without_record(&mut self, name: &StepName) -> Result<bool, &'static str> {
        if self.has_ended {
            return Err(after_the_end(name));
        }
        let is_repeated = match self.require_free(name) {
            Ok(()) => false,
            Err(_) if self.is_in_test => true,
            Err(why) => return Err(why),
        };
        self.set(name, Progress::Begun);
        Ok(is_repeated)
    }

    /// Notes that the call of a step has returned an error.
    pub(super) fn fail(&mut self, name: &StepName, error: &HandlerError) {
        self.forget(name);
        self.last_failed = Some(name.clone());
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
    pub(super) fn fitting(&mut self, name: &StepName, result: String) -> String {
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
        let before = self.made.remove(&name.text);
        self.begun -= usize::from(matches!(before, Some((_, Progress::Begun))));
    }

    pub(super) fn deliver(&mut self, name: &StepName) {
        self.set(name, Progress::Delivered);
    }

    /// Notes the end of the handler: no step begins any more. Returns the steps whose results have
    /// not reached the handler's code (S4).
    pub(super) fn end(&mut self) -> Vec<StepName> {
        self.has_ended = true;
        self.names(|progress| progress != Progress::Delivered)
    }

    /// Returns whether this attempt has created a step of this name, so that the step does not
    /// count as skipped. A step whose call has failed counts, too.
    pub(super) fn knows(&self, name: &str) -> bool {
        self.made.contains_key(name) || self.failed.contains_key(name)
    }

    pub(super) fn has_running_step(&self) -> bool {
        self.begun > 0
    }

    pub(super) fn delivered(&self) -> Vec<StepName> {
        self.names(|progress| progress == Progress::Delivered)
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

    /// Returns a step whose call has failed, unless that step was made again and runs or has
    /// succeeded.
    pub(super) fn first_failed(&self) -> Option<&StepName> {
        let mut failed = self.failed.values().map(|(name, _)| name);
        failed.find(|name| {
            !matches!(
                self.progress(&name.text),
                Some(Progress::Begun | Progress::Delivered)
            )
        })
    }

    pub(super) fn has_failed(&self, name: &str) -> bool {
        self.failed.contains_key(name)
    }

    /// Returns the steps that have begun, and whose results have not reached the handler.
    pub(super) fn unfinished(&self) -> Vec<StepName> {
        self.names(|progress| progress == Progress::Begun)
    }

    fn names(&self, is_wanted: fn(Progress) -> bool) -> Vec<StepName> {
        let wanted = self
            .made
            .values()
            .filter(|(_, progress)| is_wanted(*progress));
        wanted.map(|(name, _)| name.clone()).collect()
    }

    /// Returns the step of this name with its location in the code, if this attempt has created it.
    pub(super) fn made(&self, name: &str) -> Option<&StepName> {
        self.made.get(name).map(|(name, _)| name)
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

    fn progress(&self, name: &str) -> Option<Progress> {
        self.made.get(name).map(|(_, progress)| *progress)
    }

    fn set(&mut self, name: &StepName, progress: Progress) {
        self.forget(name);
        self.begun += usize::from(progress == Progress::Begun);
        self.made
            .insert(name.text.clone(), (name.clone(), progress));
    }
}

/// Logs an error for a step that a spawned task starts after its attempt has ended, and returns the
/// reason for refusing the step. The log is needed because nothing may be awaiting that task.
pub(super) fn after_the_end(name: &StepName) -> &'static str {
    tracing::error!(
        "{name} was not begun, because its attempt has ended. If the attempt has completed the \
         message, this call is never made. To prevent that, await each step in the handler, and \
         each task that runs steps"
    );
    "its attempt has ended"
}
