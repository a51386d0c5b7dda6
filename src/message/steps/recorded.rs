//! The way between the steps of a handler and the engine, which writes their results to the record.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::SystemTime;

use tokio::sync::{OnceCell, mpsc, oneshot};

use super::blocked::Limit;
#[cfg(any(feature = "http", feature = "event"))]
use super::entries::written;
use super::entries::{LABEL, is_note, result_names};
use super::states::StepStates;
use super::{Blocked, StepName, labels};
use crate::message::HandlerError;
use crate::protocol::record::StepResults;
use crate::runtime::clock::{Clock, epoch_seconds};
use crate::runtime::mutex::locked;

/// The steps of an attempt that has an idempotency record: their state, and the channel on which
/// their results go to the engine.
#[derive(Clone)]
pub(crate) struct RecordedSteps {
    pub(super) record: Arc<OwnRecord>,
    step_states: Arc<Mutex<StepStates>>,
    /// Sends the results of steps, and labels (facts about the steps, see `LABEL`), to the engine,
    /// which writes them to the record. The channel is closed once the engine has stopped writing
    /// them.
    finished: mpsc::UnboundedSender<StepWrite>,
    clock: Arc<dyn Clock>,
    /// The handler's deadline. No step begins after it.
    until: SystemTime,
}

/// The record that holds an attempt's steps.
pub(super) struct OwnRecord {
    pub(super) id: Arc<str>,
    /// The idempotency table, if the store has one.
    pub(super) table: Option<String>,
    /// Set once the records of the handlers around a `run` have a note of this record (S12).
    pub(super) is_noted: OnceCell<()>,
}

/// A request to the engine to write one entry to the record's `steps`. The entry is a step's
/// result, or a label (a fact about the steps, see `LABEL`).
pub(crate) struct StepWrite {
    pub(crate) result: String,
    pub(crate) pending_step: PendingStep,
}

/// The name of an entry that is being written to the record, and what happens after the write.
pub(crate) struct PendingStep {
    pub(crate) name: StepName,
    pub(crate) then: AfterWrite,
}

impl PendingStep {
    /// Returns the step whose result this write, or a write chained after it, will save. Returns
    /// `None` if only labels (entries that hold no result) are written, as before a step's call.
    pub(crate) fn called(&self) -> Option<&StepName> {
        match &self.then {
            AfterWrite::Record(next) => next.pending_step.called(),
            AfterWrite::Reply(_) => Some(&self.name).filter(|name| !name.text.starts_with(LABEL)),
        }
    }

    /// Returns whether this write notes in the record that a step has begun, of the handler or in a
    /// `run`. Such a write precedes the call, so that later attempts know of it (S7.1, S12.1).
    pub(crate) fn names_a_step(&self) -> bool {
        labels::is_begun_entry(&self.name.text) || is_note(&self.name.text)
    }
}

/// What the engine does after it has written an entry to the record.
pub(crate) enum AfterWrite {
    /// Send the stored text to the waiting step. That text is another attempt's result if the other
    /// attempt has saved its result first (S2).
    Reply(oneshot::Sender<String>),
    /// Write this entry to the record next. Pending labels (see `labels.rs`) have to be stored
    /// before a step's result, so the writes form a chain: each label holds the write that follows
    /// it.
    Record(Box<StepWrite>),
}

impl RecordedSteps {
    /// Creates the steps of an attempt, and the receiver from which the engine takes their writes.
    pub(crate) fn new(
        record_id: Arc<str>,
        table: Option<&str>,
        clock: Arc<dyn Clock>,
        until: SystemTime,
    ) -> (Self, mpsc::UnboundedReceiver<StepWrite>) {
        let (finished, receiver) = mpsc::unbounded_channel();
        let steps = Self {
            record: Arc::new(OwnRecord {
                id: record_id,
                table: table.map(str::to_owned),
                is_noted: OnceCell::new(),
            }),
            step_states: Arc::default(),
            finished,
            clock,
            until,
        };
        (steps, receiver)
    }

    pub(super) fn step_states(&self) -> MutexGuard<'_, StepStates> {
        locked(&self.step_states)
    }

    pub(super) fn now_seconds(&self) -> u64 {
        epoch_seconds(self.clock.now())
    }

    /// Adds the entries that the store has reported for the record, so that steps find their saved
    /// results. Pending labels (see `LABEL`) that are among those entries are not sent again. Known
    /// entries are never removed, because the store's replies can arrive out of order.
    pub(crate) fn resume(&self, stored: StepResults) {
        let mut step_states = self.step_states();
        step_states
            .unsaved_bindings
            .retain(|(name, value)| stored.get(name) != Some(value));
        if !step_states.has_ended {
            step_states
                .being_saved
                .retain(|name| !stored.contains_key(name));
        }
        step_states.stored.extend(stored);
    }

    /// Notes the steps that earlier attempts had begun according to the record at the time of the
    /// claim. The handler has to await all of them before it may begin a new step or commit (S9,
    /// S10).
    pub(crate) fn note_named_steps(&self) {
        let mut step_states = self.step_states();
        step_states.waiting.unreached = labels::named(&step_states.stored);
    }

    /// Returns whether the results in `stored` belong to a different request with the same key, and
    /// so must not be used here (S13). That is the case if they were saved with a different value
    /// for a property that this attempt has passed to `bind`, as when a late attempt for another
    /// HTTP client has written first.
    pub(crate) fn belong_to_another(&self, stored: &StepResults) -> bool {
        let differs =
            |(name, own): &(String, String)| stored.get(name).is_some_and(|stored| stored != own);
        self.step_states().unsaved_bindings.iter().any(differs)
    }

    /// Notes that this attempt continues a record that an earlier attempt has created.
    pub(crate) fn follow_another(&self) {
        self.step_states().is_continued = true;
    }

    /// Notes that the claim has replaced an unfinished record. The attempt that wrote that record
    /// may have called other services with the same downstream keys.
    pub(crate) fn take_over(&self) {
        self.step_states().took_over = true;
    }

    /// Adds the results of a parked stream record to the `run` that reprocesses it (S13.3). If both
    /// records have a result for a step, the `run` keeps its own. No new step begins until the handler
    /// has reached the parked steps (S9).
    pub(crate) fn inherit(&self, stored: StepResults, has_called_others: bool) {
        let mut step_states = self.step_states();
        step_states.waiting.unreached_parked = labels::named(&stored);
        let mut stored = labels::for_reprocessing(stored);
        stored.append(&mut step_states.stored);
        step_states.is_continued |= has_called_others || !stored.is_empty();
        step_states.stored = stored;
    }

    /// Ties the results of steps to one value of a property of the request, such as its HTTP client
    /// or its `detail-type`. Returns `false` if an earlier attempt has stored a different value
    /// under `name` (S13).
    ///
    /// The value is written as a label before the first call, because the call of another client
    /// would use the same downstream key. An attempt without steps leaves no label.
    #[cfg(any(feature = "http", feature = "event"))]
    pub(crate) fn bind(&self, name: &str, value: &str) -> bool {
        let mut step_states = self.step_states();
        let name = [LABEL, name].concat();
        let value = written(&value.to_owned());
        if let Some(stored) = step_states.stored.get(&name) {
            return *stored == value;
        }
        step_states.unsaved_bindings.push((name, value));
        true
    }

    pub(crate) fn have_results(&self) -> bool {
        result_names(&self.step_states().stored).next().is_some()
    }

    /// Returns the names of the record's entries that this attempt knows, if it continues the
    /// record of an earlier attempt. That attempt may still be running and add a result (S6).
    pub(crate) fn known_if_continued(&self) -> Option<Vec<String>> {
        let step_states = self.step_states();
        step_states
            .is_continued
            .then(|| step_states.stored.keys().cloned().collect())
    }

    /// Returns whether the record can hold this many bytes next to the results.
    pub(crate) fn leave_room_for(&self, bytes: usize) -> bool {
        self.step_states().has_room_for(bytes)
    }

    /// Begins a step. Returns its saved result, or `None` if its call has to be made.
    pub(super) fn begin(&self, name: &StepName) -> Result<Option<String>, Blocked> {
        let mut step_states = self.step_states();
        step_states.require_open_attempt(name, self.finished.is_closed())?;
        // Lambda can freeze the process, and resume it after the handler's deadline.
        if self.clock.now() >= self.until {
            return Err(Blocked::Limit(name.clone(), Limit::TimeIsUp));
        }
        step_states.begin(name)
    }

    /// Writes a step's name to the record, unless the record has it (S7.1). Returns `false` if the
    /// attempt ends first.
    pub(super) async fn record_name(&self, step: &StepName) -> bool {
        let (text, value) = {
            let stored = &self.step_states().stored;
            if labels::has_begun_entry(stored, &step.text) {
                return true;
            }
            // S11.1. If the step has begun before, as in a parked record, it keeps that time.
            let times = labels::times(stored, &step.text);
            let first_call = times.map_or(Some(self.now_seconds()), |times| times.first_call);
            labels::begun_entry(&step.text, first_call)
        };
        self.record_label(step, text, value).await
    }

    /// Writes the label `text` to the record, before the call of `step`. Returns `false` if the
    /// attempt ends first.
    pub(super) async fn record_label(&self, step: &StepName, text: String, value: String) -> bool {
        let bytes = text.len() + value.len();
        self.step_states().unconfirmed_bytes += bytes;
        let is_recorded = self.send(StepName { text, ..*step }, value).await.is_some();
        self.step_states().unconfirmed_bytes -= bytes;
        is_recorded
    }

    /// Saves the result of a call, and returns the result that the record then holds. The two
    /// differ if an overlapping attempt has saved its result first (S2).
    pub(super) async fn record(
        &self,
        name: &StepName,
        result: String,
    ) -> Result<String, HandlerError> {
        let result = self.step_states().reserve_room(name, result);
        self.send(name.clone(), result).await.ok_or_else(|| {
            let problem =
                format!("the attempt ended before {name} did, so its call may be repeated");
            // Only a step in a spawned task can outlive its attempt. Its error may never be read,
            // so it is logged as well.
            tracing::warn!("{problem}; await each step in the handler");
            problem.into()
        })
    }

    /// Has the engine write the unsaved values from `bind` and then this entry to the record. Returns
    /// the text that the record then holds under `name`, or `None` if the engine has stopped writing.
    async fn send(&self, name: StepName, result: String) -> Option<String> {
        let (reply, stored) = oneshot::channel();
        let finished = |text, result, then| StepWrite {
            result,
            pending_step: PendingStep {
                name: StepName { text, ..name },
                then,
            },
        };
        let mut first = finished(name.text.clone(), result, AfterWrite::Reply(reply));
        let labels = self.step_states().unsaved_bindings.clone();
        for (label, value) in labels {
            first = finished(label, value, AfterWrite::Record(Box::new(first)));
        }
        self.finished.send(first).ok()?;
        stored.await.ok()
    }
}

#[cfg(all(test, feature = "http"))]
mod tests {
    use super::*;
    use crate::runtime::clock::SystemClock;

    #[test]
    fn a_label_that_agrees_does_not_hide_one_that_differs() {
        let (steps, _finished) = RecordedSteps::new(
            "r".into(),
            None,
            Arc::new(SystemClock),
            SystemTime::UNIX_EPOCH,
        );
        steps.bind("query", "n=1");
        steps.bind("session", "bob");
        let labels = [("query", "n=1"), ("session", "alice")];
        let stored = StepResults::from(
            labels.map(|(name, value)| ([LABEL, name].concat(), written(&value.to_owned()))),
        );
        steps.resume(stored.clone());
        assert!(steps.belong_to_another(&stored));
    }
}
